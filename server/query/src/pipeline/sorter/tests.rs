use super::Sorter;
use crate::context::workspace::{DiskUse, Workspace};
use crate::document::row::PipelineRow;
use crate::pipeline::Flow;
use crate::spill::testing::MemoryStore;
use quire_bson::{DocBuf, RawValue, doc};
use quire_errors::Result;
use quire_memory::{MemoryBudget, MemoryCharge, MemoryUser};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Some megabytes, of which many have the same key.
const DOCUMENTS: i32 = 6000;
const KEYS: i32 = 500;

/// A server that has memory for a part of them.
fn workspace(store: &MemoryStore) -> Workspace {
    let memory = Arc::new(MemoryBudget::new(3 << 19));
    Workspace { memory, disk: DiskUse::Allowed(Arc::new(store.clone())) }
}

fn key(n: i32) -> i32 {
    (n * 7919) % KEYS
}

fn add(sorter: &mut Sorter, n: i32) -> Result<()> {
    let doc = DocBuf::from(&doc! {"n": n, "text": "x".repeat(1000)});
    let meta = DocBuf::from(&doc! {"n": n});
    let row = PipelineRow { doc: doc.as_raw(), meta: meta.as_raw() };
    sorter.add(&key(n).to_be_bytes(), row)
}

/// The numbers in the order in which they come out, with a pause after every few.
fn all(sorter: &mut Sorter) -> Vec<i32> {
    let mut found = Vec::new();
    let mut keep = |row: PipelineRow<'_>| {
        let Some(RawValue::Int32(n)) = row.doc.get("n") else { panic!("{row:?}") };
        assert_eq!(row.meta.get("n").map(RawValue::to_bson), Some(n.into()), "it goes with it");
        found.push(n);
        Ok(if found.len() % 100 == 0 { Flow::Full } else { Flow::More })
    };
    while sorter.finish(&mut keep).expect("sorted") == Flow::Full {
        sorter.rest();
    }
    found
}

fn expected() -> Vec<i32> {
    let mut numbers: Vec<i32> = (0..DOCUMENTS).collect();
    numbers.sort_by_key(|n| key(*n));
    numbers
}

#[test]
fn what_does_not_fit_into_memory_is_sorted_in_a_file() {
    let store = MemoryStore::default();
    let workspace = workspace(&store);
    for (limit, wanted) in [(None, DOCUMENTS), (Some(3000), 3000), (Some(1), 1)] {
        let mut sorter = Sorter::new("Sort", limit, &workspace);
        (0..DOCUMENTS).for_each(|n| add(&mut sorter, n).expect("room is made"));
        let wanted = usize::try_from(wanted).expect("positive");
        assert_eq!(all(&mut sorter), expected()[..wanted], "{limit:?}");
        drop(sorter);
        assert_eq!(workspace.memory.used(), 0);
    }
    assert_eq!(store.made.load(Ordering::Relaxed), 2, "a file for each that did not fit");
    assert_eq!(store.open.load(Ordering::Relaxed), 0);
}

#[test]
fn a_sort_in_a_file_keeps_no_memory_while_it_rests() {
    let workspace = workspace(&MemoryStore::default());
    let mut sorter = Sorter::new("Sort", None, &workspace);
    (0..DOCUMENTS).for_each(|n| add(&mut sorter, n).expect("room is made"));
    let first = sorter.finish(&mut |_: PipelineRow<'_>| Ok(Flow::Full));
    assert_eq!(first.expect("sorted"), Flow::Full);
    assert_ne!(workspace.memory.used(), 0);
    assert_eq!((sorter.rest(), workspace.memory.used()), (0, 0));
}

#[test]
fn without_a_disk_the_newest_sort_is_refused_and_the_older_ones_go_on() {
    let workspace = Workspace { disk: DiskUse::NoDisk, ..workspace(&MemoryStore::default()) };
    let mut old = Sorter::new("Sort", None, &workspace);
    (0..1000).for_each(|n| add(&mut old, n).expect("there is room"));
    let mut new = Sorter::new("Sort", None, &workspace);
    let refused = (0..1000).find_map(|n| add(&mut new, n).err()).expect("there is not enough");
    assert_eq!(refused.code().number(), 462);
    assert_eq!(refused.labels(), ["SystemOverloadedError", "RetryableError"]);
    drop(new);
    assert_eq!(all(&mut old).len(), 1000);
}

#[test]
fn a_small_sort_works_when_no_memory_is_left() {
    let workspace = workspace(&MemoryStore::default());
    let mut taken = MemoryCharge::new(&workspace.memory, MemoryUser::Replies);
    assert!(taken.try_hold(workspace.memory.bytes_max()));
    let mut sorter = Sorter::new("Sort", None, &workspace);
    (0..10).for_each(|n| add(&mut sorter, n).expect("it is little"));
    assert_eq!(all(&mut sorter).len(), 10);
}

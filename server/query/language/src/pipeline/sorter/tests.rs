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

/// Number of test documents: several megabytes, with many duplicate keys.
const DOCUMENTS: i32 = 6000;
const KEYS: i32 = 500;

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

fn all(sorter: &mut Sorter) -> Vec<i32> {
    let mut found = Vec::new();
    let mut keep = |row: PipelineRow<'_>| {
        let Some(RawValue::Int32(n)) = row.doc.get("n") else { panic!("{row:?}") };
        assert_eq!(
            row.meta.get("n").map(RawValue::to_bson),
            Some(n.into()),
            "metadata stays with its row"
        );
        found.push(n);
        Ok(if found.len() % 100 == 0 { Flow::Full } else { Flow::More })
    };
    while sorter.finish(&mut keep).expect("sorted") == Flow::Full {
        sorter.on_idle();
    }
    found
}

fn expected() -> Vec<i32> {
    let mut numbers: Vec<i32> = (0..DOCUMENTS).collect();
    numbers.sort_by_key(|n| key(*n));
    numbers
}

#[test]
fn spills_to_disk_when_memory_is_exceeded() {
    let store = MemoryStore::default();
    let workspace = workspace(&store);
    for (limit, wanted) in [(None, DOCUMENTS), (Some(3000), 3000), (Some(1), 1)] {
        let mut sorter = Sorter::new("Sort", limit, &workspace);
        (0..DOCUMENTS).for_each(|n| add(&mut sorter, n).expect("the sorter spills"));
        let wanted = usize::try_from(wanted).expect("positive");
        assert_eq!(all(&mut sorter), expected()[..wanted], "{limit:?}");
        drop(sorter);
        assert_eq!(workspace.memory.used(), 0);
    }
    assert_eq!(store.created.load(Ordering::Relaxed), 2, "one file per sort that spilled");
    assert_eq!(store.open.load(Ordering::Relaxed), 0);
}

#[test]
fn idle_spilled_sort_holds_no_memory() {
    let workspace = workspace(&MemoryStore::default());
    let mut sorter = Sorter::new("Sort", None, &workspace);
    (0..DOCUMENTS).for_each(|n| add(&mut sorter, n).expect("the sorter spills"));
    let first = sorter.finish(&mut |_: PipelineRow<'_>| Ok(Flow::Full));
    assert_eq!(first.expect("sorted"), Flow::Full);
    assert_ne!(workspace.memory.used(), 0);
    assert_eq!((sorter.on_idle(), workspace.memory.used()), (0, 0));
}

#[test]
fn without_disk_only_newest_sort_fails() {
    let workspace = Workspace { disk: DiskUse::NoDisk, ..workspace(&MemoryStore::default()) };
    let mut old = Sorter::new("Sort", None, &workspace);
    (0..1000).for_each(|n| add(&mut old, n).expect("enough memory"));
    let mut new = Sorter::new("Sort", None, &workspace);
    let error = (0..1000).find_map(|n| add(&mut new, n).err()).expect("memory is exhausted");
    assert_eq!(error.code().number(), 462);
    assert_eq!(error.labels(), ["SystemOverloadedError", "RetryableError"]);
    drop(new);
    assert_eq!(all(&mut old).len(), 1000);
}

#[test]
fn small_sort_succeeds_without_free_memory() {
    let workspace = workspace(&MemoryStore::default());
    let mut taken = MemoryCharge::new(&workspace.memory, MemoryUser::Replies);
    assert!(taken.try_hold(workspace.memory.bytes_max()));
    let mut sorter = Sorter::new("Sort", None, &workspace);
    (0..10).for_each(|n| add(&mut sorter, n).expect("small sorts are always granted memory"));
    assert_eq!(all(&mut sorter).len(), 10);
}

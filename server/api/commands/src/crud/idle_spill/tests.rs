use quire_bson::{Bson, Document, doc};
use quire_errors::{CommandError, Result};
use quire_in_process::{Rig, first_batch};
use quire_memory::MemoryBudget;
use quire_query::spill::{SpillFile, SpillStore};
use quire_query::{DiskUse, Workspace};
use std::sync::Arc;

#[derive(Debug)]
struct Disk;

struct File(Vec<u8>);

impl SpillStore for Disk {
    fn create(&self) -> Result<Box<dyn SpillFile>> {
        Ok(Box::new(File(Vec::new())))
    }
}

impl SpillFile for File {
    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn read(&self, at: u64, count: usize, out: &mut Vec<u8>) -> Result<()> {
        let at = usize::try_from(at).expect("small");
        let there = self
            .0
            .get(at..at + count)
            .ok_or_else(|| CommandError::internal("read past the end of the spill file"))?;
        out.extend_from_slice(there);
        Ok(())
    }
}

fn rig(disk: DiskUse) -> Rig {
    let rig = Rig::with(Workspace { memory: Arc::new(MemoryBudget::new(1 << 20)), disk });
    let document = |n: i32| doc! {"_id": n, "n": n * 37 % 100, "text": "x".repeat(1000)};
    let documents: Vec<Document> = (0..100).map(document).collect();
    rig.ok("db", doc! {"insert": "c", "documents": documents});
    rig
}

fn open(rig: &Rig, stages: &[Document]) -> Document {
    let cursor = doc! {"batchSize": 1};
    rig.run("db", doc! {"aggregate": "c", "pipeline": stages.to_vec(), "cursor": cursor})
}

fn rest(rig: &Rig, first: &Document, field: &str) -> (Vec<Bson>, i32) {
    let value = |document: &Document| document.get(field).cloned().unwrap_or(Bson::Null);
    let mut found: Vec<Bson> = first_batch(first).iter().map(value).collect();
    let mut id = first.get_document("cursor").unwrap().get_i64("id").unwrap();
    while id != 0 {
        let reply = rig.run("db", doc! {"getMore": id, "collection": "c", "batchSize": 30});
        let Ok(cursor) = reply.get_document("cursor") else {
            return (found, reply.get_i32("code").unwrap());
        };
        let batch = cursor.get_array("nextBatch").unwrap();
        found.extend(batch.iter().map(|document| value(document.as_document().unwrap())));
        id = cursor.get_i64("id").unwrap();
    }
    (found, 0)
}

#[test]
fn spilled_cursors_return_all_results() {
    let rig = rig(DiskUse::Allowed(Arc::new(Disk)));
    let sort = [doc! {"$sort": {"n": 1}}, doc! {"$addFields": {"m": "$n"}}];
    let group = [doc! {"$group": {"_id": "$_id", "m": {"$first": "$n"}, "t": {"$first": "$text"}}}];
    let sorts: Vec<Document> = (0..30).map(|_| open(&rig, &sort)).collect();
    let groups: Vec<Document> = (0..30).map(|_| open(&rig, &group)).collect();
    let by_id: Vec<Bson> = (0..100).map(|n| Bson::Int32(n * 37 % 100)).collect();
    let in_order: Vec<Bson> = (0..100).map(Bson::Int32).collect();
    for first in &sorts {
        assert_eq!(rest(&rig, first, "m"), (in_order.clone(), 0));
    }
    for first in &groups {
        assert_eq!(rest(&rig, first, "m"), (by_id.clone(), 0));
    }
    assert_eq!(rig.server.workspace().memory.used(), 0);
}

#[test]
fn spilled_error_surfaces_at_same_position() {
    let rig = rig(DiskUse::Allowed(Arc::new(Disk)));
    let fails = doc! {"$addFields": {"m": {"$divide": [1, {"$subtract": [50, "$n"]}]}}};
    let stages = [doc! {"$sort": {"n": 1}}, fails];
    let cursors: Vec<Document> = (0..20).map(|_| open(&rig, &stages)).collect();
    let ends: Vec<(usize, i32)> = cursors
        .iter()
        .map(|first| rest(&rig, first, "m"))
        .map(|(found, code)| (found.len(), code))
        .collect();
    // An error discards the whole batch in which it occurs, whether or not the cursor was spilled
    // to disk.
    assert!(ends.iter().all(|(found, code)| *found == 31 && *code == ends[0].1), "{ends:?}");
    assert_ne!(ends[0].1, 0);
}

#[test]
fn new_cursors_are_rejected_without_disk() {
    let rig = rig(DiskUse::NoDisk);
    let stages = [doc! {"$sort": {"n": 1}}];
    let opened: Vec<Document> = (0..30).map(|_| open(&rig, &stages)).collect();
    let refused =
        opened.iter().filter(|reply| reply.get_i32("code").is_ok_and(|code| code == 462)).count();
    assert!((15..28).contains(&refused), "{refused} of 30");
    let first = &opened[0];
    assert_eq!(rest(&rig, first, "n").0.len(), 100, "older cursors keep working");
    assert!(
        open(&rig, &stages).get_document("cursor").is_ok(),
        "an exhausted cursor frees memory for a new one"
    );
}

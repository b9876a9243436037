//! Background write load for replica set tests.

use quire_bson::{Document, doc};
use quire_harness::{Connection, TestReplicaSet};
use std::sync::atomic::{AtomicBool, Ordering};

pub(super) fn while_writing(
    set: &mut TestReplicaSet,
    first: i32,
    act: impl FnOnce(&mut TestReplicaSet),
) -> i32 {
    let primary = set.primary();
    let port = set.daemon(primary).port();
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut connection = Connection::open(port);
            let mut next = first;
            while !stop.load(Ordering::Acquire) {
                connection.ok("test", insert(next, "majority"));
                next += 1;
            }
            next
        });
        let end = StopWriterGuard(&stop);
        act(set);
        drop(end);
        writer.join().expect("all writes are acknowledged")
    })
}

/// Stops the background writer on drop, including during a panic.
pub(crate) struct StopWriterGuard<'a>(pub(crate) &'a AtomicBool);

impl Drop for StopWriterGuard<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

fn insert(id: i32, w: &str) -> Document {
    let document = doc! { "_id": id, "filler": "x".repeat(2_000) };
    let concern = doc! { "w": w, "wtimeout": 60_000 };
    doc! { "insert": "kept", "documents": [document], "writeConcern": concern }
}

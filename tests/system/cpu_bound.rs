//! CPU-bound requests must not starve other clients and must be interruptible.
//!
//! Each request would run for minutes or hours on a single document, so any reply in these tests
//! proves that the server did not wait for it.

mod expensive_commands;

use crate::FreshServer;
use expensive_commands::{DATABASE, EXPENSIVE_COMMANDS, ExpensiveCommand, prepare};
use quire_bson::{Document, doc};
use quire_harness::{Connection, TestReplicaSet, wait_until};
use quire_protocol::MessageFlags;
use std::thread;

fn processors() -> usize {
    thread::available_parallelism().map_or(2, usize::from).max(2)
}

fn running(connection: &mut Connection) -> Vec<i32> {
    let reply = connection.ok("admin", doc! { "currentOp": 1, "ns": { "$regex": "^expensive" } });
    let operations = reply.get_array("inprog").expect("a list").iter();
    let number = |operation: &Document| operation.get_i32("opid").expect("a number");
    operations.map(|operation| number(operation.as_document().expect("a document"))).collect()
}

fn begin(connection: &mut Connection, expense: &ExpensiveCommand) {
    connection.send(DATABASE, (expense.command)(), MessageFlags::NONE, None).expect("a request");
}

fn serve_others(fresh: &FreshServer, known: &mut Connection) {
    for n in 0..5 {
        assert!(fresh.daemon.connect().ok("admin", doc! { "hello": 1 }).contains_key("ok"));
        let found = known.documents("db", doc! { "find": "c", "filter": { "_id": n } });
        assert_eq!(found.len(), 1);
        known.ok(
            "db",
            doc! { "update": "c", "updates": [{ "q": { "_id": n }, "u": { "$inc": { "n": 1 } } }] },
        );
    }
}

#[test]
fn cpu_bound_requests_yield_and_can_be_killed() {
    let fresh = FreshServer::start();
    let mut other = fresh.daemon.connect();
    let documents: Vec<Document> = (0..5).map(|n| doc! { "_id": n }).collect();
    other.ok("db", doc! { "insert": "c", "documents": documents });
    prepare(&mut other);
    for expense in EXPENSIVE_COMMANDS {
        let name = expense.name;
        let mut busy: Vec<Connection> = (0..processors()).map(|_| fresh.daemon.connect()).collect();
        busy.iter_mut().for_each(|connection| begin(connection, expense));
        wait_until(&format!("{name}: all operations to start"), || {
            running(&mut other).len() == busy.len()
        });
        serve_others(&fresh, &mut other);
        let operations = running(&mut other);
        assert_eq!(operations.len(), busy.len(), "{name}: the operations should still be running");
        let left = busy.split_off(1);
        drop(left);
        wait_until(&format!("{name}: disconnected operations to end"), || {
            running(&mut other).len() == 1
        });
        for operation in running(&mut other) {
            other.ok("admin", doc! { "killOp": 1, "op": operation });
        }
        let reply = busy[0].receive().unwrap_or_else(|| panic!("{name}: closed"));
        let (code, message) = quire_harness::failure(&reply.body().to_document())
            .unwrap_or_else(|| panic!("{name}: succeeded although it was killed"));
        assert_eq!(code, 11601, "{name}: {message}");
        wait_until(&format!("{name}: all operations to end"), || running(&mut other).is_empty());
    }
}

#[test]
fn max_time_ms_stops_every_computation() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    prepare(&mut connection);
    for expense in EXPENSIVE_COMMANDS {
        let mut command = (expense.command)();
        command.insert("maxTimeMS", 100);
        let (code, message) = connection.fails(DATABASE, command);
        assert_eq!(code, 50, "{}: {message}", expense.name);
    }
}

#[test]
fn cpu_bound_primary_stays_primary() {
    let set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    let mut other = set.connect(primary);
    prepare(&mut other);
    let term = |connection: &mut Connection| {
        let status = connection.ok("admin", doc! { "replSetGetStatus": 1 });
        status.get_i64("term").expect("a term")
    };
    let before = term(&mut other);
    let mut busy: Vec<Connection> = (0..2 * processors()).map(|_| set.connect(primary)).collect();
    busy.iter_mut().for_each(|connection| begin(connection, &EXPENSIVE_COMMANDS[0]));
    wait_until("all operations to start", || running(&mut other).len() == busy.len());
    for n in 0..50 {
        let concern = doc! { "w": "majority" };
        other
            .ok("db", doc! { "insert": "c", "documents": [{ "_id": n }], "writeConcern": concern });
    }
    assert_eq!(running(&mut other).len(), busy.len());
    assert_eq!((set.primary(), term(&mut other)), (primary, before));
}

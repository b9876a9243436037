//! Maintenance mode: opening a replica set member's data without `--replSet`.

use quire_bson::{Bson, doc};
use quire_harness::{Connection, DaemonLaunch, TestReplicaSet};

const DATABASE: &str = "test";
const COLLECTION: &str = "kept";

fn count(connection: &mut Connection) -> i32 {
    connection.ok(DATABASE, doc! { "count": COLLECTION }).get_i32("n").expect("a number")
}

#[test]
fn member_data_is_read_only_without_repl_set() {
    let mut set = TestReplicaSet::started(3);
    let member = set.secondaries()[0];
    set.insert(set.primary(), 0..5, 3);
    assert_eq!(set.stop(member).code, Some(0));

    let daemon = DaemonLaunch::on(set.data(member)).start();
    let mut connection = daemon.connect();
    assert_eq!(count(&mut connection), 5);
    let hello = connection.ok("admin", doc! { "hello": 1 });
    assert_eq!(hello.get("readOnly"), Some(&Bson::Boolean(true)), "{hello}");
    assert!(!hello.contains_key("setName"), "{hello}");
    for write in [
        doc! { "insert": COLLECTION, "documents": [{ "_id": 9 }] },
        doc! { "drop": COLLECTION },
        doc! { "create": "other" },
    ] {
        let (code, message) = connection.fails(DATABASE, write);
        assert!(code == 20 && message.contains("read-only mode"), "{code} {message}");
    }
    drop(connection);
    assert_eq!(daemon.stop(), Some(0));

    let finished = DaemonLaunch::on(set.data(member)).with(&["--repair"]).finish();
    assert_eq!((finished.code, finished.stderr.as_str()), (Some(0), ""), "{finished:#?}");
    assert!(finished.stdout.contains("\"test.kept\""), "{finished:#?}");

    // After the maintenance, the member rejoins its replica set and replicates as usual.
    set.start(member);
    set.insert(set.wait_until_healthy(), 5..7, 3);
    assert_eq!(set.count_on(member), 7);
}

#[test]
fn sole_member_accepts_writes_without_repl_set() {
    let mut set = TestReplicaSet::started(1);
    set.insert(0, 0..1, 1);
    // Kill the member, so that its last commit exists only in the log.
    set.kill(0);
    let daemon = DaemonLaunch::on(set.data(0)).start();
    assert_eq!(count(&mut daemon.connect()), 1);
    daemon.connect().ok(DATABASE, doc! { "insert": COLLECTION, "documents": [{ "_id": 1 }] });
    assert_eq!(daemon.stop(), Some(0));
    set.start(0);
    set.wait_for_state(0, "PRIMARY");
    assert_eq!(set.count_on(0), 2);
}

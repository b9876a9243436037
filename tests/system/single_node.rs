//! Servers started without `--replSet`: the single-node replica set and standalone mode.

use crate::{FreshServer, directory};
use quire_bson::{Document, doc};
use quire_harness::{Connection, DaemonLaunch, SET_NAME, TestReplicaSet};

fn hello(connection: &mut Connection) -> Document {
    connection.ok("admin", doc! { "hello": 1 })
}

fn in_transaction(mut command: Document) -> Document {
    let subtype = quire_bson::BinarySubtype::Uuid;
    let session = quire_bson::Binary { subtype, bytes: vec![7; 16] };
    command.extend(doc! { "lsid": { "id": session }, "txnNumber": 1_i64, "autocommit": false });
    command
}

fn watch() -> Document {
    doc! { "aggregate": "kept", "pipeline": [{ "$changeStream": {} }], "cursor": {} }
}

/// Asserts that plain writes, transactions and change streams work.
fn assert_serves(connection: &mut Connection) {
    connection.ok("test", doc! { "insert": "kept", "documents": [{ "_id": 100 }] });
    let opened = connection.ok("test", watch());
    let stream = opened.get_document("cursor").and_then(|cursor| cursor.get_i64("id"));
    let insert = doc! { "insert": "kept", "documents": [{ "_id": 101 }], "startTransaction": true };
    connection.ok("test", in_transaction(insert));
    connection.ok("admin", in_transaction(doc! { "commitTransaction": 1 }));
    let more = doc! {
        "getMore": stream.expect("a stream"), "collection": "kept", "maxTimeMS": 60_000,
    };
    let response = connection.ok("test", more);
    let batch = response.get_document("cursor").and_then(|cursor| cursor.get_array("nextBatch"));
    let event = batch.expect("a batch")[0].as_document().expect("an event");
    assert_eq!(event.get_document("documentKey").ok(), Some(&doc! { "_id": 101 }), "{response}");
}

#[test]
fn replica_set_is_advertised_only_when_addressable() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    let response = hello(&mut connection);
    let own = format!("127.0.0.1:{}", fresh.daemon.port());
    assert_eq!(
        response.get_array("hosts").expect("hosts").as_slice(),
        [own.as_str().into()],
        "{response}"
    );
    assert!(response.get_str("setName").is_ok_and(|name| !name.is_empty()), "{response}");
    assert_serves(&mut connection);

    let fresh = FreshServer::with(&["--advertise", "rs0/db.example:27018"]);
    let mut connection = fresh.daemon.connect();
    let response = hello(&mut connection);
    assert_eq!(response.get_str("me").ok(), Some("db.example:27018"), "{response}");
    assert_eq!(response.get_str("setName").ok(), Some("rs0"), "{response}");
    assert_serves(&mut connection);

    // The replica set name must not depend on the host name, which changes when a container is
    // recreated.
    for (address, name) in [("db.example:27018", "db.example"), ("127.0.0.1:27018", "quire-")] {
        let fresh = FreshServer::with(&["--advertise", address]);
        let response = hello(&mut fresh.daemon.connect());
        assert!(response.get_str("setName").is_ok_and(|own| own.starts_with(name)), "{response}");
    }

    // A server that listens on all addresses advertises no replica set, because remote clients may
    // know it by any name.
    let data = directory();
    let args = ["--port", "0", "--bind_ip_all", "--nounixsocket", "--dbpath"];
    let open = DaemonLaunch::bare(&args).with(&[data.path()]).start();
    let kept = FreshServer::with(&["--advertise", "none"]);
    for daemon in [&open, &kept.daemon] {
        let mut connection = daemon.connect();
        let response = hello(&mut connection);
        assert_eq!(response.get_bool("isWritablePrimary").ok(), Some(true), "{response}");
        assert!(!response.contains_key("setName") && !response.contains_key("hosts"), "{response}");
        assert_serves(&mut connection);
    }
}

#[test]
fn standalone_rejects_replica_set_features() {
    let fresh = FreshServer::with(&["--standalone"]);
    let mut connection = fresh.daemon.connect();
    assert!(!hello(&mut connection).contains_key("setName"));
    let insert = || doc! { "insert": "kept", "documents": [{ "_id": 1 }] };
    let mut begins = in_transaction(insert());
    begins.insert("startTransaction", true);
    let mut retryable = in_transaction(insert());
    retryable.remove("autocommit");
    for (command, code) in [(begins, 20), (retryable, 20), (watch(), 40573)] {
        let shown = command.to_string();
        let (actual_code, message) = connection.fails("test", command);
        assert_eq!(actual_code, code, "{shown}: {message}");
    }
    let reply = connection.ok("test", insert());
    assert!(!reply.contains_key("$clusterTime"), "{reply}");
}

#[test]
fn sole_member_keeps_set_name_without_repl_set() {
    let mut set = TestReplicaSet::started(1);
    set.insert(0, 0..1, 1);
    let before = set.hello(0);
    assert_eq!(set.stop(0).code, Some(0));
    let daemon = DaemonLaunch::on(set.data(0)).start();
    let mut connection = daemon.connect();
    let response = hello(&mut connection);
    assert_eq!(response.get_str("setName").ok(), Some(SET_NAME), "{response}");
    // Drivers treat a primary with a missing or older `electionId` as stale.
    let election = |hello: &Document| hello.get_object_id("electionId").expect("an election");
    assert!(election(&response) >= election(&before), "{before}\n{response}");
    assert_eq!(response.get("setVersion"), before.get("setVersion"), "{response}");
    assert_serves(&mut connection);
    drop(connection);
    assert_eq!(daemon.stop(), Some(0));
    set.start(0);
    set.wait_for_state(0, "PRIMARY");
    assert_eq!(set.count_on(0), 3);
    assert!(election(&set.hello(0)) >= election(&response));
    assert_eq!(set.hello(0).get_str("me").ok(), Some(set.host(0).as_str()), "as configured");
}

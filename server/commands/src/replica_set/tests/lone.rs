//! Tests of a server started without `--replSet`, which runs as a single-node replica set.

use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_replset::set::Advertised;
use quire_replset::write_concern::{W, WriteConcern};
use quire_rig::Rig;
use std::net::SocketAddr;

fn address(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

#[track_caller]
fn assert_is_standalone(told: &Document) {
    assert_eq!(told.get_bool("isWritablePrimary").ok(), Some(true), "{told}");
    for name in ["setName", "hosts", "me", "secondary"] {
        assert!(!told.contains_key(name), "{name}: {told}");
    }
}

#[test]
fn hello_advertises_only_reachable_addresses() {
    let cases = [
        (Advertised::AsReached, "127.0.0.2:27018", Some("127.0.0.2:27018")),
        (Advertised::AsReached, "[::1]:27018", Some("[::1]:27018")),
        (Advertised::AsReached, "[::ffff:127.0.0.1]:27018", Some("127.0.0.1:27018")),
        (Advertised::AsFounded, "172.17.0.2:27018", Some("localhost:27017")),
        (Advertised::Nowhere, "172.17.0.2:27018", None),
    ];
    for (advertised, reached, host) in cases {
        let rig = Rig::lone(advertised);
        let told = rig.connect_at(address(reached)).ok("admin", doc! {"hello": 1});
        // Unix socket clients see a standalone, since they may know the socket by another path.
        assert_is_standalone(&rig.ok("admin", doc! {"hello": 1}));
        let Some(host) = host else {
            assert_is_standalone(&told);
            continue;
        };
        assert_eq!(told.get_array("hosts").unwrap().as_slice(), [host.into()], "{told}");
        for name in ["me", "primary"] {
            assert_eq!(told.get_str(name).ok(), Some(host), "{told}");
        }
        assert_eq!(told.get_str("setName").ok(), Some("rs"), "{told}");
        assert_eq!(told.get_bool("isWritablePrimary").ok(), Some(true), "{told}");
        // With these fields, a driver would consider the primary of a fresh data directory stale.
        assert!(!told.contains_key("setVersion") && !told.contains_key("electionId"), "{told}");
        let status = rig.connect_at(address(reached)).ok("admin", doc! {"serverStatus": 1});
        assert_eq!(status.get_document("repl").unwrap().get_str("me").ok(), Some(host));
        assert!(status.contains_key("opcountersRepl"));
    }
}

/// Adds a session id and `txnNumber` to a command.
fn numbered(mut command: Document, number: i64) -> Document {
    let id = Binary { subtype: BinarySubtype::Uuid, bytes: vec![1; 16] };
    command.extend(doc! {"lsid": {"id": id}, "txnNumber": number});
    command
}

#[test]
fn replica_set_features_work_immediately() {
    for advertised in [Advertised::AsReached, Advertised::Nowhere] {
        let rig = Rig::lone(advertised);
        let first = rig.ok("db", doc! {"find": "c", "readConcern": {"level": "snapshot"}});
        assert!(first.get_timestamp("operationTime").unwrap().time > 0, "{first}");
        let insert = |id: i32| doc! {"insert": "c", "documents": [{"_id": id}]};
        rig.ok("db", numbered(insert(1), 1));
        let again = rig.ok("db", numbered(insert(1), 1));
        assert_eq!(again.get_i32("n").ok(), Some(1), "the retry returns the recorded result: {again}");

        let mut begins = numbered(insert(2), 2);
        begins.extend(doc! {"startTransaction": true, "autocommit": false});
        rig.ok("db", begins);
        assert_eq!(rig.stored("db", "c").len(), 1);
        let mut commit = numbered(doc! {"commitTransaction": 1}, 2);
        commit.insert("autocommit", false);
        rig.ok("admin", commit);
        assert_eq!(rig.stored("db", "c").len(), 2);

        for level in ["local", "available", "majority", "linearizable", "snapshot"] {
            rig.ok("db", doc! {"find": "c", "readConcern": {"level": level}});
        }
        let mut write = insert(3);
        write.insert("writeConcern", doc! {"w": "majority", "j": true});
        assert!(!rig.ok("db", write).contains_key("writeConcernError"));
        let mut write = insert(4);
        write.insert("writeConcern", doc! {"w": 2});
        let reply = rig.ok("db", write);
        let error = reply.get_document("writeConcernError").unwrap();
        assert_eq!(error.get_i32("code").ok(), Some(100), "expected the error of a one-member replica set: {reply}");
        assert!(rig.ok("local", doc! {"count": "oplog.rs"}).get_i32("n").unwrap() > 0);
    }
}

#[test]
fn commit_satisfies_majority_write_concern() {
    let waits_for_others = |rig: &Rig, w: W| {
        let concern = WriteConcern { w: Some(w), ..WriteConcern::default() };
        !rig.server.replica_set().unwrap().gives_by_commit(&concern)
    };
    let (lone, member) = (Rig::lone(Advertised::Nowhere), Rig::primary());
    for (w, of_lone, of_member) in
        [(W::Count(1), false, false), (W::Majority, false, true), (W::Count(2), true, true)]
    {
        assert_eq!(waits_for_others(&lone, w.clone()), of_lone, "{w:?}");
        assert_eq!(waits_for_others(&member, w.clone()), of_member, "{w:?}");
    }
}

#[test]
fn single_node_set_cannot_be_reconfigured() {
    let rig = Rig::lone(Advertised::AsFounded);
    let status = rig.ok("admin", doc! {"replSetGetStatus": 1});
    let member = status.get_array("members").unwrap()[0].as_document().unwrap();
    assert_eq!(member.get_str("stateStr").ok(), Some("PRIMARY"), "{status}");
    assert_eq!(member.get_str("name").ok(), Some("localhost:27017"), "{status}");
    let config = rig.ok("admin", doc! {"replSetGetConfig": 1});
    let config = config.get_document("config").unwrap();
    assert_eq!(config.get_str("_id").ok(), Some("rs"), "{config}");
    // Setup scripts treat `AlreadyInitialized` as success.
    assert_eq!(rig.refused("admin", doc! {"replSetInitiate": {}}).0, 23);
    let mut next = config.clone();
    next.insert("version", 2);
    for command in [
        doc! {"replSetReconfig": next.clone()},
        doc! {"replSetReconfig": next, "force": true},
        doc! {"replSetStepDown": 1, "force": true},
    ] {
        let refused = rig.refused("admin", command.clone());
        assert_eq!(refused, (76, "not running with --replSet".to_owned()), "{command}");
    }
    rig.ok("db", doc! {"insert": "c", "documents": [{}]});
    rig.ok("db", doc! {"reIndex": "c"});
}

//! Tests of a server started without `--replSet`, which runs as a single-node replica set.

use quire_bson::{Document, doc};
use quire_in_process::{Rig, with_txn_number};
use quire_replset::set::AdvertisedAddress;
use quire_replset::write_concern::{W, WriteConcern};
use std::net::SocketAddr;

fn address(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

#[track_caller]
fn assert_is_standalone(hello: &Document) {
    assert_eq!(hello.get_bool("isWritablePrimary").ok(), Some(true), "{hello}");
    for name in ["setName", "hosts", "me", "secondary"] {
        assert!(!hello.contains_key(name), "{name}: {hello}");
    }
}

#[test]
fn hello_advertises_only_reachable_addresses() {
    let cases = [
        (AdvertisedAddress::AsReached, "127.0.0.2:27018", Some("127.0.0.2:27018")),
        (AdvertisedAddress::AsReached, "[::1]:27018", Some("[::1]:27018")),
        (AdvertisedAddress::AsReached, "[::ffff:127.0.0.1]:27018", Some("127.0.0.1:27018")),
        (AdvertisedAddress::AsConfigured, "172.17.0.2:27018", Some("localhost:27017")),
        (AdvertisedAddress::Nowhere, "172.17.0.2:27018", None),
    ];
    for (advertised, reached, host) in cases {
        let rig = Rig::single_node(advertised);
        let hello = rig.connect_at(address(reached)).ok("admin", doc! {"hello": 1});
        // On a Unix socket the server appears as a standalone, because it has no address to
        // advertise.
        assert_is_standalone(&rig.ok("admin", doc! {"hello": 1}));
        let Some(host) = host else {
            assert_is_standalone(&hello);
            continue;
        };
        assert_eq!(hello.get_array("hosts").unwrap().as_slice(), [host.into()], "{hello}");
        for name in ["me", "primary"] {
            assert_eq!(hello.get_str(name).ok(), Some(host), "{hello}");
        }
        assert_eq!(hello.get_str("setName").ok(), Some("rs"), "{hello}");
        assert_eq!(hello.get_bool("isWritablePrimary").ok(), Some(true), "{hello}");
        // `setVersion` and `electionId` are omitted, because they would make a driver consider the
        // primary stale after a restart with an empty data directory.
        assert!(!hello.contains_key("setVersion") && !hello.contains_key("electionId"), "{hello}");
        let status = rig.connect_at(address(reached)).ok("admin", doc! {"serverStatus": 1});
        assert_eq!(status.get_document("repl").unwrap().get_str("me").ok(), Some(host));
        assert!(status.contains_key("opcountersRepl"));
    }
}

#[test]
fn replica_set_features_work_immediately() {
    for advertised in [AdvertisedAddress::AsReached, AdvertisedAddress::Nowhere] {
        let rig = Rig::single_node(advertised);
        let first = rig.ok("db", doc! {"find": "c", "readConcern": {"level": "snapshot"}});
        assert!(first.get_timestamp("operationTime").unwrap().time > 0, "{first}");
        let insert = |id: i32| doc! {"insert": "c", "documents": [{"_id": id}]};
        rig.ok("db", with_txn_number(insert(1), 1));
        let again = rig.ok("db", with_txn_number(insert(1), 1));
        assert_eq!(
            again.get_i32("n").ok(),
            Some(1),
            "the retry returns the recorded result: {again}"
        );

        let mut begins = with_txn_number(insert(2), 2);
        begins.extend(doc! {"startTransaction": true, "autocommit": false});
        rig.ok("db", begins);
        assert_eq!(rig.stored("db", "c").len(), 1);
        let mut commit = with_txn_number(doc! {"commitTransaction": 1}, 2);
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
        assert_eq!(
            error.get_i32("code").ok(),
            Some(100),
            "expected the error of a one-member replica set: {reply}"
        );
        assert!(rig.ok("local", doc! {"count": "oplog.rs"}).get_i32("n").unwrap() > 0);
    }
}

#[test]
fn commit_satisfies_majority_write_concern() {
    let waits_for_others = |rig: &Rig, w: W| {
        let concern = WriteConcern { w: Some(w), ..WriteConcern::default() };
        !rig.server.replica_set().unwrap().is_satisfied_by_commit(&concern)
    };
    let (single_node, member) = (Rig::single_node(AdvertisedAddress::Nowhere), Rig::primary());
    for (w, of_single_node, of_member) in
        [(W::Count(1), false, false), (W::Majority, false, true), (W::Count(2), true, true)]
    {
        assert_eq!(waits_for_others(&single_node, w.clone()), of_single_node, "{w:?}");
        assert_eq!(waits_for_others(&member, w.clone()), of_member, "{w:?}");
    }
}

#[test]
fn single_node_set_cannot_be_reconfigured() {
    let rig = Rig::single_node(AdvertisedAddress::AsConfigured);
    let status = rig.ok("admin", doc! {"replSetGetStatus": 1});
    let member = status.get_array("members").unwrap()[0].as_document().unwrap();
    assert_eq!(member.get_str("stateStr").ok(), Some("PRIMARY"), "{status}");
    assert_eq!(member.get_str("name").ok(), Some("localhost:27017"), "{status}");
    let config = rig.ok("admin", doc! {"replSetGetConfig": 1});
    let config = config.get_document("config").unwrap();
    assert_eq!(config.get_str("_id").ok(), Some("rs"), "{config}");
    // `replSetInitiate` must fail with `AlreadyInitialized` (23), which setup scripts treat as
    // success.
    assert_eq!(rig.rejected("admin", doc! {"replSetInitiate": {}}).0, 23);
    let mut next = config.clone();
    next.insert("version", 2);
    for command in [
        doc! {"replSetReconfig": next.clone()},
        doc! {"replSetReconfig": next, "force": true},
        doc! {"replSetStepDown": 1, "force": true},
    ] {
        let refused = rig.rejected("admin", command.clone());
        assert_eq!(refused, (76, "not running with --replSet".to_owned()), "{command}");
    }
    rig.ok("db", doc! {"insert": "c", "documents": [{}]});
    rig.ok("db", doc! {"reIndex": "c"});
}

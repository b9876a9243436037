//! Tests of change stream invalidation by drops and renames, and of lost history.

use super::{Watcher, insert, name};
use quire_bson::{Bson, Document, Timestamp, doc};
use quire_in_process::Rig;

#[test]
fn collection_drop_invalidates_stream() {
    let rig = Rig::primary();
    insert(&rig, "c", [1]);
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    rig.ok("db", doc! {"drop": "c"});
    insert(&rig, "c", [2]);
    let received = watcher.all();
    assert_eq!(received.iter().map(name).collect::<Vec<_>>(), ["drop", "invalidate"]);
    assert_eq!(watcher.id, 0, "the cursor is closed");
    let (dropped, last) = (received[0].get_document("_id").unwrap(), &watcher.token);
    assert_eq!(last, received[1].get_document("_id").unwrap());
    let mut again = Watcher::open(&rig, "c", doc! {"resumeAfter": dropped});
    assert_eq!(again.names(), ["invalidate"]);
    let mut behind = Watcher::open(&rig, "c", doc! {"startAfter": last});
    assert_eq!(behind.names(), ["insert"], "startAfter follows the recreated collection");
    let command = doc! {
        "aggregate": "c", "pipeline": [{"$changeStream": {"resumeAfter": last}}], "cursor": {},
    };
    assert_eq!(rig.rejected("db", command).0, 260);
}

#[test]
fn view_ddl_does_not_invalidate_stream() {
    let rig = Rig::primary();
    let mut all = Watcher::open(&rig, 1, doc! {"showExpandedEvents": true});
    let mut others = [Watcher::open(&rig, 1, doc! {}), Watcher::open(&rig, "v", doc! {})];
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": []});
    rig.ok("db", doc! {"drop": "v"});
    insert(&rig, "v", [1]);
    for watcher in &mut others {
        assert_eq!(watcher.names(), ["insert"], "{}", watcher.collection);
    }
    let received = all.all();
    assert_eq!(
        received.iter().map(name).collect::<Vec<_>>(),
        ["create", "drop", "create", "insert"]
    );
    let has_uuid = received.iter().map(|event| event.contains_key("collectionUUID"));
    assert_eq!(has_uuid.collect::<Vec<_>>(), [false, false, true, true]);
}

#[test]
fn rename_invalidates_source_and_target_streams() {
    let rig = Rig::primary();
    insert(&rig, "c", [1]);
    let (mut source, mut target) =
        (Watcher::open(&rig, "c", doc! {}), Watcher::open(&rig, "d", doc! {}));
    rig.ok("admin", doc! {"renameCollection": "db.c", "to": "db.d"});
    for watcher in [&mut source, &mut target] {
        let received = watcher.all();
        assert_eq!(received.iter().map(name).collect::<Vec<_>>(), ["rename", "invalidate"]);
        assert_eq!(received[0].get_document("ns").unwrap(), &doc! {"db": "db", "coll": "c"});
        assert_eq!(received[0].get_document("to").unwrap(), &doc! {"db": "db", "coll": "d"});
    }
}

#[test]
fn rename_event_reports_drop_target() {
    let rig = Rig::primary();
    insert(&rig, "c", [1]);
    let mut watcher = Watcher::open(&rig, 1, doc! {"showExpandedEvents": true});
    insert(&rig, "d", [1]);
    rig.ok("admin", doc! {"renameCollection": "db.c", "to": "db.d", "dropTarget": true});
    let received = watcher.all();
    assert_eq!(received.iter().map(name).collect::<Vec<_>>(), ["create", "insert", "rename"]);
    let description = received[2].get_document("operationDescription").unwrap();
    assert_eq!(description.get_document("to").unwrap(), &doc! {"db": "db", "coll": "d"});
    assert_eq!(description.get("dropTarget"), received[0].get("collectionUUID"));
    assert_ne!(received[2].get("collectionUUID"), received[0].get("collectionUUID"));
}

#[test]
fn database_drop_invalidates_stream() {
    let rig = Rig::primary();
    insert(&rig, "c", [1]);
    let whole = doc! {"allChangesForCluster": true};
    let mut deployment = Watcher::through(&rig, ("admin", 1.into()), whole, &[]);
    let mut database = Watcher::open(&rig, 1, doc! {});
    let mut collection = Watcher::open(&rig, "c", doc! {});
    rig.ok("db", doc! {"dropDatabase": 1});
    rig.ok("db", doc! {"dropDatabase": 1});
    let received = database.all();
    let names = |received: &[Document]| received.iter().map(name).collect::<Vec<_>>();
    assert_eq!(names(&received), ["drop", "dropDatabase", "invalidate"]);
    assert_eq!(received[1].get_document("ns").unwrap(), &doc! {"db": "db"});
    assert_eq!(database.id, 0);
    assert_eq!(collection.names(), ["drop", "invalidate"]);
    assert_eq!(
        deployment.names(),
        ["drop", "dropDatabase"],
        "dropping a missing database emits no event"
    );
    assert_ne!(deployment.id, 0, "a deployment-wide stream stays open");
    insert(&rig, "c", [1]);
    let last = received[2].get_document("_id").unwrap();
    assert_eq!(Watcher::open(&rig, 1, doc! {"startAfter": last}).names(), ["insert"]);
}

#[test]
fn truncated_position_is_non_resumable() {
    let rig = Rig::primary();
    let token = Watcher::open(&rig, "c", doc! {}).token;
    for id in 0..20 {
        insert(&rig, "c", [id]);
    }
    let replica = rig.server.groups().replicated().replica();
    replica.log().compact(replica.applied().index).unwrap();
    let long_ago = Timestamp { time: 1, increment: 1 };
    for start in [
        doc! {"resumeAfter": &token},
        doc! {"startAfter": &token},
        doc! {"startAtOperationTime": long_ago},
    ] {
        let command =
            doc! {"aggregate": "c", "pipeline": [{"$changeStream": &start}], "cursor": {}};
        let reply = rig.run("db", command);
        assert_eq!(reply.get_i32("code").ok(), Some(286), "{start}: {reply}");
        let labels = reply.get_array("errorLabels").unwrap();
        assert_eq!(labels, &[Bson::from("NonResumableChangeStreamError")]);
    }
    let mut now = Watcher::open(&rig, "c", doc! {});
    insert(&rig, "c", [20]);
    assert_eq!(now.names(), ["insert"]);
}

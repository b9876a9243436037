//! Change streams resume on any member after a failover and report each change exactly once.

use quire_bson::{Document, doc};
use quire_harness::{Connection, TestReplicaSet};

fn watch(connection: &mut Connection, resume_token: &mut Option<Document>) -> Vec<i32> {
    let options = resume_token.as_ref().map_or(doc! {}, |token| doc! { "resumeAfter": token });
    let opened = connection.ok(
        "test",
        doc! {
            "aggregate": "kept", "pipeline": [{ "$changeStream": options }],
            "cursor": { "batchSize": 2 }, "$readPreference": { "mode": "secondaryPreferred" },
        },
    );
    let (mut ids, mut reply, mut batch) = (Vec::new(), opened, "firstBatch");
    loop {
        let cursor = reply.get_document("cursor").expect("a cursor");
        let events = cursor.get_array(batch).expect("a batch");
        for event in events {
            let key = event.as_document().and_then(|event| event.get_document("documentKey").ok());
            ids.extend(key.and_then(|key| key.get_i32("_id").ok()));
        }
        *resume_token = cursor.get_document("postBatchResumeToken").ok().cloned();
        if events.is_empty() && batch == "nextBatch" {
            return ids;
        }
        let id = cursor.get_i64("id").expect("an id");
        let more = doc! { "getMore": id, "collection": "kept", "batchSize": 2, "maxTimeMS": 100 };
        (reply, batch) = (connection.ok("test", more), "nextBatch");
    }
}

#[test]
fn change_stream_resumes_after_failover() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    let mut resume_token = None;
    assert!(watch(&mut set.connect(primary), &mut resume_token).is_empty());
    let early = resume_token.clone();
    set.insert(primary, 0..7, 2);
    assert_eq!(watch(&mut set.connect(primary), &mut resume_token), Vec::from_iter(0..7));
    set.insert(primary, 7..10, 2);
    set.kill(primary);
    let next = set.primary();
    set.insert(next, 10..12, 2);
    assert_eq!(watch(&mut set.connect(next), &mut resume_token), [7, 8, 9, 10, 11]);
    assert!(watch(&mut set.connect(next), &mut resume_token).is_empty(), "no event is repeated");
    set.start(primary);
    set.wait_until_healthy();
    for member in 0..3 {
        set.wait_for_count(member, 12);
        let mut resume_token = early.clone();
        let seen_ids = watch(&mut set.connect(member), &mut resume_token);
        assert_eq!(seen_ids, Vec::from_iter(0..12), "member {member}");
    }
}

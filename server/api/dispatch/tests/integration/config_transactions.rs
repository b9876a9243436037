//! The virtual collection `config.transactions`.

use quire_bson::{Bson, Document, doc};
use quire_in_process::{Rig, first_batch, lsid};

fn write(rig: &Rig, session: u8, number: i64) {
    let document = doc! {"_id": i64::from(session) << 32 | number};
    rig.ok(
        "db",
        doc! {
            "insert": "c", "documents": [document], "lsid": lsid(session), "txnNumber": number,
        },
    );
}

fn found(rig: &Rig, filter: Document) -> Vec<Document> {
    first_batch(&rig.ok("config", doc! {"find": "transactions", "filter": filter}))
}

#[test]
fn record_shows_last_txn_number_and_optime() {
    let rig = Rig::primary();
    assert!(found(&rig, doc! {}).is_empty());
    write(&rig, 2, 7);
    write(&rig, 1, 3);
    write(&rig, 1, 4);
    let all = found(&rig, doc! {});
    assert_eq!(all.len(), 2);
    let first = &all[0];
    assert_eq!(
        first.keys().collect::<Vec<_>>(),
        ["_id", "txnNum", "lastWriteOpTime", "lastWriteDate"]
    );
    assert_eq!(first.get("txnNum"), Some(&Bson::Int64(4)));
    let id = first.get_document("_id").unwrap();
    assert_eq!(id.keys().collect::<Vec<_>>(), ["id", "uid"]);
    let time = first.get_document("lastWriteOpTime").unwrap();
    assert!(matches!(time.get("ts"), Some(Bson::Timestamp(_))), "{time}");
    assert!(matches!(time.get("t"), Some(Bson::Int64(1..))), "{time}");
    assert!(matches!(first.get("lastWriteDate"), Some(Bson::DateTime(_))));
    assert_eq!(found(&rig, doc! {"_id": id}).first(), Some(first));
}

#[test]
fn supports_count_aggregate_and_distinct() {
    let rig = Rig::primary();
    for session in 1..=9 {
        write(&rig, session, i64::from(session));
    }
    let count = rig.ok("config", doc! {"count": "transactions"});
    assert_eq!(count.get_i32("n").unwrap(), 9);
    let pipeline = vec![doc! {"$group": {"_id": null, "n": {"$sum": "$txnNum"}}}];
    let command = doc! {"aggregate": "transactions", "pipeline": pipeline, "cursor": {}};
    assert_eq!(first_batch(&rig.ok("config", command))[0].get("n"), Some(&Bson::Int64(45)));
    let distinct = rig.ok("config", doc! {"distinct": "transactions", "key": "txnNum"});
    assert_eq!(distinct.get_array("values").unwrap().len(), 9);
}

#[test]
fn cursor_spans_batches() {
    let rig = Rig::primary();
    for session in 0..=255 {
        write(&rig, session, 1);
    }
    let reply = rig.ok("config", doc! {"find": "transactions", "batchSize": 10});
    let mut seen = first_batch(&reply).len();
    let mut id = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
    while id != 0 {
        let more = doc! {"getMore": id, "collection": "transactions", "batchSize": 100};
        let reply = rig.ok("config", more);
        let cursor = reply.get_document("cursor").unwrap();
        seen += cursor.get_array("nextBatch").unwrap().len();
        id = cursor.get_i64("id").unwrap();
    }
    assert_eq!(seen, 256);
}

#[test]
fn writes_are_rejected() {
    let rig = Rig::primary();
    write(&rig, 1, 1);
    let table = [
        doc! {"insert": "transactions", "documents": [{"_id": 1}]},
        doc! {"update": "transactions", "updates": [{"q": {}, "u": {"$set": {"a": 1}}}]},
        doc! {"delete": "transactions", "deletes": [{"q": {}, "limit": 0}]},
        doc! {"create": "transactions"},
        doc! {
            "createIndexes": "transactions",
            "indexes": [{"key": {"a": 1}, "name": "a_1"}],
        },
    ];
    for command in table {
        assert_eq!(rig.rejected("config", command.clone()).0, 73, "{command}");
    }
    assert_eq!(found(&rig, doc! {}).len(), 1);
}

#[test]
fn standalone_has_no_oplog() {
    assert!(found(&Rig::new(), doc! {}).is_empty());
}

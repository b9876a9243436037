use super::LoggedChange;
use crate::StreamOptions;
use crate::images::EventImages;
use quire_bson::{Bson, DocBuf, Document, Timestamp as BsonTime, doc};
use quire_documents::{
    CollectionId, CollectionName, Effect, Effects, EntryNames, Namespace, SessionKey, Statements,
};
use quire_log::Timestamp;

const COLLECTION: CollectionId = CollectionId(3);

fn events(effects: Vec<Effect>) -> Vec<Document> {
    let namespace = Namespace::new("db", "c").unwrap();
    let known = CollectionName { id: COLLECTION, uuid: [5; 16], namespace, series_fields: None };
    let names = EntryNames::new(vec![known], Vec::new());
    let content = Effects { wall_millis: 9000, computation_cost: 0, names, effects };
    let changes = (0..content.effects.len())
        .filter_map(|position| LoggedChange::at(position, &content, Timestamp::new(9, 7)));
    let event = |change: LoggedChange<'_>| {
        change.document(&StreamOptions::default(), &EventImages::default()).as_raw().to_document()
    };
    changes.map(event).collect()
}

fn insert(id: i32, increment: u32) -> Effect {
    Effect::InsertRow {
        collection: COLLECTION,
        revision: Timestamp::new(9, increment),
        doc: DocBuf::from(&doc! {"_id": id}).into(),
        partial: Vec::new(),
    }
}

fn times(events: &[Document]) -> Vec<u32> {
    let time = |event: &Document| event.get_timestamp("clusterTime").unwrap().increment;
    events.iter().map(time).collect()
}

#[test]
fn each_write_has_own_cluster_time() {
    let reported = events(vec![insert(1, 4), insert(2, 7)]);
    assert_eq!(times(&reported), [4, 7]);
    assert!(reported.iter().all(|event| event.get("txnNumber").is_none()));
}

#[test]
fn transaction_events_share_time_and_keep_order() {
    let commit = Effect::RecordStatements {
        session: SessionKey { id: [1; 16], user: [2; 32] },
        txn_number: 6,
        revision: Timestamp::new(9, 7),
        statements: Statements::commit_marker(),
    };
    let reported = events(vec![insert(1, 4), insert(2, 5), commit]);
    assert_eq!(times(&reported), [7, 7]);
    let text =
        |event: &Document| event.get_document("_id").unwrap().get_str("_data").unwrap().to_owned();
    assert!(text(&reported[0]) < text(&reported[1]), "resume tokens must be ordered");
    let expected = doc! {
        "_id": reported[1].get_document("_id").unwrap().clone(),
        "operationType": "insert",
        "clusterTime": BsonTime { time: 9, increment: 7 },
        "wallTime": quire_bson::DateTime::from_millis(9000),
        "fullDocument": {"_id": 2},
        "ns": {"db": "db", "coll": "c"},
        "documentKey": {"_id": 2},
        "txnNumber": 6_i64,
    };
    let mut last = reported[1].clone();
    let session = last.remove("lsid").unwrap();
    assert_eq!(last, expected);
    assert!(matches!(session, Bson::Document(session) if session.contains_key("id")));
}

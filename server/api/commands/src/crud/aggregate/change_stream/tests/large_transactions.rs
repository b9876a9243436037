//! Tests of change events for transactions that span several log entries.

use super::{Watcher, insert};
use quire_bson::{Document, doc};
use quire_in_process::{Rig, lsid};

/// The number of 1 MiB documents in the test transaction, enough to exceed the size of one log
/// entry.
const DOCUMENTS: i32 = 18;

fn commit_large(rig: &Rig) {
    let within = |mut command: Document, starts: bool| {
        command.extend(doc! {"lsid": lsid(1), "txnNumber": 1_i64, "autocommit": false});
        if starts {
            command.insert("startTransaction", true);
        }
        command
    };
    for n in 0..DOCUMENTS {
        let document = doc! {"_id": n, "text": "x".repeat(1 << 20)};
        rig.ok("db", within(doc! {"insert": "c", "documents": [document]}, n == 0));
    }
    rig.ok("db", within(doc! {"insert": "other", "documents": [{"_id": 0}]}, false));
    rig.ok("admin", within(doc! {"commitTransaction": 1}, false));
}

fn watch<'a>(rig: &'a Rig, collection: &str, options: Document) -> Watcher<'a> {
    Watcher::through(
        rig,
        ("db", collection.into()),
        options,
        &[doc! {"$unset": "fullDocument.text"}],
    )
}

fn read_events(mut watcher: Watcher<'_>, events: usize) -> Vec<Document> {
    let mut read_events = std::mem::take(&mut watcher.first);
    for _ in 0..500 {
        if read_events.len() >= events {
            break;
        }
        read_events.extend(watcher.next(5));
    }
    read_events
}

fn ids(events: &[Document]) -> Vec<i32> {
    let id = |event: &Document| event.get_document("documentKey").unwrap().get_i32("_id").unwrap();
    events.iter().map(id).collect()
}

#[test]
fn large_transaction_shares_timestamp_and_is_resumable() {
    let rig = Rig::primary();
    for collection in ["c", "other"] {
        rig.ok("db", doc! {"create": collection});
    }
    let early = watch(&rig, "c", doc! {});
    commit_large(&rig);
    insert(&rig, "c", [100]);
    let all = read_events(early, 19);
    assert_eq!(ids(&all), (0..DOCUMENTS).chain([100]).collect::<Vec<_>>());
    let time = |event: &Document| event.get_timestamp("clusterTime").unwrap();
    let token = |event: &Document| event.get_document("_id").unwrap().clone();
    let text = |event: &Document| token(event).get_str("_data").unwrap().to_owned();
    let (behind, within) = all.split_last().unwrap();
    assert!(within.iter().all(|event| time(event) == time(&within[0])));
    assert!(within.iter().all(|event| event.get_i64("txnNumber").unwrap() == 1));
    assert!(time(behind) > time(&within[0]) && behind.get("txnNumber").is_none());
    assert!(
        all.windows(2).all(|pair| text(&pair[0]) < text(&pair[1])),
        "resume tokens are ordered"
    );
    for place in [0, 1, 9, 17] {
        let again = watch(&rig, "c", doc! {"resumeAfter": token(&all[place])});
        let rest = &all[place + 1..];
        assert_eq!(read_events(again, rest.len()), rest, "after event {place}");
    }
    let from = doc! {"startAtOperationTime": time(&within[0])};
    assert_eq!(ids(&read_events(watch(&rig, "other", from.clone()), 1)), [0]);
    assert_eq!(read_events(watch(&rig, "c", from), all.len()), all);
}

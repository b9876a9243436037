//! Tests of updates whose `updateDescription` exceeds the size limit.

use super::{Watcher, insert, update};
use quire_bson::{Bson, Document, doc};
use quire_in_process::Rig;

const BSON_OBJECT_TOO_LARGE: i32 = 10334;

/// Opens a stream, and then makes an update whose paths take 40 MB, followed by an insert.
fn watch_large_update<'a>(rig: &'a Rig, options: Document, stages: &[Document]) -> Watcher<'a> {
    let name = "n".repeat(20_000);
    let document = |value: i32, small: Document| {
        let field = |n| (format!("f{n}"), Bson::from(doc! {"x": value, "pad": "p".repeat(60)}));
        doc! {"_id": 1, &name: Document::from_iter((0..2000).map(field)), "small": small}
    };
    let pad = "p".repeat(99);
    rig.ok("db", doc! {"insert": "c", "documents": [document(1, doc! {"a": 1, "pad": &pad})]});

    let watcher = Watcher::through(rig, ("db", "c".into()), options, stages);
    let updated = document(2, doc! {"pad": pad});
    update(rig, 1, vec![doc! {"$replaceWith": {"$literal": updated}}]);
    insert(rig, "c", [2]);
    watcher
}

#[test]
fn pipeline_that_needs_the_description_fails() {
    let removal = doc! {"updateDescription.removedFields": "small.a"};
    for stages in [
        vec![],
        vec![doc! {"$match": &removal}],
        vec![doc! {"$match": {"$or": [&removal, {"operationType": "insert"}]}}],
        vec![doc! {"$project": {"updateDescription.removedFields": 1}}],
        vec![doc! {"$set": {"copy": "$$ROOT"}}, doc! {"$unset": "updateDescription"}],
    ] {
        let rig = Rig::primary();
        let watcher = watch_large_update(&rig, doc! {}, &stages);
        let (code, _) = rig.rejected("db", watcher.get_more(10, 1));
        assert_eq!(code, BSON_OBJECT_TOO_LARGE, "{stages:?}");
    }
}

#[test]
fn other_pipelines_continue() {
    let both = ["update", "insert"].as_slice();
    let other_document =
        doc! {"documentKey._id": 2, "updateDescription.removedFields": {"$ne": "small.a"}};
    for (options, stages, expected) in [
        (doc! {}, vec![doc! {"$unset": "updateDescription"}], both),
        (doc! {}, vec![doc! {"$project": {"operationType": 1}}], both),
        (doc! {"showRawUpdateDescription": true}, vec![], both),
        (doc! {}, vec![doc! {"$match": other_document}], &["insert"]),
    ] {
        let rig = Rig::primary();
        let mut watcher = watch_large_update(&rig, options, &stages);
        assert_eq!(watcher.names(), expected, "{stages:?}");
    }
}

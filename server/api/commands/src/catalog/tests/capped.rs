//! Tests of `convertToCapped` and `cloneCollectionAsCapped`.

use quire_bson::{Document, doc};
use quire_in_process::{Rig, first_batch};

fn rig() -> Rig {
    let rig = Rig::new().with_documents((0..100).map(|n| doc! {"_id": n, "text": "x".repeat(100)}));
    rig.index("db", "c", doc! {"key": {"text": 1}, "name": "text_1"});
    rig
}

fn options(rig: &Rig, name: &str) -> Document {
    let listed = rig.ok("db", doc! {"listCollections": 1, "filter": {"name": name}});
    first_batch(&listed)[0].get_document("options").unwrap().clone()
}

fn ids(rig: &Rig, name: &str) -> Vec<i32> {
    let found = rig.ok("db", doc! {"find": name, "sort": {"$natural": 1}});
    first_batch(&found).iter().map(|doc| doc.get_i32("_id").unwrap()).collect()
}

#[test]
fn convert_to_capped_keeps_newest_documents() {
    let rig = rig();
    rig.ok("db", doc! {"convertToCapped": "c", "size": 4096});
    assert_eq!(options(&rig, "c"), doc! {"capped": true, "size": 4096});
    let kept = ids(&rig, "c");
    assert!(kept.len() > 20 && kept.len() < 40, "{kept:?}");
    assert!(kept.iter().copied().eq(100 - i32::try_from(kept.len()).unwrap()..100));
    let indexes = first_batch(&rig.ok("db", doc! {"listIndexes": "c"}));
    assert_eq!(indexes.len(), 1, "secondary indexes are dropped");
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 100}]});
    assert_eq!(ids(&rig, "c").last(), Some(&100));
}

#[test]
fn clone_as_capped_preserves_source() {
    let rig = rig();
    let clone = doc! {"cloneCollectionAsCapped": "c", "toCollection": "copy", "size": 1_000_000};
    rig.ok("db", clone.clone());
    assert_eq!(ids(&rig, "copy"), (0..100).collect::<Vec<_>>());
    assert_eq!(ids(&rig, "c").len(), 100);
    assert!(options(&rig, "c").is_empty());
    assert_eq!(rig.rejected("db", clone).0, 48);
    let profile =
        doc! {"cloneCollectionAsCapped": "c", "toCollection": "system.profile", "size": 1};
    rig.ok("db", profile);
}

#[test]
fn invalid_capped_conversions_are_rejected() {
    let rig = rig();
    rig.ok("db", doc! {"create": "v", "viewOn": "c"});
    for (command, code) in [
        (doc! {"convertToCapped": "none", "size": 4096}, 26),
        (doc! {"convertToCapped": "$c", "size": 4096}, 26),
        (doc! {"convertToCapped": ".c", "size": 4096}, 73),
        (doc! {"convertToCapped": "v", "size": 4096}, 166),
        (doc! {"convertToCapped": "c"}, 72),
        (doc! {"cloneCollectionAsCapped": "c", "toCollection": 1, "size": 4096}, 14),
        (doc! {"cloneCollectionAsCapped": "none", "toCollection": "d", "size": 4096}, 26),
    ] {
        assert_eq!(rig.rejected("db", command.clone()).0, code, "{command}");
    }
    assert_eq!(ids(&rig, "c").len(), 100);
}

//! Tests of change stream pre-images and post-images.

use super::{Watcher, delete, insert, update};
use quire_bson::{Bson, Document, doc};
use quire_in_process::Rig;
use std::time::Duration;

const IMAGES: &str = "changeStreamPreAndPostImages";

fn server_with_images() -> Rig {
    let rig = Rig::primary();
    rig.ok("db", doc! {"create": "c", IMAGES: {"enabled": true}});
    rig
}

fn capped(keeps_images: bool) -> Rig {
    let rig = Rig::primary();
    let images = doc! {"enabled": keeps_images};
    rig.ok("db", doc! {"create": "c", "capped": true, "size": 4096, "max": 2, IMAGES: images});
    rig
}

fn documents(received: &[Document]) -> Vec<[Option<Bson>; 2]> {
    let field = |event: &Document, name: &str| event.get(name).cloned();
    let both = |event| [field(event, "fullDocumentBeforeChange"), field(event, "fullDocument")];
    received.iter().map(both).collect()
}

fn image_options(mode: &str) -> Document {
    doc! {"fullDocument": mode, "fullDocumentBeforeChange": mode}
}

#[test]
fn images_reflect_time_of_change() {
    let rig = server_with_images();
    let mut plain = Watcher::open(&rig, "c", doc! {});
    for mode in ["whenAvailable", "required"] {
        let mut watcher = Watcher::open(&rig, "c", image_options(mode));
        insert(&rig, "c", [1]);
        update(&rig, 1, doc! {"$set": {"a": 1}});
        update(&rig, 1, doc! {"$inc": {"a": 1}});
        update(&rig, 1, doc! {"b": 1});
        delete(&rig, 1);
        let state = |doc: Document| Some(Bson::from(doc));
        let expected = [
            [None, state(doc! {"_id": 1})],
            [state(doc! {"_id": 1}), state(doc! {"_id": 1, "a": 1})],
            [state(doc! {"_id": 1, "a": 1}), state(doc! {"_id": 1, "a": 2})],
            [state(doc! {"_id": 1, "a": 2}), state(doc! {"_id": 1, "b": 1})],
            [state(doc! {"_id": 1, "b": 1}), None],
        ];
        assert_eq!(documents(&watcher.all()), expected, "{mode}");
    }
    let received = plain.all();
    assert!(received.iter().all(|event| event.get("fullDocumentBeforeChange").is_none()));
}

#[test]
fn capped_eviction_has_pre_image() {
    let rig = capped(true);
    let mut watcher = Watcher::open(&rig, "c", image_options("required"));
    insert(&rig, "c", [1, 2]);
    insert(&rig, "c", [3]);
    let state = |id: i32| Some(Bson::from(doc! {"_id": id}));
    let expected = [[None, state(1)], [None, state(2)], [None, state(3)], [state(1), None]];
    assert_eq!(documents(&watcher.all()), expected);
}

#[test]
fn delete_does_not_trigger_capped_eviction() {
    for keeps in [false, true] {
        let rig = capped(keeps);
        insert(&rig, "c", [1, 2]);
        rig.ok("db", doc! {"collMod": "c", "cappedMax": 10});
        insert(&rig, "c", 3..=5);
        rig.ok("db", doc! {"collMod": "c", "cappedMax": 1});
        delete(&rig, 5);
        assert_eq!(rig.stored("db", "c").len(), 4, "{keeps}");
    }
}

#[test]
fn missing_image_is_null_or_error() {
    let rig = server_with_images();
    insert(&rig, "c", [1]);
    rig.ok("db", doc! {"collMod": "c", IMAGES: {"enabled": false}});
    let mut lenient = Watcher::open(&rig, "c", image_options("whenAvailable"));
    let mut strict = Vec::new();
    for option in ["fullDocument", "fullDocumentBeforeChange"] {
        strict.push(Watcher::open(&rig, "c", doc! {option: "required"}));
    }
    update(&rig, 1, doc! {"$set": {"a": "x".repeat(1000)}});
    assert_eq!(documents(&lenient.all()), [[Some(Bson::Null), Some(Bson::Null)]]);
    for watcher in &strict {
        let reply = rig.run("db", watcher.get_more(1, 1));
        assert_eq!(reply.get_i32("code").unwrap(), 47, "{reply}");
        let message = reply.get_str("errmsg").unwrap();
        assert!(message.contains("\"update\"") && !message.contains("xxx"), "{message}");
    }
}

#[test]
fn images_expire() {
    let rig = server_with_images();
    insert(&rig, "c", [1]);
    let start = Watcher::open(&rig, "c", doc! {}).token;
    update(&rig, 1, doc! {"$set": {"a": 1}});
    let before = || {
        let mut options = image_options("whenAvailable");
        options.insert("resumeAfter", &start);
        let received = Watcher::open(&rig, "c", options).all();
        documents(&received)[0][0].clone().unwrap()
    };
    let expiry = doc! {"preAndPostImages": {"expireAfterSeconds": 60}};
    rig.ok("admin", doc! {"setClusterParameter": {"changeStreamOptions": expiry}});
    assert_eq!(before(), Bson::from(doc! {"_id": 1}));
    rig.host.advance(Duration::from_secs(61));
    insert(&rig, "other", [1]);
    assert_eq!(before(), Bson::Null);
}

#[test]
fn image_option_is_listed_and_rejected_for_views() {
    let rig = server_with_images();
    let options = || {
        let reply = rig.ok("db", doc! {"listCollections": 1, "filter": {"name": "c"}});
        let batch = reply.get_document("cursor").unwrap().get_array("firstBatch").unwrap();
        batch[0].as_document().unwrap().get_document("options").unwrap().clone()
    };
    assert_eq!(options(), doc! {IMAGES: {"enabled": true}});
    rig.ok("db", doc! {"collMod": "c", IMAGES: {"enabled": false}});
    assert_eq!(options(), doc! {});
    rig.ok("db", doc! {"collMod": "c", IMAGES: {"enabled": true}});
    assert_eq!(options(), doc! {IMAGES: {"enabled": true}});
    let view = doc! {"create": "v", "viewOn": "c", "pipeline": [], IMAGES: {"enabled": true}};
    assert_eq!(rig.rejected("db", view).0, 72);
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": []});
    let change = doc! {"collMod": "v", IMAGES: {"enabled": true}};
    assert_eq!(rig.rejected("db", change).0, 72);
}

#[test]
fn large_event_is_split_on_request() {
    let rig = server_with_images();
    let text = "x".repeat(9 << 20);
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "text": &text}]});
    let split = [doc! {"$changeStreamSplitLargeEvent": {}}];
    let open = |options| Watcher::through(&rig, ("db", "c".into()), options, &split);
    let mut watcher = open(image_options("required"));
    let whole = Watcher::open(&rig, "c", image_options("required"));
    update(&rig, 1, doc! {"$set": {"a": 1}});
    let parts = watcher.all();
    let number = |part: &Document| part.get_document("splitEvent").unwrap().clone();
    assert_eq!(
        parts.iter().map(number).collect::<Vec<_>>(),
        [doc! {"fragment": 1, "of": 2}, doc! {"fragment": 2, "of": 2},]
    );
    let mut options = image_options("required");
    options.insert("resumeAfter", parts[0].get("_id").unwrap());
    assert_eq!(
        open(options).all(),
        parts[1..],
        "resuming after the first fragment returns the second"
    );
    let reply = rig.run("db", whole.get_more(1, 1));
    assert_eq!(reply.get_i32("code").unwrap(), 10334, "{reply}");
}

//! Tests of argument type checks and unacknowledged writes.

use quire_bson::{Bson, doc};
use quire_in_process::Rig;

#[test]
fn wrong_argument_types_are_rejected() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "a": 1}]});
    let modify = doc! {"findAndModify": "c", "query": {"a": 1}, "remove": true};
    for (mut command, name, value, code) in [
        (doc! {"find": "c"}, "filter", Bson::Null, 14),
        (modify, "hint", Bson::Null, 9),
        (doc! {"insert": "c", "documents": [{}]}, "ordered", 1.into(), 14),
        (doc! {"delete": "c", "deletes": [{"q": {}, "limit": 0}]}, "ordered", 1.into(), 14),
        (doc! {"update": "c", "updates": [{"q": {}, "u": {}}]}, "ordered", 1.into(), 14),
        (doc! {}, "profile", Bson::Null, 40414),
    ] {
        command.insert(name, value);
        assert_eq!(rig.rejected("db", command.clone()).0, code, "{command}");
    }
    assert_eq!(rig.stored("db", "c").len(), 1);
}

#[test]
fn unacknowledged_write_reports_no_errors() {
    let rig = Rig::new();
    let insert = doc! {"insert": "c", "documents": [{"_id": 1}], "writeConcern": {"w": 0}};
    for _ in 0..2 {
        assert_eq!(rig.run("db", insert.clone()), doc! {"n": 0, "ok": 1.0});
    }
    let mut journaled = insert;
    journaled.insert("writeConcern", doc! {"w": 0, "j": true});
    assert_eq!(rig.rejected("db", journaled).0, 11000);
}

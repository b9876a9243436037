//! Resolving views.

use quire_bson::doc;
use quire_in_process::{Rig, first_batch};

fn rig() -> Rig {
    let rig = Rig::new().with_documents((0..4).map(|n| doc! {"_id": n, "a": n, "b": -n}));
    let above = [doc! {"$match": {"a": {"$gt": 1}}}];
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": above.to_vec()});
    let short = [doc! {"$project": {"a": 1}}];
    rig.ok("db", doc! {"create": "w", "viewOn": "v", "pipeline": short.to_vec()});
    rig
}

#[test]
fn read_commands_support_nested_views() {
    let rig = rig();
    let found = rig.ok("db", doc! {"find": "w", "sort": {"a": -1}, "projection": {"_id": 0}});
    assert_eq!(first_batch(&found), [doc! {"a": 3}, doc! {"a": 2}]);
    assert_eq!(found.get_document("cursor").unwrap().get_str("ns").unwrap(), "db.w");
    let by_id = rig.ok("db", doc! {"find": "w", "filter": {"_id": 1}});
    assert!(first_batch(&by_id).is_empty());
    let pipeline = [doc! {"$count": "n"}];
    let command = doc! {"aggregate": "w", "pipeline": pipeline.to_vec(), "cursor": {}};
    assert_eq!(first_batch(&rig.ok("db", command)), [doc! {"n": 2}]);
    assert_eq!(rig.ok("db", doc! {"count": "v"}), doc! {"n": 2, "ok": 1.0});
    let distinct = rig.ok("db", doc! {"distinct": "v", "key": "b"});
    assert_eq!(distinct, doc! {"values": [-3, -2], "ok": 1.0});
}

#[test]
fn view_cursor_uses_view_namespace() {
    let rig = rig();
    let reply = rig.ok("db", doc! {"find": "v", "batchSize": 1});
    let id = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
    assert_eq!(rig.rejected("db", doc! {"getMore": id, "collection": "c"}).0, 13);
    rig.ok("db", doc! {"getMore": id, "collection": "v"});
}

#[test]
fn view_rejects_tailable_and_natural_sort() {
    let rig = rig();
    let tailing = doc! {"find": "v", "tailable": true};
    assert_eq!(rig.rejected("db", tailing).0, 168);
    assert_eq!(rig.rejected("db", doc! {"find": "v", "sort": {"$natural": 1}}).0, 168);
}

#[test]
fn view_depth_is_limited() {
    let rig = rig();
    let mut below = "c".to_owned();
    for n in 0..21 {
        let name = format!("t{n}");
        let created = rig.run("db", doc! {"create": &name, "viewOn": &below, "pipeline": []});
        if created.get("code").is_some() {
            assert_eq!(created.get_i32("code").unwrap(), 165);
            assert!(n >= 20, "rejected at depth {n}");
            return;
        }
        below = name;
    }
    assert_eq!(rig.rejected("db", doc! {"find": below}).0, 165);
}

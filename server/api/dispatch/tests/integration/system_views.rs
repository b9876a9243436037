//! The virtual collection `system.views`.

use quire_bson::{Document, doc};
use quire_in_process::{Rig, first_batch};

fn names(rig: &Rig) -> Vec<String> {
    let listed = first_batch(&rig.ok("db", doc! {"listCollections": 1, "nameOnly": true}));
    listed.iter().map(|listed| listed.get_str("name").unwrap().to_owned()).collect()
}

#[test]
fn system_views_lists_and_drops_views() {
    let rig = Rig::new();
    let all = || first_batch(&rig.ok("db", doc! {"find": "system.views"}));
    rig.ok("db", doc! {"create": "c"});
    assert_eq!((all(), names(&rig)), (vec![], vec!["c".to_owned()]));
    let pipeline = [doc! {"$match": {"a": 1}}];
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": pipeline.to_vec()});
    rig.ok("db", doc! {"create": "w", "viewOn": "v", "collation": {"locale": "simple"}});
    rig.ok("other", doc! {"create": "w", "viewOn": "v"});
    let definition = |name: &str, on: &str, pipeline: &[Document]| {
        doc! {"_id": format!("db.{name}"), "viewOn": on, "pipeline": pipeline.to_vec()}
    };
    assert_eq!(all(), [definition("v", "c", &pipeline), definition("w", "v", &[])]);
    assert_eq!(names(&rig), ["c", "v", "w", "system.views"]);
    let insert = doc! {"insert": "system.views", "documents": [{}]};
    assert_eq!(rig.rejected("db", insert).0, 73);
    assert_eq!(rig.rejected("db", doc! {"convertToCapped": "system.views", "size": 1}).0, 2);
    let dropped = rig.ok("db", doc! {"drop": "system.views"});
    assert_eq!(dropped, doc! {"nIndexesWas": 1, "ns": "db.system.views", "ok": 1.0});
    assert_eq!(names(&rig), ["c"]);
    assert_eq!(rig.ok("other", doc! {"count": "system.views"}).get_i32("n").unwrap(), 1);
}

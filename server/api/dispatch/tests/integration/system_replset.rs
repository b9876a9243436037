//! The virtual collection `local.system.replset`.

use quire_bson::doc;
use quire_in_process::{Rig, first_batch};

#[test]
fn system_replset_is_readable() {
    let rig = Rig::primary();
    let found = rig.ok("local", doc! {"find": "system.replset", "filter": {"_id": "rs"}});
    assert_eq!(first_batch(&found)[0].get_i32("version").unwrap(), 1);
    let pipeline = vec![doc! {"$unwind": "$members"}, doc! {"$count": "n"}];
    let command = doc! {"aggregate": "system.replset", "pipeline": pipeline, "cursor": {}};
    assert_eq!(first_batch(&rig.ok("local", command)), [doc! {"n": 1}]);
    let count = rig.ok("local", doc! {"count": "system.replset"});
    assert_eq!(count.get_i32("n").unwrap(), 1);
    let insert = doc! {"insert": "system.replset", "documents": [{}]};
    assert_eq!(rig.rejected("local", insert).0, 73);
    let alone = Rig::new().ok("local", doc! {"find": "system.replset"});
    assert!(first_batch(&alone).is_empty());
}

//! The virtual collection `admin.system.version`.

use quire_bson::doc;
use quire_in_process::{Rig, first_batch};

#[test]
fn system_version_is_readable() {
    let rig = Rig::new();
    let version = doc! {"_id": "featureCompatibilityVersion", "version": "8.0"};
    assert_eq!(first_batch(&rig.ok("admin", doc! {"find": "system.version"})), [version]);
    let insert = doc! {"insert": "system.version", "documents": [{}]};
    assert_eq!(rig.rejected("admin", insert).0, 73);
    rig.ok("admin", doc! {"createUser": "u", "pwd": "p", "roles": []});
    let schema = doc! {"_id": "authSchema", "currentVersion": 5};
    let of_users = doc! {"find": "system.version", "filter": {"_id": "authSchema"}};
    assert_eq!(first_batch(&rig.ok("admin", of_users)), [schema]);
}

//! Privilege checks before a command runs.

use quire_bson::doc;
use quire_in_process::Rig;
use quire_log::StateMachine;

#[test]
fn localhost_exception_is_off_during_initial_sync() {
    let rig = Rig::secured(&[]);
    rig.server.groups().replicated().documents.begin_install().unwrap();
    let create = doc! {"createUser": "root", "pwd": "secret", "roles": ["root"]};
    for command in [create, doc! {"replSetReconfig": {}, "force": true}] {
        assert_eq!(rig.rejected("admin", command).0, 13);
    }
}

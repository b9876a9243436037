//! Privilege checks before a command runs.

use quire_bson::doc;
use quire_log::StateMachine;
use quire_rig::Rig;

#[test]
fn a_member_that_gets_its_users_from_another_one_lets_nobody_make_the_first() {
    let rig = Rig::guarded(&[]);
    rig.server.groups().replicated().documents.begin_install().unwrap();
    let create = doc! {"createUser": "root", "pwd": "secret", "roles": ["root"]};
    for command in [create, doc! {"replSetReconfig": {}, "force": true}] {
        assert_eq!(rig.refused("admin", command).0, 13);
    }
}

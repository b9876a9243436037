//! Tests for `$$USER_ROLES` and for roles as `rolesInfo` and `connectionStatus` report them.

use super::{connect, secured};
use quire_bson::{Bson, Document, bson, doc};
use quire_in_process::{Rig, first_batch};

fn user_roles(rig: &Rig) -> Bson {
    let pipeline = vec![doc! {"$documents": [{"roles": "$$USER_ROLES"}]}];
    let reply = rig.ok("db", doc! {"aggregate": 1, "pipeline": pipeline, "cursor": {}});
    first_batch(&reply)[0].get("roles").unwrap().clone()
}

fn only(reply: &Document, list: &str) -> Document {
    reply.get_array(list).unwrap()[0].as_document().unwrap().clone()
}

#[test]
fn view_filters_by_current_user_roles() {
    let (_, root) = secured();
    let privilege = doc! {"resource": {"db": "db", "collection": "v"}, "actions": ["find"]};
    root.ok("db", doc! {"createRole": "staff", "privileges": [privilege], "roles": []});
    root.ok("db", doc! {"createRole": "sales", "privileges": [], "roles": ["staff"]});
    let documents = vec![doc! {"_id": 1, "for": "staff"}, doc! {"_id": 2, "for": "sales"}];
    root.ok("db", doc! {"insert": "c", "documents": documents});
    let own = doc! {"$match": {"$expr": {"$in": ["$for", "$$USER_ROLES.role"]}}};
    root.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": [own]});
    let (ann, bob) = (connect(&root, "ann", &["sales"]), connect(&root, "bob", &["staff"]));
    let seen = |rig: &Rig| first_batch(&rig.ok("db", doc! {"find": "v"})).len();
    assert_eq!([seen(&ann), seen(&bob), seen(&root)], [2, 1, 0]);
    root.ok("admin", doc! {"updateUser": "ann", "roles": [{"role": "staff", "db": "db"}]});
    assert_eq!(seen(&ann), 1);
    let claimed = doc! {"find": "v", "let": {"USER_ROLES": [{"role": "sales"}]}};
    assert_eq!(bob.rejected("db", claimed).0, 4_738_901);
}

#[test]
fn user_roles_is_empty_unauthenticated_and_invalid_in_validator() {
    let rig = Rig::new();
    assert_eq!(user_roles(&rig), bson!([]));
    let validator = doc! {"$expr": {"$in": ["root", "$$USER_ROLES.role"]}};
    assert_eq!(rig.rejected("db", doc! {"create": "c", "validator": validator}).0, 51144);
}

#[test]
fn built_in_role_inherits_no_roles() {
    let (_, root) = secured();
    assert_eq!(user_roles(&root), bson!([{"_id": "admin.root", "role": "root", "db": "admin"}]));
    let status = root.ok("admin", doc! {"connectionStatus": 1});
    let roles = status.get_document("authInfo").unwrap().get("authenticatedUserRoles");
    assert_eq!(roles, Some(&bson!([{"role": "root", "db": "admin"}])));
    let owner =
        only(&root.ok("db", doc! {"rolesInfo": "dbOwner", "showPrivileges": true}), "roles");
    assert_eq!(owner.get("inheritedRoles"), Some(&bson!([])));
    assert_eq!(owner.get("privileges"), owner.get("inheritedPrivileges"));
}

#[test]
fn empty_restrictions_are_reported() {
    let (_, root) = secured();
    for (command, list) in [("usersInfo", "users"), ("rolesInfo", "roles")] {
        let request = doc! {command: "root", "showAuthenticationRestrictions": true};
        let info = only(&root.ok("admin", request), list);
        for field in ["authenticationRestrictions", "inheritedAuthenticationRestrictions"] {
            assert_eq!(info.get(field), Some(&bson!([])), "{field} of {info}");
        }
    }
}

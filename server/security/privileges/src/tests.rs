//! Tests of privileges, roles, authentication restrictions and stored credentials.

use crate::{
    AccessTarget, ActionSet, GrantedRoles, PeerAddresses, PrivilegeAction, Privileges,
    RequiredPrivileges, ResourcePattern, Restrictions, RoleName, RoleRecord, UserRecord,
    append_credentials, builtin_roles, is_builtin, resolve, role_names,
};
use quire_bson::{Bson, DocBuf, DocBuilder, Document, RawDoc, RawValue, doc};
use quire_sasl::{ScramCredentials, ScramMechanism};
use std::net::IpAddr;

fn collection(database: &str, collection: &str) -> AccessTarget {
    AccessTarget::collection(database, collection)
}

fn database(name: &str) -> AccessTarget {
    AccessTarget::database(name)
}

fn granted(roles: &[(&str, &str)]) -> GrantedRoles {
    let roles: Vec<RoleName> = roles.iter().map(|(role, db)| RoleName::new(*role, *db)).collect();
    resolve(&roles, &mut |_| Ok(None)).unwrap()
}

fn array(doc: &DocBuf) -> RawDoc<'_> {
    doc.as_raw().get("a").and_then(RawValue::as_array).unwrap()
}

#[test]
fn actions_are_sorted_with_distinct_bits() {
    let names: Vec<&str> = PrivilegeAction::ALL.iter().map(|action| action.name()).collect();
    assert!(names.is_sorted_by(|a, b| a < b), "{names:?}");
    for action in PrivilegeAction::ALL {
        let only = ActionSet::of(&[*action]);
        assert!(only.contains(*action) && !only.is_empty());
        assert_eq!(PrivilegeAction::named(action.name()), Some(*action));
        let is_any = *action == PrivilegeAction::AnyAction;
        let others = PrivilegeAction::ALL.iter().filter(|other| only.contains(**other)).count();
        assert_eq!(others, if is_any { PrivilegeAction::ALL.len() } else { 1 });
        assert_eq!(only.iter().collect::<Vec<_>>(), [*action]);
    }
}

#[test]
fn resource_patterns_cover_expected_targets() {
    let patterns = [
        ResourcePattern::Anything,
        ResourcePattern::AnyNormal,
        ResourcePattern::Cluster,
        ResourcePattern::Database("db".to_owned()),
        ResourcePattern::EveryCollection("c".to_owned()),
        ResourcePattern::Collection("db".to_owned(), "c".to_owned()),
        ResourcePattern::Collection("db".to_owned(), "system.js".to_owned()),
        ResourcePattern::Buckets { database: None, series: None },
        ResourcePattern::Buckets { database: Some("db".to_owned()), series: Some("s".to_owned()) },
    ];
    // Each row is an access target, with one character per resource pattern; `x` means that the
    // pattern covers the target.
    for (target, reached) in [
        (AccessTarget::Cluster, "x.x......"),
        (AccessTarget::Everything, "x........"),
        (AccessTarget::AnyNormal, "xx......."),
        (database("db"), "xx.x....."),
        (database("other"), "xx......."),
        (database("local"), "x........"),
        (collection("db", "c"), "xx.xxx..."),
        (collection("db", "d"), "xx.x....."),
        (collection("other", "c"), "xx..x...."),
        (collection("config", "c"), "x...x...."),
        (collection("db", "system.js"), "x.....x.."),
        (collection("db", "system.buckets.s"), "x......xx"),
        (collection("db", "system.buckets.t"), "x......x."),
        (collection("other", "system.buckets.s"), "x......x."),
    ] {
        let found: String =
            patterns.iter().map(|one| if one.covers(&target) { 'x' } else { '.' }).collect();
        assert_eq!(found, reached, "{target}");
    }
}

#[test]
fn privileges_combine_across_resources() {
    let mut privileges = Privileges::default();
    let (find, insert) = (PrivilegeAction::Find, PrivilegeAction::Insert);
    privileges.grant(ResourcePattern::Database("db".to_owned()), ActionSet::of(&[find]));
    let own = ResourcePattern::Collection("db".to_owned(), "c".to_owned());
    let mut taken = Privileges::default();
    taken.grant(own, ActionSet::of(&[insert]));
    privileges.grant_all(&taken);
    let both = ActionSet::of(&[find, insert]);
    assert!(privileges.allow(&collection("db", "c"), both));
    assert!(!privileges.allow(&collection("db", "d"), both));
    privileges.revoke_all(&taken);
    assert!(!privileges.allow(&collection("db", "c"), both));
    assert!(privileges.allow(&collection("db", "c"), ActionSet::of(&[find])));
    assert_eq!(privileges.iter().count(), 1);
    assert!(Privileges::all().allow(&AccessTarget::Everything, ActionSet::ANY));
}

#[test]
fn repeated_requirements_are_merged() {
    let requested = |times: usize| {
        let mut demands = RequiredPrivileges::default();
        for _ in 0..times {
            demands.add(collection("db", "c"), &[PrivilegeAction::Insert]);
        }
        demands
    };
    assert_eq!(requested(1000), requested(1));
    let mut more = requested(1);
    more.add(collection("db", "c"), &[PrivilegeAction::Remove]);
    let mut privileges = Privileges::default();
    let own = ResourcePattern::Collection("db".to_owned(), "c".to_owned());
    privileges.grant(own, ActionSet::of(&[PrivilegeAction::Insert]));
    assert!(requested(1).are_met_by(&privileges) && !more.are_met_by(&privileges));
}

#[test]
fn built_in_roles_grant_expected_actions() {
    use PrivilegeAction::{CreateUser, DropDatabase, Find, Insert, ServerStatus, Shutdown};
    let may = |roles: &[(&str, &str)], target: &AccessTarget, action| {
        granted(roles).privileges.allow(target, ActionSet::of(&[action]))
    };
    for (role, target, action, allowed) in [
        (("read", "db"), collection("db", "c"), Find, true),
        (("read", "db"), collection("db", "c"), Insert, false),
        (("read", "db"), collection("other", "c"), Find, false),
        (("read", "db"), collection("db", "system.users"), Find, false),
        (("readWrite", "db"), collection("db", "c"), Insert, true),
        (("readWrite", "db"), database("db"), DropDatabase, false),
        (("dbAdmin", "db"), collection("db", "c"), Find, false),
        (("dbAdmin", "db"), collection("db", "system.profile"), Find, true),
        (("dbOwner", "db"), database("db"), DropDatabase, true),
        (("dbOwner", "db"), database("db"), CreateUser, true),
        (("readAnyDatabase", "admin"), collection("db", "c"), Find, true),
        (("readAnyDatabase", "admin"), collection("local", "c"), Find, false),
        (("readAnyDatabase", "db"), collection("db", "c"), Find, false),
        (("clusterMonitor", "admin"), AccessTarget::Cluster, ServerStatus, true),
        (("clusterMonitor", "admin"), AccessTarget::Cluster, Shutdown, false),
        (("clusterAdmin", "admin"), AccessTarget::Cluster, Shutdown, true),
        (("root", "admin"), AccessTarget::Cluster, Shutdown, true),
        (("root", "admin"), collection("admin", "system.users"), Find, true),
        (("root", "admin"), AccessTarget::Everything, Find, false),
        (("readWrite", "db"), collection("db", "system.buckets.s"), Find, false),
        (("backup", "admin"), collection("db", "system.buckets.s"), Find, true),
        (("restore", "admin"), collection("db", "system.buckets.s"), Insert, true),
        (("__system", "admin"), AccessTarget::Everything, Find, true),
    ] {
        assert_eq!(may(&[role], &target, action), allowed, "{role:?} {action:?} on {target}");
    }
}

#[test]
fn only_roles_for_all_application_data_use_an_unnamed_database() {
    let is_user = |role: &RoleName, exists: bool| {
        let resolved = resolve(std::slice::from_ref(role), &mut |_| Ok(None)).unwrap();
        resolved.privileges.is_user_of("db", || exists)
    };
    let users = |exists: bool| {
        let roles = builtin_roles("admin").filter(|role| is_user(role, exists));
        let mut names = Vec::from_iter(roles.map(|name| name.role));
        names.sort();
        names.join(" ")
    };

    assert_eq!(users(false), "__system readWriteAnyDatabase restore root");
    let with_readers =
        "__queryableBackup __system backup readAnyDatabase readWriteAnyDatabase restore root";
    assert_eq!(users(true), with_readers);
    assert!(is_user(&RoleName::new("dbAdmin", "db"), false));
}

#[test]
fn built_in_roles_exist_per_database() {
    let names = |database: &str| {
        builtin_roles(database).map(|name| name.role).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(names("db"), "dbAdmin dbOwner enableSharding read readWrite userAdmin");
    assert_eq!(builtin_roles("admin").count(), 20);
    assert!(builtin_roles("admin").all(|name| is_builtin(&name)));
    assert!(!is_builtin(&RoleName::new("root", "db")));
    assert!(
        builtin_roles("admin")
            .all(|name| { resolve(&[name], &mut |_| Ok(None)).unwrap().missing.is_empty() })
    );
}

#[test]
fn role_inheritance_handles_cycles() {
    let role = |name: &str, has: &str, reads: &str| {
        let resource = doc! {"db": "db", "collection": reads};
        let privileges = [doc! {"resource": resource, "actions": ["find"]}];
        let roles = [doc! {"role": has, "db": "admin"}];
        let privileges = privileges.to_vec();
        doc! {"role": name, "db": "admin", "privileges": privileges, "roles": roles.to_vec()}
    };
    let known = [role("a", "b", "of_a"), role("b", "a", "of_b")];
    let mut look_up = |name: &RoleName| {
        let found = known.iter().find(|known| known.get_str("role").unwrap() == name.role);
        found.map(|found| RoleRecord::read(DocBuf::from(found).as_raw())).transpose()
    };
    let requested = [RoleName::new("a", "admin"), RoleName::new("nonesuch", "admin")];
    let granted = resolve(&requested, &mut look_up).unwrap();
    assert_eq!(granted.roles.len(), 2);
    assert_eq!(granted.missing, [RoleName::new("nonesuch", "admin")].into());
    let find = ActionSet::of(&[PrivilegeAction::Find]);
    assert!(granted.privileges.allow(&collection("db", "of_a"), find));
    assert!(granted.privileges.allow(&collection("db", "of_b"), find));
    assert!(!granted.privileges.allow(&collection("db", "of_c"), find));
}

#[test]
fn role_document_round_trips() {
    let privileges = [
        doc! {"resource": {"db": "db", "collection": ""}, "actions": ["find", "insert"]},
        doc! {"resource": {"cluster": true}, "actions": ["serverStatus"]},
        doc! {"resource": {"anyResource": true}, "actions": ["anyAction"]},
        doc! {"resource": {"system_buckets": ""}, "actions": ["find"]},
        doc! {"resource": {"db": "db", "system_buckets": "s"}, "actions": ["find"]},
    ];
    let written = doc! {
        "_id": "admin.r",
        "role": "r",
        "db": "admin",
        "privileges": privileges.to_vec(),
        "roles": [{"role": "read", "db": "db"}],
        "authenticationRestrictions": [{"clientSource": ["10.0.0.0/8"]}],
    };
    let read = RoleRecord::read(DocBuf::from(&written).as_raw()).unwrap();
    assert_eq!(read.document().as_raw().to_document(), written);
}

/// Any authenticated client can send a role definition with 50,000 entries, so parsing must not
/// take quadratic time.
#[test]
fn large_role_definitions_parse_in_linear_time() {
    const MANY: usize = 50_000;
    let names: Vec<Bson> = (0..MANY).map(|n| Bson::from(format!("r{n}"))).collect();
    let holder = DocBuf::from(&doc! {"a": names});
    assert_eq!(role_names(array(&holder), "db").unwrap().len(), MANY);
    let privilege = |n: usize| {
        let resource = doc! {"db": "db", "collection": format!("c{n}")};
        Bson::from(doc! {"resource": resource, "actions": ["find"]})
    };
    let privileges: Vec<Bson> = (0..MANY).map(privilege).collect();
    let holder = DocBuf::from(&doc! {"a": privileges});
    let read = Privileges::read(array(&holder)).unwrap();
    assert_eq!(read.iter().count(), MANY);
    let mut all = Privileges::default();
    for _ in 0..3 {
        all.grant_all(&read);
    }
    assert_eq!(all, read);
    all.revoke_all(&read);
    assert!(all.is_empty());
}

#[test]
fn malformed_privileges_are_rejected() {
    let error_code = |privilege: Document| {
        let holder = DocBuf::from(&doc! {"a": [privilege]});
        Privileges::read(array(&holder)).unwrap_err().code().number()
    };
    let of = |resource: Document| doc! {"resource": resource, "actions": ["find"]};
    let whole = || doc! {"db": "db", "collection": "c"};
    for (privilege, code) in [
        (doc! {"resource": whole()}, 40414),
        (doc! {"actions": ["find"]}, 40414),
        (doc! {"resource": whole(), "actions": ["fly"]}, 9),
        (doc! {"resource": whole(), "actions": [1]}, 14),
        (of(doc! {"db": "db"}), 2),
        (of(doc! {"cluster": false}), 2),
        (of(doc! {"cluster": true, "db": "db"}), 2),
        (of(doc! {"collection": "c", "system_buckets": "s"}), 2),
        (of(doc! {"anyResource": 0}), 2),
        (of(doc! {"anyResource": "yes"}), 14),
        (of(doc! {"db": "db", "collection": "c", "view": "v"}), 40415),
    ] {
        assert_eq!(error_code(privilege.clone()), code, "{privilege}");
    }
    let mut twice = DocBuilder::new();
    twice.append_array("a", |list| {
        list.push_with(|privilege| {
            privilege.append_with("resource", |resource| {
                resource.append_str("db", "own").append_str("db", "other");
                resource.append_str("collection", "c");
            });
            privilege.append_array("actions", |_| {});
        });
    });
    assert_eq!(Privileges::read(array(&twice.finish())).unwrap_err().code().number(), 40413);
}

#[test]
fn restrictions_check_client_and_server_address() {
    let read = |restrictions: Vec<Document>| {
        Restrictions::read(array(&DocBuf::from(&doc! {"a": restrictions})))
    };
    let addresses = |client: &str, server: &str| PeerAddresses {
        client: client.parse::<IpAddr>().ok(),
        server: server.parse::<IpAddr>().ok(),
    };
    let either = read(vec![
        doc! {"clientSource": ["10.0.0.0/8"], "serverAddress": ["192.0.2.1"]},
        doc! {"clientSource": ["::1"]},
    ])
    .unwrap();
    assert!(either.allow(addresses("10.1.2.3", "192.0.2.1")));
    assert!(!either.allow(addresses("10.1.2.3", "192.0.2.2")));
    assert!(either.allow(addresses("::1", "192.0.2.2")));
    assert!(!either.allow(PeerAddresses::default()), "a Unix socket has no address");
    assert!(Restrictions::default().allow(PeerAddresses::default()));
    for wrong in [
        doc! {},
        doc! {"clientSource": "::1"},
        doc! {"clientSource": ["somewhere"]},
        doc! {"clientSource": [1]},
        doc! {"other": ["::1"]},
    ] {
        assert!(read(vec![wrong.clone()]).is_err(), "{wrong}");
    }
}

fn stored_user() -> Document {
    let credentials = ScramMechanism::ALL.map(|mechanism| {
        let salt = vec![5; mechanism.salt_bytes()];
        ScramCredentials::from_password(mechanism, ("user", "pencil"), &salt, 4096).unwrap()
    });
    let mut encoded = DocBuilder::new();
    append_credentials(&mut encoded, &credentials);
    doc! {
        "_id": "db.user",
        "user": "user",
        "db": "db",
        "credentials": encoded.finish().as_raw().to_document(),
        "roles": [{"role": "readWrite", "db": "db"}],
    }
}

#[test]
fn credentials_round_trip() {
    let read = UserRecord::check(DocBuf::from(&stored_user()).as_raw()).unwrap();
    for mechanism in ScramMechanism::ALL {
        let known = read.credentials_for(mechanism).unwrap();
        assert_eq!(known.salt(), vec![5; mechanism.salt_bytes()]);
        assert_eq!(known.stored_key().len(), mechanism.digest_bytes());
    }
    let mut renamed = stored_user();
    renamed.insert("_id", "db.other");
    assert!(UserRecord::check(DocBuf::from(&renamed).as_raw()).is_err());
}

#[test]
fn unrecognised_credentials_are_ignored() {
    for wrong in [
        doc! {"external": true},
        doc! {"SCRAM-SHA-256": {"iterationCount": 15000, "salt": "AAAA"}},
        doc! {"SCRAM-SHA-256": Bson::Null},
        doc! {"MONGODB-CR": "0123"},
    ] {
        let mut user = stored_user();
        user.insert("credentials", wrong.clone());
        let read = UserRecord::read(DocBuf::from(&user).as_raw()).unwrap();
        assert!(read.credentials.is_empty(), "{wrong}");
    }
}

#[test]
fn large_privilege_sets_agree_with_their_patterns() {
    let mut patterns =
        vec![ResourcePattern::Anything, ResourcePattern::AnyNormal, ResourcePattern::Cluster];
    let mut targets =
        vec![AccessTarget::Cluster, AccessTarget::AnyNormal, AccessTarget::Everything];
    for owner in ["shop", "local"] {
        patterns.push(ResourcePattern::Database(owner.into()));
        targets.push(database(owner));
        for name in ["c", "system.js", "system.buckets.c", "system.buckets.other"] {
            patterns.push(ResourcePattern::EveryCollection(name.into()));
            patterns.push(ResourcePattern::Collection(owner.into(), name.into()));
            targets.push(collection(owner, name));
        }
    }
    for owner in [None, Some("shop")] {
        for series in [None, Some("c".to_owned())] {
            patterns.push(ResourcePattern::Buckets { database: owner.map(String::from), series });
        }
    }

    let find = ActionSet::of(&[PrivilegeAction::Find]);
    for pattern in patterns {
        let mut privileges = Privileges::default();
        for number in 0..1000 {
            privileges.grant(ResourcePattern::Database(format!("other{number}")), ActionSet::ANY);
        }
        privileges.grant(pattern.clone(), find);

        for target in &targets {
            assert_eq!(
                privileges.allow(target, find),
                pattern.covers(target),
                "{pattern:?} on {target}"
            );
            assert!(!privileges.allow(target, ActionSet::ANY));
        }
    }
}

//! Checks which built-in roles may run each command against `roles.txt`, which can be compared with
//! MongoDB's manual.
//!
//! Database roles are granted on `db` and all others on `admin`. Each request is a typical one on
//! `db`; extra privileges for special options are tested with the command.

use crate::FAMILIES;
use quire_bson::{Document, doc};
use quire_in_process::request;
use quire_privileges::{AccessRights, RequiredPrivileges, RoleName, resolve};
use quire_request::command::{AccessRequest, Audience, Authorization, CommandProperties};

const TABLE: &str = include_str!("roles.txt");

const DATABASE_ROLES: [&str; 5] = ["read", "readWrite", "dbAdmin", "dbOwner", "userAdmin"];
const ADMIN_ROLES: [&str; 11] = [
    "readAnyDatabase",
    "readWriteAnyDatabase",
    "dbAdminAnyDatabase",
    "userAdminAnyDatabase",
    "clusterMonitor",
    "hostManager",
    "clusterManager",
    "clusterAdmin",
    "backup",
    "restore",
    "root",
];

fn typical_request(name: &str) -> Document {
    let privileges = || {
        let resource = doc! {"db": "db", "collection": ""};
        vec![doc! {"resource": resource, "actions": ["find"]}]
    };
    match name {
        "_mergeAuthzCollections" => doc! {name: 1, "tempUsersCollection": "admin.tempusers"},
        "aggregate" => doc! {name: "c", "pipeline": [], "cursor": {}},
        "applyOps" => doc! {name: [{"op": "i", "ns": "db.c", "o": {"_id": 1}}]},
        "bulkWrite" => {
            let insert = doc! {"insert": 0, "document": {}};
            doc! {name: 1, "ops": [insert], "nsInfo": [{"ns": "db.c"}]}
        }
        "cloneCollectionAsCapped" => doc! {name: "c", "toCollection": "d", "size": 1},
        "createRole" => doc! {name: "r", "privileges": [], "roles": []},
        "createUser" => doc! {name: "u", "pwd": "p", "roles": []},
        "dataSize" => doc! {name: "db.c"},
        "explain" | "quireAdviseIndex" => doc! {name: {"find": "c"}},
        "filemd5" | "profile" | "rolesInfo" | "usersInfo" => doc! {name: 1},
        "findAndModify" => doc! {name: "c", "update": {"a": 1}},
        "grantPrivilegesToRole" | "revokePrivilegesFromRole" => {
            doc! {name: "r", "privileges": privileges()}
        }
        "grantRolesToRole" | "grantRolesToUser" | "revokeRolesFromRole" | "revokeRolesFromUser" => {
            doc! {name: "r", "roles": ["read"]}
        }
        "killAllSessionsByPattern" => doc! {name: []},
        "listDatabases" => doc! {name: 1, "authorizedDatabases": false},
        "mapReduce" => doc! {name: "c", "out": "d"},
        "quireRecover" => doc! {name: "db.c", "as": "db.d"},
        "renameCollection" => doc! {name: "db.c", "to": "db.d"},
        "updateRole" => doc! {name: "r", "roles": []},
        "updateUser" => doc! {name: "u", "pwd": "p"},
        "validateDBMetadata" => doc! {name: 1, "db": "db"},
        _ => doc! {name: "c"},
    }
}

fn suffices(role: &RoleName, command: &CommandProperties) -> bool {
    let granted = resolve(std::slice::from_ref(role), &mut |_| Ok(None)).unwrap();
    let rights = AccessRights::of(granted.privileges);
    let request = request("db", typical_request(command.name), &[]);
    let access_request = AccessRequest { request: &request, rights: &rights, user: None };
    let mut required = RequiredPrivileges::default();
    command.authorization.add_required(&access_request, &mut required).expect(command.name);
    required.are_met_by(&rights.privileges)
}

#[test]
fn command_roles_match_table() {
    let of_databases = DATABASE_ROLES.map(|role| RoleName::new(role, "db"));
    let of_admin = ADMIN_ROLES.map(|role| RoleName::new(role, "admin"));
    let roles: Vec<&RoleName> = of_databases.iter().chain(&of_admin).collect();
    let commands = FAMILIES.iter().flat_map(|family| family.iter()).map(|one| &one.properties);
    let mut lines: Vec<String> = commands
        .filter(|one| one.audience == Audience::Public)
        .filter(|one| !matches!(one.authorization, Authorization::Anyone))
        .map(|command| {
            let enough = roles.iter().filter(|role| suffices(role, command));
            let enough: Vec<&str> = enough.map(|role| role.role.as_str()).collect();
            let enough = match enough.len() == roles.len() {
                true => "(all roles)".to_owned(),
                false => enough.join(" "),
            };
            format!("{}: {enough}", command.name)
        })
        .collect();
    lines.sort();
    let table: Vec<&str> = TABLE.lines().collect();
    let unlisted: Vec<_> = lines.iter().filter(|line| !table.contains(&line.as_str())).collect();
    let stale: Vec<_> =
        table.iter().filter(|expected| !lines.iter().any(|l| l == *expected)).collect();
    assert!(
        unlisted.is_empty() && stale.is_empty(),
        "actual: {unlisted:#?}\nroles.txt: {stale:#?}"
    );
}

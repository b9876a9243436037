//! Checks every command's declared properties against MongoDB's manual and for consistency.

mod reference;
mod roles;

use crate::FAMILIES;
use quire_request::command::{
    Audience, Audit, Authorization, CommandProperties, DataUse, DatabaseScope, PrivilegeAction,
    Resource,
};

/// Actions that are granted on the cluster resource, as named in the manual ("Privilege Actions").
const CLUSTER_ACTIONS: &[&str] = &[
    "appendOplogNote",
    "applicationMessage",
    "compact",
    "connPoolStats",
    "connPoolSync",
    "dropConnections",
    "fsync",
    "getClusterParameter",
    "getCmdLineOpts",
    "getDefaultRWConcern",
    "getLog",
    "getParameter",
    "hostInfo",
    "inprog",
    "internal",
    "invalidateUserCache",
    "killAnySession",
    "killop",
    "listDatabases",
    "logRotate",
    "oidcListKeys",
    "oidcRefreshKeys",
    "querySettings",
    "queryStatsRead",
    "replSetConfigure",
    "replSetGetConfig",
    "replSetGetStatus",
    "replSetResizeOplog",
    "replSetStateChange",
    "rotateCertificates",
    "serverStatus",
    "setClusterParameter",
    "setDefaultRWConcern",
    "setFeatureCompatibilityVersion",
    "setParameter",
    "setUserWriteBlockMode",
    "shutdown",
    "top",
    "unlock",
];

const DATA_ACTIONS: &[&str] = &[
    "changeCustomData",
    "changePassword",
    "cleanupStructuredEncryptionData",
    "collMod",
    "collStats",
    "compact",
    "compactStructuredEncryptionData",
    "convertToCapped",
    "createCollection",
    "createIndex",
    "createRole",
    "createSearchIndexes",
    "createUser",
    "dbHash",
    "dbStats",
    "dropCollection",
    "dropDatabase",
    "dropIndex",
    "dropRole",
    "dropSearchIndex",
    "dropUser",
    "enableProfiler",
    "find",
    "grantRole",
    "indexStats",
    "insert",
    "killAnyCursor",
    "listCollections",
    "listIndexes",
    "listSearchIndexes",
    "planCacheIndexFilter",
    "planCacheWrite",
    "reIndex",
    "remove",
    "renameCollectionSameDB",
    "revokeRole",
    "update",
    "updateSearchIndex",
    "validate",
    "viewRole",
    "viewUser",
];

/// Commands that need no authentication. Any addition widens the attack surface.
const UNAUTHENTICATED_COMMANDS: &[&str] = &[
    "_isSelf",
    "authenticate",
    "buildInfo",
    "configureFailPoint",
    "connectionStatus",
    "getLastError",
    "getnonce",
    "hello",
    "isMaster",
    "listCommands",
    "logout",
    "ping",
    "resetError",
    "saslContinue",
    "saslStart",
];

/// Commands that any authenticated user may run, regardless of roles.
const ANY_USER_COMMANDS: &[&str] =
    &["endSessions", "features", "getMore", "refreshSessions", "startSession", "whatsmyuri"];

/// Actions that only read data, metadata or statistics.
const READ_ACTIONS: &[&str] = &[
    "collStats",
    "connPoolStats",
    "dbHash",
    "dbStats",
    "find",
    "getClusterParameter",
    "getCmdLineOpts",
    "getDefaultRWConcern",
    "getLog",
    "getParameter",
    "hostInfo",
    "indexStats",
    "inprog",
    "listCollections",
    "listDatabases",
    "listIndexes",
    "listSearchIndexes",
    "oidcListKeys",
    "queryStatsRead",
    "replSetGetConfig",
    "replSetGetStatus",
    "serverStatus",
    "top",
    "validate",
    "viewRole",
    "viewUser",
];

fn commands() -> impl Iterator<Item = &'static CommandProperties> {
    FAMILIES.iter().flat_map(|family| family.iter()).map(|command| &command.properties)
}

fn actions(command: &CommandProperties) -> Vec<(Resource, PrivilegeAction)> {
    let on = |resource: Resource, actions: &[PrivilegeAction]| {
        actions.iter().map(|action| (resource, *action)).collect::<Vec<_>>()
    };
    match command.authorization {
        Authorization::Anyone | Authorization::AnyUser | Authorization::OfNested(_) => Vec::new(),
        Authorization::On(resource, actions) | Authorization::ByRequest(resource, actions, _) => {
            on(resource, actions)
        }
        Authorization::OnAll(all) => {
            all.iter().flat_map(|(resource, actions)| on(*resource, actions)).collect()
        }
    }
}

fn named(predicate: impl Fn(&CommandProperties) -> bool) -> Vec<&'static str> {
    let mut names: Vec<_> = commands().filter(|one| predicate(one)).map(|one| one.name).collect();
    names.sort_unstable();
    names
}

#[test]
fn actions_are_declared_on_valid_resources() {
    for command in commands() {
        for (resource, action) in actions(command) {
            let granted =
                if resource == Resource::Cluster { CLUSTER_ACTIONS } else { DATA_ACTIONS };
            let name = action.name();
            assert!(granted.contains(&name), "{command:?}: {name} on {resource:?}");
        }
    }
}

#[test]
fn unprivileged_commands_match_allowlist() {
    let for_anyone = |one: &CommandProperties| matches!(one.authorization, Authorization::Anyone);
    assert_eq!(named(for_anyone), UNAUTHENTICATED_COMMANDS);
    let for_any_user = |one: &CommandProperties| {
        matches!(one.authorization, Authorization::AnyUser) && one.audience == Audience::Public
    };
    assert_eq!(named(for_any_user), ANY_USER_COMMANDS);
}

#[test]
fn administrative_commands_are_audited() {
    let is_administrative = |command: &CommandProperties| {
        actions(command).iter().any(|(_, action)| !READ_ACTIONS.contains(&action.name()))
    };
    let unaudited = named(|command| {
        command.audit == Audit::None
            && command.audience == Audience::Public
            && is_administrative(command)
    });

    // Drivers send the first for each abandoned cursor. The others only read.
    assert_eq!(unaudited, ["killCursors", "planCacheListFilters", "replSetGetRBID"]);
}

#[test]
fn data_access_requires_privilege() {
    use PrivilegeAction::{Find, Insert, Remove, Update};
    for command in commands().filter(|command| command.audience == Audience::Public) {
        let taken = actions(command);
        let takes_one_of =
            |wanted: &[PrivilegeAction]| taken.iter().any(|(_, action)| wanted.contains(action));
        let is_covered = match command.data_use {
            DataUse::None | DataUse::ContinuesCursor => true,
            DataUse::Reads(_) | DataUse::ReadsOrWrites(..) => takes_one_of(&[Find]),
            DataUse::Writes if !taken.is_empty() => takes_one_of(&[Insert, Remove, Update]),
            _ => !taken.is_empty() || matches!(command.authorization, Authorization::OfNested(_)),
        };
        assert!(is_covered, "{command:?}");
    }
}

#[test]
fn collection_privilege_implies_collection_scope() {
    for command in commands() {
        let is_on_it =
            actions(command).iter().any(|(resource, _)| *resource == Resource::Collection);
        assert!(!is_on_it || command.scope == DatabaseScope::Collection, "{command:?}");
    }
}

//! What all commands say of themselves, held against MongoDB's manual and against each other.

mod reference;
mod roles;

use crate::FAMILIES;
use quire_request::command::{
    Audience, Authorization, CommandProperties, DataUse, DatabaseScope, PrivilegeAction, Resource,
};

/// Actions that are granted on the cluster, by the manual's names ("Privilege Actions").
const OF_CLUSTER: &[&str] = &[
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

/// Actions that are granted on databases, and on collections where they concern one.
const OF_DATA: &[&str] = &[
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

/// What may be asked before anybody has said who he is. Whoever adds to these opens a door.
const FOR_ANYONE: &[&str] = &[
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

/// What every user may do, whatever his roles.
const FOR_ANY_USER: &[&str] =
    &["endSessions", "features", "getMore", "refreshSessions", "startSession", "whatsmyuri"];

fn commands() -> impl Iterator<Item = &'static CommandProperties> {
    FAMILIES.iter().flat_map(|family| family.iter()).map(|command| &command.properties)
}

/// The actions that a command takes, each with what it is done to.
fn actions(command: &CommandProperties) -> Vec<(Resource, PrivilegeAction)> {
    let on = |resource: Resource, actions: &[PrivilegeAction]| {
        actions.iter().map(|action| (resource, *action)).collect::<Vec<_>>()
    };
    match command.authorization {
        Authorization::Anyone | Authorization::AnyUser | Authorization::OfParts(_) => Vec::new(),
        Authorization::On(resource, actions) | Authorization::ByRequest(resource, actions, _) => {
            on(resource, actions)
        }
        Authorization::OnAll(all) => {
            all.iter().flat_map(|(resource, actions)| on(*resource, actions)).collect()
        }
    }
}

/// The names of the commands that say this of themselves, in order.
fn named(says: impl Fn(&CommandProperties) -> bool) -> Vec<&'static str> {
    let mut names: Vec<_> = commands().filter(|one| says(one)).map(|one| one.name).collect();
    names.sort_unstable();
    names
}

#[test]
fn every_action_is_one_of_the_manual_and_done_to_what_it_is_granted_on() {
    for command in commands() {
        for (resource, action) in actions(command) {
            let granted = if resource == Resource::Cluster { OF_CLUSTER } else { OF_DATA };
            let name = action.name();
            assert!(granted.contains(&name), "{command:?}: {name} on {resource:?}");
        }
    }
}

#[test]
fn only_these_are_for_everybody() {
    let for_anyone = |one: &CommandProperties| matches!(one.authorization, Authorization::Anyone);
    assert_eq!(named(for_anyone), FOR_ANYONE);
    let for_any_user = |one: &CommandProperties| {
        matches!(one.authorization, Authorization::AnyUser) && one.audience == Audience::Everybody
    };
    assert_eq!(named(for_any_user), FOR_ANY_USER);
}

#[test]
fn what_a_command_does_with_data_it_takes_a_privilege_for() {
    use PrivilegeAction::{Find, Insert, Remove, Update};
    for command in commands().filter(|command| command.audience == Audience::Everybody) {
        let taken = actions(command);
        let takes_one_of =
            |wanted: &[PrivilegeAction]| taken.iter().any(|(_, action)| wanted.contains(action));
        let is_covered = match command.data_use {
            DataUse::None | DataUse::ReadsOn => true,
            DataUse::Reads(_) | DataUse::ReadsOrWrites(..) => takes_one_of(&[Find]),
            DataUse::Writes if !taken.is_empty() => takes_one_of(&[Insert, Remove, Update]),
            _ => !taken.is_empty() || matches!(command.authorization, Authorization::OfParts(_)),
        };
        assert!(is_covered, "{command:?}");
    }
}

#[test]
fn a_privilege_on_the_collection_that_is_named_first_needs_one_there() {
    for command in commands() {
        let is_on_it =
            actions(command).iter().any(|(resource, _)| *resource == Resource::Collection);
        assert!(!is_on_it || command.scope == DatabaseScope::Collection, "{command:?}");
    }
}

//! Checks whether this member may run a command in its current replica set state, given the read
//! preference.
//!
//! A standalone server runs everything, except writes in read-only mode.

mod txn_number;

use quire_bson::RawDoc;
use quire_compat::emulated_version::Behaviour;
use quire_errors::{CommandError, Result};
use quire_groups::LOCAL;
use quire_replset::read_preference::{MemberRequirement, check_may_serve};
use quire_request::client::Client;
use quire_request::command::{CommandProperties, DataUse, DatabaseScope};
use quire_request::generic_arguments::GenericArguments;
use quire_security::access_control::observe_cluster_time;
use quire_server_state::Server;

/// Rejects a command that this server may not run in its current state.
pub fn check(
    (server, client): (&Server, &Client),
    command: &CommandProperties,
    generic: &GenericArguments,
    database: &str,
    body: RawDoc<'_>,
) -> Result<()> {
    txn_number::check(server, command, generic, database, body)?;
    let Some(set) = server.replica_set() else { return check_standalone(server, command, body) };
    if let Some(time) = generic.cluster_time {
        observe_cluster_time(server.security(), client, set, time)?;
    }
    if set.is_standalone() {
        return Ok(());
    }
    if !generic.in_transaction && is_local_only(server, command, database) {
        if command.data_use.is_write(body) {
            server.groups().for_write(database)?;
        }
        return Ok(());
    }
    let placement = match generic.in_transaction {
        true => MemberRequirement::Primary,
        false => placement_of(server, command, body),
    };
    if placement == MemberRequirement::Anywhere
        || placement != MemberRequirement::Primary && database == LOCAL
    {
        return Ok(());
    }
    let local_status = set.local_status();
    check_may_serve(
        placement,
        generic.read_preference,
        local_status.state,
        local_status.is_writable,
    )
}

/// Returns whether a command accesses only the unreplicated `local` database.
pub fn is_local_only(server: &Server, command: &CommandProperties, database: &str) -> bool {
    command.scope == DatabaseScope::Collection
        && !matches!(command.data_use, DataUse::ReadsOrWrites(..))
        && server.groups().is_unreplicated(database)
}

/// Rejects writes in read-only mode.
fn check_standalone(server: &Server, command: &CommandProperties, body: RawDoc<'_>) -> Result<()> {
    if !server.info().read_only || !command.data_use.is_write(body) {
        return Ok(());
    }
    let storage = server.info().parsed.get_document("storage");
    let reason = match storage.and_then(|storage| storage.get_bool("queryableBackupMode")) {
        Ok(true) => "this server reads a backup; use 'quired restore' to create a writable copy",
        _ => "the data belongs to a member of a replica set; start it with --replSet",
    };
    Err(CommandError::illegal_operation(format!(
        "Cannot execute a write operation in read-only mode: {reason}"
    )))
}

/// Returns which members may run a request. For `explain`, the explained command decides.
fn placement_of(
    server: &Server,
    command: &CommandProperties,
    body: RawDoc<'_>,
) -> MemberRequirement {
    if !matches!(command.data_use, DataUse::Explains) {
        let goes_anywhere = server.info().emulated_version.has(Behaviour::SinksOnSecondaries);
        return match command.data_use.is_write(body) && !goes_anywhere {
            true => MemberRequirement::Primary,
            false => command.data_use.placement(),
        };
    }
    let explained = body.nth(0).and_then(|element| element.value().as_document());
    let name = explained.and_then(|explained| explained.nth(0)).map(|element| element.key());
    name.and_then(|name| server.commands().find(name))
        .map_or(command.data_use, |explained| explained.properties.data_use)
        .placement()
}

#[cfg(test)]
mod tests;

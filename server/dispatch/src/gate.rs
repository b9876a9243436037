//! Checks whether this member may run a command in its current replica set state, given the read
//! preference.
//!
//! A standalone server runs everything, except writes in read-only mode.

mod numbers;

use quire_bson::RawDoc;
use quire_compat::persona::Behaviour;
use quire_context::Server;
use quire_errors::{Code, CommandError, Result};
use quire_groups::LOCAL;
use quire_replset::read_preference::{CommandPlace, check_may_serve};
use quire_request::client::Client;
use quire_request::command::{CommandProperties, DataUse, DatabaseScope};
use quire_request::generic::GenericArguments;
use quire_security::access::hear_time;

/// Rejects a command that this server may not run in its current state.
pub fn check(
    (server, client): (&Server, &Client),
    command: &CommandProperties,
    generic: &GenericArguments,
    database: &str,
    body: RawDoc<'_>,
) -> Result<()> {
    numbers::check(server, command, generic, database, body)?;
    let Some(set) = server.replica_set() else { return check_standalone(server, command, body) };
    if let Some(time) = generic.cluster_time {
        hear_time(server.security(), client, set, time)?;
    }
    if set.is_lone() {
        // A single-node replica set is always primary.
        return Ok(());
    }
    if !generic.in_transaction && is_own(server, command, database) {
        if command.data_use.is_write(body) {
            server.groups().for_write(database)?;
        }
        return Ok(());
    }
    let place = match generic.in_transaction {
        true => CommandPlace::Primary,
        false => place_of(server, command, body),
    };
    if place == CommandPlace::Anywhere || place != CommandPlace::Primary && database == LOCAL {
        return Ok(());
    }
    let local_status = set.local_status();
    check_may_serve(place, generic.read_preference, local_status.state, local_status.is_writable)
}

/// Returns whether a command accesses only the unreplicated `local` database.
pub fn is_own(server: &Server, command: &CommandProperties, database: &str) -> bool {
    command.scope == DatabaseScope::Collection
        && !matches!(command.data_use, DataUse::ReadsOrWrites(..))
        && server.groups().keeps_for_itself(database)
}

/// Rejects writes in read-only mode.
fn check_standalone(server: &Server, command: &CommandProperties, body: RawDoc<'_>) -> Result<()> {
    if !server.facts().read_only || !command.data_use.is_write(body) {
        return Ok(());
    }
    Err(CommandError::new(
        Code::IllegalOperation,
        "Cannot execute a write operation in read-only mode: the data belongs to a member of a \
         replica set; start it with --replSet",
    ))
}

/// Returns which members may run a request. `explain` follows the command that it explains.
fn place_of(server: &Server, command: &CommandProperties, body: RawDoc<'_>) -> CommandPlace {
    if !matches!(command.data_use, DataUse::Explains) {
        let goes_anywhere = server.facts().persona.has(Behaviour::SinksOnSecondaries);
        return match command.data_use.is_write(body) && !goes_anywhere {
            true => CommandPlace::Primary,
            false => command.data_use.place(),
        };
    }
    let explained = body.nth(0).and_then(|element| element.value().as_document());
    let name = explained.and_then(|explained| explained.nth(0)).map(|element| element.key());
    name.and_then(|name| server.commands().find(name))
        .map_or(command.data_use, |explained| explained.properties.data_use)
        .place()
}

#[cfg(test)]
mod tests;

//! Validation of a replica set configuration as a whole.

use super::{MemberConfig, ReplicaSetConfig};
use quire_errors::{Code, CommandError, Result};

pub const MEMBERS_MAX: usize = 50;
pub const VOTERS_MAX: usize = 7;

/// Checks the configuration rules that span several members or settings.
pub fn validate(config: &ReplicaSetConfig, allow_multiple_arbiters: bool) -> Result<()> {
    if config.name.is_empty() {
        return reject("Replica set configuration must have non-empty _id field");
    }
    if config.protocol_version != 1 {
        return reject(format!(
            "protocolVersion field value must be 1, but found {}",
            config.protocol_version
        ));
    }
    let count = config.members.len();
    if count == 0 || count > MEMBERS_MAX {
        return reject(format!(
            "Replica set configuration contains {count} members, but must have at least 1 and no \
             more than {MEMBERS_MAX}"
        ));
    }
    check_pairs(&config.members)?;
    check_horizons(&config.members)?;
    check_counts(config, allow_multiple_arbiters)?;
    check_modes(config)
}

fn reject<T>(message: impl Into<String>) -> Result<T> {
    Err(CommandError::bad_value(message))
}

/// Checks that no two members share an `_id` or a host.
fn check_pairs(members: &[MemberConfig]) -> Result<()> {
    for (i, a) in members.iter().enumerate() {
        for (j, b) in members.iter().enumerate().skip(i + 1) {
            if a.id == b.id {
                return reject(format!(
                    "Found two member configurations with same _id field, members.{i}._id == \
                     members.{j}._id == {}",
                    a.id
                ));
            }
            if a.host == b.host {
                return reject(format!(
                    "Found two member configurations with same host field, members.{i}.host == \
                     members.{j}.host == {}",
                    a.host
                ));
            }
        }
    }
    Ok(())
}

/// Checks that all members define the same split horizons, with distinct addresses.
fn check_horizons(members: &[MemberConfig]) -> Result<()> {
    let names = |member: &MemberConfig| {
        let mut names: Vec<String> = member.horizons.iter().map(|h| h.name.clone()).collect();
        names.sort();
        names
    };
    let Some((first, rest)) = members.split_first() else { return Ok(()) };
    let wanted = names(first);
    if let Some(member) = rest.iter().find(|member| names(member) != wanted) {
        return reject(format!(
            "Saw a replica set member with a different set of horizons: member {} has [{}], member \
             {} has [{}]",
            first.id,
            wanted.join(", "),
            member.id,
            names(member).join(", ")
        ));
    }
    for (i, a) in members.iter().enumerate() {
        for b in members.iter().skip(i + 1) {
            let taken =
                a.horizons.iter().find(|h| b.horizons.iter().any(|o| o.address == h.address));
            if let Some(horizon) = taken {
                return reject(format!(
                    "Found two member configurations with same horizon address {} in members {} \
                     and {}",
                    horizon.address, a.id, b.id
                ));
            }
        }
    }
    Ok(())
}

fn check_counts(config: &ReplicaSetConfig, allow_multiple_arbiters: bool) -> Result<()> {
    let members = &config.members;
    let local = members.iter().filter(|member| member.host.is_localhost()).count();
    if local != 0 && local != members.len() {
        return reject(format!(
            "Either all host names in a replica set configuration must be localhost references, or \
             none must be; found {local} out of {}",
            members.len()
        ));
    }
    // `newlyAdded` members count towards the limit on voting members, because they will get their
    // vote automatically.
    let votes = members.iter().filter(|member| member.has_vote).count();
    if votes == 0 || votes > VOTERS_MAX {
        return reject(format!(
            "Replica set configuration contains {votes} voting members, but must be at least 1 and \
             no more than {VOTERS_MAX}"
        ));
    }
    if !members.iter().any(MemberConfig::is_electable) {
        return reject(
            "Replica set configuration must contain at least one non-arbiter member with priority \
             > 0",
        );
    }
    let arbiters = members.iter().filter(|member| member.arbiter_only).count();
    if arbiters > 1 && !allow_multiple_arbiters {
        return reject(
            "Multiple arbiters are not allowed unless all nodes were started with --setParameter \
             'allowMultipleArbiters=true'",
        );
    }
    Ok(())
}

/// Rejects a custom write concern that refers to a tag that no member has.
fn check_modes(config: &ReplicaSetConfig) -> Result<()> {
    for mode in &config.settings.write_modes {
        for constraint in &mode.constraints {
            let mut tags = config.members.iter().flat_map(|member| &member.tags);
            if !tags.any(|tag| tag.key == constraint.key) {
                return Err(CommandError::new(
                    Code::NoSuchKey,
                    format!(
                        "No replica set tag group named {} found, which \
                         settings.getLastErrorModes.{} refers to",
                        constraint.key, mode.name
                    ),
                ));
            }
        }
    }
    Ok(())
}

//! Who sets the time that a set goes by.
//!
//! Drivers bring along the greatest time that they have heard of. Who could push it forward at will would push the
//! stamps of all writes to come: so where clients have to say who they are, only other members do, and whom a role
//! lets (`advanceClusterTime`). What anybody else says is a rumour, for which a read can wait. No signature is needed
//! for that: all times of a set come from its one log.

use super::authorizing::rights_of;
use crate::SecurityState;
use quire_access::{AccessTarget, ActionSet, PrivilegeAction};
use quire_bson::Timestamp;
use quire_errors::Result;
use quire_replset::ReplicaSet;
use quire_request::client::Client;

/// Takes in the greatest time that a client has heard of.
pub fn hear_time(
    security: &SecurityState,
    client: &Client,
    set: &ReplicaSet,
    time: Timestamp,
) -> Result<()> {
    if !security.access.is_enforced() {
        return set.advance_cluster_time(time);
    }
    // Most bring what this member has told them.
    if time <= set.cluster_time() {
        return Ok(());
    }
    let actions = ActionSet::of(&[PrivilegeAction::AdvanceClusterTime]);
    let rights = rights_of(security, client)?;
    match rights.is_some_and(|rights| rights.privileges.allow(&AccessTarget::Cluster, actions)) {
        true => set.advance_cluster_time(time),
        false => set.hear_rumour(time),
    }
}

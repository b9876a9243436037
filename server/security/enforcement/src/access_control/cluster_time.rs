//! Authorisation of `$clusterTime` gossip.
//!
//! Drivers send the highest cluster time that they have seen. A client that could advance it freely
//! would advance the timestamps of all future writes, so with access control only members and users
//! with `advanceClusterTime` may do so.
//!
//! Any other client's value is treated as unverified: a read may wait for it, but the clock does
//! not advance. No signature is needed, because all of a replica set's timestamps come from its one
//! log.

use super::authorization::rights_of;
use crate::SecurityState;
use quire_bson::Timestamp;
use quire_errors::Result;
use quire_privileges::{AccessTarget, ActionSet, PrivilegeAction};
use quire_replset::ReplicaSet;
use quire_request::client::Client;

/// Processes the `$clusterTime` that a client sent.
pub fn observe_cluster_time(
    security: &SecurityState,
    client: &Client,
    set: &ReplicaSet,
    time: Timestamp,
) -> Result<()> {
    if !security.access.is_enforced() {
        return set.advance_cluster_time(time);
    }
    // Fast path: most clients echo a time that this member sent them.
    if time <= set.cluster_time() {
        return Ok(());
    }
    let actions = ActionSet::of(&[PrivilegeAction::AdvanceClusterTime]);
    let rights = rights_of(security, client)?;
    match rights.is_some_and(|rights| rights.privileges.allow(&AccessTarget::Cluster, actions)) {
        true => set.advance_cluster_time(time),
        false => set.note_unverified_time(time),
    }
}

//! Validates the commit index in a heartbeat.
//!
//! A heartbeat has no log consistency check. The leader derives its commit index from this member's
//! earlier acknowledgements, which are wrong if the disk was rolled back undetectably. The member
//! would then commit different entries at the same indexes. See
//! `docs/src/design/0005-lost-log-entries.md`.

use super::outbox::MemberOutbox;
use crate::message::{Consensus, ConsensusKind};
use crate::raft_core::Core;

/// Removes a commit index up to which this log has not been seen to match the leader's since
/// startup, and makes the leader probe the log again.
///
/// Lowering the index instead would be unsafe: if the heartbeat is corrupt, the matching entries
/// may be uncommitted.
pub(super) fn check_heartbeat(heartbeat: &mut Consensus, core: &Core, outbox: &mut MemberOutbox) {
    if heartbeat.kind != ConsensusKind::Heartbeat || heartbeat.term < core.term() {
        return;
    }

    let matched = core.agreed_with(heartbeat.from, heartbeat.term).max(core.committed());
    if heartbeat.commit > matched {
        outbox.reject_append(heartbeat.from, heartbeat.term, heartbeat.commit, matched);
        heartbeat.commit = core.committed();
    }
}

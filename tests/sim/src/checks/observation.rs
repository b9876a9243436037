//! Input and result types of the invariant checks.

use crate::digest::digest;
use quire_consensus::{Membership, Role};
use quire_log::{Entry, EntryKind, LogIndex, Term};

/// The result of an invariant check; the error describes the violation.
pub type RuleVerdict = Result<(), String>;

/// A member's Raft state after it has processed its pending input.
pub struct MemberObservation<'a> {
    pub node: u64,
    pub role: Role,
    pub term: Term,
    /// The member's term as leader, if it was leader before or after this step.
    pub led: Option<Term>,
    pub commit: LogIndex,
    /// The replica set membership before and after the member processed its input.
    pub memberships: [&'a Membership; 2],
}

pub(super) fn digest_of(entry: &Entry) -> u64 {
    let kind = match entry.kind {
        EntryKind::TermStart => 0_u8,
        EntryKind::Effects => 1,
        EntryKind::Configuration => 2,
    };
    digest(&[
        &entry.index.0.to_le_bytes(),
        &entry.term.0.to_le_bytes(),
        &entry.timestamp.0.to_le_bytes(),
        &[kind],
        &entry.payload,
    ])
}

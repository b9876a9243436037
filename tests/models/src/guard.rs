//! The rules on which the invariants depend. `tests/models.rs` shows that each one is needed.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guard {
    /// A node stands for election only after it has applied all committed membership changes.
    ApplyMembershipBeforeStanding,
    /// A change of several voters goes through joint consensus.
    JointConsensus,
    /// An arbiter stores the entries that it acknowledges.
    ArbiterStoresLog,
    /// A leader serves linearizable reads only after it has committed an entry in its term.
    ReadOnlyWhenEstablished,
    /// A busy follower's keepalive response does not count towards a linearizable read.
    KeepaliveConfirmsNoRead,
    /// 0002, 0005: a node that may have forgotten something takes a new id.
    NewIdAfterLoss,
    /// 0002: it does so even if enough peers answer to overlap every majority.
    NoRecoveryFromPeers,
    /// 0002: copies restart a replica set only if every member is a copy.
    RestartNeedsAllMembers,
    /// 0002: the copy with the newest log restarts the replica set.
    RestartFromNewestLog,
    /// 0003: an implausible term needs its leader's confirmation.
    ConfirmTerm,
    /// 0004: a forced reconfiguration jumps to terms that the old members cannot reach.
    SeparateTermsPerIncarnation,
    /// 0004: a node stands for election only if it has applied a membership of its term's incarnation.
    StandOnlyInKnownIncarnation,
    /// 0004: a log with an entry of the new incarnation is never assumed to conflict with it.
    KeepLogOfNewIncarnation,
    /// 0004: a node that learns of a new incarnation cancels a snapshot transfer from the old one.
    CancelSnapshotOfOldIncarnation,
    /// 0004: the clock orders forced reconfigurations that do not know of each other.
    IncarnationFromClock,
    /// 0005: a heartbeat commits only entries that were seen to match the leader's.
    VerifyHeartbeatCommit,
    /// 0006: an append never overwrites a committed entry.
    DetectDivergence,
    /// 0006: a node discards its history only after the leader has confirmed the conflict.
    ConfirmConflict,
    /// 0006: a leader confirms only after it has committed an entry in its term.
    ConfirmOnlyWhenEstablished,
    /// 0007: a node with corrupt or incomplete data does not stand for election.
    StandOnlyWithIntactData,
    /// 0007: a node deletes corrupt data only with a grant.
    DeleteOnlyWithGrant,
    /// 0007: a leader grants only if it has applied the entry that failed.
    GrantOnlyAfterApplying,
    /// 0007: an arbiter grants nothing.
    GrantOnlyWithData,
    /// 0007: an arbiter offers no snapshot.
    OfferOnlyWithData,
    /// 0007: only a grant of the current leader counts.
    GrantFromCurrentLeader,
    /// 0007: installing a snapshot keeps the later entries of a matching log.
    KeepLogAfterSnapshot,
}

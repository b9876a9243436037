//! Memory accounting for blocking stages.
//!
//! Enforces both the per-stage limit and the server-wide budget. Memory is reserved ahead of use,
//! so most documents are counted without touching the shared budget.

use crate::context::workspace::{DiskUse, Workspace};
use crate::limits::interruption::note_disk_use;
use quire_errors::{Code, CommandError};
use quire_memory::{MemoryCharge, MemoryUser, SpillingStage};

/// Per-stage memory limit, like MongoDB's `internalQueryMaxBlockingSortMemoryUsageBytes` and
/// related parameters.
pub(super) const STAGE_BYTES_MAX: usize = 100 * 1024 * 1024;

/// Memory that every stage is granted unconditionally, so small queries still work under memory
/// pressure.
const SMALL_BYTES: usize = 16 << 10;

/// A stage with less memory does not spill, which would create too many small files.
const SPILLED_BYTES_MIN: usize = 1 << 20;

/// A stage that uses `n` bytes reserves a further `n / AHEAD_PARTS` bytes in advance.
const AHEAD_PARTS: usize = 8;

/// Tracks the memory used by one stage.
#[derive(Debug)]
pub(super) struct StageMemory {
    used: usize,
    charge: MemoryCharge,
    may_spill: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemoryLimitHit {
    Stage,
    Server,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Essential,
    Spillable,
}

impl StageMemory {
    pub(super) fn new(workspace: &Workspace) -> StageMemory {
        StageMemory {
            used: 0,
            charge: MemoryCharge::new(&workspace.memory, MemoryUser::Stages),
            may_spill: matches!(workspace.disk, DiskUse::Allowed(_)),
        }
    }

    /// Returns an empty account in the same budget.
    pub(super) fn sibling(&self) -> StageMemory {
        StageMemory {
            used: 0,
            charge: MemoryCharge::new(self.charge.budget(), MemoryUser::Stages),
            may_spill: self.may_spill,
        }
    }

    /// Counts `bytes` against the memory limits. They are counted even if a limit is exceeded,
    /// because they are already allocated.
    #[inline]
    pub(super) fn take(&mut self, bytes: usize) -> Result<(), MemoryLimitHit> {
        self.take_as(bytes, Need::Essential)
    }

    /// Like [`StageMemory::take`], but fails earlier, to leave memory for stages that cannot spill and for
    /// replies. The caller must be able to continue with less memory.
    #[inline]
    pub(super) fn take_spillable(&mut self, bytes: usize) -> Result<(), MemoryLimitHit> {
        self.take_as(bytes, Need::Spillable)
    }

    #[inline]
    fn take_as(&mut self, bytes: usize, need: Need) -> Result<(), MemoryLimitHit> {
        self.used = self.used.saturating_add(bytes);
        if self.used <= self.charge.bytes() { Ok(()) } else { self.grow(need) }
    }

    #[cold]
    fn grow(&mut self, need: Need) -> Result<(), MemoryLimitHit> {
        if self.used > STAGE_BYTES_MAX {
            return Err(MemoryLimitHit::Stage);
        }
        if self.used <= SMALL_BYTES {
            self.charge.hold_anyway(SMALL_BYTES);
            return Ok(());
        }

        let can_spill = need == Need::Spillable && self.may_spill && self.is_worth_spilling();
        if can_spill && self.charge.budget().should_spill(self.used) {
            return Err(MemoryLimitHit::Server);
        }

        let try_hold =
            if can_spill { MemoryCharge::try_hold_deferrable } else { MemoryCharge::try_hold };
        let ahead = self.used.saturating_add(self.used / AHEAD_PARTS).min(STAGE_BYTES_MAX);
        match try_hold(&mut self.charge, ahead) || try_hold(&mut self.charge, self.used) {
            true => Ok(()),
            false => Err(MemoryLimitHit::Server),
        }
    }

    /// Reserves `bytes` beyond the used memory, before a single large allocation that could otherwise get the
    /// operation cancelled. They do not count towards the stage's own limit.
    pub(super) fn reserve(&mut self, bytes: usize) -> Result<(), MemoryLimitHit> {
        let needed = self.used.saturating_add(bytes);
        let is_granted = bytes < SPILLED_BYTES_MIN
            || needed <= self.charge.bytes()
            || self.charge.try_hold(needed);
        if is_granted { Ok(()) } else { Err(MemoryLimitHit::Server) }
    }

    pub(super) fn is_worth_spilling(&self) -> bool {
        self.used >= SPILLED_BYTES_MIN
    }

    pub(super) fn release(&mut self, bytes: usize) {
        self.used = self.used.saturating_sub(bytes);
    }

    pub(super) fn used(&self) -> usize {
        self.used
    }

    /// Records `bytes` as the memory in use, even if over the limit, and releases any extra
    /// reservation.
    pub(super) fn set_used(&mut self, bytes: usize) {
        self.used = bytes;
        self.charge.hold_anyway(bytes);
    }

    /// Records a spill in the server's metrics.
    pub(super) fn note_spill(&self, stage: SpillingStage, records: usize, bytes: u64) {
        self.charge.budget().spilled.add(stage, records as u64, bytes);
        note_disk_use();
    }

    pub(super) fn server_limit_error(&self) -> CommandError {
        self.charge.reject().into()
    }

    /// Returns a stage's out-of-memory error. The `not_allowed` callback builds the message for a
    /// query without `allowDiskUse`.
    pub(super) fn limit_error(
        &self,
        full: MemoryLimitHit,
        stage: &str,
        disk: &DiskUse,
        not_allowed: impl FnOnce() -> String,
    ) -> CommandError {
        if full == MemoryLimitHit::Server {
            return self.server_limit_error();
        }
        let why = match disk {
            DiskUse::NotAllowed => {
                let code = Code::QueryExceededMemoryLimitNoDiskUseAllowed;
                return CommandError::new(code, not_allowed());
            }
            DiskUse::NoDisk => "this server has no disk storage",
            DiskUse::Allowed(_) => "a single group or partition must fit in memory",
        };
        // Use MongoDB's wording for `$push` and `$addToSet`, which users will search for.
        CommandError::new(
            Code::ExceededMemoryLimit,
            format!(
                "{stage} used too much memory and cannot spill to disk. Memory limit: \
                 {STAGE_BYTES_MAX} bytes ({why})"
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{MemoryLimitHit, StageMemory};
    use crate::context::workspace::{DiskUse, Workspace};

    #[test]
    fn no_disk_and_disallowed_disk_errors_differ() {
        let memory = StageMemory::new(&Workspace::default());
        for (disk, code, message) in [
            (DiskUse::NotAllowed, 292, "Pass allowDiskUse"),
            (DiskUse::NoDisk, 146, "$group used too much memory and cannot spill to disk"),
        ] {
            let limit_error =
                memory.limit_error(MemoryLimitHit::Stage, "$group", &disk, || message.to_owned());
            assert_eq!(limit_error.code().number(), code);
            assert!(limit_error.message().starts_with(message), "{}", limit_error.message());
        }
    }
}

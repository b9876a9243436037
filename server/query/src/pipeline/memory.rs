//! The memory that a blocking stage may hold.
//!
//! Owns both bounds: that of the stage itself, and what the server has left for all requests. Most
//! documents are counted without a look at the latter.

use crate::context::workspace::{DiskUse, Workspace};
use crate::limits::interruption::note_disk_use;
use quire_errors::{Code, CommandError};
use quire_memory::{MemoryCharge, MemoryUser, SpillingStage};

/// What one stage may hold: as MongoDB's `internalQueryMaxBlockingSortMemoryUsageBytes` and its kin.
pub(super) const STAGE_BYTES_MAX: usize = 100 * 1024 * 1024;

/// What every stage gets, whatever is left: small queries work also where large ones are refused.
const SMALL_BYTES: usize = 16 << 10;

/// A stage takes this part of what it holds ahead.
const AHEAD_PARTS: usize = 8;

/// The bytes a stage holds.
#[derive(Debug)]
pub(super) struct StageMemory {
    used: usize,
    charge: MemoryCharge,
}

/// Which bound was met.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Full {
    Stage,
    Server,
}

impl StageMemory {
    pub(super) fn new(workspace: &Workspace) -> StageMemory {
        StageMemory { used: 0, charge: MemoryCharge::new(&workspace.memory, MemoryUser::Stages) }
    }

    /// Holds more. What did not fit is counted all the same: it is there already.
    #[inline]
    pub(super) fn take(&mut self, bytes: usize) -> Result<(), Full> {
        self.used = self.used.saturating_add(bytes);
        if self.used <= self.charge.bytes() { Ok(()) } else { self.grow() }
    }

    #[cold]
    fn grow(&mut self) -> Result<(), Full> {
        if self.used > STAGE_BYTES_MAX {
            return Err(Full::Stage);
        }
        if self.used <= SMALL_BYTES {
            self.charge.hold_anyway(SMALL_BYTES);
            return Ok(());
        }
        let ahead = self.used.saturating_add(self.used / AHEAD_PARTS).min(STAGE_BYTES_MAX);
        match self.charge.try_hold(ahead) || self.charge.try_hold(self.used) {
            true => Ok(()),
            false => Err(Full::Server),
        }
    }

    pub(super) fn give_back(&mut self, bytes: usize) {
        self.used = self.used.saturating_sub(bytes);
    }

    pub(super) fn used(&self) -> usize {
        self.used
    }

    /// Holds exactly this much, which is there already, and takes nothing ahead.
    pub(super) fn settle(&mut self, bytes: usize) {
        self.used = bytes;
        self.charge.hold_anyway(bytes);
    }

    /// Counts what the stage has put into files.
    pub(super) fn note_spill(&self, stage: SpillingStage, records: usize, bytes: u64) {
        self.charge.budget().spilled.add(stage, records as u64, bytes);
        note_disk_use();
    }

    /// The error when the server has no more for this stage.
    pub(super) fn refused_by_server(&self) -> CommandError {
        self.charge.refuse().into()
    }

    /// The error for a stage that cannot go on. `not_allowed` is what MongoDB says to whoever did not
    /// allow the use of a disk.
    pub(super) fn refusal(
        &self,
        full: Full,
        stage: &str,
        disk: &DiskUse,
        not_allowed: impl FnOnce() -> String,
    ) -> CommandError {
        if full == Full::Server {
            return self.refused_by_server();
        }
        let why = match disk {
            DiskUse::NotAllowed => {
                let code = Code::QueryExceededMemoryLimitNoDiskUseAllowed;
                return CommandError::new(code, not_allowed());
            }
            DiskUse::NoDisk => "this server keeps nothing on a disk",
            DiskUse::Allowed(_) => "what belongs together has to be there as a whole",
        };
        // The words by which people look for it who know it of `$push` and `$addToSet`.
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
    use super::{Full, StageMemory};
    use crate::context::workspace::{DiskUse, Workspace};

    #[test]
    fn whoever_could_not_use_a_disk_hears_something_else_than_whoever_may_not() {
        let memory = StageMemory::new(&Workspace::default());
        for (disk, code, words) in [
            (DiskUse::NotAllowed, 292, "Pass allowDiskUse"),
            (DiskUse::NoDisk, 146, "$group used too much memory and cannot spill to disk"),
        ] {
            let refusal = memory.refusal(Full::Stage, "$group", &disk, || words.to_owned());
            assert_eq!(refusal.code().number(), code);
            assert!(refusal.message().starts_with(words), "{}", refusal.message());
        }
    }
}

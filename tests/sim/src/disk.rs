//! A node's simulated log and data storage, with crash and fault injection.

use crate::planted::{Planted, UnsyncedFiles};
use crate::random::RunRandom;
use parking_lot::Mutex;
use quire_documents::Documents;
use quire_engine::{
    Engine, EngineCall, EngineError, EngineFault, FailedCallEffect, Faulty, FaultyEngine,
    MemoryEngine,
};
use quire_keys::KeySpace;
use quire_log::{
    FileDamage, FileEffect, FileFault, LogIndex, MemorySegments, SegmentFiles, SegmentLog,
};
use std::io::ErrorKind;
use std::sync::Arc;

/// The log segment size: small, so that a run rolls over many segments.
const SEGMENT_BYTES: u64 = 16 << 10;

struct Store {
    memory: Arc<MemoryEngine>,
    faults: Arc<FaultyEngine>,
}

impl Store {
    fn over(memory: Arc<MemoryEngine>) -> Store {
        let faults = Arc::new(Faulty::new(memory.clone() as Arc<dyn Engine>));
        Store { memory, faults }
    }

    fn empty(spaces: usize) -> Store {
        Store::over(Arc::new(MemoryEngine::new(spaces)))
    }

    /// Returns the store after a process crash: all writes survive.
    fn reopened(&self) -> Store {
        Store::over(self.memory.clone())
    }

    fn after_power_loss(&self, seed: u64) -> Store {
        Store::over(Arc::new(self.memory.after_crash_seeded(seed)))
    }
}

pub struct RunDisk {
    log: Arc<MemorySegments>,
    data: Store,
    /// The log files as of the last time the log was opened.
    older_log: Mutex<MemorySegments>,
}

impl RunDisk {
    pub fn empty() -> RunDisk {
        RunDisk::with(Arc::default(), Store::empty(KeySpace::ALL.len()))
    }

    fn with(log: Arc<MemorySegments>, data: Store) -> RunDisk {
        RunDisk { log, data, older_log: Mutex::default() }
    }

    /// Returns an independent copy of what would survive a power failure now.
    pub fn copy(&self, seed: u64) -> RunDisk {
        RunDisk::with(Arc::new(self.log.copy()), self.data.after_power_loss(seed))
    }

    /// Makes a copied disk indistinguishable from the original, like a restored virtual machine
    /// snapshot.
    pub fn mark_as_original(&self) {
        let _ = self.log.mark_original();
    }

    /// Returns the disk after a crash that damages the log. If `damage` is `None`, the log is
    /// instead rolled back to its state at process start. The data store keeps only flushed writes.
    #[must_use]
    pub fn with_damaged_log(&self, damage: Option<FileDamage>, seed: u64) -> RunDisk {
        self.log.heal();
        match damage {
            Some(damage) => self.log.damage(damage),
            None => self.log.restore_from(&self.older_log.lock()),
        }
        RunDisk::with(self.log.clone(), self.data.after_power_loss(seed))
    }

    /// Returns the disk after a crash: a power failure if a seed is given, otherwise a process
    /// crash.
    #[must_use]
    pub fn after_crash(&self, power: Option<u64>) -> RunDisk {
        match power {
            Some(seed) => {
                let log = Arc::new(self.log.after_crash(seed));
                RunDisk::with(log, self.data.after_power_loss(seed.rotate_left(32)))
            }
            // After a process crash the operating system's page cache survives, so unsynced log
            // writes are still readable.
            None => {
                self.log.heal();
                RunDisk::with(self.log.clone(), self.data.reopened())
            }
        }
    }

    pub fn open_log(
        &self,
        planted: Option<Planted>,
        applied: LogIndex,
    ) -> Result<SegmentLog, String> {
        let files: Arc<dyn SegmentFiles> = match planted {
            Some(Planted::UnsyncedIsEnough) => Arc::new(UnsyncedFiles::over(self.log.clone())),
            _ => self.log.clone(),
        };
        *self.older_log.lock() = self.log.copy();
        let opened = SegmentLog::open_or_quarantine(&files, SEGMENT_BYTES, applied);
        opened.map(|(log, _)| log).map_err(|error| error.to_string())
    }

    pub fn open_data(&self) -> Result<Documents, String> {
        Documents::open(self.data.faults.clone()).map_err(|error| error.to_string())
    }

    pub fn fail(&self, random: &mut RunRandom) -> &'static str {
        let effect =
            [FailedCallEffect::Nothing, FailedCallEffect::Unsynced, FailedCallEffect::Complete];
        let effect = *random.pick(&effect).unwrap_or(&FailedCallEffect::Nothing);
        let full = EngineError::NoSpace("planned".to_owned());
        let broken = EngineError::Io("planned".to_owned());
        let nth = random.between(1, 20);
        let once = |call, error| EngineFault { effect, ..EngineFault::once(call, nth, error) };
        let complete = effect == FailedCallEffect::Complete;
        let of_file = FileFault {
            // Double the call number: a log append makes two I/O calls (write and sync), a data
            // write only one.
            nth: nth.saturating_mul(2).saturating_sub(random.below(2)),
            times: 1,
            error: ErrorKind::StorageFull,
            effect: if complete { FileEffect::Complete } else { FileEffect::Nothing },
        };
        match random.below(7) {
            0 => {
                self.log.fail(FileFault { times: u64::MAX, error: ErrorKind::Other, ..of_file });
                "log I/O fails permanently"
            }
            1 => {
                // Make the fault repeat, so that the first attempts to recover the log also run out
                // of space.
                self.log.fail(FileFault { times: 1 + random.below(4), ..of_file });
                "log disk is temporarily full"
            }
            2 => {
                self.log.fail(FileFault { times: u64::MAX, ..of_file });
                "log disk stays full"
            }
            3 => {
                self.data.faults.fail(once(EngineCall::Write, full));
                "data disk is full"
            }
            4 => {
                self.data
                    .faults
                    .fail(EngineFault { persistent: true, ..once(EngineCall::Write, broken) });
                "data writes fail permanently"
            }
            5 => {
                self.data.faults.fail(once(EngineCall::Flush, broken));
                "a flush fails"
            }
            _ => {
                self.data.faults.fail(once(EngineCall::Read, broken));
                "a read fails"
            }
        }
    }

    pub fn heal(&self) {
        self.log.heal();
        self.data.faults.heal();
    }
}

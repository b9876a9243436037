//! The compaction backlog, which callers limit by slowing down before RocksDB would stall all writes (design record 0023).

/// RocksDB compacts level 0 at four files, but a burst of writes can leave this many.
const NORMAL_FILES_MAX: u64 = 16;

/// Members compact at different times, so their numbers of files differ by about this much.
const TOLERATED_FILES: u64 = 4;

/// The level 0 files of the key space that has the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionBacklog {
    pub files: u64,
    /// The number of files at which all new writes must wait.
    pub files_max: u64,
}

impl CompactionBacklog {
    /// Returns whether compactions have fallen behind. Writes should then slow down, and optional flushes be skipped.
    pub fn is_high(self) -> bool {
        self.files >= NORMAL_FILES_MAX
    }

    /// Returns the number of files that were added since the backlog became high.
    pub fn excess_files(self) -> u64 {
        self.files.saturating_sub(NORMAL_FILES_MAX)
    }

    pub fn free_files(self) -> u64 {
        self.files_max.saturating_sub(self.files)
    }

    /// Returns whether less than a fifth of the room for excess files is free.
    pub fn is_near_limit(self) -> bool {
        self.free_files() < self.files_max.saturating_sub(NORMAL_FILES_MAX) / 5
    }

    /// Returns whether even the writes that the primary has admitted must wait.
    pub fn is_overrun(self) -> bool {
        self.files > self.files_max + TOLERATED_FILES
    }
}

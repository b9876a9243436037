//! An in-memory version of the file that records the log's last acknowledged position, for crash
//! simulation.

use super::next;
use crate::segments::SegmentFile;
use crate::segments::format::ALIGN;
use parking_lot::Mutex;
use std::io;

/// Maximum number of unsynced writes that a simulated power failure can roll back.
const MAX_VERSIONS: usize = 8;

/// A small file that keeps every version written since the last sync. A simulated power failure
/// leaves a random one of them.
#[derive(Default)]
pub(super) struct MemoryAckFile(Mutex<Vec<Vec<u8>>>);

impl MemoryAckFile {
    pub(super) fn set_versions(&self, versions: Vec<Vec<u8>>) {
        *self.0.lock() = versions;
    }

    pub(super) fn versions(&self) -> Vec<Vec<u8>> {
        self.0.lock().clone()
    }

    pub(super) fn after_crash(&self, random: &mut u64) -> Vec<Vec<u8>> {
        let versions = self.0.lock();
        let choice = next(random).checked_rem(versions.len() as u64).unwrap_or_default();
        versions.get(usize::try_from(choice).unwrap_or_default()).cloned().into_iter().collect()
    }
}

impl SegmentFile for MemoryAckFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(ALIGN as u64)
    }

    fn read_at(&self, _: u64, into: &mut [u8]) -> io::Result<()> {
        into.fill(0);
        if let Some(versions) = self.0.lock().last() {
            into.iter_mut().zip(versions).for_each(|(into, byte)| *into = *byte);
        }
        Ok(())
    }

    fn write_at(&self, _: u64, bytes: &[u8]) -> io::Result<()> {
        let mut versions = self.0.lock();
        if versions.len() > MAX_VERSIONS {
            // Simulate background writeback: a newer version has reached the disk, so a crash can
            // no longer restore the oldest one.
            versions.remove(0);
        }
        versions.push(bytes.to_vec());
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut versions = self.0.lock();
        let last = versions.pop();
        *versions = last.into_iter().collect();
        Ok(())
    }
}

//! The in-memory acknowledgement file used for crash simulation.

use super::next;
use crate::segments::SegmentFile;
use crate::segments::format::ALIGN;
use parking_lot::Mutex;
use std::io;

/// Maximum number of unsynced writes that a simulated power failure can roll back.
const SAID_MAX: usize = 8;

/// A small file with its version history since the last sync. A simulated power failure restores
/// any one of these versions.
#[derive(Default)]
pub(super) struct FileApart(Mutex<Vec<Vec<u8>>>);

impl FileApart {
    pub(super) fn take_over(&self, said: Vec<Vec<u8>>) {
        *self.0.lock() = said;
    }

    pub(super) fn said(&self) -> Vec<Vec<u8>> {
        self.0.lock().clone()
    }

    pub(super) fn after_crash(&self, random: &mut u64) -> Vec<Vec<u8>> {
        let said = self.0.lock();
        let among = next(random).checked_rem(said.len() as u64).unwrap_or_default();
        said.get(usize::try_from(among).unwrap_or_default()).cloned().into_iter().collect()
    }
}

impl SegmentFile for FileApart {
    fn bytes(&self) -> io::Result<u64> {
        Ok(ALIGN as u64)
    }

    fn read_at(&self, _: u64, into: &mut [u8]) -> io::Result<()> {
        into.fill(0);
        if let Some(said) = self.0.lock().last() {
            into.iter_mut().zip(said).for_each(|(into, byte)| *into = *byte);
        }
        Ok(())
    }

    fn write_at(&self, _: u64, bytes: &[u8]) -> io::Result<()> {
        let mut said = self.0.lock();
        if said.len() > SAID_MAX {
            // Simulate background writeback by dropping the oldest version.
            said.remove(0);
        }
        said.push(bytes.to_vec());
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut said = self.0.lock();
        let last = said.pop();
        *said = last.into_iter().collect();
        Ok(())
    }
}

//! Simulates corruption of synced log segments and restoration of old copies, for tests.
//!
//! The acknowledgement file is never corrupted.

use super::{Content, MemoryFile, MemorySegments, Names, next};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const SECTOR: usize = 512;

/// A kind of corruption to inflict on a log's segment files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileDamage {
    /// The newest written segment is deleted.
    NewestGone,
    /// The newest written segment is truncated to zero length.
    NewestEmpty,
    /// The last written sector is zeroed.
    LastSectorZero,
    /// All written segments are deleted.
    AllGone,
    /// One bit of written data is flipped, chosen by the seed.
    BitFlipped(u64),
}

impl MemorySegments {
    /// Corrupts the files of a closed log.
    pub fn damage(&self, damage: FileDamage) {
        let Some(&(newest, end)) = self.written().last() else { return };
        match damage {
            FileDamage::NewestGone => self.lose(newest),
            FileDamage::NewestEmpty => self.change_all(newest, Vec::clear),
            FileDamage::LastSectorZero => self.change_all(newest, |content| {
                let from = end.saturating_sub(1) / SECTOR * SECTOR;
                content.iter_mut().skip(from).take(SECTOR).for_each(|byte| *byte = 0);
            }),
            FileDamage::AllGone => {
                self.written().iter().for_each(|(number, _)| self.lose(*number));
            }
            FileDamage::BitFlipped(seed) => {
                let mut random = seed;
                let written = self.written();
                let choice = next(&mut random) % written.len().max(1) as u64;
                let file = usize::try_from(choice).ok().and_then(|choice| written.get(choice));
                let Some(&(number, end)) = file else { return };
                let bit = next(&mut random) % (end.max(1) as u64 * 8);
                let (byte, bit) = (usize::try_from(bit / 8).unwrap_or_default(), bit % 8);
                self.change_all(number, |content| {
                    content.iter_mut().skip(byte).take(1).for_each(|byte| *byte ^= 1 << bit);
                });
            }
        }
    }

    fn written(&self) -> Vec<(u64, usize)> {
        let contents = self.contents().into_iter();
        let ends = contents.map(|(number, content)| {
            (number, content.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1))
        });
        ends.collect()
    }
}

impl MemorySegments {
    /// Returns an independent copy of all files, to simulate a restored backup.
    #[must_use]
    pub fn copy(&self) -> MemorySegments {
        let copy = MemorySegments::default();
        copy.restore_from(self);
        copy.ack_file.set_versions(self.ack_file.versions());
        copy.is_copy.store(true, Ordering::Relaxed);
        copy
    }

    /// Replaces the segment files with those of `older`, leaving the acknowledgement file
    /// unchanged.
    pub fn restore_from(&self, older: &MemorySegments) {
        let names = older.names.lock();
        let copied = names.files.iter().map(|(number, file)| {
            let content = Mutex::new(file.content.lock().clone());
            (*number, Arc::new(MemoryFile { content, faults: Arc::clone(&self.faults) }))
        });
        let files = copied.collect();
        drop(names);
        *self.names.lock() = Names { files, removed: BTreeMap::new() };
    }

    pub(crate) fn lose(&self, number: u64) {
        self.names.lock().files.remove(&number);
    }

    pub(crate) fn contents(&self) -> Vec<(u64, Vec<u8>)> {
        let names = self.names.lock();
        let contents =
            names.files.iter().map(|(n, file)| (*n, file.content.lock().written.clone()));
        contents.filter(|(_, content)| content.iter().any(|byte| *byte != 0)).collect()
    }

    pub(crate) fn change_all(&self, number: u64, change: impl Fn(&mut Vec<u8>)) {
        let Some(file) = self.names.lock().files.get(&number).cloned() else { return };
        let mut content = file.content.lock();
        let mut bytes = content.written.clone();
        change(&mut bytes);
        *content = Content::durable(bytes);
    }
}

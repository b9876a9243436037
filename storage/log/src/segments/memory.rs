//! In-memory segment files with crash simulation and fault injection, for tests.
//!
//! Models the worst behaviour allowed of a disk and page cache: any subset of unsynced sectors
//! survives a crash; a failed fsync marks pages clean, so the next fsync skips them; and a deleted
//! file may reappear unless the directory was synced.
//!
//! The file that records the last acknowledged position suffers none of these faults, but a power
//! failure may revert it to an earlier write.
//!
//! The outcome for a seed does not depend on the progress of background preallocation or deletion.

mod ack_file;
mod damage;

pub use damage::FileDamage;

use super::format::is_zero;
use super::{SegmentFile, SegmentFiles};
use ack_file::MemoryAckFile;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const SECTOR: usize = 512;

#[derive(Default)]
pub struct MemorySegments {
    names: Mutex<Names>,
    faults: Arc<Mutex<Vec<FileFault>>>,
    full: AtomicBool,
    is_copy: AtomicBool,
    ack_file: Arc<MemoryAckFile>,
}

#[derive(Default)]
struct Names {
    files: BTreeMap<u64, Arc<MemoryFile>>,
    /// Deleted files that may reappear until the directory is synced.
    removed: BTreeMap<u64, Arc<MemoryFile>>,
}

/// A fault to inject into a file write or sync.
#[derive(Clone, Copy, Debug)]
pub struct FileFault {
    /// The first write or sync call to fail; 1 means the next call.
    pub nth: u64,
    /// Number of consecutive calls that fail.
    pub times: u64,
    pub error: io::ErrorKind,
    pub effect: FileEffect,
}

/// What a failed write or sync does to the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileEffect {
    /// A failed write changes nothing. A failed sync marks dirty sectors clean without persisting
    /// them.
    Nothing,
    /// The write or sync takes effect despite the error.
    Complete,
}

impl FileFault {
    pub fn once(nth: u64, error: io::ErrorKind) -> FileFault {
        FileFault { nth, times: 1, error, effect: FileEffect::Nothing }
    }
}

/// Counts a write or sync and returns the fault to inject into it, if any.
fn next_fault(faults: &Mutex<Vec<FileFault>>) -> Option<FileFault> {
    let mut pending_faults = faults.lock();
    for fault in pending_faults.iter_mut() {
        fault.nth = fault.nth.saturating_sub(1);
    }
    let due = pending_faults.iter_mut().find(|fault| fault.nth == 0)?;
    let injected = *due;
    due.times = due.times.saturating_sub(1);
    pending_faults.retain(|fault| fault.times > 0);
    Some(injected)
}

struct MemoryFile {
    content: Mutex<Content>,
    faults: Arc<Mutex<Vec<FileFault>>>,
}

#[derive(Clone)]
struct Content {
    written: Vec<u8>,
    durable: Vec<u8>,
    /// Sectors that the next sync will persist.
    dirty: BTreeSet<usize>,
}

impl Content {
    fn durable(bytes: Vec<u8>) -> Content {
        Content { durable: bytes.clone(), written: bytes, dirty: BTreeSet::new() }
    }
}

impl MemorySegments {
    /// Schedules a fault, replacing all previously scheduled faults.
    pub fn fail(&self, fault: FileFault) {
        *self.faults.lock() = vec![fault];
    }

    pub fn add_fault(&self, fault: FileFault) {
        self.faults.lock().push(fault);
    }

    /// Returns whether a triggered fault is still active.
    pub fn is_failing(&self) -> bool {
        self.faults.lock().iter().any(|fault| fault.nth == 0)
    }

    /// Returns the number of faults that have not triggered yet.
    pub fn pending_faults(&self) -> usize {
        self.faults.lock().iter().filter(|fault| fault.nth > 0).count()
    }

    /// Clears all faults, including a simulated full disk.
    pub fn heal(&self) {
        self.faults.lock().clear();
        self.full.store(false, Ordering::Relaxed);
    }

    /// Simulates a power failure: a random subset of unsynced sectors survives, possibly along with
    /// a partially preallocated file.
    pub fn after_crash(&self, seed: u64) -> MemorySegments {
        let cut = MemorySegments::default();
        let mut files = BTreeMap::new();
        let names = self.names.lock();
        let numbers: BTreeSet<u64> =
            names.files.keys().chain(names.removed.keys()).copied().collect();
        let mut rank = 0_u64;
        // Iterate over the newest files first, so that background deletion of old files does not
        // change the random outcome for a given seed.
        for number in numbers.into_iter().rev() {
            let (file, removed) = match (names.files.get(&number), names.removed.get(&number)) {
                (Some(file), _) => (file, false),
                (None, Some(file)) => (file, true),
                (None, None) => continue,
            };
            if is_zero(&file.content.lock().written) {
                files.insert(number, file.cut(&mut 0, &cut.faults));
                continue;
            }
            rank += 1;
            let mut random = seed ^ rank.wrapping_mul(0xd6e8_feb8_6659_fd93);
            if !removed || one_in(&mut random, 2) {
                files.insert(number, file.cut(&mut random, &cut.faults));
            }
        }
        let newest = files.keys().last().copied().unwrap_or(0);
        let mut random = seed;
        if one_in(&mut random, 2) {
            let bytes = usize::try_from(next(&mut random) % 5_000).unwrap_or(0);
            files.insert(newest + 1, memory_file(vec![0; bytes], &cut.faults));
        }
        cut.names.lock().files = files;
        cut.ack_file.set_versions(self.ack_file.after_crash(&mut random));
        cut.is_copy.store(self.is_copy.load(Ordering::Relaxed), Ordering::Relaxed);
        cut
    }
}

#[cfg(test)]
impl MemorySegments {
    /// Makes writes and syncs fail after the given number of successful calls.
    pub(crate) fn fail_after(&self, calls: u64) {
        let error = io::ErrorKind::Other;
        let nth = calls.saturating_add(1);
        self.fail(FileFault { nth, times: u64::MAX, error, effect: FileEffect::Nothing });
    }

    /// Simulates a full disk, on which creating a file fails.
    pub(crate) fn set_full(&self, full: bool) {
        self.full.store(full, Ordering::Relaxed);
    }

    pub(crate) fn truncate(&self, number: u64, bytes: usize) {
        self.change_all(number, |content| content.truncate(bytes));
    }

    pub(crate) fn change(&self, number: u64, offset: usize, change: impl Fn(&mut u8)) {
        self.change_all(number, |content| change(&mut content[offset]));
    }
}

fn memory_file(bytes: Vec<u8>, faults: &Arc<Mutex<Vec<FileFault>>>) -> Arc<MemoryFile> {
    let content = Mutex::new(Content::durable(bytes));
    Arc::new(MemoryFile { content, faults: Arc::clone(faults) })
}

impl MemoryFile {
    fn cut(&self, random: &mut u64, faults: &Arc<Mutex<Vec<FileFault>>>) -> Arc<MemoryFile> {
        let mut content = self.content.lock().clone();
        let sectors = content.written.chunks(SECTOR).zip(content.durable.chunks_mut(SECTOR));
        for (written, durable) in sectors {
            if written != durable && one_in(random, 2) {
                durable.copy_from_slice(written);
            }
        }
        memory_file(content.durable, faults)
    }
}

impl SegmentFiles for MemorySegments {
    fn list(&self) -> io::Result<Vec<u64>> {
        Ok(self.names.lock().files.keys().copied().collect())
    }

    fn open(&self, number: u64) -> io::Result<Arc<dyn SegmentFile>> {
        let names = self.names.lock();
        let file = names.files.get(&number).ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::clone(file) as _)
    }

    fn create(&self, number: u64, bytes: u64) -> io::Result<Arc<dyn SegmentFile>> {
        if self.full.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let file = memory_file(vec![0; length(bytes)?], &self.faults);
        let mut names = self.names.lock();
        names.files.insert(number, Arc::clone(&file));
        names.removed.remove(&number);
        Ok(file)
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        let mut names = self.names.lock();
        let file = names.files.remove(&number).ok_or(io::ErrorKind::NotFound)?;
        names.removed.insert(number, file);
        Ok(())
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.names.lock().removed.clear();
        Ok(())
    }

    fn quarantine(&self) -> io::Result<()> {
        *self.names.lock() = Names::default();
        Ok(())
    }

    fn is_copy(&self) -> io::Result<bool> {
        Ok(self.is_copy.load(Ordering::Relaxed))
    }

    fn mark_original(&self) -> io::Result<()> {
        self.is_copy.store(false, Ordering::Relaxed);
        Ok(())
    }

    fn ack_file(&self) -> io::Result<Arc<dyn SegmentFile>> {
        Ok(Arc::clone(&self.ack_file) as _)
    }
}

impl SegmentFile for MemoryFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.content.lock().written.len() as u64)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let from = length(offset)?;
        let content = self.content.lock();
        let found = content.written.get(from..from.saturating_add(into.len()));
        into.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let injected = next_fault(&self.faults);
        if injected.is_none_or(|fault| fault.effect == FileEffect::Complete) {
            let from = length(offset)?;
            let to = from.saturating_add(bytes.len());
            let mut content = self.content.lock();
            let target = content.written.get_mut(from..to).ok_or(io::ErrorKind::UnexpectedEof)?;
            target.copy_from_slice(bytes);
            content.dirty.extend(from / SECTOR..to.div_ceil(SECTOR));
        }
        injected.map_or(Ok(()), |fault| Err(fault.error.into()))
    }

    fn sync(&self) -> io::Result<()> {
        let injected = next_fault(&self.faults);
        let mut content = self.content.lock();
        let dirty = std::mem::take(&mut content.dirty);
        if injected.is_none_or(|fault| fault.effect == FileEffect::Complete) {
            let Content { written, durable, .. } = &mut *content;
            for sector in dirty {
                let from = sector * SECTOR;
                let to = from.saturating_add(SECTOR).min(written.len());
                if let (Some(written), Some(durable)) =
                    (written.get(from..to), durable.get_mut(from..to))
                {
                    durable.copy_from_slice(written);
                }
            }
        }
        injected.map_or(Ok(()), |fault| Err(fault.error.into()))
    }
}

fn length(bytes: u64) -> io::Result<usize> {
    usize::try_from(bytes).map_err(|_| io::ErrorKind::OutOfMemory.into())
}

fn one_in(random: &mut u64, among: u64) -> bool {
    next(random).is_multiple_of(among)
}

pub(crate) fn next(random: &mut u64) -> u64 {
    *random = random.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut z = *random;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

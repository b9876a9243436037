//! The files under a segment log.
//!
//! Owns the little that the log asks of a file system, so that a test can put one in its place whose
//! power fails between two sectors.

use crate::LogError;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

/// A directory of segment files, known by their numbers.
pub trait SegmentFiles: Send + Sync {
    /// The numbers of all files, in any order.
    fn list(&self) -> io::Result<Vec<u64>>;

    fn open(&self, number: u64) -> io::Result<Arc<dyn SegmentFile>>;

    /// A new file of so many zero bytes, its content and its name durable; nothing if that fails.
    fn create(&self, number: u64, bytes: u64) -> io::Result<Arc<dyn SegmentFile>>;

    /// The same for a file that one write fills: the zeros it is read as until then need not be written
    /// first.
    fn create_to_fill(&self, number: u64, bytes: u64) -> io::Result<Arc<dyn SegmentFile>> {
        self.create(number, bytes)
    }

    /// Removes a file; until names are synced a crash may bring it back.
    fn remove(&self, number: u64) -> io::Result<()>;

    /// What was removed stays removed, and what is listed stays listed.
    fn sync_names(&self) -> io::Result<()>;

    /// Takes all files out of the way, so that there are none; they stay where somebody may look at them.
    fn set_aside(&self) -> io::Result<()>;

    /// Whether these are a copy of the files that were written to last, perhaps an old one. As far as that
    /// can be told; and until [`SegmentFiles::be_original`].
    fn is_copy(&self) -> io::Result<bool> {
        Ok(false)
    }

    /// From now on these are the files that are written to.
    fn be_original(&self) -> io::Result<()> {
        Ok(())
    }

    /// A small file that stands apart from the others, so that what befalls them spares it. Zeros until
    /// something is written.
    fn apart(&self) -> io::Result<Arc<dyn SegmentFile>>;
}

/// One file of fixed length.
pub trait SegmentFile: Send + Sync {
    fn bytes(&self) -> io::Result<u64>;
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()>;
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// What was written stays written. After a failure nobody knows what of it does, and another
    /// sync need not find out: only what is written once more is synced once more.
    fn sync(&self) -> io::Result<()>;
}

/// Files in a directory of the disk.
pub struct DiskFiles {
    directory: PathBuf,
    /// Open, so that names are synced whoever has taken all other descriptors.
    opened: File,
}

/// Zeros are written in pieces and synced one by one, so that they do not stand in the way of an
/// append's sync all at once.
const PIECE: usize = 1 << 20;

const SUFFIX: &str = ".segment";

/// The directory, in that of the log, to which files go that are damaged.
const ASIDE: &str = "damaged";

/// Of the file that stands beside the directory.
const APART: &str = "acknowledged";

/// How long that file is: what a disk writes as a whole.
const APART_BYTES: u64 = 512;

/// Where it says when it was made. That time goes along with its content to a copy, which was made later:
/// file systems keep when a file came to be, and let nobody change it.
const BIRTH_AT: u64 = 256;

/// The name of a segment's file.
pub(super) fn file_name(number: u64) -> String {
    format!("{number:016}{SUFFIX}")
}

impl DiskFiles {
    /// Takes a directory, which is made if it is not there.
    pub fn open(directory: &Path) -> Result<DiskFiles, LogError> {
        std::fs::create_dir_all(directory)?;
        if let Some(parent) = directory.parent().filter(|parent| parent.is_dir()) {
            File::open(parent)?.sync_all()?;
        }
        Ok(DiskFiles { directory: directory.to_owned(), opened: File::open(directory)? })
    }

    fn path(&self, number: u64) -> PathBuf {
        self.directory.join(file_name(number))
    }

    fn create_by(
        &self,
        number: u64,
        make: impl FnOnce(&File) -> io::Result<()>,
    ) -> io::Result<Arc<dyn SegmentFile>> {
        let path = self.path(number);
        let file =
            File::options().read(true).write(true).create(true).truncate(true).open(&path)?;
        if let Err(error) = make(&file).and_then(|()| self.sync_names()) {
            // It may be the space that others are waiting for.
            let _ = std::fs::remove_file(&path);
            return Err(error);
        }
        Ok(Arc::new(file))
    }

    fn open_apart(&self) -> io::Result<File> {
        let path = self.directory.with_extension(APART);
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(&path)?;
        if file.metadata()?.len() < APART_BYTES {
            file.set_len(0)?;
            fill(&file, APART_BYTES)?;
            file.write_all_at(&birth(&file).unwrap_or(0).to_be_bytes(), BIRTH_AT)?;
            file.sync_all()?;
            if let Some(parent) = path.parent().filter(|parent| parent.is_dir()) {
                File::open(parent)?.sync_all()?;
            }
        }
        Ok(file)
    }
}

impl SegmentFiles for DiskFiles {
    fn list(&self) -> io::Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for file in std::fs::read_dir(&self.directory)? {
            let name = file?.file_name();
            let number = name.to_str().and_then(|name| name.strip_suffix(SUFFIX));
            let number = number.and_then(|number| number.parse::<u64>().ok());
            numbers.extend(number.filter(|number| name == file_name(*number).as_str()));
        }
        Ok(numbers)
    }

    fn open(&self, number: u64) -> io::Result<Arc<dyn SegmentFile>> {
        let file = File::options().read(true).write(true).open(self.path(number))?;
        Ok(Arc::new(file))
    }

    fn create(&self, number: u64, bytes: u64) -> io::Result<Arc<dyn SegmentFile>> {
        self.create_by(number, |file| reserve(file, bytes).and_then(|()| fill(file, bytes)))
    }

    fn create_to_fill(&self, number: u64, bytes: u64) -> io::Result<Arc<dyn SegmentFile>> {
        self.create_by(number, |file| {
            reserve(file, bytes)?;
            file.set_len(bytes)?;
            file.sync_all()
        })
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        std::fs::remove_file(self.path(number))
    }

    fn sync_names(&self) -> io::Result<()> {
        self.opened.sync_all()
    }

    fn set_aside(&self) -> io::Result<()> {
        let aside = self.directory.join(ASIDE);
        // Those of the time before have had their time: the disk is not to fill up with them.
        match std::fs::remove_dir_all(&aside) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => std::fs::create_dir(&aside)?,
        }
        for number in self.list()? {
            std::fs::rename(self.path(number), aside.join(file_name(number)))?;
        }
        self.sync_names()
    }

    fn is_copy(&self) -> io::Result<bool> {
        let file = self.open_apart()?;
        let mut said = [0; 8];
        file.read_exact_at(&mut said, BIRTH_AT)?;
        let said = u64::from_be_bytes(said);
        Ok(said != 0 && birth(&file).is_some_and(|birth| birth != said))
    }

    fn be_original(&self) -> io::Result<()> {
        let file = self.open_apart()?;
        file.write_all_at(&birth(&file).unwrap_or(0).to_be_bytes(), BIRTH_AT)?;
        file.sync_all()
    }

    fn apart(&self) -> io::Result<Arc<dyn SegmentFile>> {
        Ok(Arc::new(self.open_apart()?))
    }
}

/// When a file came to be, in nanoseconds; not every file system can say it.
fn birth(file: &File) -> Option<u64> {
    let created = file.metadata().ok()?.created().ok()?;
    u64::try_from(created.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_nanos()).ok()
}

/// Finds out at once whether there is room, instead of by taking the last of it. The length stays: it
/// tells how far the file is filled.
fn reserve(file: &File, bytes: u64) -> io::Result<()> {
    use rustix::fs::{FallocateFlags, fallocate};
    match fallocate(file, FallocateFlags::KEEP_SIZE, 0, bytes) {
        // Not every file system can.
        Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => Ok(()),
        outcome => Ok(outcome?),
    }
}

/// Zeros are written even so: a first write into space that is only reserved costs a sync more than
/// one over what was written before.
fn fill(file: &File, bytes: u64) -> io::Result<()> {
    let zeros = vec![0; PIECE];
    let mut offset = 0;
    while offset < bytes {
        let piece = usize::try_from(bytes - offset).unwrap_or(PIECE).min(PIECE);
        file.write_all_at(&zeros[..piece], offset)?;
        file.sync_data()?;
        offset += piece as u64;
    }
    file.sync_all()
}

impl SegmentFile for File {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(into, offset)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}

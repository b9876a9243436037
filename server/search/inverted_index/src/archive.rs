//! The file format of a segment: named sections, followed by a CRC-32C of everything before it.
//!
//! Each section is its name and its content, both with a 64-bit length. The sections include
//! tantivy's files, so an archive also serves as a read-only tantivy directory.

use crate::checkpoints::InterruptibleBytes;
use crate::damaged;
use quire_errors::Result;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tantivy::directory::error::{DeleteError, OpenReadError, OpenWriteError};
use tantivy::directory::{FileHandle, OwnedBytes, WatchCallback, WatchHandle, WritePtr};
use tantivy::{Directory, Index};

pub(crate) const ROWS: &str = "rows";
pub(crate) const VECTORS_PREFIX: &str = "vectors/";

#[derive(Default)]
pub(crate) struct SectionWriter(Vec<u8>);

impl SectionWriter {
    /// Starts with the files of `index`, which is stored in `directory`.
    pub(crate) fn with_index(index: &Index, directory: &dyn Directory) -> Result<SectionWriter> {
        let mut archive = SectionWriter::default();
        let mut paths = index.directory().list_managed_files();
        paths.insert("meta.json".into());
        for path in paths.iter().filter(|path| directory.exists(path).unwrap_or(false)) {
            let bytes =
                directory.open_read(path).map_err(damaged)?.read_bytes().map_err(damaged)?;
            archive.add(&path.to_string_lossy(), &bytes);
        }
        Ok(archive)
    }

    pub(crate) fn add(&mut self, name: &str, content: &[u8]) {
        for part in [name.as_bytes(), content] {
            self.0.extend((part.len() as u64).to_le_bytes());
            self.0.extend_from_slice(part);
        }
    }

    pub(crate) fn finish(mut self) -> Vec<u8> {
        self.0.extend(crc32c::crc32c(&self.0).to_le_bytes());
        self.0.shrink_to_fit();
        self.0
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Archive {
    pub(crate) sections: Arc<BTreeMap<String, OwnedBytes>>,
    is_interruptible: bool,
}

impl Archive {
    pub(crate) fn open(bytes: &OwnedBytes) -> Option<Archive> {
        let (content, checksum) = bytes.split_last_chunk()?;
        if crc32c::crc32c(content).to_le_bytes() != *checksum {
            return None;
        }
        let next = |at: &mut usize| {
            let (length, rest) = content.get(*at..)?.split_first_chunk()?;
            let length = rest.get(..usize::try_from(u64::from_le_bytes(*length)).ok()?)?.len();
            *at += 8 + length;
            Some(bytes.slice(*at - length..*at))
        };
        let (mut sections, mut at) = (BTreeMap::new(), 0);
        while at < content.len() {
            sections.insert(String::from_utf8(next(&mut at)?.to_vec()).ok()?, next(&mut at)?);
        }
        Some(Archive { sections: Arc::new(sections), is_interruptible: false })
    }

    /// Returns a directory with a checkpoint in each read.
    pub(crate) fn interruptible(&self) -> Archive {
        Archive { sections: self.sections.clone(), is_interruptible: true }
    }

    fn file(&self, path: &Path) -> Result<&OwnedBytes, OpenReadError> {
        self.sections
            .get(&*path.to_string_lossy())
            .ok_or_else(|| OpenReadError::FileDoesNotExist(path.into()))
    }
}

impl Directory for Archive {
    fn get_file_handle(&self, path: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        let bytes = self.file(path)?.clone();
        Ok(if self.is_interruptible {
            Arc::new(InterruptibleBytes(bytes))
        } else {
            Arc::new(bytes)
        })
    }

    fn exists(&self, path: &Path) -> Result<bool, OpenReadError> {
        Ok(self.file(path).is_ok())
    }

    fn atomic_read(&self, path: &Path) -> Result<Vec<u8>, OpenReadError> {
        Ok(self.file(path)?.to_vec())
    }

    fn delete(&self, path: &Path) -> Result<(), DeleteError> {
        Err(DeleteError::IoError { io_error: Arc::new(read_only()), filepath: path.into() })
    }

    fn open_write(&self, path: &Path) -> Result<WritePtr, OpenWriteError> {
        Err(OpenWriteError::wrap_io_error(read_only(), path.into()))
    }

    fn atomic_write(&self, _: &Path, _: &[u8]) -> io::Result<()> {
        Err(read_only())
    }

    fn sync_directory(&self) -> io::Result<()> {
        Ok(())
    }

    fn watch(&self, _: WatchCallback) -> tantivy::Result<WatchHandle> {
        Ok(WatchHandle::empty())
    }
}

fn read_only() -> io::Error {
    io::ErrorKind::ReadOnlyFilesystem.into()
}

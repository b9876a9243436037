//! An open segment. Documents are numbered from zero.

use crate::archive::{Archive, ROWS, VECTORS_PREFIX};
use crate::builder::TERMS;
use crate::damaged;
use crate::rows::RowTable;
use quire_allocator::{ExternalMemory, MemoryAccount};
use quire_cache::BudgetedCache;
use quire_errors::{Code, CommandError, Result};
use quire_vectors::Column;
use std::any::Any;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tantivy::directory::{MmapDirectory, OwnedBytes};
use tantivy::{Directory, Index, InvertedIndexReader, SegmentReader};

/// The budget of a segment's cache of derived values, for each of its documents.
const CACHE_BYTES_PER_DOCUMENT: usize = 64;
const CACHE_ENTRY_BYTES: usize = 128;

pub struct IndexSegment {
    archive: Archive,
    documents: u32,
    pub(crate) inverted: Arc<InvertedIndexReader>,
    pub(crate) rows: RowTable,
    pub(crate) vectors: BTreeMap<String, Column>,
    bytes: OwnedBytes,
    path: Option<PathBuf>,
    mapping_charge: Option<ExternalMemory>,
    cache: BudgetedCache<String, Arc<dyn Any + Send + Sync>>,
}

fn open_inverted_index(archive: Archive) -> Result<tantivy::Segment> {
    let segments = Index::open(archive).and_then(|index| index.searchable_segments());
    segments.map_err(damaged)?.pop().ok_or_else(|| damaged("no inverted index"))
}

impl IndexSegment {
    pub fn in_memory(bytes: Vec<u8>) -> Result<IndexSegment> {
        IndexSegment::new(&OwnedBytes::new(bytes), None)
    }

    /// Maps a file into memory, and verifies its checksum. The current account is charged
    /// `mapping_bytes` for as long as the segment exists.
    pub fn open(path: &Path, mapping_bytes: usize) -> Result<IndexSegment> {
        let (directory, name) =
            path.parent().zip(path.file_name()).ok_or_else(|| damaged("invalid path"))?;
        let unreadable = |why: String| CommandError::new(Code::FileOpenFailed, why);
        let directory = MmapDirectory::open(directory).map_err(|it| unreadable(it.to_string()))?;
        let file = directory.open_read(name.as_ref()).map_err(|it| unreadable(it.to_string()))?;
        let mut segment =
            IndexSegment::new(&file.read_bytes().map_err(damaged)?, Some(path.to_owned()))?;

        if let Some(account) = MemoryAccount::current() {
            segment.mapping_charge.insert(ExternalMemory::new(account)).set_bytes(mapping_bytes);
        }
        Ok(segment)
    }

    fn new(bytes: &OwnedBytes, path: Option<PathBuf>) -> Result<IndexSegment> {
        let archive = Archive::open(bytes).ok_or_else(|| damaged("checksum mismatch"))?;
        let stored = open_inverted_index(archive.clone())?;
        let documents = stored.meta().max_doc();
        let inverted = SegmentReader::open(&stored)
            .and_then(|it| it.inverted_index(TERMS))
            .map_err(damaged)?;
        let rows = archive.sections.get(ROWS).and_then(|it| RowTable::open(it.clone(), documents));
        let mut vectors = BTreeMap::new();
        for (name, content) in archive.sections.iter() {
            if let Some(name) = name.strip_prefix(VECTORS_PREFIX) {
                let column = Column::open(bytes::Bytes::from_owner(content.clone()));
                vectors.insert(
                    name.to_owned(),
                    column.ok_or_else(|| damaged("invalid vector column"))?,
                );
            }
        }
        let rows = rows.ok_or_else(|| damaged("invalid row table"))?;
        let cache_bytes = (documents as usize + 256) * CACHE_BYTES_PER_DOCUMENT;
        Ok(IndexSegment {
            archive,
            documents,
            inverted,
            rows,
            vectors,
            bytes: bytes.clone(),
            path,
            mapping_charge: None,
            cache: BudgetedCache::new(cache_bytes),
        })
    }

    /// Opens the inverted index again, for a merge. Its reads are interruptible.
    pub(crate) fn open_for_merge(&self) -> Result<tantivy::Segment> {
        open_inverted_index(self.archive.interruptible())
    }

    /// Includes embedded and deleted documents.
    pub fn documents(&self) -> u32 {
        self.documents
    }

    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub fn verify(&self) -> Result<()> {
        Archive::open(&self.bytes).map(drop).ok_or_else(|| damaged("checksum mismatch"))
    }

    pub fn path(&self) -> Option<&Path> {
        self.path.as_deref()
    }

    /// Returns an empty key for an embedded document.
    pub fn row_key(&self, doc: u32) -> &[u8] {
        self.rows.key(doc)
    }

    /// Returns the document of a row, and the row's fingerprint when it was indexed.
    pub fn find_row(&self, key: &[u8]) -> Option<(u32, u64)> {
        self.rows.find(key).map(|doc| (doc, self.rows.fingerprint(doc)))
    }

    pub fn vectors(&self, name: &str) -> Option<&Column> {
        self.vectors.get(name)
    }

    pub fn needs_graph(&self) -> bool {
        self.vectors.values().any(Column::needs_graph)
    }

    /// Returns the size of the values that [`IndexSegment::cached`] holds.
    pub fn cached_bytes(&self) -> usize {
        self.cache.bytes()
    }

    pub fn clear_cache(&self) {
        self.cache.clear();
    }

    /// Caches a value that is derived from the terms, such as the lengths of a field. `derive`
    /// returns the value and its size in bytes.
    pub fn cached<T: Any + Send + Sync>(
        &self,
        name: &str,
        derive: impl FnOnce() -> Result<(T, usize)>,
    ) -> Result<Arc<T>> {
        if let Some(Ok(value)) = self.cache.get(name).map(Arc::downcast) {
            return Ok(value);
        }

        let (value, value_bytes) = derive()?;
        let value = Arc::new(value);
        let entry_bytes = value_bytes + name.len() + CACHE_ENTRY_BYTES;
        if entry_bytes <= self.cache.budget_bytes() {
            self.cache.insert(name.to_owned(), value.clone(), entry_bytes);
        }
        Ok(value)
    }
}

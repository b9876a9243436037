//! Row lookups for writers, which include pending writes.

use super::ConcurrencyControl;
use quire_bson::DocBuf;
use quire_documents::{Collection, CollectionId, IndexId, Layout, ReadView, Row};
use quire_errors::Result;
use quire_log::Timestamp;
use std::sync::Arc;

/// The current version of a row, including pending writes.
#[derive(Clone, Debug)]
pub struct CurrentRow {
    pub revision: Timestamp,
    /// The timestamp at which the row was inserted.
    pub inserted_at: Timestamp,
    pub doc: Arc<DocBuf>,
    /// The row is known to be up to date as of this timestamp.
    pub(super) read_at: Timestamp,
}

impl CurrentRow {
    /// Creates a row whose read time is unknown. It is treated as read at `revision`, the timestamp
    /// of its last write.
    pub fn found(revision: Timestamp, inserted_at: Timestamp, doc: Arc<DocBuf>) -> CurrentRow {
        CurrentRow { revision, inserted_at, doc, read_at: revision }
    }
}

#[derive(Debug)]
pub struct Lookup {
    /// `None` if the row does not exist or has a pending delete.
    pub row: Option<CurrentRow>,
    /// Timestamp of the uncommitted write that the lookup saw, or zero if none. Any reply based on
    /// the lookup, even a no-op, must wait for that write to commit.
    pub depends_on: Timestamp,
}

impl Lookup {
    /// Reads a row from storage. The row must have had no pending write at the applied timestamp
    /// `read_at`.
    pub fn applied(
        read: &ReadView,
        read_at: Timestamp,
        collection: CollectionId,
        row_key: &[u8],
    ) -> Result<Lookup> {
        let mut found = None;
        read.get_row(collection, row_key, &mut |row| {
            let Row { revision, inserted_at, doc, .. } = row;
            let (doc, read_at) = (Arc::new(DocBuf::from(doc)), read_at.max(revision));
            found = Some(CurrentRow { revision, inserted_at, doc, read_at });
        })
        .map_err(crate::local_failure)?;
        Ok(Lookup { row: found, depends_on: Timestamp::ZERO })
    }
}

/// The result of looking up an `_id`. The row must then be read with a [`Lookup`].
#[derive(Debug)]
pub struct IdLocation {
    /// The key of the only row that can have the `_id`, or `None` if no row has it.
    pub row_key: Option<Vec<u8>>,
    /// Timestamp of the uncommitted write that the lookup saw, or zero if none.
    pub depends_on: Timestamp,
}

impl IdLocation {
    /// Looks up a key of the `_id` index in storage.
    pub fn applied(read: &ReadView, collection: &Collection, id_key: &[u8]) -> Result<IdLocation> {
        let row_key = match collection.stored_id_index() {
            Some(index) => {
                read.record_id(index, id_key).map_err(crate::local_failure)?.map(Vec::from)
            }
            None => (collection.layout == Layout::ById).then(|| id_key.to_vec()),
        };
        Ok(IdLocation { row_key, depends_on: Timestamp::ZERO })
    }
}

impl ConcurrencyControl {
    /// Returns the row that the newest pending insert or delete leaves under a key of the `_id`
    /// index, or `None` if there is no such write.
    pub fn pending_id(&self, index: IndexId, id_key: &[u8]) -> Option<IdLocation> {
        let (depends_on, holder) = self.pending.last_holder(index, id_key)?;
        Some(IdLocation { row_key: holder.map(<[u8]>::to_vec), depends_on })
    }

    /// Returns the row as left by its newest pending write, or `None` if there is no pending write.
    pub fn pending_row(&self, collection: CollectionId, row_key: &[u8]) -> Option<Lookup> {
        let (depends_on, row) = self.pending.last_write(collection, row_key)?;
        Some(Lookup { row, depends_on })
    }
}

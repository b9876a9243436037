//! Named snapshots: immutable copies of the catalog entries of some collections, which refer to
//! their frozen copy-on-write data ([`crate::layers`]).
//!
//! A named snapshot belongs to no database. It is found only by name and does not appear in
//! collection listings.

use super::Collection;
use crate::CollectionId;
use crate::counts::CollectionCounts;
use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};
use std::sync::Arc;

const FORMAT: u8 = 1;

/// A collection or view in a named snapshot, with its document count and size when the snapshot was
/// taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotCollection {
    pub collection: Arc<Collection>,
    pub counts: CollectionCounts,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedSnapshot {
    pub collections: Vec<SnapshotCollection>,
}

impl NamedSnapshot {
    pub(super) fn find(&self, id: CollectionId) -> Option<&SnapshotCollection> {
        self.collections.iter().find(|saved| saved.collection.id == id)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = BinaryWriter::with_capacity(1024 * self.collections.len());
        out.u8(FORMAT);
        out.len(self.collections.len());
        for SnapshotCollection { collection, counts } in &self.collections {
            out.bytes(&collection.encode());
            let mut counted = BinaryWriter::default();
            counts.write(&mut counted);
            out.bytes(&counted.finish());
        }
        out.finish()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<NamedSnapshot, MalformedRecord> {
        let mut input = BinaryReader::new(bytes);
        match input.u8()? {
            FORMAT => {}
            unknown => return Err(MalformedRecord::Format(unknown)),
        }
        let mut collections = Vec::new();
        for _ in 0..input.count(2)? {
            let collection = Arc::new(Collection::decode(input.bytes()?)?);
            let counts = CollectionCounts::decode(input.bytes()?)?;
            collections.push(SnapshotCollection { collection, counts });
        }
        input.end()?;
        Ok(NamedSnapshot { collections })
    }
}

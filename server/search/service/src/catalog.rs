//! The replicated definition of a search index, as stored in its collection's catalog entry.

use crate::definition::IndexType;
use quire_bson::{ArrayBuilder, DocBuf, ObjectId, RawDoc, RawValue};
use quire_documents::{Collection, CollectionId};
use quire_errors::{Code, CommandError, Result};
use std::ops::RangeInclusive;
use twox_hash::XxHash3_64;

/// Part of each index's directory name. Increment it when segments, terms or analysers change, and
/// every member rebuilds its indexes.
const FORMAT: u32 = 3;

#[derive(Clone, Copy)]
pub struct StoredIndex<'a> {
    pub id: ObjectId,
    pub name: &'a str,
    pub kind: IndexType,
    pub definition: RawDoc<'a>,
    /// Counts the updates of the definition.
    pub version: i64,
    pub created_millis: i64,
}

impl IndexType {
    pub fn named(name: &str) -> Option<IndexType> {
        [IndexType::Search, IndexType::VectorSearch].into_iter().find(|it| it.type_name() == name)
    }

    pub fn type_name(self) -> &'static str {
        if self == IndexType::Search { "search" } else { "vectorSearch" }
    }
}

impl<'a> StoredIndex<'a> {
    pub fn all(collection: &'a Collection) -> Result<Vec<StoredIndex<'a>>> {
        let all = collection.search_indexes.as_raw().iter();
        all.map(|it| StoredIndex::decode(it.value().as_document()?))
            .collect::<Option<_>>()
            .ok_or_else(|| {
                let message =
                    format!("a search index definition of {} is corrupt", collection.namespace);
                CommandError::new(Code::DataCorruptionDetected, message)
            })
    }

    fn decode(doc: RawDoc<'a>) -> Option<StoredIndex<'a>> {
        let RawValue::ObjectId(id) = doc.get("id")? else { return None };
        Some(StoredIndex {
            id,
            name: doc.get("name")?.as_str()?,
            kind: IndexType::named(doc.get("type")?.as_str()?)?,
            definition: doc.get("definition")?.as_document()?,
            version: quire_bson::as_exact_i64(doc.get("version")?)?,
            created_millis: quire_bson::as_exact_i64(doc.get("created")?)?,
        })
    }

    pub fn encode_all(indexes: &[StoredIndex<'_>]) -> DocBuf {
        let mut all = ArrayBuilder::detached();
        for index in indexes {
            all.push_with(|b| {
                b.append("id", RawValue::ObjectId(index.id)).append_str("name", index.name);
                b.append_str("type", index.kind.type_name())
                    .append_doc("definition", index.definition);
                b.append_i64("version", index.version).append_i64("created", index.created_millis);
            });
        }
        all.finish()
    }
}

/// Identifies a version of an index. The versions of an index are adjacent in key order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IndexKey {
    pub collection: CollectionId,
    id: ObjectId,
    pub version: i64,
    /// After a resynchronisation, a version can have another definition.
    definition: u64,
}

impl IndexKey {
    pub fn of(collection: &Collection, index: &StoredIndex<'_>) -> IndexKey {
        let definition = XxHash3_64::oneshot(index.definition.as_bytes());
        IndexKey { collection: collection.id, id: index.id, version: index.version, definition }
    }

    /// Returns the range of the index's versions up to this one.
    pub fn versions(self) -> RangeInclusive<IndexKey> {
        IndexKey { version: 0, definition: 0, ..self }..=self
    }

    pub fn directory(&self) -> String {
        format!(
            "v{FORMAT}-{}-{}-{}-{:x}",
            self.collection.0, self.id, self.version, self.definition
        )
    }
}

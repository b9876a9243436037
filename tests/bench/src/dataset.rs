//! The datasets that are loaded before a workload runs: their collections, indexes and documents.

use crate::action::GROUP_DOCUMENTS;
use crate::documents::{BenchDocuments, DOCUMENT_BYTES};
use crate::{articles, business, geo_points};
use quire_bson::{Document, RawDoc, doc};
use quire_harness::{Random, TestResult};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dataset {
    /// 1 KiB documents with integer `_id`s.
    Numbered,
    /// 1 KiB documents in a second collection, for transactions that write to two collections.
    Second,
    /// 1 KiB documents with an index on the field `n`. A hundred scattered documents share each
    /// value.
    Indexed,
    /// Like [`Dataset::Numbered`], but with 254-byte documents, so that more records can be loaded.
    SmallNumbered,
    /// 254-byte order documents.
    Business,
    /// Business orders, with an index on `created`.
    BusinessByDate,
    /// Orders, with indexes on five fields.
    Orders,
    /// Short texts with a text index.
    Articles,
    /// Points with a `2d` index.
    Points2d,
    /// Points with a `2dsphere` index.
    Points2dSphere,
}

impl Dataset {
    /// Returns the collection name.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Dataset::Numbered | Dataset::SmallNumbered => "documents",
            Dataset::Second => "second",
            Dataset::Indexed => "indexed",
            Dataset::Business => "business",
            Dataset::BusinessByDate => "business_by_date",
            Dataset::Orders => "orders",
            Dataset::Articles => "articles",
            Dataset::Points2d => "places",
            Dataset::Points2dSphere => "places_on_sphere",
        }
    }

    pub(crate) fn document_bytes(self) -> usize {
        match self {
            Dataset::Numbered | Dataset::Second | Dataset::Indexed => DOCUMENT_BYTES,
            Dataset::SmallNumbered
            | Dataset::Business
            | Dataset::BusinessByDate
            | Dataset::Orders => business::DOCUMENT_BYTES,
            Dataset::Articles => articles::DOCUMENT_BYTES,
            Dataset::Points2d | Dataset::Points2dSphere => geo_points::DOCUMENT_BYTES,
        }
    }

    pub(crate) fn indexes(self) -> Vec<Document> {
        let ascending = |field: &str| doc! { "key": { field: 1 }, "name": field };
        let typed = |field: &str, kind: &str| doc! { "key": { field: kind }, "name": field };
        match self {
            Dataset::Numbered | Dataset::Second | Dataset::SmallNumbered | Dataset::Business => {
                Vec::new()
            }
            Dataset::Indexed => vec![ascending("n")],
            Dataset::BusinessByDate => vec![ascending("created")],
            Dataset::Orders => {
                ["user", "created", "price", "email", "city"].map(ascending).to_vec()
            }
            Dataset::Articles => vec![typed("text", "text")],
            Dataset::Points2d => vec![typed("at", "2d")],
            Dataset::Points2dSphere => vec![typed("at", "2dsphere")],
        }
    }

    /// Visits all documents of the dataset in `_id` order.
    pub(crate) fn for_each_document(
        self,
        records: u64,
        visit: &mut dyn FnMut(i64, RawDoc<'_>) -> TestResult<()>,
    ) -> TestResult<()> {
        let documents = BenchDocuments::numbered();
        let mut random = Random::new(4096);
        let mut bytes = Vec::new();
        for id in 0..records.cast_signed() {
            match self {
                Dataset::SmallNumbered
                | Dataset::Business
                | Dataset::BusinessByDate
                | Dataset::Orders => visit(id, business::document(id, records).as_raw())?,
                Dataset::Articles => visit(id, articles::document(id, records).as_raw())?,
                Dataset::Points2d | Dataset::Points2dSphere => {
                    visit(id, geo_points::document(id).as_raw())?;
                }
                Dataset::Numbered | Dataset::Second | Dataset::Indexed => {
                    bytes.clear();
                    let n = if self == Dataset::Indexed { group_of(id, records) } else { 0 };
                    documents.append_with(&mut bytes, &mut random, &id.to_le_bytes(), n);
                    visit(id, RawDoc::from_validated(&bytes))?;
                }
            }
        }
        Ok(())
    }
}

pub(crate) fn groups(records: u64) -> u64 {
    (records / GROUP_DOCUMENTS).max(1)
}

/// Returns the value of the indexed field for a document. Values are assigned round-robin, so that
/// all are equally common and adjacent documents differ.
fn group_of(id: i64, records: u64) -> i64 {
    id.checked_rem(groups(records).cast_signed()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_and_document_sizes_are_uniform() {
        for dataset in [
            Dataset::Numbered,
            Dataset::Indexed,
            Dataset::Business,
            Dataset::Articles,
            Dataset::Points2d,
        ] {
            let mut of_first = 0u64;
            let mut seen = 0;
            let mut visit = |id: i64, document: RawDoc<'_>| {
                assert_eq!(document.as_bytes().len(), dataset.document_bytes());
                of_first += u64::from(group_of(id, 1000) == 0);
                seen += 1;
                Ok(())
            };
            dataset.for_each_document(1000, &mut visit).unwrap();
            assert_eq!((seen, of_first), (1000, GROUP_DOCUMENTS), "{dataset:?}");
        }
    }
}

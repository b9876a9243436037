//! How updates are logged: always as a diff, plus the full new document if it is small.
//!
//! Omitting the document saves log space, network traffic and disk writes, but each follower must
//! then read the old row to rebuild it.

use super::{PriorRow, SharedDoc};
use quire_bson::difference::{self, ReplacedPaths};
use quire_bson::{DocBuf, DocBuilder, RawDoc};
use quire_log::Timestamp;

/// How much of a changed row a log entry contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowLogging {
    /// Updated documents of at least this many bytes are logged only as a diff. Members read the old
    /// row to apply the diff, and to find its index entries.
    DiffOnlyFrom(usize),
    /// The entry can be applied without reading the row. It has the whole new document and, if
    /// needed, a [`super::PriorVersion`].
    SelfContained,
}

impl RowLogging {
    /// On a replica set, an updated document of 4 KiB (one disk block) or more is logged only as a
    /// diff. For a 4,200-byte document, each member then writes 0.4 KiB instead of 4.5 KiB
    /// (measured with `tests/bench`).
    pub const REPLICATED: RowLogging = RowLogging::DiffOnlyFrom(4 << 10);

    /// On a single node, updates of documents of 512 bytes or more are logged only as diffs. This
    /// is cheap, because only crash recovery applies them.
    pub const SINGLE_NODE: RowLogging = RowLogging::DiffOnlyFrom(512);
}

/// How a log entry provides an updated document: in full, or as a diff to apply to the old version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpdatedRow {
    /// The log entry holds the full new document and the old row's metadata.
    Full { doc: SharedDoc, before: PriorRow },
    /// Only a diff is logged. `seen` is the timestamp of the version that it applies to, and
    /// `bytes` is the new document's size. `id` holds the `_id` for oplog readers. `result` caches
    /// the new document on the proposing member and is not logged.
    Patched { seen: Timestamp, bytes: usize, id: DocBuf, result: Option<(SharedDoc, PriorRow)> },
}

/// The diff that an update makes to a document.
#[derive(Clone, Debug)]
pub struct RowDifference {
    pub document: DocBuf,
    /// The document's `_id`, if the log entry stores only the diff. `None` if it also stores the
    /// full document.
    pub diff_only_id: Option<DocBuf>,
}

impl RowDifference {
    /// Computes the diff between two versions of a document.
    ///
    /// A large document is omitted from the log only if the diff reproduces it exactly. Duplicate
    /// field names can prevent that.
    pub fn between(
        before: RawDoc<'_>,
        after: RawDoc<'_>,
        replaced_paths: Option<&ReplacedPaths>,
        logging: RowLogging,
    ) -> RowDifference {
        let document = match replaced_paths {
            Some(replaced_paths) => difference::by_operators(before, after, replaced_paths),
            None => difference::between(before, after),
        };
        let may_omit =
            matches!(logging, RowLogging::DiffOnlyFrom(bytes) if after.as_bytes().len() >= bytes);
        let id = if may_omit { id_document(after) } else { None };
        let diff_only_id = id.filter(|_| {
            let result = difference::apply(before, document.as_raw());
            result.is_ok_and(|result| result.as_raw() == after)
        });
        RowDifference { document, diff_only_id }
    }
}

pub fn id_document(doc: RawDoc<'_>) -> Option<DocBuf> {
    let mut alone = DocBuilder::new();
    alone.append("_id", doc.get("_id")?);
    Some(alone.finish())
}

/// Returns whether two documents have the same `_id`, byte for byte.
pub fn has_same_id<'d>(first: RawDoc<'d>, second: RawDoc<'d>) -> bool {
    first.find("_id") == second.find("_id")
}

#[cfg(test)]
mod tests {
    use super::{RowDifference, RowLogging, has_same_id};
    use quire_bson::{DocBuf, DocBuilder, RawValue, doc};

    #[test]
    fn ids_are_compared_at_any_position() {
        let original = DocBuf::from(&doc! {"a": 1, "_id": 1});
        let same_id = DocBuf::from(&doc! {"b": 2, "_id": 1});
        let other_id = DocBuf::from(&doc! {"a": 1, "_id": 2});

        assert!(has_same_id(original.as_raw(), same_id.as_raw()));
        assert!(!has_same_id(original.as_raw(), other_id.as_raw()));
    }

    fn document(fields: &[(&str, i32)], items: &[&str]) -> DocBuf {
        let mut list = DocBuilder::new();
        items.iter().for_each(|name| _ = list.append_i32(name, 0));
        let mut document = DocBuilder::new();
        document.append_i32("_id", 1).append_str("text", &"x".repeat(5_000));
        fields.iter().for_each(|(name, value)| _ = document.append_i32(name, *value));
        document.append("list", RawValue::Array(list.finish().as_raw()));
        document.finish()
    }

    /// If a diff cannot reproduce the updated document exactly, the full document must be logged,
    /// or followers would diverge from the primary.
    #[test]
    fn inexact_diff_keeps_full_document() {
        let plain = document(&[("a", 1)], &["0"]);
        for (before, after, is_omitted) in [
            (&plain, document(&[("a", 2)], &["0", "1"]), true),
            (&document(&[("a", 1), ("a", 2)], &["0"]), document(&[("a", 2)], &["0"]), false),
            (&plain, document(&[("a", 1), ("a", 1)], &["0"]), false),
            (&document(&[], &["7"]), document(&[], &["0", "1"]), false),
        ] {
            let difference = RowDifference::between(
                before.as_raw(),
                after.as_raw(),
                None,
                RowLogging::REPLICATED,
            );
            assert_eq!(difference.diff_only_id.is_some(), is_omitted, "{difference:?}");
        }
    }
}

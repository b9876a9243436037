//! What an update leaves in the log: what differs, and the new document only where it is small.
//!
//! Owns that choice. A document that is left out is made again by each other member of the row that it has,
//! which has to be read for it; one that stands in the log costs its bytes there, on the way to other
//! members and on their disks.

use super::{PriorRow, SharedDoc};
use quire_bson::difference::{self, WholeValues};
use quire_bson::{DocBuf, DocBuilder, RawDoc};
use quire_log::Timestamp;

/// The length from which on a document is left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeftOutFrom(pub usize);

impl LeftOutFrom {
    /// A disk writes so much at once, however little it is. Of a document of 4,200 bytes 0.4 KiB are written then
    /// instead of 4.5, by every member (`tests/bench`).
    pub const WITH_OTHERS: LeftOutFrom = LeftOutFrom(4 << 10);

    /// Without other members no row is read for it but after a crash. What is shorter takes less than its entry.
    pub const ALONE: LeftOutFrom = LeftOutFrom(512);
}

/// Where the new document of an updated row comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpdatedRow {
    /// It stands beside the difference, with what was in its place.
    Whole { doc: SharedDoc, before: PriorRow },
    /// It is made of the row that is there, which has the revision `seen`, and is `bytes` long then. Its
    /// `_id` stands alone in a document, for the oplog's readers. `made` is in no entry: who proposes the
    /// effect has the new document, and knows what was in its place.
    Patched { seen: Timestamp, bytes: usize, id: DocBuf, made: Option<(SharedDoc, PriorRow)> },
}

/// What an update changes of a document.
#[derive(Clone, Debug)]
pub struct RowDifference {
    /// In the form of [`quire_bson::difference`].
    pub document: DocBuf,
    /// The `_id`, where the log needs no more than that and the difference.
    pub suffices_with: Option<DocBuf>,
}

impl RowDifference {
    /// `whole` are the values that operators have made, where the change is theirs. Who leaves a document
    /// out has tried whether the others will have it: no two fields of it may have one name.
    pub fn between(
        before: RawDoc<'_>,
        after: RawDoc<'_>,
        whole: Option<&WholeValues>,
        left_out_from: LeftOutFrom,
    ) -> RowDifference {
        let document = match whole {
            Some(whole) => difference::by_operators(before, after, whole),
            None => difference::between(before, after),
        };
        let may_be_left_out = after.as_bytes().len() >= left_out_from.0;
        let id = if may_be_left_out { id_alone(after) } else { None };
        let suffices_with = id.filter(|_| {
            let made = difference::apply(before, document.as_raw());
            made.is_ok_and(|made| made.as_raw() == after)
        });
        RowDifference { document, suffices_with }
    }
}

/// The `_id` of a document, alone in one.
pub fn id_alone(doc: RawDoc<'_>) -> Option<DocBuf> {
    let mut alone = DocBuilder::new();
    alone.append("_id", doc.get("_id")?);
    Some(alone.finish())
}

#[cfg(test)]
mod tests {
    use super::{LeftOutFrom, RowDifference};
    use quire_bson::{DocBuf, DocBuilder, RawValue};

    /// A long document with these fields, and an array whose items have these names.
    fn document(fields: &[(&str, i32)], items: &[&str]) -> DocBuf {
        let mut list = DocBuilder::new();
        items.iter().for_each(|name| _ = list.append_i32(name, 0));
        let mut document = DocBuilder::new();
        document.append_i32("_id", 1).append_str("text", &"x".repeat(5_000));
        fields.iter().for_each(|(name, value)| _ = document.append_i32(name, *value));
        document.append("list", RawValue::Array(list.finish().as_raw()));
        document.finish()
    }

    /// Other members would have another document than the primary.
    #[test]
    fn a_document_that_the_difference_does_not_make_to_the_byte_is_not_left_out() {
        let plain = document(&[("a", 1)], &["0"]);
        for (before, after, is_left_out) in [
            (&plain, document(&[("a", 2)], &["0", "1"]), true),
            (&document(&[("a", 1), ("a", 2)], &["0"]), document(&[("a", 2)], &["0"]), false),
            (&plain, document(&[("a", 1), ("a", 1)], &["0"]), false),
            (&document(&[], &["7"]), document(&[], &["0", "1"]), false),
        ] {
            let difference = RowDifference::between(
                before.as_raw(),
                after.as_raw(),
                None,
                LeftOutFrom::WITH_OTHERS,
            );
            assert_eq!(difference.suffices_with.is_some(), is_left_out, "{difference:?}");
        }
    }
}

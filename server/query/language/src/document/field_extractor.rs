//! Finds several top-level fields in one pass over a document, for a stage that refers to fields
//! many times per document.

use super::field_set::FieldSet;
use quire_bson::{FieldName, RawDoc, RawElement};
use smallvec::SmallVec;

/// Maximum number of fields to extract. They are searched linearly.
const FIELDS_MAX: usize = 16;

/// The fields that a document has, out of those requested.
pub(crate) type ExtractedFields<'d> = SmallVec<RawElement<'d>, FIELDS_MAX>;

#[derive(Debug)]
pub(crate) struct FieldExtractor {
    names: Vec<FieldName>,
    /// A Bloom filter of the names, which rejects most other fields with one comparison.
    filter: u64,
}

impl FieldExtractor {
    /// Returns `None` if there are too many fields.
    pub(crate) fn of(fields: &FieldSet) -> Option<FieldExtractor> {
        let FieldSet::Of(names) = fields else { return None };
        if names.len() > FIELDS_MAX {
            return None;
        }
        let names: Vec<FieldName> = names.iter().cloned().map(FieldName::new).collect();
        let filter = names.iter().fold(0, |filter, name| filter | filter_bit(name.word()));
        Some(FieldExtractor { names, filter })
    }

    /// Fills the empty `found`. If a document repeats a name, only the first occurrence counts.
    #[inline]
    pub(crate) fn extract<'d>(&self, doc: RawDoc<'d>, found: &mut ExtractedFields<'d>) {
        let mut seen = 0_u32;
        for element in doc {
            if self.filter & filter_bit(element.key_word()) == 0 {
                continue;
            }
            if let Some(at) = self.names.iter().position(|name| name.matches(element))
                && seen & 1 << at == 0
            {
                seen |= 1 << at;
                found.push(element);
                if found.len() == self.names.len() {
                    return;
                }
            }
        }
    }
}

#[inline]
fn filter_bit(word: u64) -> u64 {
    1 << (word.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 58)
}

#[cfg(test)]
mod tests {
    use super::{ExtractedFields, FieldExtractor, FieldSet};
    use quire_bson::DocBuilder;

    #[test]
    fn extracts_first_occurrence_of_each_name() {
        let mut doc = DocBuilder::new();
        for (name, value) in ["a", "delivery1", "a", "x", "delivery2", "b"].into_iter().zip(0..) {
            doc.append_i32(name, value);
        }
        let doc = doc.finish();
        for names in [&["a", "delivery2", "b"][..], &["a", "delivery2", "b", "absent"]] {
            let extractor = FieldExtractor::of(&FieldSet::of(names.iter().copied())).unwrap();
            let mut found = ExtractedFields::new();
            extractor.extract(doc.as_raw(), &mut found);
            assert!(found.as_slice() == [0, 4, 5].map(|at| doc.as_raw().nth(at).unwrap()));
        }
        assert!(FieldExtractor::of(&FieldSet::ALL).is_none());
    }
}

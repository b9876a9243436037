//! YCSB-style benchmark documents: 1 KiB with ten random text fields.
//!
//! A few dozen templates are built once and copied with a new `_id`, so generating a document is
//! cheap. The text is almost incompressible, so no store benefits from compression.

use quire_bson::{DocBuilder, ObjectId, RawDoc, RawValue};
use quire_harness::Random;

pub(crate) const DOCUMENT_BYTES: usize = 1024;

/// Offset of the `_id` value, after the document length, the type byte and `_id\0`.
const ID_OFFSET: usize = 9;

/// Bytes between the values of `_id` and `n`: a type byte and a field name.
const N_OFFSET_AFTER_ID: usize = 1 + "n\0".len();

const TEMPLATES: usize = 64;
const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

pub(crate) struct BenchDocuments {
    templates: Vec<Vec<u8>>,
}

impl BenchDocuments {
    pub(crate) fn with_object_ids() -> BenchDocuments {
        BenchDocuments::new(RawValue::ObjectId(ObjectId::from_bytes([0; 12])))
    }

    pub(crate) fn numbered() -> BenchDocuments {
        BenchDocuments::new(RawValue::Int64(0))
    }

    fn new(id: RawValue<'_>) -> BenchDocuments {
        let mut random = Random::new(1024);
        BenchDocuments { templates: (0..TEMPLATES).map(|_| template(id, &mut random)).collect() }
    }

    pub(crate) fn append(&self, out: &mut Vec<u8>, random: &mut Random, id: &[u8]) {
        self.append_with(out, random, id, 0);
    }

    pub(crate) fn append_with(&self, out: &mut Vec<u8>, random: &mut Random, id: &[u8], n: i64) {
        let start = out.len();
        let which = random.below(TEMPLATES);
        out.extend_from_slice(self.templates.get(which).map_or(&[], Vec::as_slice));
        let at = start + ID_OFFSET;
        if let Some(slot) = out.get_mut(at..at + id.len()) {
            slot.copy_from_slice(id);
        }
        let at = at + id.len() + N_OFFSET_AFTER_ID;
        if let Some(slot) = out.get_mut(at..at + 8) {
            slot.copy_from_slice(&n.to_le_bytes());
        }
    }
}

pub(crate) fn text(random: &mut Random, letters: usize) -> String {
    (0..letters).map(|_| char::from(LETTERS[random.below(LETTERS.len())])).collect()
}

pub(crate) fn split(bytes: &[u8]) -> Vec<RawDoc<'_>> {
    let (documents, _) = bytes.as_chunks::<DOCUMENT_BYTES>();
    documents.iter().map(|document| RawDoc::from_validated(document)).collect()
}

fn template(id: RawValue<'_>, random: &mut Random) -> Vec<u8> {
    let mut builder = DocBuilder::new();
    builder.append("_id", id).append_i64("n", 0);
    for field in 0..9 {
        builder.append_str(&format!("field{field}"), &text(random, 80));
    }
    // Bytes of BSON overhead for the `note` field: type byte, name, length and terminator.
    let overhead = 1 + "field9\0".len() + 4 + 1;
    let rest = DOCUMENT_BYTES.saturating_sub(builder.len() + overhead);
    builder.append_str("field9", &text(random, rest));
    builder.finish().into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{DocumentLimits, validate};

    #[test]
    fn documents_have_fixed_size_and_given_id() {
        let mut random = Random::new(3);
        let mut out = b"before".to_vec();
        let id = [7; 12];
        BenchDocuments::with_object_ids().append(&mut out, &mut random, &id);
        let doc = validate(&out[6..], DocumentLimits::default()).unwrap();
        assert_eq!(doc.as_bytes().len(), DOCUMENT_BYTES);
        let Some(RawValue::ObjectId(found)) = doc.get("_id") else { panic!("{doc:?}") };
        assert_eq!(found.bytes(), id);
    }

    #[test]
    fn field_n_is_set_for_both_id_types() {
        let mut random = Random::new(3);
        let mut out = Vec::new();
        BenchDocuments::with_object_ids().append_with(&mut out, &mut random, &[7; 12], 5);
        BenchDocuments::numbered().append_with(&mut out, &mut random, &9i64.to_le_bytes(), 6);
        let numbers: Vec<_> =
            split(&out).into_iter().map(|doc| doc.get("n").map(|n| n.to_bson())).collect();
        assert_eq!(numbers, [Some(5i64.into()), Some(6i64.into())]);
    }

    #[test]
    fn concatenated_documents_split_correctly() {
        let documents = BenchDocuments::numbered();
        let mut random = Random::new(3);
        let mut out = Vec::new();
        for id in 0..3i64 {
            documents.append(&mut out, &mut random, &id.to_le_bytes());
        }
        let ids: Vec<_> = split(&out)
            .into_iter()
            .map(|doc| match doc.get("_id") {
                Some(RawValue::Int64(id)) => id,
                other => panic!("{other:?}"),
            })
            .collect();
        assert_eq!(ids, [0, 1, 2]);
    }
}

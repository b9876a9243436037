//! Key generation for text indexes: one key per term, with its score.
//!
//! The other fields of a compound text index must be scalars and are repeated in every key, so that
//! a search can filter on them.

use super::path::{PathEnd, follow};
use super::{IndexKeys, KeyBudget, KeyError};
use quire_bson::{RawDoc, RawValue};
use quire_keys::{FieldOrder, IndexField, IndexSpec, encode_field};
use quire_text_index::TextRules;

pub(super) fn add(
    spec: &IndexSpec,
    rules: &TextRules,
    doc: RawDoc<'_>,
    keys: &mut IndexKeys,
    budget: &mut KeyBudget,
) -> Result<(), KeyError> {
    let term_position =
        spec.fields.iter().take_while(|field| field.order != FieldOrder::Terms).count();
    let before = encoded(spec.fields.iter().take(term_position), doc, budget)?;
    // Skip the term field and the score field.
    let after = encoded(spec.fields.iter().skip(term_position + 2), doc, budget)?;
    // Estimate the work of text indexing: tokenising is linear in the document's size, but each
    // field is also compared with every weighted path.
    let passes = 1 + spec.document.as_bytes().len() / 4096;
    budget.charge(doc.as_bytes().len().saturating_mul(passes))?;
    for (term, score) in rules.scores(doc)? {
        keys.push(budget, |out| {
            out.extend_from_slice(&before);
            encode_field(out, FieldOrder::Terms, RawValue::String(&term));
            encode_field(out, FieldOrder::Ascending, RawValue::Double(score));
            out.extend_from_slice(&after);
        })?;
    }
    Ok(())
}

fn encoded<'f>(
    fields: impl Iterator<Item = &'f IndexField>,
    doc: RawDoc<'_>,
    budget: &mut KeyBudget,
) -> Result<Vec<u8>, KeyError> {
    let mut bytes = Vec::new();
    for field in fields {
        let value = match follow(doc, &field.path, budget)? {
            Some(PathEnd { value: RawValue::Array(_), .. }) => {
                return Err(KeyError::ArrayInTextIndex { path: field.path.to_string() });
            }
            found => found.map_or(RawValue::Null, |found| found.value),
        };
        let start = bytes.len();
        encode_field(&mut bytes, field.order, value);
        budget.charge(bytes.len() - start)?;
    }
    Ok(bytes)
}

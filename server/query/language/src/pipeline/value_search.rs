//! Join values for `$lookup` and `$graphLookup`, and the foreign query that matches a batch of
//! them.

use crate::document::path::{FieldPath, LeafArrays};
use crate::expression::value_key::append_key;
use crate::limits::interruption::yield_point;
use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, RawDoc, RawValue};
use quire_collation::ValueOrder;
use smallvec::SmallVec;
use std::convert::Infallible;

/// An encoded join value. Most fit inline.
pub(super) type JoinKey = SmallVec<u8, 24>;

/// Encodes a value as a join key, using `bytes` as a scratch buffer.
pub(super) fn join_key(bytes: &mut Vec<u8>, value: RawValue<'_>, order: &ValueOrder) -> JoinKey {
    bytes.clear();
    append_key(bytes, value, order);
    JoinKey::from(bytes.as_slice())
}

/// Visits the join values at `path`, expanding arrays. Returns false if there are none.
pub(super) fn visit_join_values(
    path: &FieldPath,
    doc: RawDoc<'_>,
    visit_value: &mut dyn FnMut(RawValue<'_>),
) -> bool {
    if let Some(value) = path.value_in(doc) {
        visit_value(present(value));
        return true;
    }
    let mut is_any = false;
    let mut visit = |value: Option<RawValue<'_>>, _| {
        if let Some(value) = value {
            visit_elements(value, &mut |value| {
                is_any = true;
                visit_value(value);
            });
        }
        Ok::<_, Infallible>(false)
    };
    let Ok(_) = path.any(doc, LeafArrays::Whole, &mut visit);
    is_any
}

/// Visits a value, or each element if it is an array.
pub(super) fn visit_elements(value: RawValue<'_>, visit_value: &mut dyn FnMut(RawValue<'_>)) {
    match value {
        RawValue::Array(items) => items.iter().for_each(|item| {
            yield_point();
            visit_value(present(item.value()));
        }),
        value => visit_value(present(value)),
    }
}

fn present(value: RawValue<'_>) -> RawValue<'_> {
    if matches!(value, RawValue::Undefined) { RawValue::Null } else { value }
}

/// Collects the values that a foreign field must match.
pub(super) struct ValueSearch {
    plain: ArrayBuilder,
    others: ArrayBuilder,
}

impl ValueSearch {
    pub(super) fn new() -> ValueSearch {
        ValueSearch { plain: ArrayBuilder::detached(), others: ArrayBuilder::detached() }
    }

    /// Adds a value. The caller must ensure that it is not a duplicate.
    pub(super) fn add(&mut self, value: RawValue<'_>) {
        match is_plain(value) {
            true => self.plain.push(value),
            false => self.others.push(value),
        };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.plain.is_empty() && self.others.is_empty()
    }

    /// Builds a pipeline that matches documents whose `field` equals any of the values.
    pub(super) fn stages(self, field: &str) -> DocBuf {
        let (plain, others) = (self.plain.finish(), self.others.finish());
        let mut stages = ArrayBuilder::detached();
        stages.push_with(|stage| {
            stage.append_with("$match", |filter| {
                if others.as_raw().is_empty() {
                    append_condition(filter, field, "$in", RawValue::Array(plain.as_raw()));
                    return;
                }
                filter.append_array("$or", |branches| {
                    branches.push_with(|branch| {
                        append_condition(branch, field, "$in", RawValue::Array(plain.as_raw()));
                    });
                    for value in others.as_raw() {
                        // Each branch copies the path.
                        yield_point();
                        branches.push_with(|branch| {
                            append_condition(branch, field, "$eq", value.value());
                        });
                    }
                });
            });
        });
        stages.finish()
    }
}

fn append_condition(filter: &mut DocBuilder, field: &str, operator: &str, value: RawValue<'_>) {
    filter.append_with(field, |condition| {
        condition.append(operator, value);
    });
}

/// Returns whether `$in` treats the value as a literal, which excludes regular expressions and
/// objects that start with a `$` field.
fn is_plain(value: RawValue<'_>) -> bool {
    match value {
        RawValue::Regex { .. } => false,
        RawValue::Document(doc) => doc.nth(0).is_none_or(|first| !first.key().starts_with('$')),
        _ => true,
    }
}

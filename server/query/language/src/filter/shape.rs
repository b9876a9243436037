//! Filter shapes: a filter's structure with its values removed.

use super::{Filter, is_operator_document};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};

impl Filter {
    /// Returns the filter's fields and operators, without its values.
    pub fn shape(&self) -> DocBuf {
        let mut shape = DocBuilder::new();
        append(&mut shape, self.to_bson().as_raw());
        shape.finish()
    }
}

fn append(shape: &mut DocBuilder, conditions: RawDoc<'_>) {
    for condition in conditions {
        let name = condition.key();
        match condition.value() {
            RawValue::Array(branches) if matches!(name, "$and" | "$or" | "$nor") => {
                shape.append_array(name, |list| {
                    for branch in branches.iter().filter_map(|branch| branch.value().as_document())
                    {
                        list.push_with(|branch_shape| append(branch_shape, branch));
                    }
                });
            }
            RawValue::Document(inner) if has_conditions(name, inner) => {
                shape.append_with(name, |shape| append(shape, inner));
            }
            _ => {
                shape.append_i32(name, 1);
            }
        }
    }
}

/// Returns true if a document holds nested conditions rather than a literal value.
fn has_conditions(name: &str, inner: RawDoc<'_>) -> bool {
    matches!(name, "$not" | "$elemMatch") || !name.starts_with('$') && is_operator_document(inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Constants;
    use quire_bson::{Document, doc};
    use std::sync::Arc;

    fn shape(filter: &Document) -> DocBuf {
        let filter = DocBuf::from(filter);
        Filter::parse(filter.as_raw(), &Arc::new(Constants::default())).unwrap().shape()
    }

    #[test]
    fn shape_ignores_only_values() {
        let one = doc! {"a": 1, "b": {"$gt": 2}, "$or": [{"c": 1}, {"d": {"$not": {"$lt": 1}}}]};
        let same =
            doc! {"b": {"$gt": "x"}, "a": {"x": 1}, "$or": [{"c": 5}, {"d": {"$not": {"$lt": 9}}}]};
        assert_eq!(shape(&one), shape(&same));
        for other in [
            doc! {"a": 1, "b": {"$gte": 2}, "$or": [{"c": 1}, {"d": {"$not": {"$lt": 1}}}]},
            doc! {"a": 1, "b": {"$gt": 2}, "$or": [{"c": 1}, {"d": {"$not": {"$gt": 1}}}]},
            doc! {"a": 1, "b": {"$gt": 2}},
        ] {
            assert_ne!(shape(&one), shape(&other), "{other}");
        }
    }
}

//! Dependency analysis: the document fields that an expression reads.

use super::field_path::ExpressionPath;
use crate::document::field_set::FieldSet;
use std::collections::BTreeMap;

#[derive(Clone, Debug)]
pub(super) struct ExpressionReads {
    pub(super) fields: FieldSet,
    /// For each top-level field read, the subfields that are read.
    below: BTreeMap<Box<str>, FieldSet>,
    /// True if the expression reads a variable that is bound at execution time.
    pub(super) uses_variables: bool,
    /// True if two evaluations with the same inputs may differ.
    pub(super) is_volatile: bool,
}

impl ExpressionReads {
    pub(super) const NONE: ExpressionReads = ExpressionReads {
        fields: FieldSet::NONE,
        below: BTreeMap::new(),
        uses_variables: false,
        is_volatile: false,
    };

    pub(super) fn add(&mut self, path: &ExpressionPath) {
        let Some(first) = path.first() else {
            self.fields = FieldSet::ALL;
            return;
        };
        self.fields.add(first);
        let below = self.below.entry(first.into()).or_insert(FieldSet::NONE);
        match path.second() {
            Some(second) => below.add(second),
            None => *below = FieldSet::ALL,
        }
    }

    pub(super) fn add_all(&mut self) {
        self.fields = FieldSet::ALL;
    }

    pub(super) fn below(&self, field: &str) -> FieldSet {
        match (&self.fields, self.below.get(field)) {
            (FieldSet::AllBut(_), _) => FieldSet::ALL,
            (FieldSet::Of(_), below) => below.cloned().unwrap_or(FieldSet::NONE),
        }
    }
}

//! Dependency analysis: the document fields that a filter reads.

use super::Filter;
use super::node::FilterNode;
use crate::context::metadata::{MetadataKind, RequestedMetadata};
use crate::document::field_set::FieldSet;

impl Filter {
    pub(crate) fn reads(&self) -> FieldSet {
        let mut fields = FieldSet::NONE;
        add(&self.root, &mut fields);
        fields
    }

    /// Returns the subfields of `field` that the filter reads.
    pub(crate) fn reads_below(&self, field: &str) -> FieldSet {
        let mut fields = FieldSet::NONE;
        add_below(&self.root, field, &mut fields);
        fields
    }

    /// Returns whether the filter may read the record id or index key. A filter with `$meta` must
    /// count as reading all fields.
    pub fn may_read_scan_metadata(&self, requested: &RequestedMetadata) -> bool {
        let is_requested =
            requested.has(MetadataKind::RecordId) || requested.has(MetadataKind::IndexKey);
        is_requested && self.reads() == FieldSet::ALL
    }

    /// Returns whether the filter may read this top-level field.
    pub fn may_read(&self, field: &str) -> bool {
        self.reads().has(field)
    }

    /// Returns true if the filter reads only this field and its subfields.
    pub fn reads_only(&self, field: &str) -> bool {
        self.reads().without(&FieldSet::of([field])) == FieldSet::NONE
    }
}

fn add(node: &FilterNode, fields: &mut FieldSet) {
    match node {
        FilterNode::And(conjunction) => {
            conjunction.fields().iter().for_each(|field| fields.add(field.path.first()));
            conjunction.others().iter().for_each(|node| add(node, fields));
        }
        FilterNode::Or(branches) | FilterNode::Nor(branches) => {
            branches.iter().for_each(|node| add(node, fields));
        }
        FilterNode::Field(field) => fields.add(field.path.first()),
        FilterNode::Expr(expr) => fields.extend(expr.expression.reads()),
        FilterNode::Near(near) => match near.path() {
            Some(path) => fields.add(path.first()),
            None => *fields = FieldSet::ALL,
        },
        FilterNode::Constant(_) => {}
        FilterNode::Schema(_)
        | FilterNode::Sample(_)
        | FilterNode::Where(_)
        | FilterNode::Text(_) => *fields = FieldSet::ALL,
    }
}

fn add_below(node: &FilterNode, field: &str, fields: &mut FieldSet) {
    match node {
        FilterNode::And(conjunction) => {
            let of_fields = conjunction.fields().iter();
            of_fields.for_each(|it| fields.extend(&it.path.fields_below(field)));
            conjunction.others().iter().for_each(|node| add_below(node, field, fields));
        }
        FilterNode::Or(branches) | FilterNode::Nor(branches) => {
            branches.iter().for_each(|node| add_below(node, field, fields));
        }
        FilterNode::Field(it) => fields.extend(&it.path.fields_below(field)),
        FilterNode::Expr(expr) => fields.extend(&expr.expression.reads_below(field)),
        FilterNode::Near(near) => {
            let below = near.path().map(|path| path.fields_below(field));
            fields.extend(&below.unwrap_or(FieldSet::ALL));
        }
        FilterNode::Constant(_) => {}
        FilterNode::Schema(_)
        | FilterNode::Sample(_)
        | FilterNode::Where(_)
        | FilterNode::Text(_) => *fields = FieldSet::ALL,
    }
}

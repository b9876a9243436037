//! Which fields a filter looks at.

use super::Filter;
use super::node::FilterNode;
use crate::context::details::{AskedDetails, RowDetail};
use crate::document::field_set::FieldSet;

impl Filter {
    pub(crate) fn reads(&self) -> FieldSet {
        let mut fields = FieldSet::NONE;
        add(&self.root, &mut fields);
        fields
    }

    /// The fields that it looks at of documents in a field.
    pub(crate) fn reads_below(&self, field: &str) -> FieldSet {
        let mut fields = FieldSet::NONE;
        add_below(&self.root, field, &mut fields);
        fields
    }

    /// Whether it may ask for what a scan tells of a document once it has found it. Whoever asks for that reads
    /// all fields too, as the parser has it.
    pub fn may_ask_for_place(&self, asked: &AskedDetails) -> bool {
        let is_told = asked.has(RowDetail::RecordId) || asked.has(RowDetail::IndexKey);
        is_told && self.reads() == FieldSet::ALL
    }

    /// Whether it looks at nothing but this field, and what is below it.
    pub fn asks_only(&self, field: &str) -> bool {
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

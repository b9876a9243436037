//! Projections for `find` and `$project`: field inclusion, exclusion and computed fields.
//!
//! Retained elements are copied as raw bytes, and only computed fields are decoded. As in MongoDB,
//! retained fields keep their document order, and computed and `$elemMatch` fields follow in
//! specification order.
//!
//! A projection never evaluates the query filter. For the positional operator `$`, the caller
//! supplies the matched array position.

use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::name_map::NameMap;
use crate::expression::{Env, Expression};
use crate::filter::Filter;
use quire_bson::{DocBuf, DocBuilder, RawDoc};
use quire_errors::Result;
use std::sync::Arc;

mod apply;
mod parse;
mod slice;

use slice::ArraySlice;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProjectionMode {
    /// `find` and `findAndModify`, which allow positional `$`, `$elemMatch` and the short form of
    /// `$slice`.
    Find,
    /// The `$project` stage, which allows none of the operators that are specific to `find`.
    Aggregate,
}

/// Whether fields that a projection does not name are dropped (inclusion) or kept (exclusion).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProjectionKind {
    Inclusion,
    Exclusion,
}

#[derive(Clone, Debug)]
pub struct Projection {
    kind: ProjectionKind,
    root: Fields,
    positional: bool,
}

impl Projection {
    /// Parses a projection. `filter` is the query filter; without one, a positional `$` projection
    /// is rejected.
    pub fn parse(
        spec: RawDoc<'_>,
        filter: Option<RawDoc<'_>>,
        constants: &Arc<Constants>,
        mode: ProjectionMode,
    ) -> Result<Projection> {
        parse::projection(spec, filter, constants, mode)
    }

    /// Returns whether the projection leaves every document unchanged.
    pub fn is_identity(&self) -> bool {
        self.kind == ProjectionKind::Exclusion && self.root.entries.is_empty()
    }

    /// Returns the top-level fields that the projection may modify or remove.
    pub(crate) fn writes(&self) -> FieldSet {
        let entries = self.root.entries.iter();
        let kept = |node: &Node| matches!(node, Node::Include);
        let names = |keeps: bool| {
            let named = entries.filter(move |(_, node)| kept(node) == keeps);
            named.map(|(name, _)| name.as_str())
        };
        match self.kind {
            ProjectionKind::Inclusion => FieldSet::all_but(names(true)),
            ProjectionKind::Exclusion => FieldSet::of(names(false)),
        }
    }

    /// Returns the top-level fields that the projection reads, not counting fields that it copies
    /// unchanged.
    pub(crate) fn reads(&self) -> FieldSet {
        let mut reads = FieldSet::NONE;
        for (name, node) in self.root.entries.iter() {
            match node {
                Node::Include | Node::Exclude => {}
                Node::Computed(value) => reads.extend(value.reads()),
                Node::Slice(_) | Node::Positional | Node::ElemMatch(_) => reads.add(name),
                Node::Nested(fields) => {
                    reads.add(name);
                    fields.add_computed_reads(&mut reads);
                }
            }
        }
        reads
    }

    /// Returns the subfields of `field` that the projection reads.
    pub(crate) fn reads_below(&self, field: &str) -> FieldSet {
        let mut reads = FieldSet::NONE;
        for (name, node) in self.root.entries.iter() {
            match node {
                Node::Computed(value) => reads.extend(&value.reads_below(field)),
                Node::Nested(fields) if fields.computes => {
                    let mut computed = FieldSet::NONE;
                    fields.add_computed_reads(&mut computed);
                    if name == field || computed.has(field) {
                        return FieldSet::ALL;
                    }
                }
                Node::Nested(fields) if name == field && self.kind == ProjectionKind::Inclusion => {
                    fields.entries.iter().for_each(|(name, _)| reads.add(name));
                }
                Node::Nested(_) | Node::Slice(_) | Node::Positional | Node::ElemMatch(_)
                    if name == field =>
                {
                    return FieldSet::ALL;
                }
                _ => {}
            }
        }
        reads
    }

    /// Returns the top-level computed fields.
    pub(crate) fn computed(&self) -> impl Iterator<Item = (&str, &Expression)> {
        self.root.entries.iter().filter_map(|(name, node)| match node {
            Node::Computed(value) => Some((name.as_str(), &**value)),
            _ => None,
        })
    }

    /// Returns whether [`Projection::apply`] needs the array position that the filter matched.
    pub fn needs_position(&self) -> bool {
        self.positional
    }

    /// Projects a document. The projection must have no unbound variables. `position` is the array
    /// index that the filter matched.
    pub fn apply(&self, doc: RawDoc<'_>, position: Option<usize>) -> Result<DocBuf> {
        let mut out = DocBuilder::in_buffer(Vec::with_capacity(doc.as_bytes().len()));
        self.apply_into(Env::of(doc), position, &mut out)?;
        Ok(out.finish())
    }

    /// Appends the fields of the projected document to `out`.
    pub fn apply_into(
        &self,
        env: Env<'_>,
        position: Option<usize>,
        out: &mut DocBuilder,
    ) -> Result<()> {
        let matched = apply::Matched::At(position);
        apply::ProjectionRun { env: &env, matched, kind: self.kind }
            .fields(&self.root, env.root, out)
    }
}

#[derive(Clone, Debug)]
enum Node {
    Include,
    Exclude,
    Slice(ArraySlice),
    /// Positional `$`: reduces the first array on the path to the element that the filter matched.
    Positional,
    ElemMatch(Box<Filter>),
    Computed(Box<Expression>),
    Nested(Fields),
}

#[derive(Clone, Debug, Default)]
struct Fields {
    entries: NameMap<Node>,
    /// True if a nested field is computed, so this subdocument must exist in the result.
    computes: bool,
    /// True if a nested field uses the positional `$` operator.
    positional: bool,
}

impl Fields {
    fn add_computed_reads(&self, reads: &mut FieldSet) {
        for (_, node) in self.entries.iter() {
            match node {
                Node::Computed(value) => reads.extend(value.reads()),
                Node::Nested(fields) => fields.add_computed_reads(reads),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests;

//! Projections: which fields of a document a reply shows.
//!
//! Owns `find`'s projections and the include, exclude and compute part of aggregation's `$project`.
//! Works on raw bytes: elements that are kept are copied, and only computed fields are decoded. The
//! kept fields stay in the order of the document; computed and `$elemMatch` fields follow them in
//! the order of the specification, as in MongoDB.
//!
//! Never matches the query itself: where `$` needs the position of the matched array element, the
//! caller hands it in.

use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::name_map::NameMap;
use crate::expression::{Env, Expression};
use crate::filter::Filter;
use crate::limits::working_memory::WorkingMemory;
use quire_bson::{DocBuf, DocBuilder, RawDoc};
use quire_errors::Result;
use std::sync::Arc;

mod apply;
mod parse;
mod slice;

use slice::ArraySlice;

/// Whose rules a specification follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProjectionMode {
    /// `find`, `findAndModify`: `$` positional, `$elemMatch` and the short `$slice` are known.
    Find,
    /// `$project`: only fields and expressions.
    Aggregate,
}

/// Whether the fields that are not named go or stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProjectionKind {
    Inclusion,
    Exclusion,
}

/// A parsed projection.
#[derive(Clone, Debug)]
pub struct Projection {
    kind: ProjectionKind,
    root: Fields,
    positional: bool,
}

impl Projection {
    /// Parses a specification. `filter` is the query's filter, which a `$` positional projection
    /// refers to; without one such a projection is refused.
    pub fn parse(
        spec: RawDoc<'_>,
        filter: Option<RawDoc<'_>>,
        constants: &Arc<Constants>,
        mode: ProjectionMode,
    ) -> Result<Projection> {
        let _memory = WorkingMemory::for_parsing(spec, usize::MAX)?;
        parse::projection(spec, filter, constants, mode)
    }

    /// True when every document comes out as it is.
    pub fn is_identity(&self) -> bool {
        self.kind == ProjectionKind::Exclusion && self.root.entries.is_empty()
    }

    pub fn kind(&self) -> ProjectionKind {
        self.kind
    }

    /// The fields that may come out other than they are in the document.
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

    /// The fields that it looks at, not those that it only passes on.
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

    /// The fields that it looks at of documents in a field.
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

    /// The fields at the top that are computed.
    pub(crate) fn computed(&self) -> impl Iterator<Item = (&str, &Expression)> {
        self.root.entries.iter().filter_map(|(name, node)| match node {
            Node::Computed(value) => Some((name.as_str(), &**value)),
            _ => None,
        })
    }

    /// True when [`Projection::apply`] needs to know which array element the filter matched.
    pub fn needs_position(&self) -> bool {
        self.positional
    }

    /// The projected document, by a projection whose variables were all known to the parser. `position`
    /// is the array element that the filter matched.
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

/// What becomes of one field.
#[derive(Clone, Debug)]
enum Node {
    Include,
    Exclude,
    Slice(ArraySlice),
    /// The array here, or the first one above, is cut to the element that the filter matched.
    Positional,
    ElemMatch(Box<Filter>),
    Computed(Box<Expression>),
    Nested(Fields),
}

/// The fields of one level in the order of the specification.
#[derive(Clone, Debug, Default)]
struct Fields {
    entries: NameMap<Node>,
    /// Some field below is computed, so the level must exist in the result.
    computes: bool,
    /// Some field below is positional.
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

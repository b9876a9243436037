//! Applies a projection to one document.
//!
//! Recursion follows the projection tree and the document's nested arrays, both bounded by the BSON
//! nesting limit.

use super::{ArraySlice, Fields, Node, ProjectionKind};
use crate::document::row::check_row_size;
use crate::expression::Env;
use crate::limits::interruption::checkpoint;
use quire_bson::{ArrayBuilder, DocBuilder, RawDoc, RawElement, RawValue};
use quire_errors::{CommandError, Result};

#[derive(Clone, Copy)]
pub(super) struct ProjectionRun<'r> {
    pub(super) env: &'r Env<'r>,
    pub(super) matched: Matched,
    pub(super) kind: ProjectionKind,
}

#[derive(Clone, Copy)]
pub(super) enum Matched {
    /// The position to select in the first array on the path; `None` if the filter matched no
    /// element.
    At(Option<usize>),
    /// The positional `$` operator has already selected its element in an enclosing array.
    Above,
}

impl ProjectionRun<'_> {
    pub(super) fn fields(
        self,
        fields: &Fields,
        doc: RawDoc<'_>,
        out: &mut DocBuilder,
    ) -> Result<()> {
        let mut awaited = fields.entries.len();
        for element in doc {
            match fields.entries.get(element.key_bytes()) {
                Some(node) => {
                    self.field(node, element, out)?;
                    awaited = awaited.saturating_sub(1);
                    if awaited == 0 && self.kind == ProjectionKind::Inclusion {
                        break;
                    }
                }
                None if self.kind == ProjectionKind::Exclusion => {
                    out.append_element(element);
                }
                None => {}
            }
        }
        if fields.computes { self.added_fields(fields, doc, out) } else { Ok(()) }
    }

    /// Projects one field that is present in both the specification and the document.
    fn field(self, node: &Node, element: RawElement<'_>, out: &mut DocBuilder) -> Result<()> {
        match node {
            Node::Include => {
                out.append_element(element);
            }
            // Computed and `$elemMatch` fields are appended later, after the other fields of the
            // same subdocument.
            Node::Exclude | Node::Computed(_) | Node::ElemMatch(_) => {}
            Node::Slice(slice) => append_slice(*slice, element, out),
            Node::Positional => match (element.value(), self.matched) {
                (RawValue::Array(array), Matched::At(position)) => {
                    let matched = item_at(array, position)?;
                    out.append_array(element.key(), |items| {
                        items.push_raw(matched.tag(), matched.value_bytes());
                    });
                }
                _ => {
                    out.append_element(element);
                }
            },
            Node::Nested(fields) => return self.nested(fields, element, out),
        }
        Ok(())
    }

    fn nested(self, fields: &Fields, element: RawElement<'_>, out: &mut DocBuilder) -> Result<()> {
        let mut outcome = Ok(());
        match element.value() {
            RawValue::Document(doc) => {
                out.append_with(element.key(), |out| outcome = self.fields(fields, doc, out));
            }
            RawValue::Array(array) => {
                out.append_array(element.key(), |out| outcome = self.items(fields, array, out));
            }
            _ if self.kind == ProjectionKind::Exclusion => {
                out.append_element(element);
            }
            // The subdocument of computed fields takes the position of the scalar it replaces.
            _ if fields.computes => {
                out.append_with(element.key(), |out| {
                    outcome = self.added_fields(fields, RawDoc::EMPTY, out);
                });
            }
            _ => {}
        }
        outcome
    }

    fn items(self, fields: &Fields, array: RawDoc<'_>, out: &mut ArrayBuilder) -> Result<()> {
        if let Matched::At(position) = self.matched
            && fields.positional
        {
            let matched = item_at(array, position)?;
            return ProjectionRun { matched: Matched::Above, ..self }.item(fields, matched, out);
        }
        for element in array {
            self.item(fields, element, out)?;
        }
        Ok(())
    }

    fn item(self, fields: &Fields, item: RawElement<'_>, out: &mut ArrayBuilder) -> Result<()> {
        let mut outcome = Ok(());
        match item.value() {
            RawValue::Document(doc) => {
                out.push_with(|out| outcome = self.fields(fields, doc, out));
            }
            RawValue::Array(array) => {
                out.push_array(|out| outcome = self.items(fields, array, out));
            }
            _ if self.kind == ProjectionKind::Exclusion => {
                out.push_raw(item.tag(), item.value_bytes());
            }
            // If the projection computes subfields, a scalar array element is replaced by a
            // document that holds those subfields.
            _ if fields.computes => {
                out.push_with(|out| outcome = self.added_fields(fields, RawDoc::EMPTY, out));
            }
            _ => {}
        }
        outcome
    }

    /// Appends the fields that the projection adds: computed fields, `$elemMatch` results, and new
    /// subdocuments that hold computed fields.
    fn added_fields(self, fields: &Fields, doc: RawDoc<'_>, out: &mut DocBuilder) -> Result<()> {
        for (name, node) in fields.entries.iter() {
            checkpoint()?;
            match node {
                Node::Computed(expression) => {
                    expression.append_to(name, *self.env, out)?;
                    check_row_size(out.buffer_len())?;
                }
                Node::ElemMatch(filter) => {
                    let root = self.env.root;
                    if let Some(array) = root.get(name).and_then(RawValue::as_array)
                        && let Some(position) = filter.matched_position(root)?
                        && let Some(found) = array.nth(position)
                    {
                        out.append_array(name, |items| {
                            items.push_raw(found.tag(), found.value_bytes());
                        });
                    }
                }
                Node::Nested(below) if below.computes && doc.get(name).is_none() => {
                    let mut outcome = Ok(());
                    out.append_with(name, |out| {
                        outcome = self.added_fields(below, RawDoc::EMPTY, out);
                    });
                    outcome?;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Returns the array element that the filter matched.
fn item_at(array: RawDoc<'_>, position: Option<usize>) -> Result<RawElement<'_>> {
    let Some(position) = position else {
        return Err(CommandError::location(
            51246,
            "positional operator '.$' couldn't find a matching element in the array",
        ));
    };
    array
        .nth(position)
        .ok_or_else(|| CommandError::location(51247, "positional operator '.$' element mismatch"))
}

fn append_slice(slice: ArraySlice, element: RawElement<'_>, out: &mut DocBuilder) {
    if let RawValue::Array(array) = element.value() {
        out.append_array(element.key(), |items| {
            for item in slice.of(array) {
                items.push_raw(item.tag(), item.value_bytes());
            }
        });
    } else {
        out.append_element(element);
    }
}

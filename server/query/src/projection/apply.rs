//! Applying a projection to one document.
//!
//! Recursion follows the tree of the projection and the nesting of the document's arrays, both of
//! which are bounded by the depth of valid BSON.

use super::{ArraySlice, Fields, Node, ProjectionKind};
use crate::document::row::check_row_size;
use crate::expression::Env;
use crate::limits::interruption::checkpoint;
use quire_bson::{ArrayBuilder, DocBuilder, RawDoc, RawElement, RawValue};
use quire_errors::{CommandError, Result};

/// The application to one document.
#[derive(Clone, Copy)]
pub(super) struct ProjectionRun<'r> {
    pub(super) env: &'r Env<'r>,
    pub(super) matched: Matched,
    pub(super) kind: ProjectionKind,
}

/// The element that `$` stands for.
#[derive(Clone, Copy)]
pub(super) enum Matched {
    /// To be shown of the first array on the way; none when the filter found no element.
    At(Option<usize>),
    /// Already shown: this is below it.
    Above,
}

impl ProjectionRun<'_> {
    /// Projects the document at one level.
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
                    // The rest of the document holds nothing that is to be shown.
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

    /// Projects one field that the specification names and the document has.
    fn field(self, node: &Node, element: RawElement<'_>, out: &mut DocBuilder) -> Result<()> {
        match node {
            Node::Include => {
                out.append_element(element);
            }
            // Computed fields follow when the level is done.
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
            // A scalar has none of the included fields below it.
            _ => {}
        }
        outcome
    }

    /// Projects each element of an array.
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
            // Where fields are computed, each item becomes a document that has them.
            _ if fields.computes => {
                out.push_with(|out| outcome = self.added_fields(fields, RawDoc::EMPTY, out));
            }
            _ => {}
        }
        outcome
    }

    /// Appends what the document's own fields did not give: computed values, `$elemMatch`, and
    /// levels that exist only because something below them is computed.
    fn added_fields(self, fields: &Fields, doc: RawDoc<'_>, out: &mut DocBuilder) -> Result<()> {
        for (name, node) in fields.entries.iter() {
            checkpoint()?;
            match node {
                Node::Computed(expression) => {
                    if let Some(value) = expression.evaluate(*self.env)? {
                        out.append_bson(name, &value);
                    }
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
                Node::Nested(below) if below.computes && !holds_fields(doc.get(name)) => {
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

/// The item of an array that the filter matched.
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

/// True when computed fields below a value were written where the value stands.
fn holds_fields(value: Option<RawValue<'_>>) -> bool {
    matches!(value, Some(RawValue::Document(_) | RawValue::Array(_)))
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

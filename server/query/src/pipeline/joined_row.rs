//! A document with another one in one of its fields, where nobody has put that yet.
//!
//! A `$lookup` that an `$unwind` takes apart gives as many documents as it finds. Whoever only looks values up needs
//! none of them made: expressions find the other document in its field. For all others they are made on the way.

use super::nested_field::set_with;
use crate::document::field_set::FieldPicker;
use crate::document::row::PipelineRow;
use crate::expression::FieldBeside;
use quire_bson::{DocBuilder, RawDoc, ScratchBuffer};

/// There for one call only.
pub struct JoinedRow<'a> {
    pub(super) row: PipelineRow<'a>,
    /// Where the other document belongs.
    pub(super) path: &'a [String],
    pub(super) document: RawDoc<'a>,
    /// What is wanted of it, if that is not all.
    pub(super) kept: Option<&'a mut FieldPicker>,
    /// Where both are made one.
    pub(super) shown: &'a mut ScratchBuffer,
}

impl<'a> JoinedRow<'a> {
    /// Both as one document.
    pub(super) fn made(self) -> PipelineRow<'a> {
        let JoinedRow { row, path, document, mut kept, shown } = self;
        let mut put = |name: &str, out: &mut DocBuilder| match &mut kept {
            Some(kept) => _ = out.append_with(name, |out| kept.append(document, out)),
            None => _ = out.append_doc(name, document),
        };
        row.with(set_with(shown, row.doc, path, &mut put))
    }

    /// The other document for expressions, if it belongs at the top.
    pub(super) fn beside(&self) -> Option<FieldBeside<'a>> {
        let [name] = self.path else { return None };
        Some(FieldBeside { name, document: self.document })
    }
}

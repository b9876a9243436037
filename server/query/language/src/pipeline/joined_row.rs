//! Late materialisation of `$lookup` + `$unwind` results.
//!
//! A joined row pairs an input row with one foreign document. Consumers that only evaluate
//! expressions read the foreign document directly; for all others the combined document is built on
//! demand.

use super::nested_field::set_with;
use crate::document::field_set::FieldPicker;
use crate::document::row::PipelineRow;
use crate::expression::FieldOverlay;
use quire_bson::{DocBuilder, RawDoc, ScratchBuffer};

/// An input row paired with a foreign document, borrowed for one call.
pub struct JoinedRow<'a> {
    pub(super) row: PipelineRow<'a>,
    pub(super) path: &'a [String],
    pub(super) document: RawDoc<'a>,
    /// Selects the needed fields of the foreign document. `None` keeps all fields.
    pub(super) picker: Option<&'a mut FieldPicker>,
    pub(super) scratch: &'a mut ScratchBuffer,
}

impl<'a> JoinedRow<'a> {
    /// Builds the combined document.
    pub(super) fn materialise(self) -> PipelineRow<'a> {
        let JoinedRow { row, path, document, mut picker, scratch } = self;
        let mut put = |name: &str, out: &mut DocBuilder| match &mut picker {
            Some(picker) => _ = out.append_with(name, |out| picker.append(document, out)),
            None => _ = out.append_doc(name, document),
        };
        row.with(set_with(scratch, row.doc, path, &mut put))
    }

    /// Lets expressions read the foreign document as if it were a field of the input row. This is
    /// possible only if the `as` path is a top-level field.
    pub(super) fn virtual_field(&self) -> Option<FieldOverlay<'a>> {
        let [name] = self.path else { return None };
        Some(FieldOverlay { name, document: self.document })
    }
}

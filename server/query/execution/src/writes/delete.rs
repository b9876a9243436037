//! The delete statement.

use super::WriteContext;
use super::row_edit::{Edit, Editor, edit_all, edit_one};
use super::selection::Selection;
use crate::{CurrentRow, DocumentRules};
use quire_documents::Collection;
use quire_errors::Result;

#[derive(Debug)]
pub struct DeleteStatement {
    pub selection: Selection,
    pub multi: bool,
}

pub(super) struct DeleteEditor<'a>(pub(super) &'a Selection);

impl Editor for DeleteEditor<'_> {
    fn edit(
        &self,
        collection: &Collection,
        _rules: &DocumentRules,
        row: &CurrentRow,
        matched: bool,
    ) -> Result<Edit> {
        let matches = matched || self.0.matches(collection, row.doc.as_raw())?;
        Ok(if matches { Edit::Delete } else { Edit::Unmatched })
    }
}

pub async fn delete(writer: &WriteContext<'_>, statement: &DeleteStatement) -> Result<u64> {
    let selection = &statement.selection;
    let editor = DeleteEditor(selection);
    if statement.multi {
        return Ok(Box::pin(edit_all(writer, selection, &editor)).await?.modified);
    }
    let edited = edit_one(writer, selection, &editor).await?;
    Ok(u64::from(edited.is_some()))
}

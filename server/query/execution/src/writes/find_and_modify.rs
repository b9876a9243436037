//! `findAndModify`: updates or deletes one document and returns it.

use super::WriteContext;
use super::delete::DeleteEditor;
use super::modify_result::FoundAndModified;
use super::row_edit::edit_one;
use super::selection::Selection;
use super::update::{UpdateEditor, UpdateStatement};
use super::upsert::{Upserted, upsert};
use quire_errors::Result;

/// Updates the first document that matches, or inserts one.
pub async fn find_and_modify(
    writer: &WriteContext<'_>,
    statement: &UpdateStatement,
) -> Result<FoundAndModified> {
    let UpdateStatement { selection, update, .. } = statement;
    let editor = UpdateEditor { writer, statement };
    let mut attempts = 0;
    loop {
        if let Some(edited) = edit_one(writer, selection, &editor).await? {
            return Ok(FoundAndModified {
                before: Some(edited.before),
                after: edited.after,
                modified: edited.modified,
                upserted: None,
            });
        }
        if !statement.upsert {
            return Ok(FoundAndModified::default());
        }
        attempts += 1;
        match Box::pin(upsert(writer, selection, update, attempts)).await? {
            Upserted::Inserted { id, doc } => {
                return Ok(FoundAndModified {
                    after: Some(doc),
                    upserted: Some(id),
                    ..FoundAndModified::default()
                });
            }
            Upserted::LostRace => {}
        }
    }
}

/// Deletes the first document that matches.
pub async fn find_and_remove(
    writer: &WriteContext<'_>,
    selection: &Selection,
) -> Result<FoundAndModified> {
    let edited = edit_one(writer, selection, &DeleteEditor(selection)).await?;
    Ok(edited.map_or_else(FoundAndModified::default, |edited| FoundAndModified {
        before: Some(edited.before),
        modified: true,
        ..FoundAndModified::default()
    }))
}

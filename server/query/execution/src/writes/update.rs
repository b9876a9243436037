//! The update statement.

use super::WriteContext;
use super::insert::check_oplog_size;
use super::row_edit::{Edit, Editor, WriteKind, edit_all, edit_one};
use super::selection::Selection;
use super::time_series::{check_measurement, check_update};
use super::upsert::{Upserted, upsert};
use crate::{CurrentRow, DocumentRules};
use quire_bson::{Bson, RawDoc, difference};
use quire_documents::Collection;
use quire_errors::Result;
use quire_query::update::{Update, UpdateKind, UpdateOutcome};

#[derive(Debug)]
pub struct UpdateStatement {
    pub selection: Selection,
    pub update: Update,
    pub multi: bool,
    pub upsert: bool,
    /// A further check of each change, which is atomic with the write.
    pub validate: Option<fn(before: RawDoc<'_>, after: RawDoc<'_>) -> Result<()>>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Updated {
    pub matched: u64,
    pub modified: u64,
    /// The `_id` of the upserted document.
    pub upserted: Option<Bson>,
}

pub(super) struct UpdateEditor<'a> {
    pub(super) writer: &'a WriteContext<'a>,
    pub(super) statement: &'a UpdateStatement,
}

impl Editor for UpdateEditor<'_> {
    fn check(&self, collection: &Collection) -> Result<()> {
        check_update(collection, self.statement)
    }

    fn edit(
        &self,
        collection: &Collection,
        rules: &DocumentRules,
        row: &CurrentRow,
        matched: bool,
    ) -> Result<Edit> {
        let UpdateStatement { selection, update, .. } = self.statement;
        let before = row.doc.as_raw();
        if !(matched || selection.matches(collection, before)?) {
            return Ok(Edit::Unmatched);
        }
        let outcome = update.apply_to_match(before, &selection.filter)?;
        let UpdateOutcome::Changed { doc, replaced_paths } = outcome else {
            return Ok(Edit::Unchanged);
        };
        check_oplog_size(&doc)?;
        check_measurement(collection, doc.as_raw())?;
        if let Some(validate) = self.statement.validate {
            validate(before, doc.as_raw())?;
        }
        if !self.writer.bypass_validation {
            rules.validate(collection, Some(before), doc.as_raw(), self.writer.constants)?;
        }
        let kind = match update.kind() {
            UpdateKind::Replacement => WriteKind::Replaced,
            UpdateKind::Pipeline if is_logged_as_replacement(before, doc.as_raw()) => {
                WriteKind::Replaced
            }
            UpdateKind::Operators | UpdateKind::Pipeline => WriteKind::Updated { replaced_paths },
        };
        Ok(Edit::Write { doc, kind })
    }
}

/// Returns whether a pipeline update is reported as a replacement. As in MongoDB, it is unless the
/// diff plus overhead is smaller than the document.
fn is_logged_as_replacement(before: RawDoc<'_>, after: RawDoc<'_>) -> bool {
    const OVERHEAD_BYTES: usize = 15;
    // If the pipeline only removed or moved `_id`, the document is unchanged. Log a replacement
    // rather than an empty diff.
    before.as_bytes() == after.as_bytes()
        || difference::between(before, after).as_bytes().len() + OVERHEAD_BYTES
            >= after.as_bytes().len()
}

pub async fn update(writer: &WriteContext<'_>, statement: &UpdateStatement) -> Result<Updated> {
    let UpdateStatement { selection, update, multi, .. } = statement;
    let editor = UpdateEditor { writer, statement };
    let mut attempts = 0;
    loop {
        let updated = if *multi {
            let tally = Box::pin(edit_all(writer, selection, &editor)).await?;
            Updated { matched: tally.matched, modified: tally.modified, upserted: None }
        } else {
            let edited = edit_one(writer, selection, &editor).await?;
            let modified = edited.as_ref().is_some_and(|edited| edited.modified);
            let matched = u64::from(edited.is_some());
            Updated { matched, modified: u64::from(modified), upserted: None }
        };
        if updated.matched > 0 || !statement.upsert {
            return Ok(updated);
        }
        attempts += 1;
        match Box::pin(upsert(writer, selection, update, attempts)).await? {
            Upserted::Inserted { id, .. } => {
                return Ok(Updated { upserted: Some(id), ..Updated::default() });
            }
            Upserted::LostRace => {}
        }
    }
}

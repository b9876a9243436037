//! The optimistic retry loop shared by updates and deletes.
//!
//! The statement is evaluated against a row. If another write changes the row before the result is
//! submitted, the row is read again, including uncommitted writes, and the statement is
//! re-evaluated.

use super::selection::{Search, Selection};
use super::submit::{EntryCapacity, SubmitOutcome, put};
use super::{CommitBacklog, FoundAndModified, WriteContext};
use crate::concurrency::{ENTRY_BYTES_TARGET, Lookup};
use crate::scan::{self, find_again};
use crate::wait::yield_now;
use crate::{ChangeVerdict, CurrentRow, DocumentRules, EXPRESS, RowChange, TimeSlice, rules_of};
use quire_bson::DocBuf;
use quire_bson::difference::ReplacedPaths;
use quire_documents::Collection;
use quire_errors::Result;
use quire_log::Timestamp;
use quire_query::interruption::checkpoint;
use std::collections::VecDeque;
use std::sync::Arc;

/// Maximum number of rows that a multi-document write changes in one batch.
const CHUNK_ROWS_MAX: usize = 256;
const CHUNK_BYTES_MAX: usize = 1 << 20;

pub(super) enum Edit {
    Unmatched,
    /// The row matches but needs no change.
    Unchanged,
    Write {
        doc: DocBuf,
        kind: WriteKind,
    },
    Delete,
}

/// Whether a write is logged as a replacement or as a partial update.
pub(super) enum WriteKind {
    Replaced,
    /// A partial update. `replaced_paths` lists the paths whose new values the oplog reports in full rather
    /// than as a diff.
    Updated {
        replaced_paths: Option<ReplacedPaths>,
    },
}

/// Computes the edit that a statement makes to a row.
pub(super) trait Editor: Send + Sync {
    /// Rejects a statement that is not allowed on the collection, regardless of its documents.
    fn check(&self, _: &Collection) -> Result<()> {
        Ok(())
    }

    /// Evaluates the statement against a row. `matched` is true if this row version is already
    /// known to match.
    fn edit(
        &self,
        collection: &Collection,
        rules: &DocumentRules,
        row: &CurrentRow,
        matched: bool,
    ) -> Result<Edit>;
}

/// The outcome of editing one row.
#[derive(Debug)]
pub(super) struct Edited {
    pub(super) before: Arc<DocBuf>,
    /// The new document, or `None` if the row was deleted.
    pub(super) after: Option<Arc<DocBuf>>,
    pub(super) modified: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    pub(super) matched: u64,
    pub(super) modified: u64,
}

enum Attempt {
    Done(Edited),
    /// The row is missing or does not match. The result is final only once the write at this
    /// timestamp commits.
    Unmatched(Timestamp),
    Replan,
}

/// Rejects a statement that is not allowed on the collection, even if no row matches.
fn check(writer: &WriteContext<'_>, editor: &dyn Editor, collection: &Collection) -> Result<()> {
    if writer.transaction.is_some() {
        crate::open_transaction::reject_capped(collection)?;
    }
    editor.check(collection)
}

/// Edits the first matching row. Returns `None` if no row matches.
pub(super) async fn edit_one(
    writer: &WriteContext<'_>,
    selection: &Selection,
    editor: &dyn Editor,
) -> Result<Option<Edited>> {
    loop {
        let Some(collection) = writer.collection()? else { return Ok(None) };
        check(writer, editor, &collection)?;
        let attempt = match selection.only_row(&collection) {
            Some(id_key) => edit_by_key(writer, &collection, id_key, editor).await?,
            // Boxed to keep the future small for writes by `_id`.
            None => Box::pin(edit_first(writer, selection, editor)).await?,
        };
        match attempt {
            Attempt::Done(edited) => return Ok(Some(edited)),
            Attempt::Unmatched(depends_on) if writer.wait_committed(depends_on).await => {
                return Ok(None);
            }
            Attempt::Unmatched(_) | Attempt::Replan => writer.watch.check()?,
        }
    }
}

async fn edit_by_key(
    writer: &WriteContext<'_>,
    collection: &Collection,
    id_key: &[u8],
    editor: &dyn Editor,
) -> Result<Attempt> {
    // Check for interruption, since a command may contain thousands of statements.
    checkpoint()?;
    writer.sequencer.wait_for_long_hold().await;
    writer.watch.planned(EXPRESS.into());
    collection.id_index().iter().for_each(|index| writer.watch.uses(index));
    let located = writer.locate(collection, id_key)?;
    let Some(row_key) = located.row_key else {
        return Ok(missing(writer, collection, located.depends_on));
    };
    let (row_key, found) = look_up_document(writer, collection, id_key, row_key)?;
    let examined = u64::from(found.row.is_some());
    writer.watch.examined(examined, examined);
    attempt(writer, collection, row_key, found, false, editor).await
}

/// Returns the outcome for a document that was not found. If `$out` or a rename has replaced the collection,
/// the new one may have the document.
fn missing(writer: &WriteContext<'_>, collection: &Collection, depends_on: Timestamp) -> Attempt {
    let is_dropped = writer.catalog().collection(collection.id).is_none();
    if is_dropped { Attempt::Replan } else { Attempt::Unmatched(depends_on) }
}

/// Looks up a document that was last seen at `row_key`, and returns its current row key. The key
/// changes if another writer deletes the document and inserts its `_id` again. A transaction does
/// that atomically, so the statement must not conclude that the document is missing.
fn look_up_document(
    writer: &WriteContext<'_>,
    collection: &Collection,
    id_key: &[u8],
    mut row_key: Vec<u8>,
) -> Result<(Vec<u8>, Lookup)> {
    loop {
        let found = writer.look_up(collection, &row_key)?;
        if found.row.is_some() {
            return Ok((row_key, found));
        }
        let located = writer.locate(collection, id_key)?;
        match located.row_key {
            Some(moved) if moved != row_key => row_key = moved,
            Some(_) | None => {
                let depends_on = found.depends_on.max(located.depends_on);
                return Ok((row_key, Lookup { row: None, depends_on }));
            }
        }
    }
}

/// Looks up a document again after a write conflict.
fn look_up_again(
    writer: &WriteContext<'_>,
    collection: &Collection,
    row_key: Vec<u8>,
    seen: &CurrentRow,
) -> Result<(Vec<u8>, Lookup)> {
    match seen.doc.as_raw().get("_id") {
        Some(id) => look_up_document(writer, collection, &collection.id_key(id), row_key),
        None => writer.look_up(collection, &row_key).map(|found| (row_key, found)),
    }
}

async fn edit_first(
    writer: &WriteContext<'_>,
    selection: &Selection,
    editor: &dyn Editor,
) -> Result<Attempt> {
    let Some((mut search, collection)) = Search::begin(writer, selection, true).await? else {
        return Ok(Attempt::Unmatched(Timestamp::ZERO));
    };
    let collection = collection.as_ref();
    if search.is_sorted() {
        let mut newest = Timestamp::ZERO;
        while let Some(found) = search.next(writer.watch).await? {
            match attempt_found(writer, collection, found, editor).await? {
                // A newer write made the row stop matching. If no other row matches, the reply must
                // wait for that write to commit.
                Attempt::Unmatched(depends_on) => newest = newest.max(depends_on),
                settled => return Ok(settled),
            }
        }
        return Ok(Attempt::Unmatched(newest));
    }
    let Some(first) = search.first_by(&selection.sort, writer.watch).await? else {
        return Ok(Attempt::Unmatched(Timestamp::ZERO));
    };
    drop(search);
    match attempt_found(writer, collection, first, editor).await? {
        Attempt::Unmatched(_) => {
            // The row no longer matches. Wait until the write that changed it is visible, then
            // search again.
            writer.sequencer.caught_up().await;
            Ok(Attempt::Replan)
        }
        settled => Ok(settled),
    }
}

async fn attempt_found(
    writer: &WriteContext<'_>,
    collection: &Collection,
    found: scan::OwnedHit,
    editor: &dyn Editor,
) -> Result<Attempt> {
    let row = CurrentRow::found(found.revision, found.inserted_at, Arc::new(found.doc));
    let applied = Lookup { row: Some(row), depends_on: Timestamp::ZERO };
    attempt(writer, collection, found.row_key, applied, true, editor).await
}

/// Edits one row, retrying until there is no write conflict.
async fn attempt(
    writer: &WriteContext<'_>,
    collection: &Collection,
    mut row_key: Vec<u8>,
    mut found: Lookup,
    mut matched: bool,
    editor: &dyn Editor,
) -> Result<Attempt> {
    let rules = rules_of(collection)?;
    loop {
        let depends_on = found.depends_on;
        let Some(row) = found.row else { return Ok(missing(writer, collection, depends_on)) };
        let edit = editor.edit(collection, &rules, &row, matched)?;
        let (change, after) = match edit {
            Edit::Unmatched => return Ok(Attempt::Unmatched(depends_on)),
            Edit::Unchanged => {
                if !writer.wait_committed(depends_on).await {
                    return Ok(Attempt::Replan);
                }
                let after = Some(row.doc.clone());
                return Ok(Attempt::Done(Edited { before: row.doc, after, modified: false }));
            }
            Edit::Write { doc, kind } => {
                let doc = Arc::new(doc);
                let row = (row_key.clone(), row.clone());
                (write(&rules, row, doc.clone(), kind)?, Some(doc))
            }
            Edit::Delete => {
                (RowChange::Delete { row_key: row_key.clone(), seen: row.clone() }, None)
            }
        };
        let recording = match &writer.retryable {
            Some(numbering) => Some(numbering.change(&FoundAndModified {
                before: Some(row.doc.clone()),
                after: after.clone(),
                modified: true,
                upserted: None,
            })?),
            None => None,
        };
        let put = put(writer, collection, vec![change], true, recording).await?;
        let SubmitOutcome::Done(verdicts) = put else { return Ok(Attempt::Replan) };
        match verdicts.into_iter().next() {
            Some(ChangeVerdict::Accepted) => {
                return Ok(Attempt::Done(Edited { before: row.doc, after, modified: true }));
            }
            Some(ChangeVerdict::Duplicate(duplicate)) => return Err(duplicate.to_error()),
            Some(ChangeVerdict::Unindexable(error)) => {
                return Err(error);
            }
            Some(ChangeVerdict::Stale | ChangeVerdict::Skipped | ChangeVerdict::Deferred)
            | None => {}
        }
        writer.watch.check()?;
        writer.sequencer.wait_for_long_hold().await;
        (row_key, found) = look_up_again(writer, collection, row_key, &row)?;
        matched = false;
    }
}

fn write(
    rules: &DocumentRules,
    (row_key, seen): (Vec<u8>, CurrentRow),
    doc: Arc<DocBuf>,
    kind: WriteKind,
) -> Result<RowChange> {
    let partial = rules.partial_of(doc.as_raw())?;
    Ok(match kind {
        WriteKind::Updated { replaced_paths } => {
            RowChange::Update { row_key, seen, doc, partial, replaced_paths }
        }
        WriteKind::Replaced => RowChange::Replace { row_key, seen, doc, partial },
    })
}

/// Edits all matching rows, in chunks.
pub(super) async fn edit_all(
    writer: &WriteContext<'_>,
    selection: &Selection,
    editor: &dyn Editor,
) -> Result<Tally> {
    let Some(collection) = writer.collection()? else { return Ok(Tally::default()) };
    if selection.only_row(&collection).is_some() {
        let edited = edit_one(writer, selection, editor).await?;
        let modified = edited.as_ref().is_some_and(|edited| edited.modified);
        let matched = u64::from(edited.is_some());
        return Ok(Tally { matched, modified: u64::from(modified) });
    }
    check(writer, editor, &collection)?;
    let own = CommitBacklog::default();
    let backlog = writer.backlog.unwrap_or(&own);
    let Some((search, collection)) = Search::begin(writer, selection, false).await? else {
        return Ok(Tally::default());
    };
    let is_last = writer.backlog.is_none() || !writer.more_follows;
    let writer = WriteContext { backlog: Some(backlog), more_follows: true, ..*writer };
    let all = EditAll {
        writer: &writer,
        collection,
        editor,
        tally: Tally::default(),
        capacity: EntryCapacity::UNKNOWN,
    };
    let tally = all.run(search).await;
    if is_last {
        backlog.drain_within(writer.sequencer, writer.deadline).await?;
    }
    tally
}

struct Candidate {
    row_key: Vec<u8>,
    row: CurrentRow,
    matched: bool,
}

async fn next_chunk(search: &mut Search, writer: &WriteContext<'_>) -> Result<VecDeque<Candidate>> {
    let mut chunk = VecDeque::new();
    let mut bytes = 0usize;
    while chunk.len() < CHUNK_ROWS_MAX && bytes < CHUNK_BYTES_MAX {
        let Some(found) = search.next(writer.watch).await? else { break };
        bytes = bytes.saturating_add(found.doc.as_bytes().len());
        let row = CurrentRow::found(found.revision, found.inserted_at, Arc::new(found.doc));
        chunk.push_back(Candidate { row_key: found.row_key, row, matched: true });
    }
    Ok(chunk)
}

/// A multi-document update or delete in progress.
struct EditAll<'a, 'w> {
    writer: &'a WriteContext<'w>,
    collection: Arc<Collection>,
    editor: &'a dyn Editor,
    tally: Tally,
    capacity: EntryCapacity,
}

impl EditAll<'_, '_> {
    async fn run(mut self, mut search: Search) -> Result<Tally> {
        loop {
            let chunk = next_chunk(&mut search, self.writer).await?;
            if chunk.is_empty() {
                return Ok(self.tally);
            }
            self.edit_chunk(chunk).await?;
            self.writer.watch.check()?;
        }
    }

    /// Edits a batch of rows in order. A failed edit ends the statement, but earlier edits are
    /// still written.
    async fn edit_chunk(&mut self, mut chunk: VecDeque<Candidate>) -> Result<()> {
        let mut failed = None;
        while !chunk.is_empty() {
            let mut candidates = Vec::new();
            let mut changes = Vec::new();
            if let Err(error) = self.evaluate(&mut chunk, &mut candidates, &mut changes) {
                // Discard the rows after the one that failed. Rows before it may still need a
                // retry.
                chunk.clear();
                failed = Some(error);
            }
            for candidate in self.submit(candidates, changes).await?.into_iter().rev() {
                chunk.push_front(candidate);
            }
            if !chunk.is_empty() {
                self.writer.watch.check()?;
                yield_now().await;
            }
        }
        failed.map_or(Ok(()), Err)
    }

    /// Computes the changes for candidate rows until they fill a log entry or the operation's time
    /// slice expires.
    fn evaluate(
        &mut self,
        chunk: &mut VecDeque<Candidate>,
        candidates: &mut Vec<Candidate>,
        changes: &mut Vec<RowChange>,
    ) -> Result<()> {
        let rules = rules_of(&self.collection)?;
        let keeps_images = self.collection.stores_pre_images();
        let mut bytes = 0usize;
        let mut slice = TimeSlice::begin();
        while bytes < ENTRY_BYTES_TARGET
            && changes.len() < self.capacity.0
            && !slice.is_over()
            && let Some(candidate) = chunk.pop_front()
        {
            let Candidate { row_key, row, matched } = &candidate;
            let change = match self.editor.edit(&self.collection, &rules, row, *matched)? {
                Edit::Unmatched => continue,
                Edit::Unchanged => {
                    self.tally.matched += 1;
                    continue;
                }
                Edit::Write { doc, kind } => {
                    bytes = bytes.saturating_add(doc.as_bytes().len());
                    let row = (row_key.clone(), row.clone());
                    write(&rules, row, Arc::new(doc), kind)?
                }
                Edit::Delete => RowChange::Delete { row_key: row_key.clone(), seen: row.clone() },
            };
            if keeps_images {
                bytes = bytes.saturating_add(row.doc.as_bytes().len());
            }
            changes.push(change);
            candidates.push(candidate);
        }
        Ok(())
    }

    /// Submits the changes to the log and returns the rows that must be evaluated again.
    async fn submit(
        &mut self,
        candidates: Vec<Candidate>,
        changes: Vec<RowChange>,
    ) -> Result<VecDeque<Candidate>> {
        if changes.is_empty() {
            return Ok(VecDeque::new());
        }
        let SubmitOutcome::Done(verdicts) =
            put(self.writer, &self.collection, changes, true, None).await?
        else {
            self.collection = self.altered_collection()?;
            return Ok(candidates.into());
        };
        self.capacity.update(&verdicts);

        let mut again = VecDeque::new();
        for (candidate, verdict) in candidates.into_iter().zip(verdicts) {
            match verdict {
                ChangeVerdict::Accepted => {
                    self.tally.matched += 1;
                    self.tally.modified += 1;
                }
                ChangeVerdict::Duplicate(duplicate) => return Err(duplicate.to_error()),
                ChangeVerdict::Unindexable(error) => {
                    return Err(error);
                }
                ChangeVerdict::Skipped | ChangeVerdict::Deferred => again.push_back(candidate),
                ChangeVerdict::Stale => {
                    let Candidate { row_key, row: seen, .. } = candidate;
                    self.writer.sequencer.wait_for_long_hold().await;
                    let (row_key, found) =
                        look_up_again(self.writer, &self.collection, row_key, &seen)?;
                    if let Some(backlog) = self.writer.backlog {
                        backlog.depend_on(found.depends_on);
                    }
                    if let Some(row) = found.row {
                        again.push_back(Candidate { row_key, row, matched: false });
                    }
                }
            }
        }
        Ok(again)
    }

    fn altered_collection(&self) -> Result<Arc<Collection>> {
        let catalog = self.writer.catalog();
        let Collection { id, namespace, uuid, .. } = self.collection.as_ref();
        find_again(&catalog, *id, namespace, *uuid).cloned()
    }
}

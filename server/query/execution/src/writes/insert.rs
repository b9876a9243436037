//! The insert statement.
//!
//! Checks and normalises documents for storage, and groups them into batches of one log entry each.

use super::submit::{EntryCapacity, SubmitOutcome, ends_command, put};
use super::time_series::{check_measurement, with_sorted_meta};
use super::{CommitBacklog, WriteContext};
use crate::concurrency::ENTRY_BYTES_TARGET;
use crate::{ChangeVerdict, DocumentRules, RowChange, rules_of};
use quire_bson::validate::{BYTES_MAX, STORED_LEVELS_MAX, USER_BYTES_MAX, is_nested_deeper_than};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawElement, RawValue};
use quire_documents::Collection;
use quire_errors::{Code, CommandError, ErrorDetailBudget, Result};
use quire_query::interruption::checkpoint;
use quire_query::update::{check_id, fill_timestamps};
use std::sync::Arc;

const BATCH_DOCUMENTS_MAX: usize = 1000;

#[derive(Clone, Copy, Debug)]
pub struct InsertOptions {
    pub ordered: bool,
    /// Stores empty timestamps unchanged instead of replacing them with the current time.
    pub keep_empty_timestamps: bool,
    pub validate: Option<fn(RawDoc<'_>) -> Result<()>>,
}

#[derive(Debug, Default)]
pub struct InsertOutcome {
    pub count: u64,
    /// Write errors, by document position.
    pub errors: Vec<(usize, CommandError)>,
    /// Positions of documents inserted by an earlier attempt of a retryable write. Not included in
    /// `count`.
    pub retried: Vec<usize>,
}

/// Inserts documents, reporting per-document errors in the outcome. Other failures return `Err` and
/// leave earlier inserts in place.
pub async fn insert(
    writer: &WriteContext<'_>,
    documents: &[RawDoc<'_>],
    options: InsertOptions,
) -> Result<InsertOutcome> {
    let own = CommitBacklog::default();
    let backlog = writer.backlog.unwrap_or(&own);
    let bytes = documents.iter().map(|doc| doc.as_bytes().len()).fold(0, usize::saturating_add);
    let is_one_entry = documents.len() <= BATCH_DOCUMENTS_MAX && bytes <= ENTRY_BYTES_TARGET;
    let more_follows = writer.more_follows || !is_one_entry;
    let done = {
        let writer = WriteContext { backlog: Some(backlog), more_follows, ..*writer };
        insert_all(&writer, documents, options).await?
    };
    if writer.backlog.is_none() {
        own.drain_within(writer.sequencer, writer.deadline).await?;
    }
    Ok(done)
}

async fn insert_all(
    writer: &WriteContext<'_>,
    documents: &[RawDoc<'_>],
    options: InsertOptions,
) -> Result<InsertOutcome> {
    let (batch, done) = (Batch::default(), InsertOutcome::default());
    let details = ErrorDetailBudget::default();
    let mut inserting = InsertState {
        writer,
        options,
        batch,
        continues_commit: false,
        done,
        details,
        capacity: EntryCapacity::UNKNOWN,
    };
    for (position, doc) in documents.iter().enumerate() {
        checkpoint()?;
        if inserting.was_inserted(position)? {
            inserting.done.retried.push(position);
            continue;
        }
        match storable(*doc, writer, options) {
            Ok(doc) => inserting.batch.add(position, doc),
            Err(error) => {
                if options.ordered {
                    inserting.flush().await?;
                }
                if !inserting.is_over() {
                    inserting.done.errors.push((position, error));
                }
            }
        }
        if inserting.batch.is_full() {
            // If the batch ended at the document count limit, fail points count it and the next
            // batch as one commit.
            let continues_commit = inserting.batch.bytes < ENTRY_BYTES_TARGET;
            inserting.flush().await?;
            inserting.continues_commit = continues_commit;
            writer.watch.check()?;
        }
        if inserting.is_over() {
            break;
        }
    }
    inserting.flush().await?;
    let mut done = inserting.done;
    done.errors.sort_by_key(|(position, _)| *position);
    Ok(done)
}

/// The documents for one log entry, with their positions in the command.
#[derive(Default)]
struct Batch {
    documents: Vec<(usize, Arc<DocBuf>)>,
    bytes: usize,
}

impl Batch {
    fn add(&mut self, position: usize, doc: DocBuf) {
        self.bytes = self.bytes.saturating_add(doc.as_bytes().len());
        self.documents.push((position, Arc::new(doc)));
    }

    fn is_full(&self) -> bool {
        self.documents.len() >= BATCH_DOCUMENTS_MAX || self.bytes >= ENTRY_BYTES_TARGET
    }
}

struct InsertState<'a, 'w> {
    writer: &'a WriteContext<'w>,
    options: InsertOptions,
    batch: Batch,
    /// True if fail points count this batch as part of the previous batch's commit.
    continues_commit: bool,
    done: InsertOutcome,
    details: ErrorDetailBudget,
    capacity: EntryCapacity,
}

impl InsertState<'_, '_> {
    fn is_over(&self) -> bool {
        self.options.ordered && !self.done.errors.is_empty()
    }

    /// Returns true if an earlier attempt of this retryable write inserted the document.
    fn was_inserted(&self, position: usize) -> Result<bool> {
        match &self.writer.retryable {
            Some(numbering) => numbering.was_executed(position),
            None => Ok(false),
        }
    }

    async fn flush(&mut self) -> Result<()> {
        let documents = std::mem::take(&mut self.batch).documents;
        if documents.is_empty() || self.is_over() {
            return Ok(());
        }
        let mut rest = documents.as_slice();
        match self.put(&mut rest).await {
            Ok(()) => Ok(()),
            Err(error) if ends_command(&error) => Err(error),
            Err(error) => {
                // The error applies to every remaining document.
                let failed = if self.options.ordered { 1 } else { rest.len() };
                for (position, _) in rest.iter().take(failed) {
                    self.done.errors.push((*position, self.details.limit(error.clone())));
                }
                Ok(())
            }
        }
    }

    /// Inserts documents, in as many log entries as needed. On error, `rest`
    /// holds the remaining documents.
    async fn put(&mut self, rest: &mut &[(usize, Arc<DocBuf>)]) -> Result<()> {
        loop {
            let (documents, later) = rest.split_at(rest.len().min(self.capacity.0));
            let collection = self.writer.ensured_collection().await?;
            let rules = rules_of(&collection)?;
            let mut positions = Vec::with_capacity(documents.len());
            let mut changes = Vec::with_capacity(documents.len());
            let mut errors = Vec::new();
            for (position, doc) in documents {
                match self.change(&collection, &rules, doc) {
                    Ok(change) => {
                        positions.push(*position);
                        changes.push(change);
                    }
                    Err(error) if ends_command(&error) => return Err(error),
                    Err(error) => {
                        errors.push((*position, self.details.limit(error)));
                        if self.options.ordered {
                            break;
                        }
                    }
                }
            }
            let ordered = self.options.ordered;
            let numbering = self.writer.retryable;
            let recording =
                numbering.map(|numbering| numbering.inserts(&positions, self.continues_commit));
            match put(self.writer, &collection, changes, ordered, recording).await? {
                SubmitOutcome::Replan => self.writer.watch.check()?,
                SubmitOutcome::Done(verdicts) => {
                    self.capacity.update(&verdicts);
                    let deferred = self.record_verdicts(positions, verdicts)?;
                    if self.is_over() {
                        return Ok(());
                    }
                    // Documents that did not fit in the log entry are validated again in the next
                    // iteration, so discard their errors for now.
                    errors.retain(|(position, _)| deferred.is_none_or(|first| *position < first));
                    self.done.errors.extend(errors);

                    let next = deferred.or(later.first().map(|(position, _)| *position));
                    let Some(next) = next.filter(|_| !self.is_over()) else { return Ok(()) };
                    *rest = &rest[rest.partition_point(|(position, _)| *position < next)..];
                    self.continues_commit = true;
                    self.writer.watch.check()?;
                    checkpoint()?;
                }
            }
        }
    }

    fn change(
        &self,
        collection: &Collection,
        rules: &DocumentRules,
        doc: &Arc<DocBuf>,
    ) -> Result<RowChange> {
        check_capped(collection, doc)?;
        check_oplog_size(doc)?;
        check_measurement(collection, doc.as_raw())?;
        let doc = with_sorted_meta(collection, doc.as_raw()).map_or_else(|| doc.clone(), Arc::new);
        if !self.writer.bypass_validation {
            rules.validate(collection, None, doc.as_raw(), self.writer.constants)?;
        }
        let partial = rules.partial_of(doc.as_raw())?;
        Ok(RowChange::Insert { doc, partial })
    }

    /// Records each document's outcome. Returns the position of the first document that did not fit
    /// in the log entry.
    fn record_verdicts(
        &mut self,
        positions: Vec<usize>,
        verdicts: Vec<ChangeVerdict>,
    ) -> Result<Option<usize>> {
        for (position, verdict) in positions.into_iter().zip(verdicts) {
            match verdict {
                ChangeVerdict::Accepted => self.done.count += 1,
                ChangeVerdict::Duplicate(duplicate) => {
                    checkpoint()?;
                    self.done.errors.push((position, self.details.limit(duplicate.to_error())));
                }
                ChangeVerdict::Unindexable(error) => {
                    self.done.errors.push((position, self.details.limit(error)));
                }
                // `Stale` is impossible: an insert reads no row. `Skipped` follows an error that is
                // already recorded.
                ChangeVerdict::Stale | ChangeVerdict::Skipped => {}
                ChangeVerdict::Deferred => return Ok(Some(position)),
            }
        }
        Ok(None)
    }
}

/// Rejects a document larger than the capped collection's size limit.
pub(super) fn check_capped(collection: &Collection, doc: &DocBuf) -> Result<()> {
    let Some(capped) = collection.capped() else { return Ok(()) };
    let bytes_max = usize::try_from(capped.bytes_max).unwrap_or(0);
    if doc.as_bytes().len() <= bytes_max {
        return Ok(());
    }
    Err(CommandError::bad_value("object to insert exceeds cappedMaxSize"))
}

/// Rejects a document whose oplog entry, which repeats the `_id`, would be too large for the oplog's readers.
pub(super) fn check_oplog_size(doc: &DocBuf) -> Result<()> {
    /// More than the other fields of an oplog entry take, also in a transaction.
    const ENTRY_OVERHEAD_BYTES: usize = 2 << 10;
    const CONTENT_BYTES_MAX: usize = BYTES_MAX - ENTRY_OVERHEAD_BYTES;

    let doc_bytes = doc.as_bytes().len();
    if doc_bytes <= CONTENT_BYTES_MAX / 2 {
        return Ok(());
    }

    let id_bytes = doc.as_raw().find("_id").map_or(0, |id| id.value_bytes().len());
    if doc_bytes + id_bytes <= CONTENT_BYTES_MAX {
        return Ok(());
    }
    Err(CommandError::new(
        Code::BSONObjectTooLarge,
        format!(
            "A document of {doc_bytes} bytes with an _id of {id_bytes} bytes does not fit into an \
             oplog entry; use a shorter _id"
        ),
    ))
}

/// Validates a document and returns its stored form, with `_id` as the first field.
fn storable(doc: RawDoc<'_>, writer: &WriteContext<'_>, options: InsertOptions) -> Result<DocBuf> {
    let bytes = doc.as_bytes().len();
    if bytes > USER_BYTES_MAX {
        return Err(CommandError::bad_value(format!(
            "object to insert too large. size in bytes: {bytes}, max size: {USER_BYTES_MAX}"
        )));
    }
    if let Some(validate) = options.validate {
        validate(doc)?;
    }
    let summary = DocumentSummary::scan(doc);
    if summary.nests && is_nested_deeper_than(doc, STORED_LEVELS_MAX) {
        return Err(CommandError::new(
            Code::Overflow,
            format!(
                "cannot insert document because it exceeds {STORED_LEVELS_MAX} levels of nesting"
            ),
        ));
    }
    let id = summary.only_id()?;
    let fills = summary.has_timestamp && !options.keep_empty_timestamps;
    let filled = if fills { fill_timestamps(doc, writer.constants) } else { None };
    let current = filled.as_ref().map_or(doc, DocBuf::as_raw);
    Ok(match id {
        Some((0, _)) => filled.unwrap_or_else(|| doc.into()),
        Some((_, id)) => with_id(current, id.value()),
        None => with_id(current, RawValue::ObjectId(writer.identities.object_id())),
    })
}

/// Properties of a document to insert, collected in a single pass over its fields.
#[derive(Default)]
struct DocumentSummary<'a> {
    id: Option<(usize, RawElement<'a>)>,
    has_second_id: bool,
    nests: bool,
    has_timestamp: bool,
}

impl<'a> DocumentSummary<'a> {
    fn scan(doc: RawDoc<'a>) -> DocumentSummary<'a> {
        let mut summary = DocumentSummary::default();
        for (position, element) in doc.iter().enumerate() {
            match element.tag() {
                0x03 | 0x04 => summary.nests = true,
                0x11 => summary.has_timestamp = true,
                _ => {}
            }
            if element.key_bytes() == b"_id" {
                match summary.id {
                    None => summary.id = Some((position, element)),
                    Some(_) => summary.has_second_id = true,
                }
            }
        }
        summary
    }

    /// Returns the `_id` field, if any. Fails if it is duplicated or invalid.
    fn only_id(&self) -> Result<Option<(usize, RawElement<'a>)>> {
        let Some((position, id)) = self.id else { return Ok(None) };
        if self.has_second_id {
            return Err(CommandError::bad_value("can't have multiple _id fields in one document"));
        }
        check_id(id.value())?;
        Ok(Some((position, id)))
    }
}

/// Returns a copy of the document with `id` as its first field.
pub(super) fn with_id(doc: RawDoc<'_>, id: RawValue<'_>) -> DocBuf {
    let mut out = DocBuilder::in_buffer(Vec::with_capacity(doc.as_bytes().len() + 17));
    out.append("_id", id);
    for element in doc.iter().filter(|element| element.key_bytes() != b"_id") {
        out.append_element(element);
    }
    out.finish()
}

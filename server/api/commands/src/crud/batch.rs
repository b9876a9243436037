//! Cursor batches: runs a query until a reply is full, enforces the batch limits, builds the reply
//! and registers a cursor for the rest.

use super::foreign::RequestForeignPlanner;
use super::idle_spill::spill_if_needed;
use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, ParentDocument, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_execution::{Query, QueryStep, TimeSlice, Watch};
use quire_memory::{MemoryBudget, unattributed};
use quire_query::PipelineRow;
use quire_query::abort::AbortShield;
use quire_query::pipeline::{Flow, Stopped};
use quire_request::reply::Reply;
use quire_request::reply_memory::ReplyMemory;
use quire_security::access_control::owner;
use quire_server_state::Context;
use quire_transactions::checkouts::TransactionStatement;
use quire_transactions::cursor_memory::CursorMemory;
use quire_transactions::cursors::{Cursor, CursorUse};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Default number of documents in the first batch.
pub const FIRST_BATCH: u64 = 101;

/// Maximum size of a batch, unless it consists of a single larger document.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// The largest document that drivers accept: the stored size limit plus an allowance for
/// server-added fields.
const DOCUMENT_BYTES_MAX: usize = BATCH_BYTES_MAX + (16 << 10);

/// How long a change stream scans for events before it replies, even with an empty batch and only a
/// resume token, so that the client does not time out.
const CHANGE_SCAN_TIME_MAX: Duration = Duration::from_secs(1);

/// Maximum buffer space to reserve in advance for a batch.
const RESERVE_BYTES_MAX: usize = 256 << 10;

/// The documents of one reply, written directly into the reply buffer.
pub struct ReplyBatch {
    documents: ArrayBuilder,
    cursor: ParentDocument,
    reply: ParentDocument,
    /// True if the query had no more results when it was last polled.
    pub ended: bool,
    memory: ReplyMemory,
    /// True if the batch was cut short by the server's memory limit.
    is_truncated: bool,
    /// True if no cursor will remain, so that the batch must not end early.
    is_only_batch: bool,
    /// The `postBatchResumeToken` of a change stream.
    resume_token: Option<DocBuf>,
}

impl ReplyBatch {
    pub fn begin(field: &str) -> ReplyBatch {
        let (cursor, around_cursor) = DocBuilder::new().open("cursor");
        let (documents, around_documents) = cursor.open_array(field);
        ReplyBatch {
            documents,
            cursor: around_documents,
            reply: around_cursor,
            ended: false,
            memory: ReplyMemory::default(),
            is_truncated: false,
            is_only_batch: false,
            resume_token: None,
        }
    }

    pub fn count(&self) -> u64 {
        self.documents.count() as u64
    }

    /// Appends a document, or returns false if it must wait for the next batch. `missing` is the
    /// number of documents still wanted.
    fn take(&mut self, doc: RawDoc<'_>, missing: u64, budget: &Arc<MemoryBudget>) -> Result<bool> {
        let bytes = doc.as_bytes().len();
        let grown = self.documents.len().saturating_add(bytes);
        let has_memory = match self.documents.is_empty() || self.is_only_batch {
            true => self.memory.allows(grown, budget),
            false => self.memory.allows_with_headroom(grown, budget),
        };
        if !has_memory {
            self.is_truncated = true;
            return Ok(false);
        }
        let fits = match grown <= BATCH_BYTES_MAX {
            true => true,
            false if bytes > DOCUMENT_BYTES_MAX => return Err(too_large(bytes)),
            false => self.documents.is_empty(),
        };
        if self.documents.count() == 1 && fits {
            // When the second document arrives, reserve buffer space for the rest of the batch,
            // assuming documents of similar size.
            let missing = usize::try_from(missing).unwrap_or(usize::MAX);
            let expected = bytes.saturating_mul(missing).min(RESERVE_BYTES_MAX);
            unattributed(|| self.documents.reserve(expected));
        }
        if fits {
            // The batch has its own reservation, and must not count as state of the cursor.
            unattributed(|| self.documents.push_doc(doc));
        }
        Ok(fits)
    }

    /// Records the batch's `postBatchResumeToken`: the token of the last event in the batch, or the
    /// change stream's current position if it has scanned past that event.
    fn record_resume_token(&mut self, query: &Query) {
        let Some(seen) = query.resume_token() else { return };
        let last = self.documents.elements().last().filter(|_| !self.ended);
        let last = last.and_then(|event| event.value().as_document()?.get("_id")?.as_document());
        self.resume_token = Some(last.map_or(seen, DocBuf::from));
    }
}

/// Returns the error for an oversized result, which stages such as `$lookup` and `$group` can
/// produce.
fn too_large(bytes: usize) -> CommandError {
    CommandError::new(
        Code::BSONObjectTooLarge,
        format!(
            "BSONObj size: {bytes} ({bytes:#X}) is invalid. Size must be between 0 and \
             {DOCUMENT_BYTES_MAX}(16MB)"
        ),
    )
}

/// Runs a query until the batch is full, the query ends, or the operation is interrupted. After
/// each yield the query reads the latest data, unless the operation reads from a fixed snapshot.
///
/// After a failure, `held_back` is set only if the batch was empty, so that the query can continue without a gap.
pub async fn fill(
    context: &Context<'_>,
    mut batch: ReplyBatch,
    query: &mut Query,
    held_back: &mut Option<DocBuf>,
    wanted: Option<u64>,
) -> Result<ReplyBatch> {
    let wanted = wanted.unwrap_or(u64::MAX);
    if wanted == 0 {
        batch.record_resume_token(query);
        return Ok(batch);
    }
    // A change stream never runs out of input, so limit the time spent filling a batch.
    let began = query.is_change_stream().then(Instant::now);
    let budget = &context.server.workspace().memory;
    if let Some(doc) = held_back.take()
        && !batch.take(doc.as_raw(), wanted, budget)?
    {
        *held_back = Some(doc);
    }
    while batch.count() < wanted && held_back.is_none() {
        let stopped = run_slice(context, query, held_back, &mut batch, wanted);
        if stopped.is_err() {
            *held_back = None;
        }
        match stopped? {
            Stopped::Full => break,
            Stopped::Yield if began.is_some_and(|began| began.elapsed() > CHANGE_SCAN_TIME_MAX) => {
                break;
            }
            Stopped::Yield => query.pause().await,
            Stopped::End => {
                batch.ended = true;
                break;
            }
        }
    }
    batch.record_resume_token(query);
    if batch.is_truncated && batch.documents.is_empty() {
        return Err(ReplyMemory::limit_error(budget).into());
    }
    Ok(batch)
}

fn run_slice(
    context: &Context<'_>,
    query: &mut Query,
    held_back: &mut Option<DocBuf>,
    batch: &mut ReplyBatch,
    wanted: u64,
) -> Result<Stopped> {
    let watch: &dyn Watch = context.operation.as_ref();
    let view = context.view()?;
    query.resume(&view)?;
    let missing = wanted.saturating_sub(batch.count());
    let budget = &context.server.workspace().memory;
    let mut take = |row: PipelineRow<'_>| {
        if !batch.take(row.doc, missing, budget)? {
            *held_back = Some(DocBuf::from(row.doc));
            return Ok(Flow::Full);
        }
        Ok(if batch.count() >= wanted { Flow::Full } else { Flow::More })
    };
    let run_slice = QueryStep { view: &view, watch, planner: &RequestForeignPlanner(context) };
    query.run(run_slice, &mut TimeSlice::begin(), missing, &mut take)
}

#[derive(Debug, Default)]
pub struct CursorOptions {
    /// Maximum number of documents in the first batch.
    pub batch_size: Option<u64>,
    /// Maximum number of documents across all batches.
    pub limit: Option<u64>,
    /// Close the cursor after the first batch.
    pub single_batch: bool,
    pub no_timeout: bool,
    pub tailable: bool,
    pub await_data: bool,
}

/// Replies with the first batch of a query, and registers a cursor if there may be more results.
pub async fn open_cursor(
    context: &Context<'_>,
    namespace: String,
    mut query: Query,
    plan_summary: String,
    options: CursorOptions,
) -> Result<Reply> {
    let operation = context.operation;
    operation.stats.note_plan(plan_summary.clone());
    operation.stats.sorts.store(query.sorts(), Ordering::Relaxed);
    let wanted = options.batch_size.unwrap_or(FIRST_BATCH);
    let mut wanted = options.limit.map_or(wanted, |limit| wanted.min(limit));
    // Drivers resume a change stream if `getMore` finds no memory for an event, but not if this command does.
    if query.is_change_stream() && context.server.workspace().memory.is_tight() {
        wanted = 0;
    }

    let mut held_back = None;
    let empty =
        ReplyBatch { is_only_batch: options.single_batch, ..ReplyBatch::begin("firstBatch") };
    let batch = fill(context, empty, &mut query, &mut held_back, Some(wanted)).await?;
    if batch.is_truncated && options.single_batch {
        return Err(ReplyMemory::limit_error(&context.server.workspace().memory).into());
    }
    let left = options.limit.map(|limit| limit.saturating_sub(batch.count()));
    // A tailable cursor stays open even after reaching its limit.
    let ended = options.single_batch
        || batch.ended && query.is_over()
        || !options.tailable && (batch.ended || left == Some(0));
    let mut id = 0;
    if !ended {
        spill_if_needed(context, &mut query).await?;
        let cursor = Cursor {
            id: 0,
            namespace: namespace.clone(),
            query,
            lsid: context.generic.lsid.clone(),
            owner: owner(context.server.security(), context.client),
            required_privileges: operation.used_privileges.lock().clone(),
            transaction: context.transaction.map(TransactionStatement::cursor_owner),
            api: context.generic.api,
            no_timeout: options.no_timeout,
            tailable: options.tailable,
            await_data: options.await_data,
            originating: Arc::new(operation.body.clone()),
            query_record: context.query_record.get().cloned(),
            plan_summary,
            usage: CursorUse::opened(context.server.now_millis(), batch.count()),
            time_left: operation.time_left(),
            held_back,
            left,
            snapshot: context.concerns.snapshot().cloned(),
            scripts: context.scripts_used(),
            memory: CursorMemory::new(&context.server.workspace().memory),
            claim: context.server.cursors().claim()?,
        };
        id = context.server.cursors().open(cursor, context.server.host().random())?;
    }
    Ok(reply(context, batch, id, &namespace))
}

pub fn reply(context: &Context<'_>, batch: ReplyBatch, id: i64, namespace: &str) -> Reply {
    // The cursor has advanced, so a failure would lose the batch.
    let _shield = AbortShield::raise();

    let metrics = &context.operation.stats;
    metrics.returned.fetch_add(batch.count(), Ordering::Relaxed);
    context.server.counters().docs_returned.fetch_add(batch.count(), Ordering::Relaxed);
    metrics.cursor.store(id, Ordering::Relaxed);
    let mut cursor = batch.documents.close(batch.cursor);
    cursor.append_i64("id", id).append_str("ns", namespace);
    if let Some(token) = &batch.resume_token {
        cursor.append_doc("postBatchResumeToken", token.as_raw());
    }
    append_snapshot_time(&mut cursor, context);
    let mut reply = Reply::from_builder(cursor.close(batch.reply));
    reply.memory = batch.memory;
    reply
}

/// Appends `atClusterTime` for a snapshot read, so that the client can read at the same timestamp
/// again.
pub fn append_snapshot_time(b: &mut DocBuilder, context: &Context<'_>) {
    if let Some(snapshot) = context.concerns.snapshot() {
        let (time, increment) = (snapshot.at().seconds(), snapshot.at().increment());
        b.append("atClusterTime", RawValue::Timestamp { time, increment });
    }
}

/// Runs a query to completion, calling `visit` for each document.
pub async fn each(
    context: &Context<'_>,
    query: &mut Query,
    mut visit: impl FnMut(RawDoc<'_>) -> Result<()> + Send,
) -> Result<()> {
    let watch: &dyn Watch = context.operation.as_ref();
    let mut take = |row: PipelineRow<'_>| visit(row.doc).map(|()| Flow::More);
    loop {
        let stopped = {
            let view = context.view()?;
            query.resume(&view)?;
            let run_slice =
                QueryStep { view: &view, watch, planner: &RequestForeignPlanner(context) };
            query.run(run_slice, &mut TimeSlice::begin(), u64::MAX, &mut take)?
        };
        if stopped == Stopped::End {
            return Ok(());
        }
        query.pause().await;
    }
}

//! Cursor replies for commands whose results are already in memory.

use quire_bson::{DocBuf, FieldReader};
use quire_errors::Result;
use quire_execution::Query;
use quire_privileges::RequiredPrivileges;
use quire_request::reply::Reply;
use quire_request::reply_memory::ReplyMemory;
use quire_security::access_control::owner;
use quire_server_state::Context;
use quire_transactions::checkouts::TransactionStatement;
use quire_transactions::cursor_memory::CursorMemory;
use quire_transactions::cursors::{Cursor, CursorUse};
use std::sync::Arc;

const BATCH_BYTES_MAX: usize = 16 << 20;

/// Parses `cursor: {batchSize}`. Without a batch size, the first batch holds as much as fits.
pub fn batch_size(arguments: &mut FieldReader<'_>, path: &'static str) -> Result<Option<u64>> {
    let Some(cursor) = arguments.optional_doc("cursor")? else { return Ok(None) };
    let mut cursor = FieldReader::arguments(path, cursor)?;
    let size = cursor.optional_count("batchSize")?;
    cursor.finish()?;
    Ok(size)
}

/// Replies with the first batch and opens a cursor for the remaining documents.
pub fn cursor_reply(
    context: &Context<'_>,
    namespace: String,
    mut documents: Vec<DocBuf>,
    batch_size: Option<u64>,
) -> Result<Reply> {
    let limit = batch_size.and_then(|size| usize::try_from(size).ok()).unwrap_or(usize::MAX);
    let mut bytes = 0usize;
    let fits = |document: &&DocBuf| {
        bytes = bytes.saturating_add(document.as_bytes().len());
        bytes <= BATCH_BYTES_MAX
    };
    let first = documents.iter().take(limit).take_while(fits).count();
    let rest = documents.split_off(first);
    let mut memory = ReplyMemory::default();
    let budget = &context.server.workspace().memory;
    if !memory.allows(bytes.min(BATCH_BYTES_MAX), budget) {
        return Err(ReplyMemory::limit_error(budget).into());
    }
    let id = match rest.is_empty() {
        true => 0,
        false => context.server.cursors().open(
            Cursor {
                id: 0,
                namespace: namespace.clone(),
                query: Query::of(rest),
                lsid: context.generic.lsid.clone(),
                owner: owner(context.server.security(), context.client),
                // All results were computed while the user was authorised, so `getMore` needs no
                // privileges.
                required_privileges: RequiredPrivileges::default(),
                transaction: context.transaction.map(TransactionStatement::cursor_owner),
                snapshot: None,
                api: context.generic.api,
                no_timeout: false,
                tailable: false,
                await_data: false,
                originating: Arc::new(context.operation.body.clone()),
                query_record: None,
                plan_summary: String::new(),
                usage: CursorUse::opened(context.server.now_millis(), documents.len() as u64),
                time_left: None,
                held_back: None,
                left: None,
                scripts: None,
                memory: CursorMemory::new(budget),
                claim: context.server.cursors().claim()?,
            },
            context.server.host().random(),
        )?,
    };
    let mut reply = Reply::with(|reply| {
        reply.append_with("cursor", |cursor| {
            cursor.append_i64("id", id);
            cursor.append_str("ns", &namespace);
            cursor.append_array("firstBatch", |batch| {
                for document in &documents {
                    batch.push_doc(document.as_raw());
                }
            });
        });
    });
    reply.memory = memory;
    Ok(reply)
}

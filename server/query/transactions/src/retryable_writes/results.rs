//! Rebuilds the results of retried statements from the session record, and rejects retries that do
//! not match it.

use quire_bson::{Bson, DocBuf, RawValue};
use quire_documents::{FindAndModifyChange, StatementResult};
use quire_errors::{Code, CommandError, Result};
use quire_execution::writes::Updated;

/// Returns the result of an update that an earlier attempt executed.
pub fn updated(result: &StatementResult) -> Result<Updated> {
    let changed = || Updated { matched: 1, modified: 1, upserted: None };
    match result {
        StatementResult::Updated
        | StatementResult::FindAndModify { change: FindAndModifyChange::Updated, .. } => {
            Ok(changed())
        }
        StatementResult::Upserted(id) => Ok(upserted(id.as_raw().get("_id"))),
        StatementResult::FindAndModify { change: FindAndModifyChange::Upserted, reply, .. } => {
            let last = reply.as_raw().get("lastErrorObject").and_then(RawValue::as_document);
            Ok(upserted(last.and_then(|last| last.get("upserted"))))
        }
        StatementResult::Inserted => Err(incomplete("the inserted document's _id")),
        StatementResult::Committed => Err(became_transaction()),
        StatementResult::Deleted
        | StatementResult::FindAndModify { change: FindAndModifyChange::Deleted, .. } => {
            Err(CommandError::location(
                40638,
                "update retry request is not compatible with previous write in the transaction of type: \
             d",
            ))
        }
    }
}

fn upserted(id: Option<RawValue<'_>>) -> Updated {
    let id = id.map_or(Bson::Null, RawValue::to_bson);
    Updated { upserted: Some(id), ..Updated::default() }
}

/// The options of a retried `findAndModify`.
#[derive(Clone, Copy, Debug)]
pub struct RetriedFindAndModify {
    pub remove: bool,
    pub upsert: bool,
    pub new: bool,
}

/// Returns the recorded reply of a `findAndModify` that an earlier attempt executed.
pub fn find_and_modify_reply(
    result: &StatementResult,
    options: RetriedFindAndModify,
) -> Result<&DocBuf> {
    let incompatible = |code, kind: &str| {
        CommandError::location(
            code,
            format!(
                "findAndModify retry request is not compatible with previous write in the \
                 transaction of type: {kind}"
            ),
        )
    };
    let (change, recorded) = match result {
        StatementResult::FindAndModify { change, after, reply } => (*change, Some((*after, reply))),
        StatementResult::Updated => (FindAndModifyChange::Updated, None),
        StatementResult::Inserted | StatementResult::Upserted(_) => {
            (FindAndModifyChange::Upserted, None)
        }
        StatementResult::Deleted => (FindAndModifyChange::Deleted, None),
        StatementResult::Committed => return Err(became_transaction()),
    };
    match change {
        FindAndModifyChange::Deleted if !options.remove => return Err(incompatible(40606, "d")),
        FindAndModifyChange::Upserted if !options.upsert => return Err(incompatible(40608, "i")),
        FindAndModifyChange::Updated if options.remove => return Err(incompatible(40609, "u")),
        FindAndModifyChange::Deleted
        | FindAndModifyChange::Upserted
        | FindAndModifyChange::Updated => {}
    }
    let Some((after, reply)) = recorded else { return Err(incomplete("the document")) };
    if change == FindAndModifyChange::Updated && after != options.new {
        let (code, wanted, stored) =
            if options.new { (40611, "after", "before") } else { (40612, "before", "after") };
        return Err(CommandError::location(
            code,
            format!(
                "findAndModify retry request wants the document {wanted} update returned, but only \
                 {stored} update document is stored"
            ),
        ));
    }
    Ok(reply)
}

/// Returns the error for a retryable write whose `txnNumber` was used by a transaction.
pub(super) fn became_transaction() -> CommandError {
    CommandError::new(
        Code::IncompleteTransactionHistory,
        "Cannot retry a retryable write that has been converted into a transaction",
    )
}

/// Returns the error for a retry whose first execution did not record the data needed for the
/// reply.
fn incomplete(what: &str) -> CommandError {
    CommandError::new(
        Code::IncompleteTransactionHistory,
        format!(
            "cannot retry the write: its statement id was first used by a different command, \
             which did not record {what}"
        ),
    )
}

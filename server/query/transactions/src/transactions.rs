//! Multi-document transactions: starting, joining, committing and aborting them within a session.
//!
//! The first statement starts a transaction, later ones join it, and any failure aborts it. Reads
//! and writes are handled by [`OpenTransaction`].
//!
//! | request | transaction state | result |
//! |---|---|---|
//! | statement, commit or abort | open | executed |
//! | commit | committed | success, after waiting for the write concern |
//! | anything else | committed | `TransactionCommitted` (256) |
//! | anything | failed, expired, aborted, or on another primary | `NoSuchTransaction` (251); the client restarts it |

use crate::SessionContext;
use crate::checkouts::{
    CheckedOutSession, SessionTransaction, TransactionStatement, TxnNumberUse, too_old,
};
use quire_bson::fields::is_absent;
use quire_bson::{DocBuf, DocBuilder, Timestamp};
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_execution::{CommitDeadline, OpenTransaction, SessionStatus};
use quire_groups::GroupRouter;
use quire_log::StateMachine;
use quire_memory::{MemoryCharge, MemoryUser};
use quire_replset::write_concern::timed_out;
use quire_request::lsid::session_key;
use quire_request::transaction_info::TransactionInfo;
use std::sync::atomic::Ordering;

/// Maximum number of open transactions. Each pins a snapshot and buffers its writes.
pub(crate) const OPEN_MAX: usize = 10_000;

/// Identifies a transaction: its session and transaction number.
type SessionTxnId = (SessionKey, i64);

fn transaction_id(context: &SessionContext<'_>) -> Result<SessionTxnId> {
    let generic = context.generic;
    match (&generic.lsid, generic.transaction_number.filter(|_| generic.in_transaction)) {
        (Some(lsid), Some(number)) => Ok((session_key(lsid.as_raw())?, number)),
        _ => {
            let command = context.operation.command.name;
            let message = format!("{command} must be run within a transaction");
            Err(CommandError::new(Code::CommandFailed, message))
        }
    }
}

/// Checks out the session, waiting for any other command that uses it.
async fn check_out<'a>(
    context: &SessionContext<'a>,
    (session, number): SessionTxnId,
    deadline: &CommitDeadline,
) -> Result<CheckedOutSession<'a>> {
    let manager = context.manager;
    let name = (session, number, TxnNumberUse::Transaction);
    manager.checkouts.take(&manager.groups.replicated().sequencer, name, deadline).await
}

/// Starts or joins the command's transaction. The session stays checked out until the result is
/// dropped.
pub async fn join<'a>(context: &SessionContext<'a>) -> Result<TransactionStatement<'a>> {
    let name = transaction_id(context)?;
    let session = check_out(context, name, &CommitDeadline::unlimited()).await?;
    if context.generic.starts_transaction {
        context.group().sequencer.wait_for_long_hold().await;
    }
    let transaction = match context.generic.starts_transaction {
        true => Box::new(begin(context, &session, name)?),
        false => find(context, &session, name)?,
    };
    Ok(TransactionStatement::new(transaction, session))
}

fn begin(
    context: &SessionContext<'_>,
    session: &CheckedOutSession<'_>,
    (key, number): SessionTxnId,
) -> Result<SessionTransaction> {
    let manager = context.manager;
    let sequencer = &manager.groups.replicated().sequencer;
    let SessionStatus { epoch, header } = sequencer.session_status(&key)?;
    if let Some(newer) = header.as_ref().filter(|header| header.txn_number > number) {
        let newer = (newer.txn_number, newer.is_transaction());
        return Err(too_old(&key, (number, TxnNumberUse::Transaction), newer));
    }
    if session.newest() == Some(number) || header.is_some_and(|header| header.txn_number == number)
    {
        return Err(CommandError::new(
            Code::ConflictingOperationInProgress,
            "Only servers in a sharded cluster can start a new transaction at the active transaction \
             number",
        ));
    }
    // Starting a transaction aborts the session's previous one.
    drop(session.take_transaction());
    let stats = &manager.checkouts.transactions;
    let Some(claim) = manager.open_quota.try_claim_one() else {
        let message = format!(
            "too many open transactions (limit {OPEN_MAX}); commit or abort some and retry"
        );
        return Err(CommandError::overloaded(message));
    };
    let memory = MemoryCharge::new(&manager.memory, MemoryUser::Transactions);
    // Read the last applied log position before taking the snapshot, so that the snapshot is known
    // to include it.
    let reads_latest = context.concerns.snapshot().is_none();
    let through = reads_latest.then(|| manager.groups.replicated().documents.applied());
    let view = context.concerns.view(context.group())?;
    let open = OpenTransaction::begin(sequencer, (&view, through), (key, number), epoch, memory)?;
    session.begin_transaction();
    let now = manager.host.now_millis();
    let lifetime = i64::try_from(manager.parameters.transaction_lifetime().as_millis());
    let times = (now, now.saturating_add(lifetime.unwrap_or(i64::MAX)));
    let at = open.read_at();
    let read_at = Timestamp { time: at.seconds(), increment: at.increment() };
    let read_concern = context.generic.read_concern.as_ref().map(without_null_fields);
    let info = TransactionInfo::new(read_concern, read_at, times);
    let transaction = SessionTransaction::new((number, open), info, context.client, stats, claim);
    context.operation.stats.belongs_to(&transaction.info);
    Ok(transaction)
}

/// Copies a validated read concern. Only its null fields can repeat, so the copy is small.
fn without_null_fields(concern: &DocBuf) -> DocBuf {
    let mut copy = DocBuilder::new();
    for element in concern.as_raw().iter().filter(|element| !is_absent(element.value())) {
        copy.append_element(element);
    }
    copy.finish()
}

fn find(
    context: &SessionContext<'_>,
    session: &CheckedOutSession<'_>,
    name: SessionTxnId,
) -> Result<Box<SessionTransaction>> {
    match session.take_transaction() {
        Some(mut open)
            if open.number == name.1 && !open.is_over(context.manager.host.now_millis()) =>
        {
            open.client = context.client.clone();
            context.operation.stats.belongs_to(&open.info);
            Ok(open)
        }
        // A request with an unknown transaction number does not affect the session's open
        // transaction.
        Some(open) if open.number != name.1 => {
            let active = open.number;
            session.keep(open);
            Err(unknown(name.1, Some(active)))
        }
        Some(_) => Err(aborted(name.1)),
        None => match outcome(context, session, name)? {
            SessionTxnOutcome::Committed => Err(committed(name.1)),
            SessionTxnOutcome::Aborted => Err(aborted(name.1)),
            SessionTxnOutcome::Unknown(active) => Err(unknown(name.1, active)),
        },
    }
}

/// The outcome of a transaction that is not open.
enum SessionTxnOutcome {
    Committed,
    Aborted,
    /// The transaction never ran on this member and has no commit record. The value is the
    /// session's highest transaction number.
    Unknown(Option<i64>),
}

/// Looks up a transaction's outcome in memory and in the session record, which also covers commits
/// on other primaries.
fn outcome(
    context: &SessionContext<'_>,
    session: &CheckedOutSession<'_>,
    (key, number): SessionTxnId,
) -> Result<SessionTxnOutcome> {
    let header = context.group().sequencer.session_status(&key)?.header;
    let is_recorded = header
        .as_ref()
        .is_some_and(|header| header.txn_number == number && header.is_transaction());
    Ok(match session.prior_outcome() {
        Some(true) => SessionTxnOutcome::Committed,
        _ if is_recorded => SessionTxnOutcome::Committed,
        Some(false) => SessionTxnOutcome::Aborted,
        None => {
            SessionTxnOutcome::Unknown(session.newest().max(header.map(|header| header.txn_number)))
        }
    })
}

/// Commits the command's transaction (idempotent). Calls `may_write` first if the transaction has
/// writes.
pub async fn commit(
    context: &SessionContext<'_>,
    may_write: fn(&GroupRouter) -> Result<()>,
) -> Result<()> {
    let name = transaction_id(context)?;
    let deadline = context.concerns.deadline();
    let mut session = check_out(context, name, deadline).await?;
    let transaction = match find(context, &session, name) {
        Ok(transaction) => transaction,
        Err(error) => return committed_before(context, &session, name, error).await,
    };
    let (manager, has_written) = (context.manager, transaction.open.has_written());
    if has_written {
        may_write(&manager.groups)?;
    }
    drop(session.begin());
    transaction.info.record_commit(transaction.open.created_collections());
    transaction.open.commit(context.operation, deadline).await?;
    manager.checkouts.transactions.committed.fetch_add(1, Ordering::Relaxed);
    manager.counters.session_records.fetch_add(u64::from(has_written), Ordering::Relaxed);
    // If the commit timed out, its outcome is unknown. A retried `commitTransaction` then waits for
    // the outcome and looks it up.
    if !deadline.has_expired() {
        session.note_committed();
        session.resolve();
    }
    Ok(())
}

/// Handles a commit request for a transaction that is no longer open. Succeeds if the transaction
/// has already committed, and otherwise returns `error`.
async fn committed_before(
    context: &SessionContext<'_>,
    session: &CheckedOutSession<'_>,
    name: SessionTxnId,
    error: CommandError,
) -> Result<()> {
    if error.code() == Code::TransactionCommitted {
        return Ok(());
    }
    // Confirm leadership before reporting that the transaction did not commit. A stale primary may
    // not know of the commit, and the client would then run the transaction twice.
    if session.prior_outcome().is_none()
        && let Some(set) = context.manager.groups.replica_set()
    {
        context.concerns.deadline().wait(set.read_barrier()).await.ok_or_else(timed_out)??;
        if matches!(outcome(context, session, name)?, SessionTxnOutcome::Committed) {
            return Ok(());
        }
    }
    Err(error)
}

pub async fn abort(context: &SessionContext<'_>) -> Result<()> {
    let name = transaction_id(context)?;
    let session = check_out(context, name, context.concerns.deadline()).await?;
    find(context, &session, name).map(drop)
}

/// Rejects databases that transactions cannot access.
pub fn check_database(database: &str) -> Result<()> {
    if !["config", "local"].contains(&database) {
        return Ok(());
    }
    let message = format!("Cannot run command against the '{database}' database in a transaction.");
    Err(CommandError::new(Code::OperationNotSupportedInTransaction, message))
}

/// Rejects collections that transactions cannot read.
pub fn check_read(database: &str, collection: &str) -> Result<()> {
    if !["system.views", "system.profile"].contains(&collection) {
        return Ok(());
    }
    let message = format!(
        "Cannot run command against the '{database}.{collection}' collection in a transaction."
    );
    Err(CommandError::new(Code::OperationNotSupportedInTransaction, message))
}

/// Rejects collections that transactions cannot write to.
pub fn check_written(command: &str, database: &str, collection: &str) -> Result<()> {
    if !collection.starts_with("system.") {
        return Ok(());
    }
    let code = if command == "findAndModify" { 50781 } else { 50791 };
    let message =
        format!("Cannot write to system collection {database}.{collection} within a transaction.");
    Err(CommandError::location(code, message))
}

/// Maps the error that aborts a transaction. An overload error becomes `WriteConflict`, so that the
/// client restarts the transaction instead of resending the statement.
pub fn abort_error(error: CommandError) -> CommandError {
    match error.code() {
        Code::IngressRequestRateLimitExceeded => {
            CommandError::new(Code::WriteConflict, error.message())
        }
        _ => error,
    }
}

/// Returns the error for a transaction that expires while a command is running.
pub fn lifetime_exceeded() -> CommandError {
    CommandError::new(
        Code::TransactionExceededLifetimeLimitSeconds,
        "operation was interrupted: the transaction exceeded transactionLifetimeLimitSeconds",
    )
}

fn committed(number: i64) -> CommandError {
    let message = format!("Transaction with {{ txnNumber: {number} }} has been committed.");
    CommandError::new(Code::TransactionCommitted, message)
}

fn aborted(number: i64) -> CommandError {
    let message = format!("Transaction with {{ txnNumber: {number} }} has been aborted.");
    CommandError::new(Code::NoSuchTransaction, message)
}

fn unknown(number: i64, active: Option<i64>) -> CommandError {
    let active = active.unwrap_or(-1);
    CommandError::new(
        Code::NoSuchTransaction,
        format!(
            "Given transaction number {number} does not match any in-progress transactions. The active \
             transaction number is {active}"
        ),
    )
}

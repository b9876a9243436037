//! Transactions: commands of a session that take effect together or not at all.
//!
//! Owns how they belong together: the first begins the transaction, those behind it find it where the one
//! before has left it, and whatever fails ends it. What its statements read and write is the affair of
//! [`OpenTransaction`]; that of `commitTransaction` and `abortTransaction` is here.
//!
//! | a client asks for | and the transaction | is told |
//! |---|---|---|
//! | a statement, the commit or the end | is open | what comes of it |
//! | the commit | is committed | that it is, after as much waiting as it asks for |
//! | anything else | is committed | 256 |
//! | anything | has failed, took too long, was ended, is of another primary | 251, and to begin again |

use crate::SessionContext;
use crate::checkouts::{
    CheckedOutSession, NumberedUse, SessionTransaction, TransactionStatement, too_old,
};
use quire_bson::Timestamp;
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_execution::{CommitDeadline, OpenTransaction, SessionStatus};
use quire_groups::GroupRouter;
use quire_log::StateMachine;
use quire_memory::{MemoryCharge, MemoryUser};
use quire_request::lsid::session_key;
use quire_request::transaction_facts::TransactionFacts;
use std::sync::atomic::Ordering;

/// The transactions that may be open at once. Each keeps a state of the data, and what it has written.
const OPEN_MAX: u64 = 10_000;

/// By which a client knows a transaction.
type TransactionName = (SessionKey, i64);

fn name_of(context: &SessionContext<'_>) -> Result<TransactionName> {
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

/// Waits until no other command of the session runs.
async fn take<'a>(
    context: &SessionContext<'a>,
    (session, number): TransactionName,
    deadline: &CommitDeadline,
) -> Result<CheckedOutSession<'a>> {
    let manager = context.manager;
    let name = (session, number, NumberedUse::Transaction);
    manager.checkouts.take(&manager.groups.replicated().sequencer, name, deadline).await
}

/// Finds the transaction that a command is a statement of, or begins it. Until what is given is dropped no
/// other command of the session runs.
pub async fn join<'a>(context: &SessionContext<'a>) -> Result<TransactionStatement<'a>> {
    let name = name_of(context)?;
    let session = take(context, name, &CommitDeadline::endless()).await?;
    if context.generic.starts_transaction {
        context.group().sequencer.past_long_turns().await;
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
    (key, number): TransactionName,
) -> Result<SessionTransaction> {
    let manager = context.manager;
    let sequencer = &manager.groups.replicated().sequencer;
    let SessionStatus { epoch, header } = sequencer.session_status(&key)?;
    if let Some(newer) = header.as_ref().filter(|header| header.number > number) {
        let newer = (newer.number, newer.is_of_transaction());
        return Err(too_old(&key, (number, NumberedUse::Transaction), newer));
    }
    if session.newest() == Some(number) || header.is_some_and(|header| header.number == number) {
        return Err(CommandError::new(
            Code::ConflictingOperationInProgress,
            "Only servers in a sharded cluster can start a new transaction at the active transaction \
             number",
        ));
    }
    // A session has one thing open at a time.
    drop(session.take_transaction());
    let stats = &manager.checkouts.transactions;
    if stats.open.load(Ordering::Relaxed) >= OPEN_MAX {
        let message = format!("{OPEN_MAX} transactions are open; commit or abort some");
        return Err(CommandError::new(Code::IngressRequestRateLimitExceeded, message)
            .with_label("SystemOverloadedError")
            .with_label("RetryableError"));
    }
    let memory = MemoryCharge::new(&manager.memory, MemoryUser::Transactions);
    // Looked at first, so the view has all of it, and need not be asked how far it is.
    let is_of_now = context.concerns.snapshot().is_none();
    let through = is_of_now.then(|| manager.groups.replicated().documents.applied());
    let view = context.concerns.view(context.group())?;
    let open = OpenTransaction::begin(sequencer, (&view, through), (key, number), epoch, memory)?;
    session.begin_transaction();
    let now = manager.host.now_millis();
    let lifetime = i64::try_from(manager.parameters.transaction_lifetime().as_millis());
    let times = (now, now.saturating_add(lifetime.unwrap_or(i64::MAX)));
    let at = open.read_at();
    let read_at = Timestamp { time: at.seconds(), increment: at.increment() };
    let facts = TransactionFacts::new(context.generic.read_concern.clone(), read_at, times);
    let transaction = SessionTransaction::new((number, open), facts, context.client, stats);
    context.operation.figures.belongs_to(&transaction.facts);
    Ok(transaction)
}

fn find(
    context: &SessionContext<'_>,
    session: &CheckedOutSession<'_>,
    name: TransactionName,
) -> Result<Box<SessionTransaction>> {
    match session.take_transaction() {
        Some(mut open)
            if open.number == name.1 && !open.is_over(context.manager.host.now_millis()) =>
        {
            open.client = context.client.clone();
            context.operation.figures.belongs_to(&open.facts);
            Ok(open)
        }
        // Whoever names a number that there is not yet says nothing about the one that is open.
        Some(open) if open.number != name.1 => {
            let active = open.number;
            session.keep(open);
            Err(unknown(name.1, Some(active)))
        }
        Some(_) => Err(aborted(name.1)),
        None => match fate(context, session, name)? {
            TransactionFate::Committed => Err(committed(name.1)),
            TransactionFate::Aborted => Err(aborted(name.1)),
            TransactionFate::Unknown(active) => Err(unknown(name.1, active)),
        },
    }
}

/// What became of a transaction that is not open.
enum TransactionFate {
    Committed,
    Aborted,
    /// There was none here, and none has committed; the number that the session is at.
    Unknown(Option<i64>),
}

/// Looks for a commit here, and in what is recorded of the session: that tells of those on other members.
fn fate(
    context: &SessionContext<'_>,
    session: &CheckedOutSession<'_>,
    (key, number): TransactionName,
) -> Result<TransactionFate> {
    let header = context.group().sequencer.session_status(&key)?.header;
    let is_recorded =
        header.as_ref().is_some_and(|header| header.number == number && header.is_of_transaction());
    Ok(match session.fate() {
        Some(true) => TransactionFate::Committed,
        _ if is_recorded => TransactionFate::Committed,
        Some(false) => TransactionFate::Aborted,
        None => TransactionFate::Unknown(session.newest().max(header.map(|header| header.number))),
    })
}

/// Commits the transaction that the command names. One that is committed already is so again. `may_write` is
/// asked whether writes are let through now, as they were when its statements came.
pub async fn commit(
    context: &SessionContext<'_>,
    may_write: fn(&GroupRouter) -> Result<()>,
) -> Result<()> {
    let name = name_of(context)?;
    let deadline = context.concerns.deadline();
    let mut session = take(context, name, deadline).await?;
    let transaction = match find(context, &session, name) {
        Ok(transaction) => transaction,
        Err(error) => return committed_before(context, &session, name, error).await,
    };
    let (manager, has_written) = (context.manager, transaction.open.has_written());
    if has_written {
        may_write(&manager.groups)?;
    }
    drop(session.begin());
    transaction.facts.commits(transaction.open.made_collections());
    transaction.open.commit(context.operation, deadline).await?;
    manager.checkouts.transactions.committed.fetch_add(1, Ordering::Relaxed);
    manager.counters.session_records.fetch_add(u64::from(has_written), Ordering::Relaxed);
    // What is not committed in time has no fate yet: whoever asks again waits for it, and looks it up.
    if !deadline.is_over() {
        session.note_committed();
        session.settled();
    }
    Ok(())
}

/// Whether a transaction that is not open has committed; fails with the error that says why not.
async fn committed_before(
    context: &SessionContext<'_>,
    session: &CheckedOutSession<'_>,
    name: TransactionName,
    error: CommandError,
) -> Result<()> {
    if error.code() == Code::TransactionCommitted {
        return Ok(());
    }
    // Whoever takes himself for the primary and is not may never have heard of it. A client that is told so
    // does all of it again.
    if session.fate().is_none()
        && let Some(set) = context.manager.groups.replica_set()
    {
        set.read_barrier().await?;
        if matches!(fate(context, session, name)?, TransactionFate::Committed) {
            return Ok(());
        }
    }
    Err(error)
}

/// Gives a transaction up.
pub async fn abort(context: &SessionContext<'_>) -> Result<()> {
    let name = name_of(context)?;
    let session = take(context, name, context.concerns.deadline()).await?;
    find(context, &session, name).map(drop)
}

/// Refuses a database whose documents no transaction reads or writes.
pub fn check_database(database: &str) -> Result<()> {
    if !["config", "local"].contains(&database) {
        return Ok(());
    }
    let message = format!("Cannot run command against the '{database}' database in a transaction.");
    Err(CommandError::new(Code::OperationNotSupportedInTransaction, message))
}

/// Refuses a collection whose documents no transaction reads.
pub fn check_read(database: &str, collection: &str) -> Result<()> {
    if !["system.views", "system.profile"].contains(&collection) {
        return Ok(());
    }
    let message = format!(
        "Cannot run command against the '{database}.{collection}' collection in a transaction."
    );
    Err(CommandError::new(Code::OperationNotSupportedInTransaction, message))
}

/// Refuses a collection to which no transaction writes.
pub fn check_written(command: &str, database: &str, collection: &str) -> Result<()> {
    if !collection.starts_with("system.") {
        return Ok(());
    }
    let code = if command == "findAndModify" { 50781 } else { 50791 };
    let message =
        format!("Cannot write to system collection {database}.{collection} within a transaction.");
    Err(CommandError::location(code, message))
}

/// The error of a statement, with which its transaction is over. Whoever is refused because there is too much
/// to do is told to send the same again; a statement would not find its transaction any more, so its client is
/// told to begin that again.
pub fn ended_by(error: CommandError) -> CommandError {
    match error.code() {
        Code::IngressRequestRateLimitExceeded => {
            CommandError::new(Code::WriteConflict, error.message())
        }
        _ => error,
    }
}

/// The error for a transaction whose time is up while a command of it runs.
pub fn lived_too_long() -> CommandError {
    CommandError::new(
        Code::TransactionExceededLifetimeLimitSeconds,
        "operation was interrupted: the transaction took longer than transactionLifetimeLimitSeconds allows",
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

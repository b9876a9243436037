//! Output of the `currentOp` command and the `$currentOp` stage: running operations, idle
//! connections, cursors and sessions.

use quire_bson::{DateTime, DocBuf, DocBuilder, RawDoc, RawValue, Timestamp};
use quire_documents::SessionKey;
use quire_errors::{CommandError, Result};
use quire_privileges::{AccessTarget, PrivilegeAction};
use quire_query::interruption::checkpoint;
use quire_request::arguments::integer;
use quire_request::client::Client;
use quire_request::lsid::lsid_of;
use quire_request::operations::{Operation, RETAINED_BODY_BYTES};
use quire_request::redaction;
use quire_request::transaction_info::TransactionInfo;
use quire_security::access_control::is_owner;
use quire_server_state::Context;
use quire_telemetry::operation_report::operation_kind;
use quire_transactions::cursors::{CursorUse, IdleCursor};
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Maximum size of a command shown with `truncateOps`.
const SHORT_BYTES_MAX: usize = 1_000;

/// The options of `$currentOp`. Sharding options are accepted and ignored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CurrentOpFilter {
    pub idle_connections: bool,
    pub idle_cursors: bool,
    pub truncate: bool,
    /// `allUsers`: include other users' operations.
    pub all_users: bool,
    /// `idleSessions: false`: omit open transactions that are not running a command.
    pub without_idle_sessions: bool,
}

impl CurrentOpFilter {
    pub fn parse(spec: RawValue<'_>) -> Result<CurrentOpFilter> {
        let RawValue::Document(spec) = spec else {
            return Err(CommandError::failed_to_parse(format!(
                "$currentOp options must be specified in an object, but found: {}",
                spec.type_name()
            )));
        };
        let mut options = CurrentOpFilter::default();
        for element in spec {
            let name = element.key();
            let known = ["localOps", "backtrace", "targetAllNodes"];
            let flag = match (name, element.value()) {
                ("targetAllNodes", RawValue::Boolean(true)) => {
                    let message =
                        "$currentOp supports targetAllNodes parameter only for sharded clusters";
                    return Err(CommandError::failed_to_parse(message));
                }
                (name, RawValue::Boolean(flag)) if EFFECTIVE_OPTIONS.contains(&name) => flag,
                (name, RawValue::Boolean(flag)) if known.contains(&name) => flag,
                (name, wrong) if known.contains(&name) || EFFECTIVE_OPTIONS.contains(&name) => {
                    return Err(CommandError::failed_to_parse(format!(
                        "The '{name}' parameter of the $currentOp stage must be a boolean value, \
                         but found: {}",
                        wrong.type_name()
                    )));
                }
                (unknown, _) => {
                    return Err(CommandError::failed_to_parse(format!(
                        "Unrecognized option '{unknown}' in $currentOp stage."
                    )));
                }
            };
            match name {
                "idleConnections" => options.idle_connections = flag,
                "idleCursors" => options.idle_cursors = flag,
                "truncateOps" => options.truncate = flag,
                "allUsers" => options.all_users = flag,
                "idleSessions" => options.without_idle_sessions = !flag,
                _ => {}
            }
        }
        Ok(options)
    }
}

const EFFECTIVE_OPTIONS: [&str; 5] =
    ["allUsers", "idleConnections", "idleCursors", "idleSessions", "truncateOps"];

/// Returns a document for each running operation and, as requested, each idle connection, cursor
/// and transaction.
pub fn documents(context: &Context<'_>, options: CurrentOpFilter) -> Result<Vec<DocBuf>> {
    if options.all_users {
        context.require(AccessTarget::Cluster, &[PrivilegeAction::Inprog])?;
    }
    let bytes_max = if options.truncate { SHORT_BYTES_MAX } else { RETAINED_BODY_BYTES };
    let is_shown = |owner: Option<[u8; 32]>| {
        options.all_users || is_owner(context.server.security(), context.client, owner)
    };

    let mut documents = Vec::new();
    let mut operations = context.server.operations().list();
    operations.retain(|operation| is_shown(operation.client.login.digest()));
    for operation in &operations {
        checkpoint()?;
        documents.push(describe(context, operation, bytes_max));
    }

    if options.idle_connections {
        let active: HashSet<i64> = operations.iter().map(|operation| operation.client.id).collect();
        for client in context.server.host().clients() {
            checkpoint()?;
            if !active.contains(&client.id) && is_shown(client.login.digest()) {
                documents.push(describe_idle_connection(context, &client));
            }
        }
    }

    if options.idle_cursors {
        for cursor in context.server.cursors().idle().filter(|cursor| is_shown(cursor.owner)) {
            checkpoint()?;
            documents.push(describe_idle(context, &cursor, bytes_max));
        }
    }

    if !options.without_idle_sessions {
        for transaction in idle_transactions(context) {
            checkpoint()?;
            if is_shown(Some(transaction.session.user)) {
                documents.push(describe_transaction(context, &transaction));
            }
        }
    }
    Ok(documents)
}

/// An open transaction that is not running a command.
struct IdleTransaction {
    session: SessionKey,
    number: i64,
    info: Arc<TransactionInfo>,
    client: Arc<Client>,
}

fn idle_transactions(context: &Context<'_>) -> Vec<IdleTransaction> {
    let mut idle = Vec::new();
    context.server.transactions().checkouts().for_each_transaction(|session, transaction| {
        idle.push(IdleTransaction {
            session: *session,
            number: transaction.number,
            info: transaction.info.clone(),
            client: transaction.client.clone(),
        });
    });
    idle
}

fn describe(context: &Context<'_>, operation: &Operation, bytes_max: usize) -> DocBuf {
    let running = operation.started.elapsed();
    let micros = micros(running);
    let mut b = DocBuilder::new();
    b.append_str("type", "op");
    b.append_str("host", &context.server.info().address());
    b.append_str("desc", &operation.client.name());
    append_client(&mut b, &operation.client);
    b.append_bool("active", true);
    b.append_str("currentOpTime", &time_text(context.server.now_millis()));
    if let Some(user) = operation.client.login.current() {
        b.append_array("effectiveUsers", |list| {
            list.push_with(|b| user.name.append(b));
        });
    }
    b.append_bool("threaded", true);
    b.append_i32("opid", operation.id);
    if let Some(lsid) = &operation.lsid {
        b.append_doc("lsid", lsid.as_raw());
    }
    if let Some(number) = operation.body.as_raw().get("txnNumber").and_then(integer) {
        let is_retryable = operation.body.as_raw().get("autocommit").is_none();
        b.append_with("transaction", |b| match operation.stats.transaction.get() {
            Some(info) => append_transaction(b, number, info, running),
            // For a retryable write, or a transaction whose session is not checked out yet, only
            // the request's transaction parameters are known.
            None => append_parameters(b, number, is_retryable, None),
        });
    }
    b.append_i64("secs_running", micros / 1_000_000);
    b.append_i64("microsecs_running", micros);
    b.append_str("op", operation_kind(operation));
    b.append_str("ns", &operation.namespace);
    b.append_bool("redacted", false);
    append_command(&mut b, "command", operation.body.as_raw(), bytes_max);
    if let Some(plan) = operation.stats.plan.lock().as_deref() {
        b.append_str("planSummary", plan);
    }
    b.append_i32("numYields", 0);
    let to_i64 = |bytes: usize| i64::try_from(bytes).unwrap_or(i64::MAX);
    b.append_i64("inUseTrackedMemBytes", to_i64(operation.account.bytes()));
    b.append_i64("peakTrackedMemBytes", to_i64(operation.account.peak_bytes()));
    if operation.is_stopped() {
        b.append_bool("killPending", true);
    }
    let cursor = operation.stats.cursor.load(Ordering::Relaxed);
    if cursor != 0 {
        b.append_with("cursor", |b| {
            b.append_i64("cursorId", cursor);
            if let Some(command) = operation.stats.originating.get() {
                append_command(b, "originatingCommand", command.as_raw(), bytes_max);
            }
        });
    }
    append_no_locks(&mut b);
    b.finish()
}

fn describe_idle_connection(context: &Context<'_>, client: &Client) -> DocBuf {
    let mut b = DocBuilder::new();
    b.append_str("type", "op");
    b.append_str("host", &context.server.info().address());
    b.append_str("desc", &client.name());
    append_client(&mut b, client);
    b.append_bool("active", false);
    b.append_str("currentOpTime", &time_text(context.server.now_millis()));
    b.finish()
}

fn describe_idle(context: &Context<'_>, cursor: &IdleCursor, bytes_max: usize) -> DocBuf {
    let mut b = DocBuilder::new();
    b.append_str("type", "idleCursor");
    b.append_str("host", &context.server.info().address());
    b.append_str("ns", &cursor.namespace);
    if let Some(lsid) = &cursor.lsid {
        b.append_doc("lsid", lsid.as_raw());
    }
    if !cursor.plan_summary.is_empty() {
        b.append_str("planSummary", &cursor.plan_summary);
    }
    b.append_with("cursor", |b| {
        let CursorUse { opened_millis, last_millis, batches, documents } = cursor.usage;
        b.append_i64("cursorId", cursor.id);
        b.append("createdDate", RawValue::DateTime(opened_millis));
        b.append("lastAccessDate", RawValue::DateTime(last_millis));
        b.append_i64("nDocsReturned", i64::try_from(documents).unwrap_or(i64::MAX));
        b.append_i64("nBatchesReturned", batches);
        b.append_bool("noCursorTimeout", cursor.no_timeout);
        b.append_bool("tailable", cursor.tailable);
        b.append_bool("awaitData", cursor.await_data);
        append_command(b, "originatingCommand", cursor.originating.as_raw(), bytes_max);
    });
    b.finish()
}

fn describe_transaction(context: &Context<'_>, transaction: &IdleTransaction) -> DocBuf {
    let mut b = DocBuilder::new();
    b.append_str("type", "idleSession");
    b.append_str("host", &context.server.info().address());
    b.append_str("desc", "inactive transaction");
    append_client(&mut b, &transaction.client);
    b.append_bool("active", false);
    b.append_bson("lsid", &lsid_of(&transaction.session));
    b.append_with("transaction", |b| {
        append_transaction(b, transaction.number, &transaction.info, Duration::ZERO);
    });
    append_no_locks(&mut b);
    b.finish()
}

fn append_client(b: &mut DocBuilder, client: &Client) {
    b.append_i64("connectionId", client.id);
    b.append_str("client", &client.remote_text());
    if let Some(name) = client.app_name() {
        b.append_str("appName", name);
    }
    if let Some(metadata) = client.metadata() {
        b.append_doc("clientMetadata", metadata);
    }
}

/// Appends a transaction's parameters and timing. `running` is the elapsed time of its current
/// command.
fn append_transaction(b: &mut DocBuilder, number: i64, info: &TransactionInfo, running: Duration) {
    let read_concern = info.read_concern.as_ref().map(DocBuf::as_raw);
    append_parameters(b, number, false, read_concern);
    let Timestamp { time, increment } = info.read_at;
    let open = micros(info.open());
    // Cap the active time at the transaction's age, since the command may have waited before it
    // started the transaction.
    let active = micros(info.active().saturating_add(running)).min(open);
    b.append("readTimestamp", RawValue::Timestamp { time, increment });
    b.append_str("startWallClockTime", &time_text(info.started_millis));
    b.append_i64("timeOpenMicros", open);
    b.append_i64("timeActiveMicros", active);
    b.append_i64("timeInactiveMicros", open.saturating_sub(active));
    b.append_str("expiryTime", &time_text(info.ends_millis));
}

fn append_parameters(
    b: &mut DocBuilder,
    number: i64,
    is_retryable: bool,
    read_concern: Option<RawDoc<'_>>,
) {
    b.append_with("parameters", |b| {
        b.append_i64("txnNumber", number);
        if !is_retryable {
            b.append_bool("autocommit", false);
        }
        if let Some(read_concern) = read_concern {
            b.append_doc("readConcern", read_concern);
        }
    });
}

/// Appends empty lock fields: Quire has no lock manager.
fn append_no_locks(b: &mut DocBuilder) {
    for name in ["locks", "lockStats"] {
        b.append_with(name, |_| ());
    }
    b.append_bool("waitingForLock", false);
    b.append_bool("waitingForFlowControl", false);
}

fn append_command(b: &mut DocBuilder, name: &str, body: RawDoc<'_>, bytes_max: usize) {
    b.append_bson(name, &redaction::command(body, bytes_max).into());
}

fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}

fn time_text(millis: i64) -> String {
    DateTime::from_millis(millis).try_to_rfc3339_string().unwrap_or_default()
}

//! The request lifecycle: command lookup, generic arguments, operation registration, checks,
//! execution, metrics, slow query logging and the reply.

use crate::execute::execute;
use crate::trailer::Trailer;
use crate::{collection_uuid, fault_injection, member_state, query_stats};
use quire_bson::{RawDoc, RawValue};
use quire_commands::administration::default_read_limit;
use quire_commands::legacy;
use quire_compat::{emulated_version, stable_api};
use quire_errors::{Code, CommandError, Result};
use quire_execution::COLLECTION_SCAN;
use quire_execution::wait::{Either, race};
use quire_failpoints::{CommandOutcome, FailCommand};
use quire_privileges::EXTERNAL;
use quire_protocol::Request;
use quire_replset::read_preference::{ReadPreference, ReadPreferenceMode};
use quire_request::client::Client;
use quire_request::command::{
    Admission, CommandProperties, DatabaseScope, LatencyClass, OperationClass,
};
use quire_request::generic_arguments::GenericArguments;
use quire_request::lsid::session_key;
use quire_request::namespaces::reported_namespace;
use quire_request::operations;
use quire_request::operations::Operation;
use quire_request::redaction::abbreviate;
use quire_request::reply::{FinishedReply, Reply};
use quire_request::reply_memory::ReplyMemory;
use quire_request::step_priority::{ordinary_step, step_has_priority};
use quire_security::access_control::tenant_of;
use quire_security::access_control::{adopt_session, authorize, impersonate};
use quire_security::audit::{AuditContext, AuditedCommand};
use quire_server_state::{Command, Context, Handler, Server, profiler};
use quire_telemetry::operation_report::FinishedCommand;
use quire_telemetry::top::CollectionScan;
use quire_transactions::concerns::Concerns;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

/// The slow query log and the profiler show this much of an error message, which can be as large as a result.
const REPORTED_MESSAGE_BYTES_MAX: usize = 4 << 10;

pub enum Response {
    Answer(FinishedReply),
    /// Close the connection without a reply.
    HangUp,
}

/// Runs one request to completion. Dropping the future cancels the command, and writes its audit events.
///
/// After [`Client::request_hang_up`], one poll makes the command release its locks and leave all shared queues.
pub async fn run(server: &Arc<Server>, client: &Arc<Client>, request: &Request) -> Response {
    let security = server.security();
    if !is_monitoring(request) {
        let tenant = || tenant_of(security, client, request.database());
        security.wait_for_audit_capacity(client, tenant).await;
    }

    let response = match respond(server, client, request).await {
        Ok(response) => response,
        Err(error) => {
            server.counters().failed(&error);
            legacy::record_rejection(server, client, &error);
            Response::Answer(Trailer::bare(server).end(Err(error)))
        }
    };

    security.wait_for_audit_events(client).await;
    response
}

/// Returns whether this is a request with which drivers monitor the server. Those are never audited.
fn is_monitoring(request: &Request) -> bool {
    matches!(request.command_name(), "hello" | "isMaster" | "ismaster")
        && request.body().get("speculativeAuthenticate").is_none()
}

/// Runs a request. Returns `Err` only if it fails before being registered as an operation.
async fn respond(
    server: &Arc<Server>,
    client: &Arc<Client>,
    request: &Request,
) -> Result<Response> {
    let name = request.command_name();
    let version = server.info().emulated_version;
    let is_offered =
        |command: &&Command| command.properties.is_offered(version, server.parameters());
    let found = server.commands().find(name).filter(is_offered);
    let _slot = match found.map(|command| command.properties.admission) {
        Some(Admission::Always | Admission::Ahead) => server.ingress().exempt(server.parameters()),
        Some(Admission::Ordinary) | None => server.ingress().admit(server.parameters(), client)?,
    };
    let Command { properties: command, run } = found.ok_or_else(|| unknown(name))?;
    check_target(command, request)?;
    let mut generic = GenericArguments::read(request.body())?;
    if generic.wants_help {
        return Ok(Response::Answer(Trailer::bare(server).end(Ok(help(command)))));
    }
    let _impersonation = impersonate(server.security(), client, request.body())?;
    adopt_session(server.security(), client, &mut generic)?;
    if request.secondary_ok() && request.body().get("$readPreference").is_none() {
        generic.read_preference = ReadPreference { mode: ReadPreferenceMode::SecondaryPreferred };
    }
    let new = new_operation(server, client, command, request, &generic);
    client.note_tenant(new.tenant);
    let running = server.operations().begin(new);
    let operation = &running.operation;
    let injected = match server.failpoints().fail_command.is_on() {
        true => Box::pin(fault_injection::before_command(server, client, command, operation)).await,
        false => None,
    };
    let injected = injected.as_deref();
    let checks = || admit(server, command, request, &generic, operation, injected);
    let (concerns, rejection) = match operation.compute(checks) {
        Ok(concerns) => (concerns, None),
        Err(error) => (Concerns::default(), Some(error)),
    };

    let audited = AuditedCommand::begin(&AuditContext {
        security: server.security(),
        client,
        command,
        request,
        generic: &generic,
        operation,
    });
    let query_record = OnceLock::new();
    let context = Context {
        server,
        client,
        request,
        generic: &generic,
        concerns: &concerns,
        operation,
        transaction: None,
        injected,
        audited: audited.as_ref(),
        query_record: &query_record,
        scripts: OnceLock::new(),
    };

    let outcome = match rejection {
        None => {
            count(server, command.class);
            query_stats::begin(&context);

            // A script's worker process must end with the execution.
            let context = Context { scripts: OnceLock::new(), ..context };
            let mut execution = pin!(execute_until_hang_up(*run, &context));
            poll_fn(|cx| {
                operation.poll(|| {
                    AuditedCommand::observe(audited.as_ref(), || execution.as_mut().poll(cx))
                })
            })
            .await
        }
        Some(error) => Err(error),
    };
    if operation.wrote() {
        client.note_written();
    }
    if let Some(audited) = &audited {
        audited.note_outcome(outcome.as_ref());
    }

    // An error can be as large as a result, so the finished reply is what counts against the budget.
    let trailer = Trailer::new(&context, command);
    let mut error = outcome.as_ref().err().map(reported_error);
    let mut answer = trailer.end(outcome);
    if let Err(refusal) = reserve_reply(server, operation, &mut answer) {
        // An error would claim that a write has failed. A closed connection leaves its outcome unknown.
        if operation.is_write {
            operation.hang_up();
        }
        answer = trailer.end(Err(refusal.clone()));
        error = Some(refusal);
    }

    legacy::record_outcome(server, client, command, answer.body.as_raw());
    let (took, reply_bytes) = (operation.duration(), answer.body.as_bytes().len());
    let finished = FinishedCommand { command, took, error: error.as_ref(), reply_bytes };
    count_finished(&context, &finished);

    // The execution has released what other tenants were waiting for, so the rest deserves no priority.
    if step_has_priority() {
        operation.give_up_priority();
        ordinary_step(client).await;
    }
    if let Some(audited) = &audited {
        audited.write_events();
    }
    query_stats::end(&context, &finished);
    race(profiler::note(&context, &finished), client.hang_up_requested()).await;
    Ok(if operation.hangs_up() { Response::HangUp } else { Response::Answer(answer) })
}

/// Executes a command, unless its connection starts to close.
async fn execute_until_hang_up(run: Handler, context: &Context<'_>) -> Result<Reply> {
    let execution = pin!(execute(run, context));
    match race(context.client.hang_up_requested(), execution).await {
        Either::First(()) => {
            context.operation.check()?;
            Err(CommandError::new(Code::ClientDisconnect, "client disconnected"))
        }
        Either::Second(outcome) => outcome,
    }
}

/// Returns a small copy of an error, so that a finished command keeps little more than its reply.
fn reported_error(error: &CommandError) -> CommandError {
    CommandError::new(error.code(), abbreviate(error.message(), REPORTED_MESSAGE_BYTES_MAX))
}

/// Returns whether a request is a write that gets no reply (`w: 0`). A disconnect must not cancel it, because
/// its client has no reason to wait.
pub fn is_unacknowledged_write(server: &Server, request: &Request) -> bool {
    let is_write = |command: &Command| command.properties.data_use.is_write(request.body());
    request.more_to_come() && server.commands().find(request.command_name()).is_some_and(is_write)
}

/// Counts a reply's size against the server's memory budget.
fn reserve_reply(server: &Server, operation: &Operation, reply: &mut FinishedReply) -> Result<()> {
    let bytes = reply.body.as_bytes().len();
    let budget = &server.workspace().memory;
    operation.tenant.enter(|| reply.memory.account(bytes, budget, operation.is_write))?;

    // Until it is sent, a large reply counts for its connection, and for no more than it has reserved.
    if reply.memory.is_reserved() {
        operation.client.memory.enter(|| reply.body.reallocate_exactly());
    }
    Ok(())
}

/// Rejects the writes of a tenant that does not read its replies. Once a write has run, its reply
/// is kept even beyond the budget.
fn check_reply_backlog(server: &Server, operation: &Operation) -> Result<()> {
    let budget = &server.workspace().memory;
    let may_be_rejected = operation.is_write && operation.command.admission == Admission::Ordinary;
    if may_be_rejected && budget.has_reply_backlog(operation.tenant) {
        return Err(ReplyMemory::limit_error(budget).into());
    }
    Ok(())
}

/// Returns the reply for `help: true`.
fn help(command: &CommandProperties) -> Reply {
    Reply::with(|reply| {
        reply.append_str("help", &format!("help for: {} {}", command.name, command.help));
    })
}

fn unknown(name: &str) -> CommandError {
    CommandError::new(Code::CommandNotFound, format!("no such command: '{name}'"))
}

/// Rejects a command sent to a database where it cannot run.
fn check_target(command: &CommandProperties, request: &Request) -> Result<()> {
    let database = request.database();
    if command.scope == DatabaseScope::Admin && database != "admin" {
        return Err(CommandError::new(
            Code::Unauthorized,
            format!("{} may only be run against the admin database.", command.name),
        ));
    }
    if database == EXTERNAL {
        // `$external` holds only users and is not a valid database name otherwise.
        return Ok(());
    }
    quire_documents::check_database(database)
        .map_err(|error| CommandError::invalid_namespace(error.to_string()))
}

fn new_operation(
    server: &Server,
    client: &Arc<Client>,
    command: &'static CommandProperties,
    request: &Request,
    generic: &GenericArguments,
) -> Operation {
    let (body, pool) = (request.body(), server.compute_pool().clone());
    let mut new = Operation::new(pool, client.clone(), command, operations::retained_body(body));
    new.is_write = command.data_use.is_write(body);
    new.survives_disconnect = new.is_write && request.more_to_come();
    new.namespace = namespace_of(command, request.database(), body);
    new.tenant = tenant_of(server.security(), client, request.database());
    new.memory = Some(server.workspace().memory.clone());
    new.lsid = generic.lsid.clone();
    new.started_millis = server.now_millis();
    new
}

/// Runs the checks common to all commands and returns the request's read and write concern.
fn admit(
    server: &Server,
    command: &CommandProperties,
    request: &Request,
    generic: &GenericArguments,
    operation: &Operation,
    injected: Option<&FailCommand>,
) -> Result<Concerns> {
    match injected.map(|injected| &injected.outcome) {
        None | Some(CommandOutcome::Run | CommandOutcome::WriteConcernError(_)) => {}
        Some(CommandOutcome::Fail(error)) => {
            // An error injected by `failCommand` also ends a stream of `hello` replies.
            operation.client.note_streamed(None);
            return Err(error.clone());
        }
        Some(CommandOutcome::CloseConnection) => {
            operation.hang_up();
            return Err(hung_up());
        }
    }
    server.operations().suspensions.check_stalls(operation)?;
    authorize(server.security(), operation, request)?;
    check_reply_backlog(server, operation)?;
    let (database, body) = (request.database(), request.body());
    emulated_version::arguments::check(server.info().emulated_version, command.name, request)?;
    stable_api::check(server.parameters(), command.name, &command.api, &generic.api, body)?;
    let now = operation.started_millis;
    server.counters().api_usage.note(&operation.client, &generic.api, now);
    member_state::check((server, &operation.client), command, generic, database, body)?;
    collection_uuid::check(server, command, generic.collection_uuid, operation)?;
    let is_local = member_state::is_local_only(server, command, database);
    if is_local {
        operation.survive_step_down();
    }
    // Writes to the `local` database are not replicated, so they have no write concern to wait for.
    let concerns = Concerns::read(
        server.transactions(),
        command,
        body,
        generic,
        operation.is_write && !is_local,
    )?;
    if let Some(lsid) = &generic.lsid {
        let key = session_key(lsid.as_raw())?;
        server.sessions().touch(&key, now)?;
    }
    // For `getMore`, `maxTimeMS` bounds the wait for new documents, not the command.
    let limit = match generic.max_time_millis {
        _ if command.class == OperationClass::GetMore => None,
        None if command.data_use.latency() == LatencyClass::Reads => default_read_limit(server)?,
        _ => generic.time_limit(),
    };
    if let Some(limit) = limit {
        // Time already spent blocked by a fail point counts towards `maxTimeMS`.
        let limit = limit.saturating_sub(operation.started.elapsed());
        server.limit(operation, limit);
    }
    server.inject_refused_allocation(operation);
    operation.check()?;
    Ok(concerns)
}

/// Returns the error that is logged when a fail point closes the connection.
fn hung_up() -> CommandError {
    CommandError::location(50985, "Failing command via 'failCommand' failpoint")
}

/// Returns an operation's namespace for logs and `currentOp`.
fn namespace_of(command: &CommandProperties, database: &str, body: RawDoc<'_>) -> String {
    let target = match command.class {
        // The first field of `getMore` is the cursor id.
        OperationClass::GetMore => body.get("collection"),
        // `bulkWrite` names a collection per operation, so report its cursor's namespace instead.
        OperationClass::BulkWrite => Some(RawValue::String("$cmd.bulkWrite")),
        _ if command.scope == DatabaseScope::Collection => {
            body.nth(0).map(|element| element.value())
        }
        _ => None,
    };
    match target {
        Some(RawValue::String(collection)) => reported_namespace(database, collection),
        _ => [database, ".$cmd"].concat(),
    }
}

fn count(server: &Server, class: OperationClass) {
    let counters = server.counters();
    let counter = match class {
        // Write commands update `opcounters` themselves, once per statement.
        OperationClass::Insert
        | OperationClass::Update
        | OperationClass::Delete
        | OperationClass::BulkWrite => return,
        OperationClass::Query => &counters.query,
        OperationClass::GetMore => &counters.getmore,
        OperationClass::Command => &counters.command,
    };
    counter.fetch_add(1, Ordering::Relaxed);
}

/// Returns the kind of collection scan that a command started. A `getMore` is not a new scan.
fn scan_of(context: &Context<'_>, command: &CommandProperties) -> CollectionScan {
    let plan = context.operation.stats.plan.lock();
    let is_scan = plan.as_deref() == Some(COLLECTION_SCAN);
    if !is_scan || command.class == OperationClass::GetMore {
        return CollectionScan::None;
    }
    match context.body().get("tailable") {
        Some(RawValue::Boolean(true)) => CollectionScan::Tailing,
        _ => CollectionScan::Once,
    }
}

/// Records a finished command in the metrics.
fn count_finished(context: &Context<'_>, finished: &FinishedCommand<'_>) {
    let FinishedCommand { command, took, error, .. } = *finished;
    let (counters, stats) = (context.server.counters(), &context.operation.stats);
    counters.finished(command, took, error);
    let examined = stats.keys_examined.load(Ordering::Relaxed);
    counters.keys_examined.fetch_add(examined, Ordering::Relaxed);
    let examined = stats.docs_examined.load(Ordering::Relaxed);
    counters.docs_examined.fetch_add(examined, Ordering::Relaxed);
    let is_denied = error.is_some_and(|error| error.code() == Code::Unauthorized);
    if command.scope == DatabaseScope::Collection && !is_denied {
        let scan = scan_of(context, command);
        counters.scanned(scan);
        counters.top.add(&context.operation.namespace, command, took, scan);
    }
}

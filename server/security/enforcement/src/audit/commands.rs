//! Audit events for commands.
//!
//! Each command declares its events with [`Audit`]. A change is also recorded if the command is
//! interrupted, because it may still take effect. Otherwise a client could avoid the audit log by
//! disconnecting or by setting a tiny `maxTimeMS`. The same holds for a command that fails after a write.
//!
//! The events for new indexes, and for created and dropped collections, follow what the command has proposed. A few others
//! compare the state before and after it, and record the request too if its change may still be pending.

use super::record::user_document;
use super::{AuditEvent, database_replacement, direct_auth_mutation, uninterrupted};
use crate::SecurityState;
use parking_lot::Mutex;
use quire_bson::{
    Binary, BinarySubtype, Bson, DocBuf, Document, RawDoc, RawValue, doc, shell_value,
};
use quire_documents::{Catalog, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::writes::ends_command;
use quire_execution::{CatalogRecorder, ProposedChanges};
use quire_protocol::Request;
use quire_replset::config::NewlyAdded;
use quire_request::client::Client;
use quire_request::command::{
    Audit, Authorization, CommandProperties, DataUse, DatabaseScope, OperationClass,
};
use quire_request::generic_arguments::GenericArguments;
use quire_request::namespaces::{namespace, reported_namespace};
use quire_request::operations::Operation;
use quire_request::redaction;
use quire_request::reply::{Reply, attached_write_concern_error};
use quire_request::step_priority::ordinary_step;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

const COMMAND_BYTES_MAX: usize = 50_000;

/// See [`AuditContext::copy`].
const DECODED_REQUEST_BYTES_MAX: usize = 256 << 10;
const DECODED_VALUE_BYTES_MAX: usize = 1 << 10;
const TEXT_BYTES_MAX: usize = 64 << 10;

/// More indexes than a collection can have. A command that names more has no effect.
const INDEX_EVENTS_MAX: usize = 256;

/// Arguments of user and role management commands that are copied to the audit record. Passwords
/// are excluded.
const AUDITED_FIELDS: &[&str] =
    &["customData", "roles", "privileges", "authenticationRestrictions"];

/// The parts of a running command that audit events describe.
#[derive(Clone, Copy)]
pub struct AuditContext<'a> {
    pub security: &'a SecurityState,
    pub client: &'a Client,
    /// The audited command, which differs from the operation's if it is nested.
    pub command: &'a CommandProperties,
    pub request: &'a Request,
    pub generic: &'a GenericArguments,
    pub operation: &'a Operation,
}

impl<'a> AuditContext<'a> {
    pub(super) fn target(&self) -> RawValue<'a> {
        self.request.body().nth(0).map_or(RawValue::Null, |first| first.value())
    }

    /// Copies an argument into an event. Events are written even if the memory limit has cancelled the command, so this
    /// must not expand a large value, as decoding and JSON's escape sequences do.
    fn copy(&self, value: RawValue<'_>) -> Bson {
        let is_small_request = self.request.message_bytes() <= DECODED_REQUEST_BYTES_MAX;
        let (RawValue::Document(nested) | RawValue::Array(nested)) = value else {
            return match value {
                RawValue::String(text) => truncated(text).into(),
                _ if is_small_request => value.to_bson(),
                _ => shell_value(value).into(),
            };
        };

        // Decoding keeps the last of duplicate fields, whereas the command may have used the first.
        let encoded = nested.as_bytes();
        if is_small_request || encoded.len() <= DECODED_VALUE_BYTES_MAX {
            let is_lossless = DocBuf::from(&nested.to_document()).as_bytes().len() == encoded.len();
            if is_lossless {
                return value.to_bson();
            }
        }
        Binary { subtype: BinarySubtype::Generic, bytes: encoded.to_vec() }.into()
    }

    /// Returns whether the command has passed authorisation, without which it cannot have started.
    fn is_authorized(&self) -> bool {
        !self.security.access.is_enforced()
            || matches!(self.command.authorization, Authorization::Anyone)
            || self.operation.rights.get().is_some()
    }

    /// Returns the full name of the command's collection, or its database if it names none.
    fn namespace(&self) -> String {
        let database = self.request.database();
        match self.target().as_str() {
            Some(collection) if self.command.scope == DatabaseScope::Collection => {
                reported_namespace(database, collection)
            }
            _ => database.to_owned(),
        }
    }

    /// Returns the documents of an argument, which is an array or an `OP_MSG` document sequence.
    fn documents(&self, name: &'a str) -> impl Iterator<Item = RawDoc<'a>> {
        let array = self.request.body().get(name).and_then(RawValue::as_array);
        let in_body = array.into_iter().flatten().filter_map(|item| item.value().as_document());
        in_body.chain(self.request.sequence(name).into_iter().flatten())
    }
}

fn truncated(text: &str) -> String {
    redaction::abbreviate(text, TEXT_BYTES_MAX)
}

/// A running command. Its audit events are written on drop, unless [`AuditedCommand::write_events`] has done so.
pub struct AuditedCommand<'a> {
    context: AuditContext<'a>,
    before: Box<BeforeCommand>,
    /// How the command has ended, or ends if it is dropped; `None` once the events have been written.
    ending: Mutex<Option<Ending>>,
    /// The command that is running within this one. It is kept here, so that cancelling the execution writes no events.
    nested: Mutex<Option<Arc<NestedCommand>>>,
}

struct NestedCommand {
    command: &'static CommandProperties,
    request: Arc<Request>,
    before: BeforeCommand,
}

/// State captured before a command runs, to work out what it changed.
#[derive(Debug)]
struct BeforeCommand {
    catalog_recorder: CatalogRecorder,
    /// The catalog before the command ran, saved only for commands that can replace whole
    /// databases.
    replaced: Option<Arc<Catalog>>,
    replica_set_config: Option<Document>,
    /// For `logout`, the users authenticated on the connection.
    users: Vec<Document>,
}

impl<'a> AuditedCommand<'a> {
    /// Starts auditing a command. Returns `None` if auditing is disabled.
    pub fn begin(context: &AuditContext<'a>) -> Option<AuditedCommand<'a>> {
        context.security.audit_log.as_ref()?;
        Some(AuditedCommand {
            context: *context,
            before: Box::new(BeforeCommand::capture(context)),
            ending: Mutex::new(Some(Ending::DISCONNECTED)),
            nested: Mutex::new(None),
        })
    }

    /// Runs one step of a command that may be audited, and observes its catalog changes.
    #[inline]
    pub fn observe<T>(audited: Option<&AuditedCommand<'_>>, step: impl FnOnce() -> T) -> T {
        match audited {
            Some(audited) => audited.before.catalog_recorder.record(step),
            None => step(),
        }
    }

    /// Runs a command within this one, and audits it separately.
    pub async fn run_nested(
        &self,
        command: &'static CommandProperties,
        request: Arc<Request>,
        execution: impl Future<Output = Result<Reply>>,
    ) -> Result<Reply> {
        let context = AuditContext { command, request: &request, ..self.context };
        let before = BeforeCommand::capture(&context);
        let nested = Arc::new(NestedCommand { command, request, before });
        *self.nested.lock() = Some(nested.clone());

        let mut execution = pin!(execution);
        let recorder = &nested.before.catalog_recorder;
        let outcome = poll_fn(|cx| recorder.record(|| execution.as_mut().poll(cx))).await;

        // If the outer command is interrupted meanwhile, it writes these events with its own.
        ordinary_step(self.context.client).await;
        self.write_nested_events(Ending::of(&self.context, outcome.as_ref()));
        outcome
    }

    /// Records how the command has ended, for the events that are written later.
    pub fn note_outcome(&self, outcome: Result<&Reply, &CommandError>) {
        *self.ending.lock() = Some(Ending::of(&self.context, outcome));
    }

    pub fn write_events(&self) {
        let Some(ending) = self.ending.lock().take() else { return };
        self.write_nested_events(ending);
        uninterrupted(|| self.before.record(&self.context, ending));
    }

    fn write_nested_events(&self, ending: Ending) {
        let Some(nested) = self.nested.lock().take() else { return };
        let NestedCommand { command, request, before } = &*nested;
        let context = AuditContext { command, request, ..self.context };
        uninterrupted(|| before.record(&context, ending));
    }
}

impl Drop for AuditedCommand<'_> {
    fn drop(&mut self) {
        self.write_events();
    }
}

#[derive(Clone, Copy)]
struct Ending {
    error: Option<Code>,
    /// Whether a change that the command has proposed may be applied later.
    may_be_pending: bool,
}

impl Ending {
    const DISCONNECTED: Ending =
        Ending { error: Some(Code::ClientDisconnect), may_be_pending: true };

    fn of(context: &AuditContext<'_>, outcome: Result<&Reply, &CommandError>) -> Ending {
        let is_unacknowledged = match outcome {
            Ok(reply) => reply.write_concern_error.is_some(),
            Err(error) => ends_command(error) || attached_write_concern_error(error).is_some(),
        };
        let is_interrupted = is_unacknowledged || context.operation.check().is_err();
        let may_be_pending = is_interrupted && context.is_authorized();
        Ending { error: outcome.err().map(CommandError::code), may_be_pending }
    }
}

impl BeforeCommand {
    fn capture(context: &AuditContext<'_>) -> BeforeCommand {
        let audit = context.command.audit;
        let users = if audit == Audit::Logout { users(context) } else { Vec::new() };
        let replica_set_config = replica_set_config(context);
        let replaced = (audit == Audit::ReplaceDatabases)
            .then(|| context.security.groups.of(context.request.database()).documents.catalog());

        let catalog_recorder = CatalogRecorder::default();
        BeforeCommand { catalog_recorder, replaced, replica_set_config, users }
    }

    fn record(&self, context: &AuditContext<'_>, ending: Ending) {
        let Ending { error, may_be_pending } = ending;
        let security = context.security;
        let is_denied = error == Some(Code::Unauthorized);
        let is_public = matches!(context.command.authorization, Authorization::Anyone);
        let is_allowed = error.is_none() && !is_public && security.parameters.audits_successes();
        if is_denied || is_allowed {
            let result = if is_denied { Code::Unauthorized.number() } else { 0 };
            let event = AuditEvent { kind: "authCheck", param: auth_check_param(context), result };
            security.audit(Some(context.client), event);
        }

        let records_failure = context.command.audit == Audit::Command && !is_denied;
        let proposed = self.catalog_recorder.take();
        let has_proposed = context.operation.wrote() || !proposed.is_empty();
        let may_have_changed = error.is_none() || may_be_pending || has_proposed;
        if records_failure || may_have_changed {
            let changes = self.changes(context, &proposed, ending).into_iter();
            let outcome = |own| error.map_or(own, Code::number);
            let events = changes.map(|event| AuditEvent { result: outcome(event.result), ..event });
            security.audit_all(Some(context.client), events);
        }
    }

    fn changes(
        &self,
        context: &AuditContext<'_>,
        proposed: &ProposedChanges,
        ending: Ending,
    ) -> Vec<AuditEvent> {
        let may_be_pending = ending.may_be_pending;
        let body = context.request.body();
        let database = context.request.database();
        let ns = &context.namespace();
        let one = |kind, param| vec![AuditEvent { kind, param, result: 0 }];

        match context.command.audit {
            Audit::None | Audit::Login => Vec::new(),
            Audit::Command => vec![command_event(context)],
            Audit::DocumentWrites => {
                [created(context, proposed), direct_auth_mutation::of_writes(context)].concat()
            }
            Audit::ApplyOps => direct_auth_mutation::of_apply_ops(context),
            Audit::MergeAuthCollections => direct_auth_mutation::of_merge(context),
            Audit::UserChange => vec![user_management_event(context, "user")],
            Audit::RoleChange => vec![user_management_event(context, "role")],
            Audit::ReplaceDatabases => {
                let mut events = self.replaced(context);
                events.extend(may_be_pending.then(|| command_event(context)));
                events
            }
            // Do not audit `create` if the collection already existed. In a transaction, the
            // creation is audited at commit.
            Audit::CreateCollection if proposed.created.is_empty() => Vec::new(),
            Audit::CreateCollection => {
                one("createCollection", with(doc! { "ns": ns }, context, &["viewOn", "pipeline"]))
            }
            Audit::CreateIndexes => {
                let mut events = created(context, proposed);
                let specs = proposed.indexes.iter().map(DocBuf::as_raw);
                events.extend(specs.map(|spec| created_index(ns, spec, context, ending)));
                events
            }
            Audit::DropCollection => {
                let result = match proposed.has_dropped {
                    true => 0,
                    false => Code::NamespaceNotFound.number(),
                };
                vec![AuditEvent { kind: "dropCollection", param: doc! { "ns": ns }, result }]
            }
            Audit::DropDatabase => one("dropDatabase", doc! { "ns": database }),
            Audit::DropIndexes => dropped_indexes(ns, body),
            Audit::RenameCollection => {
                let mut param = doc! { "old": context.copy(context.target()) };
                param.extend(body.get("to").map(|to| ("new".to_owned(), context.copy(to))));
                one("renameCollection", param)
            }
            Audit::ReplicaSetConfig => {
                let mut param = Document::new();
                let old =
                    self.replica_set_config.clone().map(|old| ("old".to_owned(), Bson::from(old)));
                param.extend(old);

                let new = match context.target() {
                    requested @ RawValue::Document(_) if may_be_pending => {
                        Some(context.copy(requested))
                    }
                    _ => replica_set_config(context).map(Bson::from),
                };
                param.extend(new.map(|new| ("new".to_owned(), new)));
                one("replSetReconfig", param)
            }
            Audit::ApplicationMessage => {
                one("applicationMessage", doc! { "msg": context.copy(context.target()) })
            }
            Audit::Logout if self.users == users(context) => Vec::new(),
            Audit::Logout => one(
                "logout",
                doc! {
                    "reason": "Logging out on user request",
                    "initialUsers": self.users.clone(),
                    "updatedUsers": users(context),
                },
            ),
            Audit::Shutdown => one("shutdown", Document::new()),
        }
    }

    fn replaced(&self, context: &AuditContext<'_>) -> Vec<AuditEvent> {
        let after = || context.security.groups.of(context.request.database()).documents.catalog();
        self.replaced
            .as_ref()
            .map_or_else(Vec::new, |before| database_replacement::changes(before, &after()))
    }
}

/// Returns events for collections created implicitly by a write, or by the transaction that the
/// command committed.
fn created(context: &AuditContext<'_>, proposed: &ProposedChanges) -> Vec<AuditEvent> {
    let transaction = context.operation.stats.transaction.get();
    let committed = transaction.map_or(&[][..], |summary| summary.created_collections());
    if !context.operation.is_write || proposed.created.is_empty() && committed.is_empty() {
        return Vec::new();
    }

    // This omits the temporary collection of `$out`.
    let created = written_collections(context, |namespace| proposed.created.contains(namespace));
    created
        .iter()
        .chain(committed)
        .map(|namespace| AuditEvent {
            kind: "createCollection",
            param: doc! { "ns": namespace.to_string() },
            result: 0,
        })
        .collect()
}

/// Returns an event with the command's name and redacted arguments.
fn command_event(context: &AuditContext<'_>) -> AuditEvent {
    let arguments = redaction::arguments(context.request.body(), COMMAND_BYTES_MAX);
    let param = doc! { "ns": context.namespace(), "args": arguments };
    AuditEvent { kind: context.command.name, param, result: 0 }
}

fn users(context: &AuditContext<'_>) -> Vec<Document> {
    context.client.login.current().iter().map(|user| user_document(&user.name)).collect()
}

/// Returns the distinct collections that the request writes to, and that are `wanted`.
pub(super) fn written_collections(
    context: &AuditContext<'_>,
    wanted: impl Fn(&Namespace) -> bool,
) -> Vec<Namespace> {
    if !context.operation.is_write {
        return Vec::new();
    }
    if context.command.class == OperationClass::BulkWrite {
        let names = context.documents("nsInfo").filter_map(|entry| entry.get("ns")?.as_str());
        let mut seen = BTreeSet::new();
        return names
            .filter_map(|name| Namespace::parse(name).ok())
            .filter(|namespace| wanted(namespace) && seen.insert(namespace.clone()))
            .collect();
    }

    let written = match context.command.data_use {
        DataUse::ReadsOrWrites(..) => {
            pipeline_output(context).or_else(|| map_reduce_output(context))
        }
        _ => context
            .target()
            .as_str()
            .and_then(|name| namespace(context.request.database(), name).ok()),
    };
    written.into_iter().filter(wanted).collect()
}

/// Returns the collection that the `out` argument of `mapReduce` names.
fn map_reduce_output(context: &AuditContext<'_>) -> Option<Namespace> {
    let database = context.request.database();
    let out = context.request.body().get("out")?;
    let Some(options) = out.as_document() else { return namespace(database, out.as_str()?).ok() };

    let option = |name| options.get(name).and_then(RawValue::as_str);
    let collection = ["replace", "merge", "reduce"].into_iter().find_map(option)?;
    namespace(option("db").unwrap_or(database), collection).ok()
}

/// Returns the target collection of a pipeline's `$out` or `$merge` stage.
fn pipeline_output(context: &AuditContext<'_>) -> Option<Namespace> {
    let stages = context.request.body().get("pipeline")?;
    let last = stages.as_array()?.iter().last()?.value().as_document()?.nth(0)?;
    let options = last.value();
    let named = match last.key() {
        "$out" => options,
        "$merge" => options.as_document().and_then(|all| all.get("into")).unwrap_or(options),
        _ => return None,
    };
    let (database, collection) = match named {
        RawValue::Document(named) => {
            let database = named.get("db").and_then(RawValue::as_str);
            (database.unwrap_or(context.request.database()), named.get("coll")?.as_str()?)
        }
        named => (context.request.database(), named.as_str()?),
    };
    namespace(database, collection).ok()
}

/// Returns the current replica set configuration if the command is one that changes it.
fn replica_set_config(context: &AuditContext<'_>) -> Option<Document> {
    if context.command.audit != Audit::ReplicaSetConfig {
        return None;
    }
    let detail = context.security.groups.replica_set()?.bound_config()?;
    Some(detail.config.to_document(NewlyAdded::Hidden))
}

/// Returns the `param` of an `authCheck` event: the command, its namespace and its redacted
/// arguments.
fn auth_check_param(context: &AuditContext<'_>) -> Document {
    // A client must not hide an argument by padding an earlier one.
    let body = context.request.body();
    let whole = redaction::command(body, COMMAND_BYTES_MAX);
    let is_truncated = body.nth(whole.len()).is_some();
    let arguments =
        if is_truncated { redaction::arguments(body, COMMAND_BYTES_MAX) } else { whole };

    let ns = context.operation.namespace.as_str();
    doc! {
        "command": context.command.name,
        "ns": ns.strip_suffix(".$cmd").unwrap_or(ns),
        "args": arguments,
    }
}

fn with(mut param: Document, context: &AuditContext<'_>, fields: &[&str]) -> Document {
    for field in fields {
        if let Some(value) = context.request.body().get(field) {
            param.insert(*field, context.copy(value));
        }
    }
    param
}

fn created_index(
    ns: &str,
    spec: RawDoc<'_>,
    context: &AuditContext<'_>,
    ending: Ending,
) -> AuditEvent {
    let state = match ending.error {
        None => "IndexBuildSucceeded",
        Some(_) if ending.may_be_pending => "IndexBuildStarted",
        Some(_) => "IndexBuildAborted",
    };
    let param = doc! {
        "ns": ns,
        "indexName": spec.get("name").map(|name| context.copy(name)),
        "indexSpec": context.copy(RawValue::Document(spec)),
        "indexBuildState": state,
    };
    AuditEvent { kind: "createIndex", param, result: 0 }
}

fn dropped_indexes(ns: &str, body: RawDoc<'_>) -> Vec<AuditEvent> {
    let names: Vec<String> = match body.get("index") {
        Some(RawValue::String(name)) => vec![truncated(name)],
        Some(RawValue::Array(names)) => {
            let mut seen = BTreeSet::new();
            let distinct = names
                .iter()
                .filter_map(|name| name.value().as_str())
                .filter(|name| seen.insert(*name));
            distinct.take(INDEX_EVENTS_MAX).map(truncated).collect()
        }
        Some(key) => vec![shell_value(key)],
        None => Vec::new(),
    };
    let event = |name| AuditEvent {
        kind: "dropIndex",
        param: doc! { "ns": ns, "indexName": name },
        result: 0,
    };
    names.into_iter().map(event).collect()
}

/// Returns the event of a user or role management command, with the target's name in `name_field`.
fn user_management_event(context: &AuditContext<'_>, name_field: &str) -> AuditEvent {
    let command = context.command;
    let body = context.request.body();

    let mut param = Document::new();
    if let RawValue::String(name) = context.target() {
        param.insert(name_field, truncated(name));
    }
    param.insert("db", context.request.database());
    if command.name == "updateUser" {
        param.insert("passwordChanged", body.get("pwd").is_some());
    }
    AuditEvent { kind: command.name, param: with(param, context, AUDITED_FIELDS), result: 0 }
}

//! The `hello` command and its legacy name `isMaster`.
//!
//! Drivers use it for the handshake and for server monitoring. The awaitable (streaming) form
//! replies as soon as the topology changes.

use crate::access_control::speculate;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_compat::emulated_version::Behaviour;
use quire_compat::server_info::{DOCUMENT_BYTES_MAX, MESSAGE_BYTES_MAX, WRITE_BATCH_MAX};
use quire_compat::stable_api::Api;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{BoxedFuture, race};
use quire_privileges::UserName;
use quire_protocol::RequestKind;
use quire_replset::ReplicaSet;
use quire_replset::hello::{Hello as Shown, HelloMember, HelloVariant};
use quire_replset::set::LocalStatus;
use quire_request::arguments::integer;
use quire_request::client::Client;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_security::access_control;
use quire_server_state::{Command, Context, Handler, Server};
use std::time::Duration;

pub const COMMAND: Command = Command::new(
    "hello",
    "Returns the server's role and capabilities",
    Authorization::Anyone,
    Audit::Login,
    DataUse::None,
    Handler::Async(run),
)
.in_api(Api::V1)
.always_admitted()
.available_with(Behaviour::HelloCommand);

pub const LEGACY: Command = Command::new(
    "isMaster",
    "Returns the server's role and capabilities (legacy form of hello)",
    Authorization::Anyone,
    Audit::Login,
    DataUse::None,
    Handler::Async(run),
)
.with_aliases(&["ismaster"])
.always_admitted();

struct Hello<'a> {
    known: Option<RawDoc<'a>>,
    wait: Option<Duration>,
    compression: Option<RawDoc<'a>>,
    client: Option<RawValue<'a>>,
    hello_ok: bool,
    /// The user named by `saslSupportedMechs`.
    mechanisms_of: Option<UserName>,
    /// The `speculativeAuthenticate` request.
    login: Option<RawDoc<'a>>,
}

struct AuthReply {
    mechanisms: Option<Vec<&'static str>>,
    speculative_reply: Option<DocBuf>,
}

fn run<'a>(context: &'a Context<'a>) -> BoxedFuture<'a, Result<Reply>> {
    Box::pin(hello(context))
}

async fn hello(context: &Context<'_>) -> Result<Reply> {
    let hello = parse(context)?;
    if let Some(metadata) = hello.client
        && context.client.describe(metadata)?
        && access_control::may_log_connection(context.server.security(), context.client)
    {
        log_metadata(context);
    }
    let login = negotiate_auth(context, &hello).await?;
    let compressors = negotiate(context, hello.compression);
    wait_for_change(context, &hello).await;
    if context.server.replica_set().is_some() {
        check_not_quiescing(context.server)?;
    }
    let (version, local_status) = status_and_version(context.server);
    let mut reply = Reply::with(|b| {
        append_role(b, context, local_status.as_ref());
        describe(b, context, &hello, version, &compressors);
        login.append(b);
    });
    let waits = hello.wait.is_some()
        && context.server.info().emulated_version.has(Behaviour::TopologyVersion);
    reply.more = waits && context.request.exhaust_allowed();
    context.client.note_streamed(reply.more.then_some(version));
    Ok(reply)
}

fn parse<'a>(context: &Context<'a>) -> Result<Hello<'a>> {
    let mut args = context.arguments()?;
    let known = args.optional_doc("topologyVersion")?;
    let wait = args.optional_count("maxAwaitTimeMS")?;
    let compression = args.optional_array("compression")?;
    for name in compression.into_iter().flatten() {
        if name.value().as_str().is_none() {
            return Err(args.wrong_type("compression", name.value(), "string"));
        }
    }
    let client = args.take("client");
    let hello_ok = args.flag("helloOk")?;
    let internal = args.optional_doc("internalClient")?;
    let mechanisms_of = args.take("saslSupportedMechs").map(user_name).transpose()?;
    let login = args.optional_doc("speculativeAuthenticate")?;
    args.optional_str("hostInfo")?;
    for accepted in ["loadBalanced", "forShell", "hangUpOnStepDown"] {
        args.flag(accepted)?;
    }
    // Unknown fields are ignored, as in MongoDB: newer drivers add fields to the handshake.
    let wait = match (known, wait) {
        (None, None) => None,
        (Some(_), Some(millis)) => Some(Duration::from_millis(millis)),
        (None, Some(_)) => {
            return Err(CommandError::new(
                Code::Location(31368),
                "A request with a 'maxAwaitTimeMS' must include a 'topologyVersion'",
            ));
        }
        (Some(_), None) => {
            return Err(CommandError::new(
                Code::Location(31368),
                "A request with a 'topologyVersion' must include 'maxAwaitTimeMS'",
            ));
        }
    };
    if internal.is_some() {
        context.client.note_internal();
    }
    Ok(Hello { known, wait, compression, client, hello_ok, mechanisms_of, login })
}

/// Parses a user name given as `database.user` or as `{user, db}`.
fn user_name(value: RawValue<'_>) -> Result<UserName> {
    let (database, user, wanted) = match value {
        RawValue::String(name) => {
            let (database, user) = name.split_once('.').unzip();
            (database, user, "must contain a '.' separated database.user pair")
        }
        RawValue::Document(parts) => {
            let text = |name: &str| parts.get(name).and_then(RawValue::as_str);
            (text("db"), text("user"), "must contain string fields named: user and db")
        }
        _ => (None, None, "must be either a string or an object"),
    };
    let named = user.zip(database).map(|(user, database)| UserName::new(user, database));
    named.ok_or_else(|| CommandError::bad_value(format!("UserName {wanted}")))
}

/// Handles `saslSupportedMechs` and speculative authentication, which save the client round trips.
async fn negotiate_auth(context: &Context<'_>, hello: &Hello<'_>) -> Result<AuthReply> {
    let mechanisms = hello
        .mechanisms_of
        .as_ref()
        .map(|user| access_control::mechanisms_of(context.server.security(), user));
    let speculative_reply = match hello.login {
        // Boxed, so that it does not enlarge every awaitable `hello`.
        Some(login) => Box::pin(speculate(context, login)).await,
        None => None,
    };
    Ok(AuthReply { mechanisms: mechanisms.transpose()?, speculative_reply })
}

impl AuthReply {
    fn append(&self, b: &mut DocBuilder) {
        if let Some(mechanisms) = &self.mechanisms {
            b.append_array("saslSupportedMechs", |list| {
                for name in mechanisms {
                    list.push(RawValue::String(name));
                }
            });
        }
        if let Some(speculative_reply) = &self.speculative_reply {
            b.append_doc("speculativeAuthenticate", speculative_reply.as_raw());
        }
    }
}

/// Returns the compressors that both sides support, in the client's order of preference.
fn negotiate(context: &Context<'_>, offered: Option<RawDoc<'_>>) -> Vec<&'static str> {
    let own = &context.server.info().compressors;
    let offered = offered.into_iter().flat_map(RawDoc::iter).filter_map(|e| e.value().as_str());
    offered.filter_map(|name| own.iter().find(|known| **known == name).copied()).collect()
}

/// Waits for a topology change, up to `maxAwaitTimeMS`, if the client's `topologyVersion` is
/// current.
async fn wait_for_change(context: &Context<'_>, hello: &Hello<'_>) {
    if !context.server.info().emulated_version.has(Behaviour::TopologyVersion) {
        return;
    }
    let (Some(known), Some(wait)) = (hello.known, hello.wait) else { return };
    let topology = context.server.topology();
    let generation = topology.changed.generation();
    let same_process = matches!(
        known.get("processId"),
        Some(RawValue::ObjectId(process)) if process == topology.process()
    );
    // For a streaming `hello`, compare with the last topology version sent to the client, because
    // the request holds only the version from the start of the stream.
    let counter = context.client.streamed().or_else(|| known.get("counter").and_then(integer));
    if !same_process || counter != Some(topology.counter()) {
        return;
    }
    let news = race(topology.changed.changed_since(generation), context.server.host().sleep(wait));
    context.operation.stats.wait(news).await;
}

/// Returns this member's status and a topology version that is consistent with it.
fn status_and_version(server: &Server) -> (i64, Option<LocalStatus>) {
    let topology = server.topology();
    loop {
        // Read the topology version before the member state. A client that received an old state
        // with a new version would miss the change.
        let version = topology.counter();
        let Some(set) = server.replica_set() else {
            topology.note_writable(version);
            return (version, None);
        };
        let local_status = set.local_status();
        if !local_status.is_writable {
            return (version, Some(local_status));
        }
        topology.note_writable(version);
        // Check again after recording the topology version. If the member is still writable, any
        // later not-primary error will carry a newer version than this reply.
        if set.local_status().is_writable {
            return (version, Some(local_status));
        }
    }
}

/// Returns `ShutdownInProgress` in quiesce mode, so that monitoring clients switch to another
/// member.
fn check_not_quiescing(server: &Server) -> Result<()> {
    let left = server
        .topology()
        .time_left()
        .filter(|_| server.info().emulated_version.has(Behaviour::Quiesce));
    let Some(left) = left else { return Ok(()) };
    let mut more = DocBuilder::new();
    let millis = i64::try_from(left.as_millis()).unwrap_or(i64::MAX);
    more.append_i64("remainingQuiesceTimeMillis", millis);
    let message = "The server is in quiesce mode and will shut down";
    let error = CommandError::new(Code::ShutdownInProgress, message);
    Err(error.with_extra(more.finish().as_bytes().to_vec()))
}

fn append_role(b: &mut DocBuilder, context: &Context<'_>, local_status: Option<&LocalStatus>) {
    let server = context.server;
    let spelling = match context.operation.command.name {
        "hello" => HelloVariant::Hello,
        _ => HelloVariant::IsMaster,
    };
    let set = server.replica_set();
    let set = set.filter(|set| set.is_advertised_at(context.client.local_address));
    match set.zip(local_status) {
        Some((set, local_status)) => append_set(b, set, local_status, context.client, spelling),
        None => append_standalone(b, server, spelling),
    }
}

fn append_standalone(b: &mut DocBuilder, server: &Server, spelling: HelloVariant) {
    let name = match spelling {
        HelloVariant::Hello => "isWritablePrimary",
        HelloVariant::IsMaster => "ismaster",
    };
    b.append_bool(name, !server.topology().is_shutting_down());
}

pub(crate) fn append_set(
    b: &mut DocBuilder,
    set: &ReplicaSet,
    local_status: &LocalStatus,
    client: &Client,
    spelling: HelloVariant,
) {
    let detail = local_status.bound_config.as_ref();
    let config = detail.map(|detail| set.advertised_config(&detail.config, client.local_address));
    let member = config.as_deref().zip(local_status.own).map(|(config, own)| HelloMember {
        config,
        own,
        state: local_status.state,
        is_writable: local_status.is_writable,
        primary: local_status.primary,
        term: (!set.has_ephemeral_terms()).then_some(local_status.term),
        last_write: set.last_write(),
        tls_server_name: client.tls().and_then(|tls| tls.server_name.as_deref()),
    });
    quire_replset::hello::append(b, &member.map_or(Shown::NoConfig, Shown::Member), spelling);
}

fn describe(
    b: &mut DocBuilder,
    context: &Context<'_>,
    hello: &Hello<'_>,
    version: i64,
    compressors: &[&'static str],
) {
    let server = context.server;
    let emulated_version = server.info().emulated_version;
    let requested = hello.hello_ok || context.request.kind() == RequestKind::Query;
    if requested && emulated_version.has(Behaviour::HelloCommand) {
        b.append_bool("helloOk", true);
    }
    if emulated_version.has(Behaviour::TopologyVersion) {
        b.append_bson("topologyVersion", &server.topology().version(version));
    }
    b.append_i32("maxBsonObjectSize", DOCUMENT_BYTES_MAX);
    b.append_i32("maxMessageSizeBytes", MESSAGE_BYTES_MAX);
    b.append_i32("maxWriteBatchSize", WRITE_BATCH_MAX);
    b.append("localTime", RawValue::DateTime(server.now_millis()));
    b.append_i32("logicalSessionTimeoutMinutes", server.parameters().session_timeout_minutes());
    b.append_i32("connectionId", i32::try_from(context.client.id).unwrap_or(i32::MAX));
    b.append_i32("minWireVersion", 0);
    b.append_i32("maxWireVersion", emulated_version.wire_version());
    b.append_bool("readOnly", server.info().read_only);
    if let Some(text) = server.parameters().automation_descriptor() {
        b.append_str("automationServiceDescriptor", &text);
    }
    if !compressors.is_empty() {
        b.append_array("compression", |list| {
            for name in compressors {
                list.push(RawValue::String(name));
            }
        });
    }
}

fn log_metadata(context: &Context<'_>) {
    let Some(metadata) = context.client.metadata() else { return };
    tracing::info!(
        target: "NETWORK",
        id = 51800,
        ctx = context.client.name(),
        remote = context.client.remote_text(),
        client = context.client.name(),
        json.doc = quire_compat::json::text(&metadata.to_document()),
        "client metadata"
    );
}

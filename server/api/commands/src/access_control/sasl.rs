//! `saslStart` and `saslContinue`: SASL authentication with SCRAM or OIDC.

use super::authenticate;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawDoc, RawValue};
use quire_compat::stable_api::Api;
use quire_errors::{CommandError, Result};
use quire_privileges::EXTERNAL;
use quire_request::arguments::{integer, read_arguments};
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_security::access_control::{self, SaslMessage, SaslReply};
use quire_server_state::{Command, Context, Handler};
use std::borrow::Cow;

pub const START: Command = Command::new(
    "saslStart",
    "Starts SASL authentication",
    Authorization::Anyone,
    Audit::Login,
    DataUse::None,
    Handler::Async(|context| Box::pin(start(context))),
)
.in_api(Api::V1)
.always_admitted();

pub const CONTINUE: Command = Command::new(
    "saslContinue",
    "Continues SASL authentication",
    Authorization::Anyone,
    Audit::Login,
    DataUse::None,
    Handler::Async(|context| Box::pin(proceed(context))),
)
.in_api(Api::V1)
.always_admitted();

async fn start(context: &Context<'_>) -> Result<Reply> {
    let field = |name| context.body().get(name);
    if let (Some(RawValue::String(mechanism)), Some(RawValue::Binary { bytes, .. })) =
        (field("mechanism"), field("payload"))
    {
        access_control::await_keys(context.server.security(), mechanism, bytes).await;
    }
    let mut arguments = context.arguments()?;
    let begun = begin(context, &mut arguments, context.database(), false).await?;
    arguments.finish()?;
    Ok(Reply::with(|reply| append(reply, &begun)))
}

async fn begin(
    context: &Context<'_>,
    arguments: &mut FieldReader<'_>,
    database: &str,
    is_speculative: bool,
) -> Result<SaslReply> {
    let mechanism = arguments.str("mechanism")?;
    let payload = payload(arguments)?;
    // `autoAuthorize` is ignored, because a successful authentication always authorises the user.
    arguments.ignore("autoAuthorize");
    let options = arguments.optional_doc("options")?.unwrap_or(RawDoc::EMPTY);
    let skip_empty_exchange =
        options.get("skipEmptyExchange").and_then(RawValue::as_bool).unwrap_or(false);
    let payload = &*payload;
    let message = SaslMessage { database, mechanism, payload, skip_empty_exchange, is_speculative };
    access_control::begin(context.server.security(), context.client, &message).await
}

/// Runs speculative authentication within a handshake. Returns `None` on any failure; the client
/// then authenticates normally.
pub async fn speculate(context: &Context<'_>, command: RawDoc<'_>) -> Option<DocBuf> {
    let names = [START.properties.name, authenticate::COMMAND.properties.name];
    let name = names.into_iter().find(|name| command.nth(0).is_some_and(|e| e.key() == *name))?;
    let mut arguments = read_arguments(name, command).ok()?;
    // Some drivers omit `db` for X.509, where it is always `$external`.
    let database = arguments.optional_str("db").ok()?;
    let mut reply = DocBuilder::new();
    if name == START.properties.name {
        let database = database?;
        append(&mut reply, &begin(context, &mut arguments, database, true).await.ok()?);
    } else {
        let database = database.unwrap_or(EXTERNAL);
        let user = authenticate::log_in(context, &mut arguments, database, true).await.ok()?;
        authenticate::append(&mut reply, &user);
    }
    Some(reply.finish())
}

async fn proceed(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let id = arguments.take("conversationId").and_then(integer);
    let id = id.ok_or_else(|| arguments.missing("conversationId"))?;
    let payload = payload(&mut arguments)?;
    arguments.finish()?;
    let id = i32::try_from(id).unwrap_or(i32::MAX);
    let answer =
        access_control::proceed(context.server.security(), context.client, id, &payload).await?;
    Ok(Reply::with(|reply| append(reply, &answer)))
}

/// Takes the `payload` argument, as binary data or a Base64 string.
fn payload<'a>(arguments: &mut FieldReader<'a>) -> Result<Cow<'a, [u8]>> {
    match arguments.take("payload") {
        Some(RawValue::Binary { bytes, .. }) => Ok(Cow::Borrowed(bytes)),
        Some(RawValue::String(text)) => STANDARD
            .decode(text)
            .map(Cow::Owned)
            .map_err(|_| CommandError::failed_to_parse("SASL 'payload' is not valid base64")),
        Some(wrong) => Err(arguments.wrong_type("payload", wrong, "[string, binData]")),
        None => Err(arguments.missing("payload")),
    }
}

fn append(b: &mut DocBuilder, answer: &SaslReply) {
    b.append_i32("conversationId", answer.conversation);
    b.append_bool("done", answer.done);
    b.append("payload", RawValue::Binary { subtype: 0, bytes: &answer.payload });
}

//! The client side of the authentication mechanisms.

use super::invalid_reply;
use quire_bson::{Binary, BinarySubtype, DocBuf, Document, RawValue, as_exact_i64, doc};
use quire_errors::{Code, CommandError, Result};
use quire_privileges::EXTERNAL;
use quire_process::random;
use quire_protocol::ClientReply;
use quire_request::outbound::{OutboundConnection, OutboundLogin, PasswordLogin};
use quire_sasl::{ScramClientFirst, ScramError, ScramMechanism, X509};
use quire_tasks::run_blocking;

pub(super) async fn log_in(
    connection: &mut dyn OutboundConnection,
    login: OutboundLogin<'_>,
) -> Result<()> {
    let command = match login {
        OutboundLogin::Scram(mechanism, login) => return scram(connection, mechanism, login).await,
        OutboundLogin::Plain(PasswordLogin { database, user, password }) => {
            sasl_start(database, "PLAIN", format!("\0{user}\0{password}").into_bytes())
        }
        OutboundLogin::Certificate => {
            doc! { "authenticate": 1, "mechanism": X509, "$db": EXTERNAL }
        }
    };
    run(connection, command).await.map(drop)
}

/// Authenticates both sides: the server must prove that it knows the credentials too.
async fn scram(
    connection: &mut dyn OutboundConnection,
    mechanism: ScramMechanism,
    login: PasswordLogin<'_>,
) -> Result<()> {
    let PasswordLogin { database, user, password } = login;
    let nonce = format!("{:016x}{:016x}", random::bits(), random::bits());
    let (started, first) =
        ScramClientFirst::start(mechanism, (user, password), &nonce).map_err(scram_error)?;
    let challenge = run(connection, sasl_start(database, mechanism.name(), first)).await?;

    let conversation = challenge.body().get("conversationId").map(RawValue::to_bson);
    let sasl_continue = |payload| {
        doc! {
            "saslContinue": 1,
            "conversationId": conversation.clone(),
            "payload": binary(payload),
            "$db": database,
        }
    };

    // The server chooses the iteration count, so deriving the key can take seconds.
    let prove = move || started.prove(payload(&challenge)?).map_err(scram_error);
    let (proved, proof) = run_blocking(prove).await?;
    let signature = run(connection, sasl_continue(proof)).await?;
    proved.confirm(payload(&signature)?).map_err(scram_error)?;

    // A server may ignore `skipEmptyExchange`.
    if signature.body().get("done").and_then(RawValue::as_bool) == Some(false) {
        run(connection, sasl_continue(Vec::new())).await?;
    }
    Ok(())
}

fn sasl_start(database: &str, mechanism: &str, payload: Vec<u8>) -> Document {
    doc! {
        "saslStart": 1,
        "mechanism": mechanism,
        "payload": binary(payload),
        "options": { "skipEmptyExchange": true },
        "$db": database,
    }
}

/// Runs one step of a login. An error keeps the server's code, so that callers can retry.
async fn run(connection: &mut dyn OutboundConnection, command: Document) -> Result<ClientReply> {
    let reply = connection.exchange(DocBuf::from(&command).as_raw()).await?;
    let body = reply.body();
    if body.get("ok").and_then(as_exact_i64) == Some(1) {
        return Ok(reply);
    }

    let code = match body.get("code") {
        Some(RawValue::Int32(number)) => Code::from_number(number),
        _ => Code::AuthenticationFailed,
    };
    let message = body.get("errmsg").and_then(RawValue::as_str).unwrap_or("Authentication failed.");
    Err(CommandError::new(code, format!("{message:.2000}")))
}

fn payload(reply: &ClientReply) -> Result<&[u8]> {
    match reply.body().get("payload") {
        Some(RawValue::Binary { bytes, .. }) => Ok(bytes),
        _ => Err(invalid_reply("the SASL payload is missing")),
    }
}

fn binary(bytes: Vec<u8>) -> Binary {
    Binary { subtype: BinarySubtype::Generic, bytes }
}

fn scram_error(error: ScramError) -> CommandError {
    CommandError::new(Code::AuthenticationFailed, error.to_string())
}

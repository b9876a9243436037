//! Parses the arrays of session ids, users and patterns that the session commands accept.

use quire_bson::{RawDoc, RawValue, fields};
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_privileges::digest_of;
use quire_request::lsid::session_key;
use quire_security::access_control::session_of;
use quire_server_state::Context;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum SessionPattern {
    Everything,
    Session(SessionKey),
    /// The sessions of the user with this digest (`uid`).
    User([u8; 32]),
    AnyOf(Vec<SessionPattern>),
}

impl SessionPattern {
    pub(super) fn matches(&self, session: &SessionKey) -> bool {
        match self {
            SessionPattern::Everything => true,
            SessionPattern::Session(own) => own == session,
            SessionPattern::User(digest) => *digest == session.user,
            SessionPattern::AnyOf(patterns) => {
                patterns.iter().any(|pattern| pattern.matches(session))
            }
        }
    }
}

fn documents<'a>(context: &Context<'a>) -> Result<Vec<RawDoc<'a>>> {
    let name = context.operation.command.name;
    let target = context.target();
    let RawValue::Array(items) = target else {
        return Err(context.arguments()?.wrong_type(name, target, "array"));
    };
    let mut documents = Vec::new();
    for item in items {
        documents.push(item.value().as_document().ok_or_else(|| {
            fields::wrong_type(&format!("{name}.{name}.{}", item.key()), item.value(), "object")
        })?);
    }
    Ok(documents)
}

pub(super) fn sessions(context: &Context<'_>) -> Result<Vec<SessionKey>> {
    documents(context)?
        .into_iter()
        .map(|lsid| session_of(context.server.security(), context.client, lsid))
        .collect()
}

/// Parses the users of `killAllSessions`. An empty list matches all sessions.
pub(super) fn users(context: &Context<'_>) -> Result<Vec<SessionPattern>> {
    let named = documents(context)?.into_iter();
    let patterns = named.map(|named| user(named, "KillAllSessionsUser"));
    Ok(or_everything(patterns.collect::<Result<_>>()?))
}

/// Parses the patterns of `killAllSessionsByPattern`. An empty list matches all sessions.
pub(super) fn patterns(context: &Context<'_>) -> Result<Vec<SessionPattern>> {
    let patterns = documents(context)?.into_iter().map(pattern).collect::<Result<Vec<_>>>()?;
    Ok(or_everything(patterns))
}

fn or_everything(patterns: Vec<SessionPattern>) -> Vec<SessionPattern> {
    if patterns.is_empty() { vec![SessionPattern::Everything] } else { patterns }
}

fn pattern(doc: RawDoc<'_>) -> Result<SessionPattern> {
    let (mut session, mut owner) = (None, SessionPattern::Everything);
    for element in doc {
        let value = element.value();
        match (element.key(), value) {
            ("lsid", RawValue::Document(lsid)) => session = Some(session_key(lsid)?),
            ("uid", RawValue::Binary { bytes, .. }) => {
                let digest = bytes.try_into().map_err(|_| invalid_digest_length(bytes.len()))?;
                owner = SessionPattern::User(digest);
            }
            ("users", RawValue::Array(users)) if !users.is_empty() => {
                let users = users.iter().map(|element| {
                    let named = element.value().as_document().unwrap_or(RawDoc::EMPTY);
                    user(named, "KillAllSessionsByPattern.users")
                });
                owner = SessionPattern::AnyOf(users.collect::<Result<_>>()?);
            }
            ("users" | "roles", RawValue::Array(_)) => {}
            (name @ ("lsid" | "uid" | "users" | "roles"), wrong) => {
                let expected = match name {
                    "lsid" => "object",
                    "uid" => "binData",
                    _ => "array",
                };
                return Err(fields::wrong_type(
                    &format!("KillAllSessionsByPattern.{name}"),
                    wrong,
                    expected,
                ));
            }
            (unknown, _) => {
                return Err(fields::unknown(&format!("KillAllSessionsByPattern.{unknown}")));
            }
        }
    }
    Ok(session.map_or(owner, SessionPattern::Session))
}

fn user(doc: RawDoc<'_>, path: &str) -> Result<SessionPattern> {
    Ok(SessionPattern::User(digest_of(name(doc, path, "user")?, name(doc, path, "db")?)))
}

fn invalid_digest_length(bytes: usize) -> CommandError {
    CommandError::new(
        Code::UnsupportedFormat,
        format!("Unsupported SHA256Hash hash length: {bytes}"),
    )
}

fn name<'a>(doc: RawDoc<'a>, path: &str, name: &str) -> Result<&'a str> {
    match doc.get(name) {
        Some(RawValue::String(text)) => Ok(text),
        Some(wrong) => Err(fields::wrong_type(&format!("{path}.{name}"), wrong, "string")),
        None => Err(fields::missing(&format!("{path}.{name}"))),
    }
}

//! Parses the arrays of session ids, users and patterns that the session commands accept.

use quire_bson::{RawDoc, RawValue, fields};
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_privileges::digest_of;
use quire_query::interruption::checkpoint;
use quire_request::lsid::session_key;
use quire_security::access_control::session_of;
use quire_server_state::Context;
use std::collections::HashSet;

enum SessionPattern {
    Everything,
    Session(SessionKey),
    /// The sessions of the users with these digests (`uid`).
    Users(Vec<[u8; 32]>),
}

/// The sessions that match any of a list of patterns. A lookup takes constant time, because it can run under a lock
/// for each open transaction.
#[derive(Default)]
pub(super) struct SessionSet {
    has_all: bool,
    sessions: HashSet<SessionKey>,
    users: HashSet<[u8; 32]>,
}

impl SessionSet {
    /// Parses each pattern. An empty list matches all sessions.
    fn parse(
        documents: Vec<RawDoc<'_>>,
        pattern: impl Fn(RawDoc<'_>) -> Result<SessionPattern>,
    ) -> Result<SessionSet> {
        let mut set = SessionSet { has_all: documents.is_empty(), ..SessionSet::default() };
        for document in documents {
            checkpoint()?;
            match pattern(document)? {
                SessionPattern::Everything => set.has_all = true,
                SessionPattern::Session(session) => _ = set.sessions.insert(session),
                SessionPattern::Users(digests) => set.users.extend(digests),
            }
        }
        Ok(set)
    }

    pub(super) fn contains(&self, session: &SessionKey) -> bool {
        self.has_all || self.sessions.contains(session) || self.users.contains(&session.user)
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

/// Parses the users of `killAllSessions`.
pub(super) fn users(context: &Context<'_>) -> Result<SessionSet> {
    SessionSet::parse(documents(context)?, |named| {
        Ok(SessionPattern::Users(vec![user(named, "KillAllSessionsUser")?]))
    })
}

/// Parses the patterns of `killAllSessionsByPattern`.
pub(super) fn patterns(context: &Context<'_>) -> Result<SessionSet> {
    SessionSet::parse(documents(context)?, pattern)
}

fn pattern(doc: RawDoc<'_>) -> Result<SessionPattern> {
    let (mut session, mut owner) = (None, SessionPattern::Everything);
    for element in doc {
        let value = element.value();
        match (element.key(), value) {
            ("lsid", RawValue::Document(lsid)) => session = Some(session_key(lsid)?),
            ("uid", RawValue::Binary { bytes, .. }) => {
                let digest = bytes.try_into().map_err(|_| invalid_digest_length(bytes.len()))?;
                owner = SessionPattern::Users(vec![digest]);
            }
            ("users", RawValue::Array(users)) if !users.is_empty() => {
                let users = users.iter().map(|element| {
                    checkpoint()?;
                    let named = element.value().as_document().unwrap_or(RawDoc::EMPTY);
                    user(named, "KillAllSessionsByPattern.users")
                });
                owner = SessionPattern::Users(users.collect::<Result<_>>()?);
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

fn user(doc: RawDoc<'_>, path: &str) -> Result<[u8; 32]> {
    Ok(digest_of(name(doc, path, "user")?, name(doc, path, "db")?))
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

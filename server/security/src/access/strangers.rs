//! Clients that have not said who they are, where that is asked of them.
//!
//! Owns what they may cost: anybody who reaches the port is one. They hold no more memory than a short message takes,
//! have nothing decompressed, and are let go when they are silent. Only a login may be longer.

use crate::SecurityState;
use quire_bson::RawDoc;
use quire_protocol::MESSAGE_BYTES_MAX;
use quire_request::client::Client;
use std::time::Duration;

/// Until the first request of a connection is there.
const FIRST_REQUEST_MAX: Duration = Duration::from_secs(30);

/// How many times as long as all else a login may be: the token of an identity provider names all groups of its owner.
const LOGIN_FACTOR: usize = 4;

/// The commands by which a client tells who it is.
const LOGINS: [&str; 3] = ["saslStart", "saslContinue", "authenticate"];

/// What one of them may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StrangerBounds {
    pub message_bytes_max: usize,
    /// The same of a login.
    pub login_bytes_max: usize,
    /// How long it may take until its next request is there, all of it. Drivers watch servers over
    /// connections on which they never log in, and ask as seldom as their users want.
    pub silence_max: Duration,
}

/// What a client may do while nobody knows who it is; `None` for one that is known, or need not be.
pub fn stranger_bounds(
    security: &SecurityState,
    client: &Client,
    was_answered: bool,
) -> Option<StrangerBounds> {
    if !security.access.is_enforced() || client.login.current().is_some() {
        return None;
    }
    let silence_max = security.parameters.stranger_silence_max();
    let message_bytes_max = security.parameters.stranger_message_bytes_max();
    let login_bytes_max = message_bytes_max.saturating_mul(LOGIN_FACTOR);
    Some(StrangerBounds {
        message_bytes_max,
        login_bytes_max: login_bytes_max.min(MESSAGE_BYTES_MAX),
        silence_max: match was_answered {
            true => silence_max,
            false => silence_max.min(FIRST_REQUEST_MAX),
        },
    })
}

/// Whether a command is a login, be it within a handshake. One that waits for news is none: it would keep its message
/// for as long as its client likes.
pub fn is_login(command: RawDoc<'_>) -> bool {
    let name = command.nth(0).map(|field| field.key()).unwrap_or_default();
    let is_handshake = command.get("speculativeAuthenticate").is_some();
    LOGINS.contains(&name) || (is_handshake && command.get("maxAwaitTimeMS").is_none())
}

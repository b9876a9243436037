//! Resource limits for unauthenticated clients when access control is enabled.
//!
//! Their messages must be small and uncompressed, and their idle connections are closed.
//! Authentication messages may be larger. Log lines about their connections are rate-limited.

use crate::SecurityState;
use quire_bson::RawDoc;
use quire_compat::parameters::TokenRate;
use quire_protocol::MESSAGE_BYTES_MAX;
use quire_request::client::Client;
use quire_request::ingress::{TakenToken, TokenBucket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Time limit for a connection's first request.
const FIRST_REQUEST_MAX: Duration = Duration::from_secs(30);

/// Authentication messages may be this many times larger than other unauthenticated messages, since
/// an OIDC token can list many groups.
const LOGIN_FACTOR: usize = 4;

/// The rate of log lines about unauthenticated connections.
const CONNECTION_LOG_RATE: TokenRate = TokenRate { per_second: 10.0, burst_seconds: 50.0 };

const AUTH_COMMANDS: [&str; 3] = ["saslStart", "saslContinue", "authenticate"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreAuthLimits {
    pub message_bytes_max: usize,
    /// Maximum size of an authentication message.
    pub login_bytes_max: usize,
    /// Time limit for receiving the next complete request. It is generous because drivers'
    /// monitoring connections never authenticate and may poll rarely.
    pub idle_timeout: Duration,
}

/// Returns the limits for an unauthenticated client, or `None` if it has authenticated or access
/// control is off.
pub fn pre_auth_limits(
    security: &SecurityState,
    client: &Client,
    was_answered: bool,
) -> Option<PreAuthLimits> {
    if !security.access.is_enforced() || client.login.current().is_some() {
        return None;
    }
    let idle_timeout = security.parameters.pre_auth_idle_timeout();
    let message_bytes_max = security.parameters.pre_auth_message_bytes_max();
    let login_bytes_max = message_bytes_max.saturating_mul(LOGIN_FACTOR);
    Some(PreAuthLimits {
        message_bytes_max,
        login_bytes_max: login_bytes_max.min(MESSAGE_BYTES_MAX),
        idle_timeout: match was_answered {
            true => idle_timeout,
            false => idle_timeout.min(FIRST_REQUEST_MAX),
        },
    })
}

/// Returns whether a command qualifies for the larger message size limit of logins. An awaitable
/// `hello` never does, because it could hold that memory indefinitely.
pub fn is_login(command: RawDoc<'_>) -> bool {
    let name = command.nth(0).map(|field| field.key()).unwrap_or_default();
    let is_handshake = command.get("speculativeAuthenticate").is_some();
    AUTH_COMMANDS.contains(&name) || (is_handshake && command.get("maxAwaitTimeMS").is_none())
}

#[derive(Default)]
pub(super) struct ConnectionLogLimiter {
    lines: TokenBucket,
    /// The number of lines that were omitted since the last one that was written.
    omitted: AtomicU64,
}

/// Returns whether a line about a client's connection may be logged now. Lines about
/// unauthenticated clients are rate-limited, so that reconnecting cannot fill the disk.
pub fn may_log_connection(security: &SecurityState, client: &Client) -> bool {
    if !security.access.is_enforced() || client.login.current().is_some() {
        return true;
    }

    let limiter = &security.access.connection_log;
    if limiter.lines.take(CONNECTION_LOG_RATE, Instant::now(), false) != TakenToken::Now {
        limiter.omitted.fetch_add(1, Ordering::Relaxed);
        return false;
    }

    let count = limiter.omitted.swap(0, Ordering::Relaxed);
    if count > 0 {
        tracing::info!(
            target: "NETWORK",
            id = 7_148_400,
            count,
            "Omitted log lines about unauthenticated connections"
        );
    }
    true
}

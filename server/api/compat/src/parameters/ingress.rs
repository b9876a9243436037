//! Server parameters that limit incoming connections and requests.

use super::Parameters;
use super::table::{Accepted, InvalidParameterValue, Parameter, ParameterKind, Settable};
use crate::emulated_version::Behaviour;
use quire_bson::{Bson, Document};
use quire_privileges::CidrRanges;
use std::sync::atomic::Ordering;
use std::time::Duration;

const INT_MAX: i32 = i32::MAX;

const fn limit(name: &'static str, kind: ParameterKind) -> Parameter {
    Parameter::new(name, Settable::Anytime, kind).with(Behaviour::IngressLimits)
}

const fn flag(name: &'static str) -> Parameter {
    limit(name, ParameterKind::Bool(false))
}

const fn rate(name: &'static str) -> Parameter {
    limit(name, ParameterKind::Int { default: INT_MAX, min: 1, max: INT_MAX })
}

const fn burst(name: &'static str) -> Parameter {
    let kind = ParameterKind::Double { default: f64::MAX, min: f64::MIN_POSITIVE, max: f64::MAX };
    limit(name, kind)
}

const fn ranges(name: &'static str) -> Parameter {
    let kind =
        ParameterKind::Other { default: || Bson::Document(Document::new()), accept: accept_ranges };
    limit(name, kind)
}

fn accept_ranges(value: &Bson) -> Accepted {
    CidrRanges::parse(value).map(|_| value.clone()).map_err(InvalidParameterValue::new)
}

pub(super) static CONNECTION_BURST: Parameter =
    burst("ingressConnectionEstablishmentBurstCapacitySecs");

/// Initial backoff suggested to clients in overload errors; 0 omits it.
pub(super) static CLIENT_BACKOFF: Parameter = Parameter::new(
    "externalClientBaseBackoffMS",
    Settable::Anytime,
    ParameterKind::Int { default: 0, min: 0, max: INT_MAX },
)
.with(Behaviour::ClientBackoff);

pub(super) static CONNECTION_QUEUE: Parameter = limit(
    "ingressConnectionEstablishmentMaxQueueDepth",
    ParameterKind::Int { default: 0, min: 0, max: INT_MAX },
);

pub(super) static CONNECTION_EXEMPTIONS: Parameter =
    ranges("ingressConnectionEstablishmentRateLimiterBypass");

pub(super) static CONNECTIONS_LIMITED: Parameter =
    flag("ingressConnectionEstablishmentRateLimiterEnabled");

pub(super) static CONNECTION_RATE: Parameter = rate("ingressConnectionEstablishmentRatePerSec");

pub(super) static REQUEST_BURST: Parameter = burst("ingressRequestAdmissionBurstCapacitySecs");

pub(super) static REQUEST_RATE: Parameter = rate("ingressRequestAdmissionRatePerSec");

pub(super) static REQUESTS_LIMITED: Parameter = flag("ingressRequestRateLimiterEnabled");

pub(super) static REQUEST_EXEMPTIONS: Parameter = ranges("ingressRequestRateLimiterExemptions");

/// Address ranges exempt from `net.maxIncomingConnections`.
pub(super) static CONNECTIONS_OVERRIDE: Parameter = Parameter::new(
    "maxIncomingConnectionsOverride",
    Settable::Anytime,
    ParameterKind::Other { default: || Bson::Document(Document::new()), accept: accept_ranges },
);

/// Maximum concurrent requests; 0 means no limit.
pub(super) static IN_FLIGHT_MAX: Parameter = Parameter::new(
    "quireRequestsInFlightMax",
    Settable::Anytime,
    ParameterKind::Int { default: 0, min: 0, max: INT_MAX },
);

/// Maximum message size for unauthenticated clients when access control is on. Authentication
/// commands may be several times larger.
pub(super) static PRE_AUTH_MESSAGE_BYTES: Parameter = Parameter::new(
    "preAuthMaximumMessageSizeBytes",
    Settable::Anytime,
    ParameterKind::Int { default: 16 << 10, min: 1 << 10, max: 48_000_000 },
);

/// Idle timeout for unauthenticated clients.
pub(super) static PRE_AUTH_IDLE_TIMEOUT: Parameter = Parameter::new(
    "quirePreAuthSilenceSecs",
    Settable::Anytime,
    ParameterKind::Int { default: 600, min: 1, max: INT_MAX },
);

impl Parameters {
    pub fn pre_auth_message_bytes_max(&self) -> usize {
        usize::try_from(self.count(&PRE_AUTH_MESSAGE_BYTES)).unwrap_or(usize::MAX)
    }

    pub fn pre_auth_idle_timeout(&self) -> Duration {
        Duration::from_secs(self.count(&PRE_AUTH_IDLE_TIMEOUT))
    }

    /// Returns the initial backoff to suggest in overload errors, if one is configured.
    pub fn client_backoff_millis(&self) -> Option<i64> {
        let millis = self.find(CLIENT_BACKOFF.name).map(|backoff| self.integer(backoff));
        millis.filter(|millis| *millis > 0)
    }

    pub fn limits_connections(&self) -> bool {
        self.flag(&CONNECTIONS_LIMITED)
    }

    pub fn connection_rate(&self) -> TokenRate {
        self.token_rate(&CONNECTION_RATE, &CONNECTION_BURST)
    }

    /// Returns how many new connections may queue while the connection rate limit is exceeded.
    pub fn connection_queue_max(&self) -> u64 {
        self.count(&CONNECTION_QUEUE)
    }

    pub fn connection_exemptions(&self) -> CidrRanges {
        self.ranges(&CONNECTION_EXEMPTIONS)
    }

    pub fn connections_override(&self) -> CidrRanges {
        self.ranges(&CONNECTIONS_OVERRIDE)
    }

    pub fn limits_requests(&self) -> bool {
        self.hot.limits_requests.load(Ordering::Relaxed)
    }

    pub fn request_rate(&self) -> TokenRate {
        self.token_rate(&REQUEST_RATE, &REQUEST_BURST)
    }

    pub fn request_exemptions(&self) -> CidrRanges {
        self.ranges(&REQUEST_EXEMPTIONS)
    }

    pub fn requests_in_flight_max(&self) -> u64 {
        self.hot.requests_in_flight_max.load(Ordering::Relaxed)
    }

    fn token_rate(&self, rate: &Parameter, burst: &Parameter) -> TokenRate {
        let burst_seconds = self.get(burst.name).and_then(|value| value.as_f64());
        let burst_seconds = burst_seconds.unwrap_or(f64::MAX);
        TokenRate { per_second: self.integer(rate) as f64, burst_seconds }
    }

    fn ranges(&self, parameter: &Parameter) -> CidrRanges {
        let value = self.get(parameter.name);
        value.and_then(|value| CidrRanges::parse(&value).ok()).unwrap_or_default()
    }
}

/// The refill rate and burst size of a token bucket.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TokenRate {
    pub per_second: f64,
    /// The bucket's capacity, in seconds' worth of tokens.
    pub burst_seconds: f64,
}

impl TokenRate {
    /// Returns the token bucket's capacity, which is at least one token.
    pub fn capacity(self) -> f64 {
        (self.per_second * self.burst_seconds).clamp(1.0, f64::MAX)
    }
}

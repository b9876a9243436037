//! Ingress admission control: rate limits for new connections and requests, and a cap on requests
//! in flight.
//!
//! Excess load is rejected before any work is done, with error labels that make drivers back off
//! and retry. Configured address ranges are exempt.

mod token_bucket;

pub use token_bucket::{TakenToken, TokenBucket};

use crate::client::Client;
use quire_bson::DocBuilder;
use quire_compat::parameters::{Parameters, TokenRate};
use quire_errors::{CommandError, Result};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A server's ingress rate limiters and their statistics.
#[derive(Debug, Default)]
pub struct Ingress {
    connections: RateLimiter,
    /// Connections waiting for admission.
    queued: Arc<AtomicU64>,
    requests: RateLimiter,
    in_flight: Arc<AtomicU64>,
    in_flight_rejected: AtomicU64,
}

#[derive(Debug, Default)]
struct RateLimiter {
    bucket: TokenBucket,
    admitted: AtomicU64,
    rejected: AtomicU64,
    exempted: AtomicU64,
    queued: AtomicU64,
}

#[derive(Debug)]
pub enum ConnectionVerdict {
    Open,
    /// The connection is admitted after a delay.
    Queued(QueuedConnection),
    /// The connection must be closed without a reply.
    Rejected,
}

/// A connection delayed by the rate limit. Holds a place in the queue until dropped.
#[derive(Debug)]
pub struct QueuedConnection {
    _slot: Option<ConnectionSlot>,
    pub after: Duration,
}

/// One unit of a bounded counter (of queued connections or requests in flight), released on drop.
#[derive(Debug)]
pub struct ConnectionSlot(Arc<AtomicU64>);

impl ConnectionSlot {
    /// Increments the counter and returns a guard, or `None` if the counter has already reached
    /// `max`.
    fn take(slots: &Arc<AtomicU64>, max: u64) -> Option<ConnectionSlot> {
        let taken = slots.fetch_add(1, Ordering::Relaxed);
        let slot = ConnectionSlot(slots.clone());
        (taken < max).then_some(slot)
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

fn load_i64(counter: &AtomicU64) -> i64 {
    i64::try_from(counter.load(Ordering::Relaxed)).unwrap_or(i64::MAX)
}

impl Ingress {
    /// Decides whether to admit a new connection. Unix socket connections are exempt, since only
    /// the server's own user can open them.
    pub fn connect(&self, parameters: &Parameters, remote: Option<IpAddr>) -> ConnectionVerdict {
        if !parameters.limits_connections() {
            return ConnectionVerdict::Open;
        }
        let limiter = &self.connections;
        if remote.is_none_or(|remote| parameters.connection_exemptions().contains(remote)) {
            count(&limiter.exempted);
            return ConnectionVerdict::Open;
        }
        let slot = ConnectionSlot::take(&self.queued, parameters.connection_queue_max());
        match limiter.bucket.take(parameters.connection_rate(), Instant::now(), slot.is_some()) {
            TakenToken::Now => {
                count(&limiter.admitted);
                ConnectionVerdict::Open
            }
            TakenToken::After(after) => {
                count(&limiter.admitted);
                count(&limiter.queued);
                ConnectionVerdict::Queued(QueuedConnection { _slot: slot, after })
            }
            TakenToken::Nothing => {
                count(&limiter.rejected);
                ConnectionVerdict::Rejected
            }
        }
    }

    /// Applies the request rate and in-flight limits to a request. An accepted request counts as in
    /// flight until the returned guard is dropped.
    pub fn admit(
        &self,
        parameters: &Parameters,
        client: &Client,
    ) -> Result<Option<ConnectionSlot>> {
        let in_flight_max = parameters.requests_in_flight_max();
        let is_rate_limited = parameters.limits_requests();
        if in_flight_max == 0 && !is_rate_limited {
            return Ok(None);
        }
        let limiter = &self.requests;
        let remote = client.remote.map(|remote| remote.ip());
        if remote.is_none_or(|remote| parameters.request_exemptions().contains(remote)) {
            count(&limiter.exempted);
            return Ok(None);
        }
        if is_rate_limited {
            match limiter.bucket.take(parameters.request_rate(), Instant::now(), false) {
                TakenToken::Now => count(&limiter.admitted),
                TakenToken::After(_) | TakenToken::Nothing => {
                    count(&limiter.rejected);
                    return Err(overloaded(
                        "Rate limiter 'ingressRequestRateLimiter' rate exceeded",
                    ));
                }
            }
        }
        if in_flight_max == 0 {
            return Ok(None);
        }
        let slot = ConnectionSlot::take(&self.in_flight, in_flight_max);
        if slot.is_none() {
            count(&self.in_flight_rejected);
            return Err(overloaded(format!(
                "too many requests in flight (quireRequestsInFlightMax is {in_flight_max}); retry \
                 later"
            )));
        }
        Ok(slot)
    }

    /// Admits a request that is exempt from the limits, such as a handshake.
    pub fn exempt(&self, parameters: &Parameters) -> Option<ConnectionSlot> {
        if parameters.limits_requests() {
            count(&self.requests.exempted);
        }
        None
    }

    pub fn connections_rejected(&self) -> u64 {
        self.connections.rejected.load(Ordering::Relaxed)
    }

    pub fn requests_rejected(&self) -> u64 {
        self.requests.rejected.load(Ordering::Relaxed)
    }

    pub fn requests_over_in_flight_limit(&self) -> u64 {
        self.in_flight_rejected.load(Ordering::Relaxed)
    }
}

/// Admission statistics for `serverStatus`.
impl Ingress {
    pub fn append_to_connections(&self, b: &mut DocBuilder) {
        b.append_i64("queuedForEstablishment", load_i64(&self.queued));
        b.append_with("establishmentRateLimit", |b| {
            b.append_i64("rejected", load_i64(&self.connections.rejected));
            b.append_i64("exempted", load_i64(&self.connections.exempted));
        });
    }

    pub fn append_to_network(&self, b: &mut DocBuilder, parameters: &Parameters) {
        b.append_with("ingressRequestRateLimiter", |b| {
            self.requests.append(b, parameters.request_rate());
        });
        b.append_with("requestsInFlight", |b| {
            b.append_i64("current", load_i64(&self.in_flight));
            b.append_i64("rejected", load_i64(&self.in_flight_rejected));
        });
    }

    pub fn append_queues(&self, b: &mut DocBuilder, parameters: &Parameters) {
        b.append_with("ingressSessionEstablishment", |b| {
            b.append_i64("addedToQueue", load_i64(&self.connections.queued));
            let waiting = load_i64(&self.queued);
            let removed = load_i64(&self.connections.queued).saturating_sub(waiting);
            b.append_i64("removedFromQueue", removed.max(0));
            self.connections.append(b, parameters.connection_rate());
        });
    }
}

impl RateLimiter {
    fn append(&self, b: &mut DocBuilder, rate: TokenRate) {
        let (admitted, rejected) = (load_i64(&self.admitted), load_i64(&self.rejected));
        b.append_i64("attemptedAdmissions", admitted.saturating_add(rejected));
        b.append_i64("successfulAdmissions", admitted);
        b.append_i64("rejectedAdmissions", rejected);
        b.append_i64("exemptedAdmissions", load_i64(&self.exempted));
        b.append_f64("totalAvailableTokens", self.bucket.available(rate, Instant::now()));
    }
}

/// Returns the retryable overload error for a request that has not started.
fn overloaded(message: impl Into<String>) -> CommandError {
    CommandError::overloaded(message)
}

#[cfg(test)]
mod tests {
    use super::{ConnectionVerdict, Ingress};
    use crate::client::Client;
    use quire_compat::emulated_version::EmulatedVersion;
    use quire_compat::parameters::Parameters;
    use std::net::{IpAddr, Ipv4Addr, SocketAddr};

    const CLIENT_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

    fn parameters(given: &[(&str, &str)]) -> Parameters {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Parameters::new(EmulatedVersion::default(), &given.iter().map(owned).collect()).unwrap()
    }

    /// Returns the rate limiter settings that MongoDB's driver tests use: a burst of two
    /// connections and a queue of one.
    fn limited() -> Parameters {
        parameters(&[
            ("ingressConnectionEstablishmentRateLimiterEnabled", "true"),
            ("ingressConnectionEstablishmentRatePerSec", "2"),
            ("ingressConnectionEstablishmentBurstCapacitySecs", "1"),
            ("ingressConnectionEstablishmentMaxQueueDepth", "1"),
            ("ingressConnectionEstablishmentRateLimiterBypass", "{\"ranges\": [\"10.0.0.0/8\"]}"),
        ])
    }

    #[test]
    fn excess_connections_queue_then_are_rejected() {
        let (ingress, parameters) = (Ingress::default(), limited());
        let connect = || ingress.connect(&parameters, Some(CLIENT_IP));
        assert!(matches!(connect(), ConnectionVerdict::Open));
        assert!(matches!(connect(), ConnectionVerdict::Open));
        let ConnectionVerdict::Queued(turn) = connect() else { panic!("not queued") };
        assert!(turn.after.as_millis() > 400, "{:?}", turn.after);
        assert!(matches!(connect(), ConnectionVerdict::Rejected));
        assert_eq!(ingress.connections_rejected(), 1);
        drop(turn);
        assert!(matches!(connect(), ConnectionVerdict::Queued(_)));
    }

    #[test]
    fn exempt_addresses_bypass_connection_limit() {
        let (ingress, parameters) = (Ingress::default(), limited());
        let office = IpAddr::V4(Ipv4Addr::new(10, 1, 2, 3));
        for _ in 0..100 {
            assert!(matches!(ingress.connect(&parameters, Some(office)), ConnectionVerdict::Open));
            assert!(matches!(ingress.connect(&parameters, None), ConnectionVerdict::Open));
        }
    }

    #[test]
    fn connections_are_unlimited_by_default() {
        let (ingress, parameters) = (Ingress::default(), Parameters::default());
        assert!((0..1_000).all(|_| {
            matches!(ingress.connect(&parameters, Some(CLIENT_IP)), ConnectionVerdict::Open)
        }));
    }

    #[test]
    fn in_flight_requests_are_limited() {
        let parameters = parameters(&[("quireRequestsInFlightMax", "2")]);
        let ingress = Ingress::default();
        let client = Client::new(1, Some(SocketAddr::new(CLIENT_IP, 40_000)));
        let admit = || ingress.admit(&parameters, &client);
        let first = admit().unwrap();
        let second = admit().unwrap();
        let refused = admit().unwrap_err();
        assert_eq!(refused.labels(), ["SystemOverloadedError", "RetryableError"]);
        assert_eq!(ingress.requests_over_in_flight_limit(), 1);
        drop(first);
        assert!(admit().is_ok());
        drop(second);
    }
}

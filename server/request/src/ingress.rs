//! Ingress admission control: rate limits for new connections and requests, and a cap on requests
//! in flight.
//!
//! Excess load is rejected before any work is done, with error labels that make drivers back off
//! and retry. Configured address ranges are exempt.

mod bucket;

use crate::client::Client;
use bucket::{TakenToken, TokenBucket};
use quire_bson::DocBuilder;
use quire_compat::parameters::{Parameters, TokenRate};
use quire_errors::{Code, CommandError, Result};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A server's ingress rate limiters and their statistics.
#[derive(Debug, Default)]
pub struct Ingress {
    connections: Door,
    /// Connections waiting for admission.
    queued: Arc<AtomicU64>,
    requests: Door,
    in_flight: Arc<AtomicU64>,
    crowded_out: AtomicU64,
}

/// A token-bucket rate limiter with admission counters.
#[derive(Debug, Default)]
struct Door {
    bucket: TokenBucket,
    admitted: AtomicU64,
    rejected: AtomicU64,
    exempted: AtomicU64,
    queued: AtomicU64,
}

/// The admission decision for a new connection.
#[derive(Debug)]
pub enum ConnectionVerdict {
    Open,
    /// The connection is admitted after a delay.
    Queued(QueueTurn),
    /// The connection must be closed without a reply.
    Refused,
}

/// A slot in the connection queue, released on drop, and the time to wait.
#[derive(Debug)]
pub struct QueueTurn {
    _place: Option<ConnectionSlot>,
    pub after: Duration,
}

/// A slot in a bounded counter, released on drop.
#[derive(Debug)]
pub struct ConnectionSlot(Arc<AtomicU64>);

impl ConnectionSlot {
    /// Takes a slot, unless `max` are already taken.
    fn take(places: &Arc<AtomicU64>, max: u64) -> Option<ConnectionSlot> {
        let taken = places.fetch_add(1, Ordering::Relaxed);
        let place = ConnectionSlot(places.clone());
        (taken < max).then_some(place)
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

/// Reads a counter as a BSON long.
fn shown(counter: &AtomicU64) -> i64 {
    i64::try_from(counter.load(Ordering::Relaxed)).unwrap_or(i64::MAX)
}

impl Ingress {
    /// Decides whether to admit a new connection. Unix socket connections are exempt, since only
    /// the server's own user can open them.
    pub fn connect(&self, parameters: &Parameters, remote: Option<IpAddr>) -> ConnectionVerdict {
        if !parameters.limits_connections() {
            return ConnectionVerdict::Open;
        }
        let door = &self.connections;
        if remote.is_none_or(|remote| parameters.connection_exemptions().contain(remote)) {
            count(&door.exempted);
            return ConnectionVerdict::Open;
        }
        let place = ConnectionSlot::take(&self.queued, parameters.connection_queue_max());
        match door.bucket.take(parameters.connection_pace(), Instant::now(), place.is_some()) {
            TakenToken::Now => {
                count(&door.admitted);
                ConnectionVerdict::Open
            }
            TakenToken::After(after) => {
                count(&door.admitted);
                count(&door.queued);
                ConnectionVerdict::Queued(QueueTurn { _place: place, after })
            }
            TakenToken::Nothing => {
                count(&door.rejected);
                ConnectionVerdict::Refused
            }
        }
    }

    /// Admits or rejects a request. It counts as in flight until the returned slot is dropped.
    pub fn admit(
        &self,
        parameters: &Parameters,
        client: &Client,
    ) -> Result<Option<ConnectionSlot>> {
        let in_flight_max = parameters.requests_in_flight_max();
        let is_paced = parameters.limits_requests();
        if in_flight_max == 0 && !is_paced {
            return Ok(None);
        }
        let door = &self.requests;
        let remote = client.remote.map(|remote| remote.ip());
        if remote.is_none_or(|remote| parameters.request_exemptions().contain(remote)) {
            count(&door.exempted);
            return Ok(None);
        }
        if is_paced {
            match door.bucket.take(parameters.request_pace(), Instant::now(), false) {
                TakenToken::Now => count(&door.admitted),
                TakenToken::After(_) | TakenToken::Nothing => {
                    count(&door.rejected);
                    return Err(overloaded(
                        "Rate limiter 'ingressRequestRateLimiter' rate exceeded",
                    ));
                }
            }
        }
        if in_flight_max == 0 {
            return Ok(None);
        }
        let place = ConnectionSlot::take(&self.in_flight, in_flight_max);
        if place.is_none() {
            count(&self.crowded_out);
            return Err(overloaded(format!("too many requests in flight (quireRequestsInFlightMax is {in_flight_max}); retry \
                 later")));
        }
        Ok(place)
    }

    /// Admits a request that is exempt from the limits, such as a handshake.
    pub fn exempt(&self, parameters: &Parameters) -> Option<ConnectionSlot> {
        if parameters.limits_requests() {
            count(&self.requests.exempted);
        }
        None
    }

    /// Returns the number of connections rejected by the rate limit.
    pub fn connections_refused(&self) -> u64 {
        self.connections.rejected.load(Ordering::Relaxed)
    }

    /// Returns the number of requests rejected by the rate limit.
    pub fn requests_refused(&self) -> u64 {
        self.requests.rejected.load(Ordering::Relaxed)
    }

    /// Returns the number of requests rejected by the in-flight limit.
    pub fn requests_crowded_out(&self) -> u64 {
        self.crowded_out.load(Ordering::Relaxed)
    }
}

/// Admission statistics for `serverStatus`.
impl Ingress {
    pub fn append_to_connections(&self, b: &mut DocBuilder) {
        b.append_i64("queuedForEstablishment", shown(&self.queued));
        b.append_with("establishmentRateLimit", |b| {
            b.append_i64("rejected", shown(&self.connections.rejected));
            b.append_i64("exempted", shown(&self.connections.exempted));
        });
    }

    pub fn append_to_network(&self, b: &mut DocBuilder, parameters: &Parameters) {
        b.append_with("ingressRequestRateLimiter", |b| {
            self.requests.append(b, parameters.request_pace());
        });
        b.append_with("requestsInFlight", |b| {
            b.append_i64("current", shown(&self.in_flight));
            b.append_i64("rejected", shown(&self.crowded_out));
        });
    }

    pub fn append_queues(&self, b: &mut DocBuilder, parameters: &Parameters) {
        b.append_with("ingressSessionEstablishment", |b| {
            b.append_i64("addedToQueue", shown(&self.connections.queued));
            let waiting = shown(&self.queued);
            let removed = shown(&self.connections.queued).saturating_sub(waiting);
            b.append_i64("removedFromQueue", removed.max(0));
            self.connections.append(b, parameters.connection_pace());
        });
    }
}

impl Door {
    fn append(&self, b: &mut DocBuilder, pace: TokenRate) {
        let (admitted, rejected) = (shown(&self.admitted), shown(&self.rejected));
        b.append_i64("attemptedAdmissions", admitted.saturating_add(rejected));
        b.append_i64("successfulAdmissions", admitted);
        b.append_i64("rejectedAdmissions", rejected);
        b.append_i64("exemptedAdmissions", shown(&self.exempted));
        b.append_f64("totalAvailableTokens", self.bucket.left(pace, Instant::now()));
    }
}

/// Returns the retryable overload error for a request that has not started.
fn overloaded(message: impl Into<String>) -> CommandError {
    CommandError::new(Code::IngressRequestRateLimitExceeded, message)
        .with_label("SystemOverloadedError")
        .with_label("RetryableError")
}

#[cfg(test)]
mod tests {
    use super::{ConnectionVerdict, Ingress};
    use crate::client::Client;
    use quire_compat::parameters::Parameters;
    use quire_compat::persona::Persona;
    use std::net::{IpAddr, Ipv4Addr, SocketAddr};

    const SOMEBODY: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

    fn parameters(given: &[(&str, &str)]) -> Parameters {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Parameters::new(Persona::default(), &given.iter().map(owned).collect()).unwrap()
    }

    /// The limiter settings of the drivers' tests: a burst of two connections and a queue of one.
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
        let connect = || ingress.connect(&parameters, Some(SOMEBODY));
        assert!(matches!(connect(), ConnectionVerdict::Open));
        assert!(matches!(connect(), ConnectionVerdict::Open));
        let ConnectionVerdict::Queued(turn) = connect() else { panic!("not queued") };
        assert!(turn.after.as_millis() > 400, "{:?}", turn.after);
        assert!(matches!(connect(), ConnectionVerdict::Refused));
        assert_eq!(ingress.connections_refused(), 1);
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
            matches!(ingress.connect(&parameters, Some(SOMEBODY)), ConnectionVerdict::Open)
        }));
    }

    #[test]
    fn in_flight_requests_are_limited() {
        let parameters = parameters(&[("quireRequestsInFlightMax", "2")]);
        let ingress = Ingress::default();
        let client = Client::new(1, Some(SocketAddr::new(SOMEBODY, 40_000)));
        let admit = || ingress.admit(&parameters, &client);
        let first = admit().unwrap();
        let second = admit().unwrap();
        let refused = admit().unwrap_err();
        assert_eq!(refused.labels(), ["SystemOverloadedError", "RetryableError"]);
        assert_eq!(ingress.requests_crowded_out(), 1);
        drop(first);
        assert!(admit().is_ok());
        drop(second);
    }
}

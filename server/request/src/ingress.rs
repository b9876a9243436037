//! What is let in, before any work is done for it.
//!
//! Owns the limits on new connections and on requests, who is exempt from them, and the figures of
//! both. Whoever is refused is told so cheaply, and in words by which drivers wait before they try
//! again. The sockets themselves belong to the daemon.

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

/// The doors of one server.
#[derive(Debug, Default)]
pub struct Ingress {
    connections: Door,
    /// Connections that wait to be let in.
    queued: Arc<AtomicU64>,
    requests: Door,
    in_flight: Arc<AtomicU64>,
    crowded_out: AtomicU64,
}

/// A limit on how much comes in per second, and what became of those who came.
#[derive(Debug, Default)]
struct Door {
    bucket: TokenBucket,
    admitted: AtomicU64,
    rejected: AtomicU64,
    exempted: AtomicU64,
    queued: AtomicU64,
}

/// What becomes of a new connection.
#[derive(Debug)]
pub enum ConnectionVerdict {
    Open,
    /// Its turn comes after some time.
    Queued(QueueTurn),
    /// It is to be closed without a word.
    Refused,
}

/// A place in the queue of connections, until it is dropped.
#[derive(Debug)]
pub struct QueueTurn {
    _place: Option<ConnectionSlot>,
    pub after: Duration,
}

/// Counts somebody for as long as it lives.
#[derive(Debug)]
pub struct ConnectionSlot(Arc<AtomicU64>);

impl ConnectionSlot {
    /// Unless `max` are there already.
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

/// A counter as it is shown.
fn shown(counter: &AtomicU64) -> i64 {
    i64::try_from(counter.load(Ordering::Relaxed)).unwrap_or(i64::MAX)
}

impl Ingress {
    /// Whether a new connection may be served. One over the Unix socket always may: it takes the
    /// rights of the server's own user to open it.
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

    /// Lets a request in. It counts as in flight for as long as what is given lives.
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
            return Err(overloaded(format!("{in_flight_max} requests are in flight already")));
        }
        Ok(place)
    }

    /// A request is let in without being counted: the connection's own affairs.
    pub fn exempt(&self, parameters: &Parameters) -> Option<ConnectionSlot> {
        if parameters.limits_requests() {
            count(&self.requests.exempted);
        }
        None
    }

    /// New connections that were refused because too many came at once.
    pub fn connections_refused(&self) -> u64 {
        self.connections.rejected.load(Ordering::Relaxed)
    }

    /// Requests that were refused because too many came at once.
    pub fn requests_refused(&self) -> u64 {
        self.requests.rejected.load(Ordering::Relaxed)
    }

    /// Requests that were refused because too many were in flight.
    pub fn requests_crowded_out(&self) -> u64 {
        self.crowded_out.load(Ordering::Relaxed)
    }
}

/// The figures, as `serverStatus` shows them in several of its sections.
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

/// The error for a request on which nothing was done yet, so that it may be sent again.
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

    /// The limiter of the drivers' tests: two connections at once, one that waits.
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
    fn connections_beyond_the_rate_wait_and_those_beyond_the_queue_are_refused() {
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
    fn operators_connect_whatever_the_rate() {
        let (ingress, parameters) = (Ingress::default(), limited());
        let office = IpAddr::V4(Ipv4Addr::new(10, 1, 2, 3));
        for _ in 0..100 {
            assert!(matches!(ingress.connect(&parameters, Some(office)), ConnectionVerdict::Open));
            assert!(matches!(ingress.connect(&parameters, None), ConnectionVerdict::Open));
        }
    }

    #[test]
    fn nobody_is_refused_a_connection_where_no_limit_is_asked_for() {
        let (ingress, parameters) = (Ingress::default(), Parameters::default());
        assert!((0..1_000).all(|_| {
            matches!(ingress.connect(&parameters, Some(SOMEBODY)), ConnectionVerdict::Open)
        }));
    }

    #[test]
    fn so_many_requests_run_at_one_time() {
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

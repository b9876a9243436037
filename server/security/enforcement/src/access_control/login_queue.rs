//! Limits the rate of failed logins, without rejecting any client. See design record 0025.
//!
//! A login takes a token before its credential is verified, and the token is refunded if it is valid.
//! The bucket therefore limits only failures. While it is empty, logins wait. An attacker can exploit
//! any single order, so the queue changes to the next [`QueueOrder`] after each failure. A login waits
//! at most three times as long as in the order that suits it best.
//!
//! **Invariant:** the first waiter is notified after every change, and no other waiter takes tokens. The
//! queue has at most one entry per connection.

mod familiar_clients;
#[cfg(test)]
mod tests;

use familiar_clients::FamiliarClients;
use quire_compat::parameters::TokenRate;
use quire_execution::wait::Signal;
use quire_privileges::{UserName, digest_of};
use quire_request::client::Client;
use quire_request::ingress::{TakenToken, TokenBucket};
use sha2::{Digest, Sha256};
use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The failures of this much time may occur at once.
const BURST_SECONDS: f64 = 0.5;

/// The origin of a login. It holds digests, because the client controls the lengths of the values.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct LoginSource {
    address: Option<IpAddr>,
    user: [u8; 32],
    /// A digest of the mechanism and the handshake metadata, which distinguishes the programs
    /// behind one address.
    client: [u8; 32],
}

impl LoginSource {
    pub(super) fn new(client: &Client, user: &UserName, mechanism: &str) -> LoginSource {
        let metadata = client.metadata().map(|metadata| metadata.as_bytes()).unwrap_or_default();
        LoginSource {
            address: client.remote.map(|remote| network(remote.ip())),
            user: digest_of(&user.user, &user.database),
            client: Sha256::new().chain_update(metadata).chain_update(mechanism).finalize().into(),
        }
    }
}

/// Maps the addresses that one host usually controls, loopback or an IPv6 /64, to a single one.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        address if address.is_loopback() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(address) => {
            Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into()
        }
        address => address,
    }
}

fn token_rate(failures_per_second: f64) -> TokenRate {
    TokenRate { per_second: failures_per_second, burst_seconds: BURST_SECONDS }
}

/// Identifies a waiting login by its logical time of arrival.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct WaiterId(u64);

/// A waiter's position in the queue. Each turn is the logical time of the waiter's arrival, or of
/// the last failure since then at that level of its source.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_unfamiliar: bool,
    address_turn: u64,
    user_turn: u64,
    client_turn: u64,
    id: WaiterId,
}

#[derive(Clone, Copy)]
enum QueueOrder {
    /// Clients whose previous login succeeded go first. This resists attackers with many addresses.
    FamiliarFirst,
    /// Hierarchical round robin: a failure moves its address behind the other addresses, its user behind
    /// the other users at that address, and its client behind the other clients of that user. This
    /// resists many connections, and an attacker who has an account.
    RoundRobin,
    /// First in, first out. This resists invented user and client names.
    Arrival,
}

impl QueueOrder {
    fn next(self) -> QueueOrder {
        match self {
            QueueOrder::FamiliarFirst => QueueOrder::RoundRobin,
            QueueOrder::RoundRobin => QueueOrder::Arrival,
            QueueOrder::Arrival => QueueOrder::FamiliarFirst,
        }
    }

    /// Returns the rank without the parts that this order ignores.
    fn key(self, rank: Rank) -> Rank {
        match self {
            QueueOrder::FamiliarFirst => rank,
            QueueOrder::RoundRobin => Rank { is_unfamiliar: false, ..rank },
            QueueOrder::Arrival => Rank {
                is_unfamiliar: false,
                address_turn: 0,
                user_turn: 0,
                client_turn: 0,
                id: rank.id,
            },
        }
    }
}

struct Waiter {
    source: LoginSource,
    rank: Rank,
    signal: Arc<Signal>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum LoginTurn {
    /// The login has a token, and has left the queue.
    Granted,
    /// The login is first in the queue. A token accrues after this time.
    After(Duration),
    /// Another login is ahead.
    Queued,
}

pub(super) struct LoginQueue {
    tokens: TokenBucket,
    /// A logical clock, which advances with each arrival and each failure.
    clock: u64,
    waiters: HashMap<WaiterId, Waiter>,
    ordered_by: QueueOrder,
    order: BTreeSet<Rank>,
    familiar: FamiliarClients,
}

impl Default for LoginQueue {
    fn default() -> LoginQueue {
        LoginQueue {
            tokens: TokenBucket::default(),
            clock: 0,
            waiters: HashMap::new(),
            ordered_by: QueueOrder::FamiliarFirst,
            order: BTreeSet::new(),
            familiar: FamiliarClients::default(),
        }
    }
}

impl LoginQueue {
    /// Adds a login. The caller must poll it now, and whenever `signal` is notified.
    pub(super) fn join(&mut self, source: LoginSource, signal: Arc<Signal>) -> WaiterId {
        self.clock += 1;
        let rank = Rank {
            is_unfamiliar: !self.familiar.contains(&source),
            address_turn: self.clock,
            user_turn: self.clock,
            client_turn: self.clock,
            id: WaiterId(self.clock),
        };

        self.order.insert(self.ordered_by.key(rank));
        self.waiters.insert(rank.id, Waiter { source, rank, signal });
        rank.id
    }

    /// Grants a token to the login if it is first in the queue and one is available.
    pub(super) fn poll(
        &mut self,
        id: WaiterId,
        failures_per_second: f64,
        now: Instant,
    ) -> LoginTurn {
        if self.order.first().is_none_or(|first| first.id != id) {
            return LoginTurn::Queued;
        }
        let rate = token_rate(failures_per_second);
        if self.tokens.take(rate, now, false) == TakenToken::Now {
            self.leave(id);
            return LoginTurn::Granted;
        }

        let missing = 1.0 - self.tokens.available(rate, now);
        LoginTurn::After(Duration::from_secs_f64(missing / rate.per_second))
    }

    /// Removes a login, if it is still waiting.
    pub(super) fn leave(&mut self, id: WaiterId) {
        if let Some(waiter) = self.waiters.remove(&id) {
            self.order.remove(&self.ordered_by.key(waiter.rank));
            self.notify_first();
        }
    }

    /// Refunds the token of a login whose credential is valid.
    pub(super) fn refund_token(&mut self) {
        self.tokens.refund();
        self.notify_first();
    }

    /// Takes a token for a login that has failed after its refund, unless none is left. A debt would let many slow
    /// logins block all others by failing together.
    pub(super) fn revoke_refund(&mut self, failures_per_second: f64, now: Instant) {
        self.tokens.take(token_rate(failures_per_second), now, false);
    }

    /// Makes the source of a successful login familiar.
    pub(super) fn record_success(&mut self, source: LoginSource) {
        self.familiar.insert(source);
    }

    /// Moves the logins that resemble a failed one backwards. This visits all waiters, but runs at
    /// most at the permitted rate of failures.
    pub(super) fn record_failure(&mut self, failed: LoginSource) {
        self.familiar.remove(&failed);
        self.clock += 1;

        for Waiter { source, rank, .. } in self.waiters.values_mut() {
            if source.address != failed.address {
                continue;
            }
            rank.address_turn = self.clock;
            if source.user == failed.user {
                rank.user_turn = self.clock;
            }
            if *source == failed {
                rank.client_turn = self.clock;
                rank.is_unfamiliar = true;
            }
        }

        self.ordered_by = self.ordered_by.next();
        self.order = self.waiters.values().map(|waiter| self.ordered_by.key(waiter.rank)).collect();
        self.notify_first();
    }

    fn notify_first(&self) {
        if let Some(first) = self.order.first().and_then(|rank| self.waiters.get(&rank.id)) {
            first.signal.notify();
        }
    }
}

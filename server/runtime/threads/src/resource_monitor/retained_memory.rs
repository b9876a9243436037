//! Evicts the state of tenants whose finished operations and connections keep too much memory.
//!
//! Cursors, transactions and connections should reserve what they keep, so that a request is refused in time. This
//! is the fallback for memory that no reservation covers. The allocator knows which tenant allocated that memory, but not
//! which object holds it. The eviction therefore escalates, and measures again after each step:
//!
//! 1. Caches are cleared.
//! 2. The tenant is suspended, and loses its operations, cursors and transactions.
//! 3. Its connections are closed.
//!
//! The suspension lasts as long as the excess, so even memory that no step frees stops growing.
//! Tenants without such an excess are only evicted in a [`Shortage`].

use super::shortage::{Eviction, Shortage};
use super::{CHECK_EVERY, check_interval, clear_heap_caches};
use quire_memory::{MemoryBudget, MemoryPressure, Tenant};
use quire_request::client::Client;
use quire_server_state::Server;
use quire_tasks::Next;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The memory limit divided by this may be retained without a reservation, for shared caches and errors of estimates.
const TOLERANCE_DIVISOR: usize = 8;

/// The default share of requests. A smaller one leaves more room for caches, so it does not lower the threshold.
const SHARE_MIN_DIVISOR: usize = 4;

/// A message with an overdraft counts in a shortage only after this time, for which other messages can wait.
/// A bulk load would otherwise cause the eviction of its own database.
const OVERDRAFT_GRACE: Duration = Duration::from_secs(5);

pub(super) struct RetainedMemoryLimit {
    server: Arc<Server>,
    shortage: Shortage,
    checked_at: Instant,
}

impl RetainedMemoryLimit {
    pub(super) fn new(server: Arc<Server>) -> RetainedMemoryLimit {
        RetainedMemoryLimit { server, shortage: Shortage::default(), checked_at: Instant::now() }
    }

    pub(super) fn check(&mut self) -> Next {
        let next = limit_excess(&self.server);
        self.limit_shortage();
        next
    }

    fn limit_shortage(&mut self) {
        // One late measurement, as after a pause of the process, says little about the time before it.
        let interval = self.checked_at.elapsed().min(2 * CHECK_EVERY);
        self.checked_at = Instant::now();

        let budget = &self.server.workspace().memory;
        let shortage_bytes = budget.shortage_bytes();
        if shortage_bytes == 0 {
            self.shortage.relieve(interval);
            return;
        }

        // A suspended tenant has nothing more to give up.
        let operations = self.server.operations();
        let mut candidates = operations.retained.measure();
        add_connections(&mut candidates, &self.server, OVERDRAFT_GRACE);
        add_databases(&mut candidates, self.server.search().retained_bytes_by_database());
        candidates.retain(|tenant, _| !operations.suspensions.for_memory.contains(*tenant));

        let limit_bytes = budget.process.limit_bytes();
        for eviction in self.shortage.extend(interval, &candidates, shortage_bytes, limit_bytes) {
            evict(&self.server, eviction);
        }
    }
}

fn limit_excess(server: &Server) -> Next {
    let suspended = &server.operations().suspensions.for_memory;
    let mut victims = current_victims(server);
    if victims.iter().any(|tenant| !suspended.contains(*tenant)) {
        clear_heap_caches(server);
        victims = current_victims(server);
    }

    let suspended_before = suspended.replace(victims.clone());
    if victims.is_empty() {
        return Next::After(check_interval(&server.workspace().memory.process));
    }

    for tenant in victims {
        evict(server, Eviction { tenant, is_repeated: suspended_before.contains(&tenant) });
    }
    Next::After(CHECK_EVERY)
}

fn current_victims(server: &Server) -> BTreeSet<Tenant> {
    let budget = &server.workspace().memory;
    let mut retained = server.operations().retained.measure();
    if budget.process.pressure() < MemoryPressure::ShrinkCaches {
        return BTreeSet::new();
    }

    // A message with an overdraft may exceed its tenant's share.
    add_connections(&mut retained, server, Duration::MAX);

    // The primary limits the catalog, but cannot know how fragmented it is on other members.
    let catalog = server.groups().replicated().documents.catalog();
    add_databases(&mut retained, catalog.pinned_bytes_by_database());
    add_databases(&mut retained, server.search().retained_bytes_by_database());

    select_victims(&retained, budget, budget.process.limit_bytes())
}

/// Adds the memory of the connections, except for those with an overdraft that is younger than `overdraft_grace`.
fn add_connections(
    retained: &mut BTreeMap<Tenant, usize>,
    server: &Server,
    overdraft_grace: Duration,
) {
    for client in server.host().clients() {
        let bytes = client.memory.footprint_bytes();
        let is_exempt = || client.overdraft_age().is_some_and(|age| age < overdraft_grace);
        if bytes > 0 && !client.is_member_link() && !is_exempt() {
            *retained.entry(client.last_tenant()).or_default() += bytes;
        }
    }

    // Unauthenticated requests reserve nothing and can wait indefinitely, so they count like their connections.
    for operation in server.operations().list() {
        if operation.tenant.is_anonymous() {
            let tenant = operation.client.user_tenant().unwrap_or(operation.tenant);
            *retained.entry(tenant).or_default() += operation.account.footprint_bytes();
        }
    }
}

fn add_databases(retained: &mut BTreeMap<Tenant, usize>, databases: BTreeMap<Arc<str>, usize>) {
    for (database, bytes) in databases {
        *retained.entry(Tenant::of_database(&database)).or_default() += bytes;
    }
}

/// Returns the tenants with the most unprotected memory, as many as account for the excess of all tenants together.
/// Their memory may never be freed, so any other tenant that exceeds the tolerance by itself is included.
fn select_victims(
    retained: &BTreeMap<Tenant, usize>,
    budget: &MemoryBudget,
    limit_bytes: usize,
) -> BTreeSet<Tenant> {
    // Only minimum shares and forced reservations can exceed four thirds of the share (see `FairQuota`).
    let share = budget.bytes_max().max(limit_bytes / SHARE_MIN_DIVISOR);
    let reservable = share.saturating_add(share / 3);
    let tolerance = limit_bytes / TOLERANCE_DIVISOR;
    let bytes_max = reservable.saturating_add(tolerance);
    let mut excess = retained.values().sum::<usize>().saturating_sub(bytes_max);
    if excess == 0 {
        return BTreeSet::new();
    }

    // A reservation protects a tenant's memory, but only up to its fair part of what is reservable.
    let reserved = budget.reserved_by_tenant();
    let protected_max = max_min_fair_share(reserved.values().copied().collect(), reservable);
    let protected = |tenant| reserved.get(&tenant).map_or(0, |&bytes| bytes.min(protected_max));

    let mut unprotected: BinaryHeap<_> = retained
        .iter()
        .map(|(&tenant, bytes)| (bytes.saturating_sub(protected(tenant)), tenant))
        .collect();
    let mut victims = BTreeSet::new();
    while let Some((bytes, tenant)) = unprotected.pop()
        && (excess > 0 || bytes > tolerance)
    {
        victims.insert(tenant);
        excess = excess.saturating_sub(bytes);
    }
    victims
}

/// Returns the highest cap on each demand that keeps their sum within `capacity`.
fn max_min_fair_share(mut demands: Vec<usize>, capacity: usize) -> usize {
    demands.sort_unstable();

    let mut remaining = capacity;
    for (position, &demand) in demands.iter().enumerate() {
        let equal_share = remaining / (demands.len() - position);
        if demand > equal_share {
            return equal_share;
        }
        remaining -= demand;
    }
    capacity
}

fn evict(server: &Server, Eviction { tenant, is_repeated }: Eviction) {
    let mut operations = server.operations().list();
    operations.retain(|operation| operation.tenant == tenant);

    // A drop may be the only way to free the memory, so the oldest keeps running and keeps its connection.
    let drops = operations.iter().filter(|operation| operation.command.drops_definitions);
    let spared =
        drops.min_by_key(|operation| operation.started_millis).map(|oldest| oldest.client.id);
    for operation in operations.iter().filter(|operation| Some(operation.client.id) != spared) {
        operation.evict();
    }

    let cursors = server.cursors().close_idle_of(tenant);
    let transactions = server
        .transactions()
        .end_transactions(|_, transaction| transaction.claim.tenant() == tenant);

    // Unauthenticated clients keep nothing but their connections.
    let closes_connections = is_repeated || tenant.is_anonymous();
    let connections =
        if closes_connections { close_connections(server, tenant, spared) } else { 0 };

    if !is_repeated || connections > 0 {
        tracing::warn!(
            target: "CONTROL",
            id = 7_148_004,
            cursors,
            transactions,
            connections,
            "Evicted the state of a database that kept too much memory between requests"
        );
    }
}

/// Closes the connections that belong to the tenant by their last request or by their user. Returns their number.
fn close_connections(server: &Server, tenant: Tenant, spared: Option<i64>) -> usize {
    // Users with privileges in `admin` usually work for other databases.
    let includes_users = tenant != Tenant::of_database("admin");
    let belongs = |client: &Client| {
        let is_user = includes_users && client.user_tenant() == Some(tenant);
        (client.last_tenant() == tenant || is_user)
            && Some(client.id) != spared
            && !client.is_member_link()
    };

    let count = server.host().clients().iter().filter(|client| belongs(client)).count();
    server.host().close_connections(&belongs);
    count
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_memory::{MemoryCharge, MemoryUser};

    /// With a share of 120, all tenants together may retain 220.
    const LIMIT: usize = 480;

    /// Returns the positions of the victims, given the retained and the reserved bytes of each tenant.
    fn victims(retained: &[usize], reserved: &[usize]) -> Vec<usize> {
        let budget = Arc::new(MemoryBudget::new(120));
        let tenant = |position: usize| Tenant::of_database(&position.to_string());

        let mut charges = Vec::new();
        for (position, bytes) in reserved.iter().enumerate() {
            let mut charge =
                tenant(position).enter(|| MemoryCharge::new(&budget, MemoryUser::Cursors));
            charge.hold_anyway(*bytes);
            charges.push(charge);
        }

        let by_tenant = (0..).map(tenant).zip(retained.iter().copied()).collect();
        let selected = select_victims(&by_tenant, &budget, LIMIT);
        (0..retained.len()).filter(|position| selected.contains(&tenant(*position))).collect()
    }

    #[test]
    fn threshold_applies_to_the_sum() {
        assert!(victims(&[200, 20], &[]).is_empty());
        assert_eq!(victims(&[50, 58, 55, 45, 20], &[]), [1]);
        assert_eq!(victims(&[50, 58, 55, 45, 40, 40], &[]), [1, 2]);
    }

    #[test]
    fn large_victim_hides_no_other() {
        assert_eq!(victims(&[300, 70, 20], &[]), [0, 1]);
    }

    #[test]
    fn reservation_protects_only_within_the_share() {
        assert_eq!(victims(&[120, 60, 50], &[120]), [1]);
        assert_eq!(victims(&[300, 20], &[300]), [0]);
    }

    #[test]
    fn excess_of_reservations_evicts_the_largest() {
        let reserved = [120, 30, 20, 15, 12, 10, 9, 8];
        assert!(victims(&reserved[..7], &reserved[..7]).is_empty());
        assert_eq!(victims(&reserved, &reserved), [0]);
        assert_eq!(victims(&[120, 110, 20], &[120, 110]), [0]);
    }
}

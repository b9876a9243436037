//! Evicts the idle state of a tenant whose finished operations have left too much memory behind.
//!
//! Cursors, transactions and connections should reserve what they keep, so that a request is refused in time. This
//! is the fallback for memory that no reservation covers. It frees the cheapest kind of state first, and
//! measures again before the next.

use super::{CHECK_EVERY, check_interval, clear_parsed_definitions};
use quire_memory::{MemoryPressure, Tenant};
use quire_server_state::Server;
use quire_tasks::Next;
use std::collections::BTreeMap;

/// A tenant may retain its share plus the memory limit divided by this, for shared caches and errors of estimates.
const TOLERANCE_DIVISOR: usize = 8;

pub(super) fn limit(server: &Server) -> Next {
    let budget = &server.workspace().memory;
    let retained = &server.operations().retained;
    retained.prune();

    let tolerance = budget.process.limit_bytes() / TOLERANCE_DIVISOR;
    let bytes_max = budget.bytes_max().saturating_add(tolerance);
    if budget.process.pressure() >= MemoryPressure::ShrinkCaches
        && let Some(tenant) = retained.heaviest()
        && retained.bytes_of(tenant) > bytes_max
    {
        evict(server, tenant, bytes_max, tolerance);
        return Next::After(CHECK_EVERY);
    }
    Next::After(check_interval(&budget.process))
}

/// Frees state until the tenant retains at most `bytes_max`. Connections are closed only to free more than `tolerance`.
fn evict(server: &Server, tenant: Tenant, bytes_max: usize, tolerance: usize) {
    let retained = &server.operations().retained;
    clear_parsed_definitions(server);
    let bytes = retained.bytes_of(tenant);
    if bytes <= bytes_max {
        return;
    }

    // A waiting request would otherwise hide its cursor or transaction for as long as the client likes.
    for operation in server.operations().list() {
        if operation.tenant == tenant {
            operation.cancel_if_holding_state();
        }
    }
    let cursors = server.cursors().close_idle_of(tenant);
    let transactions = server
        .transactions()
        .end_transactions(|_, transaction| transaction.claim.tenant() == tenant);

    let is_enough = retained.bytes_of(tenant) <= bytes_max;
    let closed_connections = !is_enough && close_connections(server, tenant, tolerance);
    if !is_enough && !closed_connections {
        // Memory that nothing here can free must not lock the tenant out.
        retained.forget(tenant);
    }

    tracing::warn!(
        target: "CONTROL",
        id = 7_148_004,
        bytes,
        cursors,
        transactions,
        closedConnections = closed_connections,
        "Evicted the idle state of a database that kept too much memory between requests"
    );
}

/// Closes connections that allocated the tenant's memory, if they account for more than `bytes_min`. Returns whether
/// they did.
///
/// A connection can change its tenant, and all logins share one. Connections are therefore grouped by their
/// current tenant, and only the heaviest group is closed.
fn close_connections(server: &Server, tenant: Tenant, bytes_min: usize) -> bool {
    let allocated = server.operations().retained.bytes_by_connection(tenant);
    let mut groups = BTreeMap::<Tenant, usize>::new();
    for client in server.host().clients() {
        *groups.entry(client.last_tenant()).or_default() += allocated.get(&client.id).unwrap_or(&0);
    }

    let heavy = groups.into_iter().filter(|(_, bytes)| *bytes > bytes_min);
    let Some((heaviest, _)) = heavy.max_by_key(|(_, bytes)| *bytes) else { return false };
    server.host().close_connections(&|client| {
        client.last_tenant() == heaviest && allocated.contains_key(&client.id)
    });
    true
}

//! Limits the old catalog versions that readers keep, which belong to no operation's account.
//!
//! This is a task of its own, because aborting a transaction can wait for the write path.

use quire_documents::Catalog;
use quire_memory::{MemoryConsumer, MemoryPressure, Tenant};
use quire_request::operations::Operation;
use quire_server_state::Server;
use quire_tasks::Next;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Snapshots, and all other readers together, may each retain the memory limit divided by these. The
/// first is more than one tenant's replaced definitions can reserve, so that these end no other tenant's readers.
const DIVISOR_WHILE_CACHES_SHRINK: usize = 3;
const DIVISOR_NEAR_LIMIT: usize = 16;

const CHECK_EVERY: Duration = Duration::from_millis(250);

pub(super) fn limit(server: &Server) -> Next {
    let process = &server.workspace().memory.process;
    let divisor = match process.pressure() {
        MemoryPressure::None => return Next::After(CHECK_EVERY),
        MemoryPressure::ShrinkCaches => DIVISOR_WHILE_CACHES_SHRINK,
        MemoryPressure::Spill | MemoryPressure::Cancel | MemoryPressure::OverLimit => {
            DIVISOR_NEAR_LIMIT
        }
    };

    let bytes_max = process.limit_bytes() / divisor;
    server.groups().replicated().history.limit_old_catalogs(bytes_max);
    limit_readers(server, bytes_max);
    Next::After(CHECK_EVERY)
}

/// Above `bytes_max`, ends the readers of old versions that belong to the tenant that retains the most.
fn limit_readers(server: &Server, bytes_max: usize) {
    let by_tenant = catalogs_by_tenant(server);
    let current = server.groups().replicated().documents.catalog();
    if current.bytes_retained_by(by_tenant.values().flatten().cloned().collect()) <= bytes_max {
        return;
    }
    let retained = by_tenant
        .into_iter()
        .map(|(tenant, catalogs)| (current.bytes_retained_by(catalogs), tenant));
    let Some((bytes, heaviest)) = retained.max() else { return };

    let is_old = |catalog: Arc<Catalog>| !Arc::ptr_eq(&catalog, &current);
    for operation in replicated_operations(server) {
        if operation.tenant == heaviest && operation.catalog().is_some_and(is_old) {
            operation.cancel();
        }
    }
    let transactions = server.transactions().end_transactions(|_, transaction| {
        transaction.claim.tenant() == heaviest && is_old(transaction.open.catalog())
    });

    tracing::warn!(
        target: "CONTROL",
        id = 7_148_003,
        transactions,
        bytes,
        "Ended the readers that kept too many old catalog versions in memory"
    );
}

fn catalogs_by_tenant(server: &Server) -> BTreeMap<Tenant, Vec<Arc<Catalog>>> {
    let mut by_tenant = BTreeMap::<_, Vec<_>>::new();
    for operation in replicated_operations(server) {
        by_tenant.entry(operation.tenant).or_default().extend(operation.catalog());
    }
    server.transactions().checkouts().for_each_transaction(|_, transaction| {
        by_tenant.entry(transaction.claim.tenant()).or_default().push(transaction.open.catalog());
    });
    by_tenant
}

/// Omits the operations on the `local` database, which has a catalog of its own.
fn replicated_operations(server: &Server) -> impl Iterator<Item = Arc<Operation>> {
    server
        .operations()
        .list()
        .into_iter()
        .filter(|operation| !operation.namespace.starts_with("local."))
}

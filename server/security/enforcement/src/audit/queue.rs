//! The queue between requests and an audit destination that can block for long, such as a pipe.
//!
//! One thread writes the records, so that a waiting request holds no thread. Tenants take turns, and
//! each tenant's records keep their order. No record is dropped. Two waits bound the queue instead:
//!
//! - A request starts only while its tenant has less than [`TENANT_BYTES_MAX`] in the queue. That
//!   includes the records of clients that have disconnected.
//! - A reply is sent only after its client's records have been written.

use super::AuditSink;
use parking_lot::Mutex;
use quire_execution::wait::Signal;
use quire_memory::Tenant;
use quire_request::client::Client;
use quire_tasks::block_until;
use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

const TENANT_BYTES_MAX: usize = 256 << 10;
const RECORDS_PER_TURN: usize = 256;

pub struct AuditQueue {
    sink: Arc<dyn AuditSink>,
    state: Mutex<State>,
    filled: Signal,
    drained: Signal,
}

#[derive(Default)]
struct State {
    /// Contains only the tenants that have unwritten records.
    backlogs: BTreeMap<Tenant, Backlog>,
    /// The number of the latest [`AuditQueue::push`], counted from one.
    last_push: u64,
}

#[derive(Default)]
struct Backlog {
    /// A record stays here until it has been written.
    records: VecDeque<QueuedRecord>,
    bytes: usize,
    /// The record that precedes `records`.
    last_written: Vec<u8>,
}

impl Backlog {
    fn has_written(&self, push: u64) -> bool {
        self.records.front().is_none_or(|oldest| oldest.push > push)
    }
}

#[derive(Clone)]
struct QueuedRecord {
    push: u64,
    content: FrontCoded,
}

/// A record without the prefix that it shares with the preceding one. A command can have 100,000 records,
/// and each repeats the names of the user and the roles.
#[derive(Clone)]
struct FrontCoded {
    shared_bytes: usize,
    suffix: Arc<[u8]>,
}

impl FrontCoded {
    fn encode_all(records: impl Iterator<Item = Vec<u8>>) -> Vec<FrontCoded> {
        let mut encoded = Vec::new();
        let mut previous = Vec::new();
        for record in records {
            let shared_bytes = previous.iter().zip(&record).take_while(|(a, b)| a == b).count();
            let (_, suffix) = record.split_at(shared_bytes);
            encoded.push(FrontCoded { shared_bytes, suffix: suffix.into() });
            previous = record;
        }
        encoded
    }

    /// Replaces the preceding record with this one.
    fn decode_over(&self, previous: &mut Vec<u8>) {
        previous.truncate(self.shared_bytes);
        previous.extend_from_slice(&self.suffix);
    }

    fn memory_bytes(&self) -> usize {
        size_of::<QueuedRecord>() + self.suffix.len()
    }
}

impl AuditQueue {
    pub(super) fn new(sink: Arc<dyn AuditSink>) -> AuditQueue {
        AuditQueue {
            sink,
            state: Mutex::default(),
            filled: Signal::default(),
            drained: Signal::default(),
        }
    }

    /// Waits until the tenant may add records, and attributes the client's next ones to it.
    pub(super) async fn admit(&self, client: &Client, tenant: Tenant) {
        // Unauthenticated clients can move between their tenants.
        let tenant = if tenant.is_anonymous() { Tenant::ANONYMOUS } else { tenant };
        client.audit_progress.lock().tenant = tenant;

        self.wait_for_backlog(tenant, |backlog| backlog.bytes < TENANT_BYTES_MAX).await;
    }

    /// Adds the records of one command without blocking. `client` is `None` for internal events.
    pub(super) fn push(&self, client: Option<&Client>, records: impl Iterator<Item = Vec<u8>>) {
        let encoded = FrontCoded::encode_all(records);
        if encoded.is_empty() {
            return;
        }
        let tenant = client.map_or(Tenant::ANONYMOUS, |client| client.audit_progress.lock().tenant);

        let mut state = self.state.lock();
        state.last_push += 1;
        let push = state.last_push;
        let backlog = state.backlogs.entry(tenant).or_default();
        backlog.bytes += encoded.iter().map(FrontCoded::memory_bytes).sum::<usize>();
        backlog.records.extend(encoded.into_iter().map(|content| QueuedRecord { push, content }));
        drop(state);

        if let Some(client) = client {
            client.audit_progress.lock().last_push = Some(push);
        }
        self.filled.notify();
    }

    /// Waits until the records of the client's current request have been written.
    pub(super) async fn wait_for_records_of(&self, client: &Client) {
        let Some(push) = client.audit_progress.lock().last_push.take() else { return };
        let tenant = client.audit_progress.lock().tenant;
        self.wait_for_backlog(tenant, |backlog| backlog.has_written(push)).await;
    }

    /// Blocks until all earlier records have been written. Returns false on timeout.
    pub fn flush(&self, timeout: Duration) -> bool {
        let push = self.state.lock().last_push;
        let is_written =
            |state: &State| state.backlogs.values().all(|backlog| backlog.has_written(push));
        block_until(self.wait_until(&self.drained, is_written), Some(timeout)).is_some()
    }

    /// Blocks until there are records, and gives each tenant one turn. Only one thread may call this.
    pub fn write_round(&self) {
        block_until(self.wait_until(&self.filled, |state| !state.backlogs.is_empty()), None);

        let tenants: Vec<Tenant> = self.state.lock().backlogs.keys().copied().collect();
        for tenant in tenants {
            self.write_turn(tenant);
        }
        self.drained.notify();
    }

    fn write_turn(&self, tenant: Tenant) {
        let mut state = self.state.lock();
        let backlog = state.backlogs.entry(tenant).or_default();
        let turn: Vec<_> = backlog.records.iter().take(RECORDS_PER_TURN).cloned().collect();
        let mut record = mem::take(&mut backlog.last_written);
        drop(state);

        for queued in &turn {
            queued.content.decode_over(&mut record);
            self.sink.write(&record);
        }

        let mut state = self.state.lock();
        let backlog = state.backlogs.entry(tenant).or_default();
        backlog.records.drain(..turn.len());
        backlog.bytes -= turn.iter().map(|queued| queued.content.memory_bytes()).sum::<usize>();
        backlog.last_written = record;
        if backlog.records.is_empty() {
            state.backlogs.remove(&tenant);
        }
    }

    /// Waits until the tenant's backlog is empty or satisfies the condition.
    async fn wait_for_backlog(&self, tenant: Tenant, condition: impl Fn(&Backlog) -> bool + Sync) {
        let holds = |state: &State| state.backlogs.get(&tenant).is_none_or(&condition);
        self.wait_until(&self.drained, holds).await;
    }

    async fn wait_until(&self, signal: &Signal, condition: impl Fn(&State) -> bool) {
        loop {
            let seen = signal.generation();
            if condition(&self.state.lock()) {
                return;
            }
            signal.changed_since(seen).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::Lines;
    use super::*;
    use std::iter::once;

    fn is_ready(wait: impl Future<Output = ()>) -> bool {
        block_until(wait, Some(Duration::ZERO)).is_some()
    }

    #[test]
    fn client_waits_only_for_its_own_records() {
        let lines = Arc::new(Lines::default());
        let queue = AuditQueue::new(lines.clone());
        let [audited, other] = [1, 2].map(|id| Client::new(id, None));

        queue.push(None, once(b"first ".to_vec()));
        queue.push(Some(&audited), once(b"second".to_vec()));
        let mut waiting = Box::pin(queue.wait_for_records_of(&audited));
        assert!(!is_ready(&mut waiting));
        assert!(is_ready(queue.wait_for_records_of(&other)));
        assert!(!queue.flush(Duration::ZERO));

        queue.write_round();
        assert_eq!(*lines.0.lock(), "first second");
        assert!(is_ready(waiting));
        assert!(queue.flush(Duration::ZERO));
    }

    #[test]
    fn backlog_of_a_closed_connection_delays_only_its_tenant() {
        let shop = Tenant::of_database("shop");
        for (owner, delayed) in [(shop, shop), (Tenant::ANONYMOUS_EXPENSIVE, Tenant::ANONYMOUS)] {
            let queue = AuditQueue::new(Arc::new(Lines::default()));
            let [closed, next] = [1, 2].map(|id| Client::new(id, None));
            assert!(is_ready(queue.admit(&closed, owner)));
            queue.push(Some(&closed), once(vec![b'x'; TENANT_BYTES_MAX]));

            assert!(!is_ready(queue.admit(&next, delayed)));
            assert!(is_ready(queue.admit(&next, Tenant::of_database("other"))));

            queue.write_round();
            assert!(is_ready(queue.admit(&next, delayed)));
        }
    }

    #[test]
    fn command_with_many_records_stores_their_prefix_once_and_yields_to_other_tenants() {
        let lines = Arc::new(Lines::default());
        let queue = AuditQueue::new(lines.clone());
        let [busy, other] = [1, 2].map(|id| Client::new(id, None));
        let shop = Tenant::of_database("shop");
        assert!(is_ready(queue.admit(&busy, shop)));

        // These include duplicates, and records that are shorter than the preceding one.
        let user = "u".repeat(10_000);
        let records: Vec<_> = (0..1000).map(|n| format!("{user}{}\n", n / 2 % 120)).collect();
        queue.push(Some(&busy), records.iter().map(|record| record.clone().into_bytes()));
        queue.push(Some(&other), once(b"login\n".to_vec()));
        assert!(queue.state.lock().backlogs[&shop].bytes < 100_000);

        queue.write_round();
        assert!(is_ready(queue.wait_for_records_of(&other)));
        let mut waiting = Box::pin(queue.wait_for_records_of(&busy));
        assert!(!is_ready(&mut waiting));

        while !is_ready(&mut waiting) {
            queue.write_round();
        }
        assert!(lines.0.lock().replace("login\n", "") == records.concat());
    }
}

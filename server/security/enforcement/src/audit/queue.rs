//! The queue between requests and an audit destination that can block for long, such as a pipe.
//!
//! One thread writes the records, so that a waiting request holds no thread. Tenants take turns, and
//! each tenant's records keep their order. No record is dropped. Two waits slow the clients down instead:
//!
//! - A request starts only while its tenant has less than [`TENANT_BYTES_MAX`] in the queue. That
//!   includes the records of clients that have disconnected.
//! - A reply is sent only after its client's records have been written.
//!
//! The requests that have already started can add any amount, so the records beyond [`MEMORY_BYTES_MAX`] go to spill files.

use super::{AuditSink, batch};
use parking_lot::Mutex;
use quire_errors::Result;
use quire_execution::wait::Signal;
use quire_memory::Tenant;
use quire_query::spill::{SpillFile, SpillStore};
use quire_request::client::Client;
use quire_tasks::block_until;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const TENANT_BYTES_MAX: usize = 256 << 10;
const MEMORY_BYTES_MAX: usize = 4 << 20;
const TURN_BYTES: usize = 64 << 10;

pub struct AuditQueue {
    sink: Arc<dyn AuditSink>,
    /// `None` on a server that keeps everything in memory.
    spill: Option<Arc<dyn SpillStore>>,
    is_spill_failing: AtomicBool,
    state: Mutex<State>,
    filled: Signal,
    drained: Signal,
}

#[derive(Default)]
struct State {
    /// Contains only the tenants that have unwritten records.
    backlogs: BTreeMap<Tenant, Backlog>,
    /// The number of the latest batch, counted from one.
    last_batch: u64,
    /// The size of the batches that have not been spilled.
    memory_bytes: usize,
}

#[derive(Default)]
struct Backlog {
    /// A batch stays here until it has been written.
    batches: VecDeque<Arc<QueuedBatch>>,
    bytes: usize,
}

impl Backlog {
    fn has_written(&self, batch: u64) -> bool {
        self.batches.front().is_none_or(|oldest| oldest.number > batch)
    }
}

struct QueuedBatch {
    number: u64,
    bytes: usize,
    content: BatchContent,
}

enum BatchContent {
    InMemory(Vec<u8>),
    Spilled(Mutex<Box<dyn SpillFile>>),
}

impl QueuedBatch {
    fn memory_bytes(&self) -> usize {
        match self.content {
            BatchContent::InMemory(_) => self.bytes,
            BatchContent::Spilled(_) => 0,
        }
    }

    fn write_to(&self, sink: &dyn AuditSink) -> Result<()> {
        let write = |encoded: &[u8]| batch::decode(encoded, |record| sink.write(record));
        match &self.content {
            BatchContent::InMemory(encoded) => write(encoded),
            BatchContent::Spilled(file) => {
                let mut encoded = Vec::new();
                file.lock().read(0, self.bytes, &mut encoded)?;
                write(&encoded)
            }
        }
    }
}

impl AuditQueue {
    pub(super) fn new(sink: Arc<dyn AuditSink>, spill: Option<Arc<dyn SpillStore>>) -> AuditQueue {
        AuditQueue {
            sink,
            spill,
            is_spill_failing: AtomicBool::new(false),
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

    /// Adds the records of one command without waiting for the sink. `client` is `None` for internal events.
    pub(super) fn push(&self, client: Option<&Client>, mut records: impl Iterator<Item = Vec<u8>>) {
        let tenant = client.map_or(Tenant::ANONYMOUS, |client| client.audit_progress.lock().tenant);

        while let Some(encoded) = batch::encode_next(&mut records) {
            let bytes = encoded.len();
            let number = self.append(tenant, bytes, self.store(tenant, encoded));
            if let Some(client) = client {
                client.audit_progress.lock().last_batch = Some(number);
            }
        }
    }

    /// Spills a batch if the memory is full. If that fails, the batch stays in memory, because a client can fill the disk.
    fn store(&self, tenant: Tenant, encoded: Vec<u8>) -> BatchContent {
        let is_full = self.state.lock().memory_bytes >= MEMORY_BYTES_MAX;
        let Some(spill) = self.spill.as_ref().filter(|_| is_full) else {
            return BatchContent::InMemory(encoded);
        };

        let written = tenant.enter(|| spill.create()).and_then(|mut file| {
            file.append(&encoded)?;
            Ok(file)
        });
        let was_failing = self.is_spill_failing.swap(written.is_err(), Ordering::Relaxed);
        match written {
            Ok(file) => BatchContent::Spilled(Mutex::new(file)),
            Err(error) => {
                if !was_failing {
                    tracing::warn!(
                        target: "CONTROL",
                        id = 7_148_405,
                        error = error.message(),
                        "Failed to spill audit events; they stay in memory until the console accepts them"
                    );
                }
                BatchContent::InMemory(encoded)
            }
        }
    }

    /// Returns the number of the new batch.
    fn append(&self, tenant: Tenant, bytes: usize, content: BatchContent) -> u64 {
        let mut state = self.state.lock();
        state.last_batch += 1;
        let number = state.last_batch;
        let batch = QueuedBatch { number, bytes, content };
        state.memory_bytes += batch.memory_bytes();

        let backlog = state.backlogs.entry(tenant).or_default();
        backlog.bytes += bytes;
        backlog.batches.push_back(Arc::new(batch));
        drop(state);

        self.filled.notify();
        number
    }

    /// Waits until the records of the client's current request have been written.
    pub(super) async fn wait_for_records_of(&self, client: &Client) {
        let Some(batch) = client.audit_progress.lock().last_batch.take() else { return };
        let tenant = client.audit_progress.lock().tenant;
        self.wait_for_backlog(tenant, |backlog| backlog.has_written(batch)).await;
    }

    /// Blocks until all earlier records have been written. Returns false on timeout.
    pub fn flush(&self, timeout: Duration) -> bool {
        let batch = self.state.lock().last_batch;
        let is_written =
            |state: &State| state.backlogs.values().all(|backlog| backlog.has_written(batch));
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

    /// Writes the tenant's oldest batches, until [`TURN_BYTES`] have been written or none is left.
    fn write_turn(&self, tenant: Tenant) {
        let mut written_bytes = 0;
        while written_bytes < TURN_BYTES
            && let Some(batch) = self.oldest_batch(tenant)
        {
            if let Err(error) = batch.write_to(&*self.sink) {
                tracing::error!(
                    target: "CONTROL",
                    id = 7_148_404,
                    error = error.message(),
                    "Failed to read audit events from a spill file; they are lost"
                );
            }
            self.remove_oldest(tenant, &batch);
            written_bytes += batch.bytes;
        }
    }

    fn oldest_batch(&self, tenant: Tenant) -> Option<Arc<QueuedBatch>> {
        self.state.lock().backlogs.get(&tenant)?.batches.front().cloned()
    }

    fn remove_oldest(&self, tenant: Tenant, batch: &QueuedBatch) {
        let mut state = self.state.lock();
        state.memory_bytes -= batch.memory_bytes();

        let backlog = state.backlogs.entry(tenant).or_default();
        backlog.batches.pop_front();
        backlog.bytes -= batch.bytes;
        if backlog.batches.is_empty() {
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
    use quire_errors::CommandError;
    use std::iter::once;

    /// Stands in for the disk.
    #[derive(Debug)]
    struct Disk {
        is_full: bool,
    }

    struct DiskFile(Vec<u8>);

    impl SpillStore for Disk {
        fn create(&self) -> Result<Box<dyn SpillFile>> {
            if self.is_full {
                return Err(CommandError::internal("the disk is full"));
            }
            Ok(Box::new(DiskFile(Vec::new())))
        }
    }

    impl SpillFile for DiskFile {
        fn append(&mut self, bytes: &[u8]) -> Result<()> {
            self.0.extend_from_slice(bytes);
            Ok(())
        }

        fn read(&self, at: u64, count: usize, out: &mut Vec<u8>) -> Result<()> {
            out.extend_from_slice(&self.0[at as usize..][..count]);
            Ok(())
        }
    }

    fn is_ready(wait: impl Future<Output = ()>) -> bool {
        block_until(wait, Some(Duration::ZERO)).is_some()
    }

    #[test]
    fn client_waits_only_for_its_own_records() {
        let lines = Arc::new(Lines::default());
        let queue = AuditQueue::new(lines.clone(), None);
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
            let queue = AuditQueue::new(Arc::new(Lines::default()), None);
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
    fn command_with_many_records_yields_to_other_tenants() {
        let lines = Arc::new(Lines::default());
        let queue = AuditQueue::new(lines.clone(), None);
        let [busy, other] = [1, 2].map(|id| Client::new(id, None));
        assert!(is_ready(queue.admit(&busy, Tenant::of_database("shop"))));

        let records: Vec<_> = (0..10_000).map(|n| format!("{n}\n")).collect();
        queue.push(Some(&busy), records.iter().map(|record| record.clone().into_bytes()));
        queue.push(Some(&other), once(b"login\n".to_vec()));

        queue.write_round();
        assert!(is_ready(queue.wait_for_records_of(&other)));
        let mut waiting = Box::pin(queue.wait_for_records_of(&busy));
        assert!(!is_ready(&mut waiting));

        while !is_ready(&mut waiting) {
            queue.write_round();
        }
        assert!(lines.0.lock().replace("login\n", "") == records.concat());
    }

    #[test]
    fn records_spill_unless_the_disk_is_full_and_none_is_lost() {
        const RECORD_BYTES: usize = 100_000;

        for is_full in [false, true] {
            let lines = Arc::new(Lines::default());
            let queue = AuditQueue::new(lines.clone(), Some(Arc::new(Disk { is_full })));
            let records =
                Vec::from_iter((0..200).map(|n| format!("{n:<50}").repeat(RECORD_BYTES / 50)));
            for record in &records {
                queue.push(None, once(record.clone().into_bytes()));
            }
            let memory_bytes = queue.state.lock().memory_bytes;
            assert_eq!(memory_bytes < MEMORY_BYTES_MAX + 2 * RECORD_BYTES, !is_full);

            while !queue.flush(Duration::ZERO) {
                queue.write_round();
            }
            assert!(*lines.0.lock() == records.concat());
            assert_eq!(queue.state.lock().memory_bytes, 0);
        }
    }
}

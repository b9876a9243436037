//! The definition of a benchmark workload: its actions, dataset, baselines and goals.

use crate::action::{Actions, BenchAction};
use crate::dataset::Dataset;
use crate::goals::{Goal, GoalMetric};
use crate::in_process::MeasuredWork;
use crate::stream::Stream;

pub(crate) struct BenchWorkload {
    pub(crate) name: &'static str,
    /// A one-line description for the report, ending with the consistency or durability guarantee.
    pub(crate) summary: &'static str,
    pub(crate) connections: &'static [u16],
    /// Number of nodes. With more than one, writes use majority write concern.
    pub(crate) members: usize,
    pub(crate) uses_tls: bool,
    /// The dataset to load first. If `None`, a single-node server is restarted for each round so
    /// that it starts empty.
    pub(crate) dataset: Option<Dataset>,
    pub(crate) actions: fn(Stream) -> Box<dyn Actions>,
    pub(crate) counted: CountingUnit,
    /// Bytes that one request must make durable before its reply; 0 for reads.
    pub(crate) durable_bytes: usize,
    pub(crate) baselines: &'static [BenchBaseline],
    pub(crate) goals: &'static [Goal],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CountingUnit {
    Request,
    /// Metrics are counted per transaction, which consists of several requests.
    Transaction,
    Documents(u64),
    /// Each request counts as many documents as the collection has.
    Collection,
}

/// A reference system that is benchmarked alternately with the server, for comparison.
pub(crate) enum BenchBaseline {
    /// A server that sends fixed replies, which shows the highest throughput that the network layer
    /// allows.
    Wire,
    /// A baseline without a server: one thread calls the storage engine and the log directly.
    InProcess(MeasuredWork),
    /// Writes and syncs (`fdatasync`) as many bytes as one benchmark request makes durable.
    Disk,
    /// A baseline in which the same server runs a different workload.
    Own(&'static BenchWorkload),
}

impl BenchWorkload {
    pub(crate) const DEFAULT: BenchWorkload = BenchWorkload {
        name: "",
        summary: "",
        connections: &[1],
        members: 1,
        uses_tls: false,
        dataset: None,
        actions: |_| Box::new(|| BenchAction::Find(0)),
        counted: CountingUnit::Request,
        durable_bytes: 0,
        baselines: &[],
        goals: &[],
    };

    /// Returns the datasets to load. Transactions also write to a second collection.
    pub(crate) fn datasets(&self) -> impl Iterator<Item = Dataset> {
        let second = self.is_transactional().then_some(Dataset::Second);
        self.dataset.into_iter().chain(second)
    }

    pub(crate) fn is_transactional(&self) -> bool {
        self.counted == CountingUnit::Transaction
    }

    pub(crate) fn documents_per_operation(&self, records: u64) -> u64 {
        match self.counted {
            CountingUnit::Request | CountingUnit::Transaction => 1,
            CountingUnit::Documents(count) => count,
            CountingUnit::Collection => records,
        }
    }
}

impl BenchBaseline {
    pub(crate) fn names(&self) -> &'static [&'static str] {
        match self {
            BenchBaseline::Wire => &["wire"],
            BenchBaseline::InProcess(_) => &["in-process"],
            BenchBaseline::Disk => &["fdatasync-append", "fdatasync-overwrite"],
            BenchBaseline::Own(workload) => std::slice::from_ref(&workload.name),
        }
    }
}

pub(crate) const fn throughput(connections: u16, of: &'static str, threshold: f64) -> Goal {
    Goal { connections, of, metric: GoalMetric::Throughput, threshold }
}

//! The definition of a benchmark workload: its actions and dataset.

use crate::action::{Actions, BenchAction};
use crate::dataset::Dataset;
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

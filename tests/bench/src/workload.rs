//! The definition of a benchmark workload: its actions, dataset, baselines and goals.

use crate::action::Actions;
use crate::dataset::Dataset;
use crate::goals::{Compared, Goal};
use crate::in_process::MeasuredWork;
use crate::stream::Stream;

pub(crate) struct BenchWorkload {
    pub(crate) name: &'static str,
    /// A one-line description for the report, ending with the consistency or durability guarantee.
    pub(crate) summary: &'static str,
    /// The default connection counts.
    pub(crate) connections: &'static [u16],
    /// Number of nodes. With more than one, writes use majority write concern.
    pub(crate) members: usize,
    /// Whether requests use TLS.
    pub(crate) encrypts: bool,
    /// The preloaded dataset. Without one the store starts empty and grows, so a single node is
    /// restarted each round.
    pub(crate) dataset: Option<Dataset>,
    pub(crate) actions: fn(Stream) -> Box<dyn Actions>,
    pub(crate) counted: Counted,
    /// Bytes that one request must make durable before its reply; 0 for reads.
    pub(crate) durable_bytes: usize,
    pub(crate) beside: &'static [Beside],
    pub(crate) goals: &'static [Goal],
}

/// The unit in which a workload's metrics are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Counted {
    /// Per request, regardless of the number of documents.
    Request,
    /// Per transaction, which consists of several requests.
    Transaction,
    Documents(u64),
    /// Per document of the collection.
    Collection,
}

/// A baseline that is measured alternately with the server.
pub(crate) enum Beside {
    /// The canned-reply server: the network upper bound.
    Wire,
    Postgres,
    /// A three-node etcd cluster.
    Etcd,
    /// The storage engine, and for writes the log, called directly from one thread.
    InProcess(MeasuredWork),
    /// `fdatasync` of the same number of bytes.
    Disk,
    /// The server itself running another workload, reported under that workload's name.
    Own(&'static BenchWorkload),
}

impl BenchWorkload {
    pub(crate) fn grows(&self) -> bool {
        self.dataset.is_none()
    }

    /// Returns the datasets to load. Transactions also write to a second collection.
    pub(crate) fn datasets(&self) -> impl Iterator<Item = Dataset> {
        let second = self.is_transactional().then_some(Dataset::Second);
        self.dataset.into_iter().chain(second)
    }

    pub(crate) fn is_transactional(&self) -> bool {
        self.counted == Counted::Transaction
    }

    pub(crate) fn documents_per_operation(&self, records: u64) -> u64 {
        match self.counted {
            Counted::Request | Counted::Transaction => 1,
            Counted::Documents(count) => count,
            Counted::Collection => records,
        }
    }
}

impl Beside {
    /// Returns the baseline's names in the report. The disk baseline has one per write pattern.
    pub(crate) fn names(&self) -> &'static [&'static str] {
        match self {
            Beside::Wire => &["wire"],
            Beside::Postgres => &["postgresql"],
            Beside::Etcd => &["etcd"],
            Beside::InProcess(_) => &["in-process"],
            Beside::Disk => &["fdatasync-append", "fdatasync-overwrite"],
            Beside::Own(workload) => std::slice::from_ref(&workload.name),
        }
    }
}

pub(crate) const fn throughput(connections: u16, of: &'static str, reach: f64) -> Goal {
    Goal { connections, of, compared: Compared::Throughput, reach }
}

pub(crate) const fn best(connections: u16, of: &'static str, reach: f64) -> Goal {
    Goal { connections, of, compared: Compared::BestThroughput, reach }
}

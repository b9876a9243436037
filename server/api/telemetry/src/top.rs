//! Per-collection usage counters for `top` and the latency statistics of `$collStats`.
//!
//! The number of namespaces is bounded; new ones are not counted while the table is full.

use crate::counters::{LATENCY_BUCKETS, latency_bucket};
use parking_lot::Mutex;
use quire_request::command::{CommandProperties, LatencyClass, OperationClass};
use std::collections::BTreeMap;
use std::time::Duration;

const NAMESPACES_MAX: usize = 10_000;

/// The total time and count of operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OperationUsage {
    pub micros: u64,
    pub count: u64,
}

impl OperationUsage {
    fn add(&mut self, micros: u64) {
        self.micros = self.micros.saturating_add(micros);
        self.count = self.count.saturating_add(1);
    }
}

/// Operation totals with a latency histogram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LatencyUsage {
    pub all: OperationUsage,
    pub buckets: [u64; LATENCY_BUCKETS],
}

impl LatencyUsage {
    fn add(&mut self, micros: u64) {
        self.all.add(micros);
        if let Some(bucket) = self.buckets.get_mut(latency_bucket(micros)) {
            *bucket = bucket.saturating_add(1);
        }
    }
}

/// The usage counters of one collection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CollectionUsage {
    pub total: OperationUsage,
    /// Usage by latency class: reads, writes and other commands.
    pub reads: LatencyUsage,
    pub writes: LatencyUsage,
    pub others: LatencyUsage,
    /// Usage by operation type.
    pub queries: OperationUsage,
    pub get_more: OperationUsage,
    pub insert: OperationUsage,
    pub update: OperationUsage,
    pub remove: OperationUsage,
    pub commands: OperationUsage,
    /// The number of collection scans. `scans_not_tailing` excludes those of tailable cursors.
    pub collection_scans: u64,
    pub scans_not_tailing: u64,
}

/// The kind of collection scan that a command performed, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollectionScan {
    None,
    Once,
    Tailing,
}

#[derive(Debug, Default)]
pub struct Top {
    collections: Mutex<BTreeMap<String, CollectionUsage>>,
}

impl Top {
    /// Counts one finished command on a collection.
    pub fn add(
        &self,
        namespace: &str,
        command: &CommandProperties,
        took: Duration,
        scan: CollectionScan,
    ) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let mut collections = self.collections.lock();
        if !collections.contains_key(namespace) {
            if collections.len() >= NAMESPACES_MAX {
                return;
            }
            collections.insert(namespace.to_owned(), CollectionUsage::default());
        }
        let Some(usage) = collections.get_mut(namespace) else { return };
        usage.total.add(micros);
        match command.data_use.latency() {
            LatencyClass::Reads => usage.reads.add(micros),
            LatencyClass::Writes => usage.writes.add(micros),
            LatencyClass::Commands => usage.others.add(micros),
        }
        let class = match command.class {
            OperationClass::Insert => &mut usage.insert,
            OperationClass::Query => &mut usage.queries,
            OperationClass::Update => &mut usage.update,
            OperationClass::Delete => &mut usage.remove,
            OperationClass::GetMore => &mut usage.get_more,
            OperationClass::BulkWrite | OperationClass::Command => &mut usage.commands,
        };
        class.add(micros);
        usage.collection_scans += u64::from(scan != CollectionScan::None);
        usage.scans_not_tailing += u64::from(scan == CollectionScan::Once);
    }

    /// Removes the counters of a dropped collection or view.
    pub fn remove_collection(&self, namespace: &str) {
        self.collections.lock().remove(namespace);
    }

    /// Removes the counters of all collections in a database.
    pub fn remove_database(&self, database: &str) {
        let is_of = |namespace: &str| namespace.split('.').next() == Some(database);
        self.collections.lock().retain(|namespace, _| !is_of(namespace));
    }

    pub fn of(&self, namespace: &str) -> CollectionUsage {
        self.collections.lock().get(namespace).copied().unwrap_or_default()
    }

    /// Returns all counters, first removing those of collections that no longer exist.
    pub fn list(&self, exists: impl Fn(&str) -> bool) -> Vec<(String, CollectionUsage)> {
        let mut collections = self.collections.lock();
        collections.retain(|namespace, _| exists(namespace));
        collections.iter().map(|(namespace, usage)| (namespace.clone(), *usage)).collect()
    }
}

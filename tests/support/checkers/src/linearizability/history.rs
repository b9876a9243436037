//! Operation histories and their partitioning by key.
//!
//! Times are integers from a single clock shared by all clients.

use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedOperation<A> {
    pub client: u32,
    pub called: u64,
    /// Response time, or `None` if the outcome is unknown.
    pub returned: Option<u64>,
    pub action: A,
}

impl<A> ObservedOperation<A> {
    pub fn completed(client: u32, called: u64, returned: u64, action: A) -> ObservedOperation<A> {
        ObservedOperation { client, called, returned: Some(returned.max(called)), action }
    }

    /// Creates an operation that may take effect at any time after its call, or never.
    pub fn unknown(client: u32, called: u64, action: A) -> ObservedOperation<A> {
        ObservedOperation { client, called, returned: None, action }
    }
}

/// Partitions a history by key. A history of independent keys is linearizable if and only if each
/// partition is, and partitions are much faster to check.
pub fn by_key<K: Ord, A>(
    operations: impl IntoIterator<Item = (K, ObservedOperation<A>)>,
) -> BTreeMap<K, Vec<ObservedOperation<A>>> {
    let mut parts: BTreeMap<K, Vec<ObservedOperation<A>>> = BTreeMap::new();
    for (key, operation) in operations {
        parts.entry(key).or_default().push(operation);
    }
    parts
}

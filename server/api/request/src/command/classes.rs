//! Command classes for operation counters and latency statistics.

/// The `opcounters` categories of `serverStatus`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationClass {
    Insert,
    Query,
    Update,
    Delete,
    GetMore,
    /// `bulkWrite`, whose operations are counted individually as inserts, updates or deletes.
    BulkWrite,
    Command,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LatencyClass {
    Reads,
    Writes,
    Commands,
}

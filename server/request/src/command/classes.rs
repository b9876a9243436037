//! The classes by which commands are counted.

/// The classes in which serverStatus counts operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationClass {
    Insert,
    Query,
    Update,
    Delete,
    GetMore,
    /// Many writes in one command; each of them counts as its own kind does.
    BulkWrite,
    Command,
}

/// The classes in which latencies are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LatencyClass {
    Reads,
    Writes,
    Commands,
}

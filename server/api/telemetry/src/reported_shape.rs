//! The query shape that the slow query log, the profiler and query statistics report.

use quire_bson::RawDoc;
use quire_query::QueryShape;

/// Computing a shape can take a hundred times the command's size in memory, which is not charged
/// to the request. It happens even for a request that the memory limit has rejected.
const COMMAND_BYTES_MAX: usize = 1 << 20;

/// Returns the shape of a command, or `None` if the command is too large or is not a query.
pub(crate) fn of(command: RawDoc<'_>, database: &str) -> Option<QueryShape> {
    if command.as_bytes().len() > COMMAND_BYTES_MAX {
        return None;
    }
    QueryShape::of(command, database)
}

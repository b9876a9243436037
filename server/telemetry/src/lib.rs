//! Counters, `top`, the slow query log, profiler records and query statistics.

pub mod api_usage;
pub mod counters;
pub mod profiling;
pub mod query_stats;
pub mod recording;
pub mod reported;
pub mod slow;
pub mod top;

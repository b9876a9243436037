//! Counters, `top`, the slow query log, profiler records and query statistics.

pub mod api_usage;
pub mod counters;
pub mod history;
pub mod operation_report;
pub mod profiling;
pub mod query_stats;
pub mod recording;
pub mod slow_query_log;
pub mod top;

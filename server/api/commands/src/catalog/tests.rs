//! Tests of the catalog commands against an in-process server.

mod capped;
mod collections;
mod indexes;
mod maintenance;
mod rename_and_coll_mod;
mod stats;
mod time_series;
mod time_series_scans;

//! Tests of the catalog commands against an in-process server.

mod capped;
mod changes;
mod collections;
mod figures;
mod indexes;
mod time_series;
mod upkeep;

//! Catalog commands: create, modify, drop and list databases, collections and indexes.
//!
//! Every change is planned inside [`quire_execution::Sequencer::change_catalog`], which provides
//! exclusive access to the latest catalog.

mod capped_copy;
mod clone_as_capped;
mod cluster_catalog;
mod coll_mod;
mod coll_stats;
mod collection_usage;
mod compact;
mod convert_to_capped;
mod create;
mod create_indexes;
mod data_size;
mod db_stats;
mod drop;
mod drop_database;
mod drop_indexes;
mod engine_settings;
mod index_spec;
mod list_collections;
mod list_databases;
mod list_indexes;
mod listing;
mod re_index;
mod rename_collection;
mod set_index_commit_quorum;
mod sizes;
mod structured_encryption;
mod target;
mod validate;
mod validate_metadata;
mod view_definition;

pub use cluster_catalog::stage as cluster_catalog_stage;
pub use coll_stats::{append_oplog_stats, stage as coll_stats_stage};
pub(crate) use compact::free_space_target;
pub use create::{create_as, rejections};
pub(crate) use sizes::Sizes;

use quire_server_state::Command;

pub const COMMANDS: &[&Command] = &[
    &clone_as_capped::COMMAND,
    &coll_mod::COMMAND,
    &coll_stats::COMMAND,
    &compact::COMMAND,
    &convert_to_capped::COMMAND,
    &create::COMMAND,
    &create_indexes::COMMAND,
    &data_size::COMMAND,
    &db_stats::COMMAND,
    &drop::COMMAND,
    &drop_database::COMMAND,
    &drop_indexes::COMMAND,
    &list_collections::COMMAND,
    &list_databases::COMMAND,
    &list_indexes::COMMAND,
    &re_index::COMMAND,
    &rename_collection::COMMAND,
    &set_index_commit_quorum::COMMAND,
    &structured_encryption::CLEANUP,
    &structured_encryption::COMPACT,
    &validate::COMMAND,
    &validate_metadata::COMMAND,
];

#[cfg(test)]
mod tests;

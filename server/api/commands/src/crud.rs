//! CRUD and query commands.

mod aggregate;
mod batch;
mod bulk_write;
mod collation;
mod count;
mod delete;
mod distinct;
mod explain;
mod file_md5;
mod find;
mod find_and_modify;
mod foreign;
mod get_more;
mod idle_spill;
mod insert;
mod kill_cursors;
mod map_reduce;
mod plan_cache;
mod preparation;
mod query_settings;
mod statements;
#[cfg(test)]
mod tests;
pub(crate) mod time_series;
mod update;
mod write_batch;
mod write_privileges;
mod write_reply;

pub(crate) use aggregate::PipelineDocuments;
pub use aggregate::{check_in_view, demand_stages};
pub use collation::{of_collection as order_of_collection, read as read_collation};
pub use find::for_each_found;

use quire_server_state::Command;

pub const COMMANDS: &[&Command] = &[
    &aggregate::COMMAND,
    &bulk_write::COMMAND,
    &count::COMMAND,
    &delete::COMMAND,
    &distinct::COMMAND,
    &explain::COMMAND,
    &file_md5::COMMAND,
    &find::COMMAND,
    &find_and_modify::COMMAND,
    &get_more::COMMAND,
    &insert::COMMAND,
    &kill_cursors::COMMAND,
    &map_reduce::COMMAND,
    &plan_cache::CLEAR,
    &plan_cache::CLEAR_FILTERS,
    &plan_cache::LIST_FILTERS,
    &plan_cache::SET_FILTER,
    &query_settings::REMOVE,
    &query_settings::SET,
    &update::COMMAND,
];

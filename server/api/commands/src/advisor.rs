//! Commands that report expensive queries and recommend indexes to create or drop.

mod advise_index;
mod candidates;
mod hypothetical_plan;
mod index_report;
mod query_shapes;
#[cfg(test)]
mod tests;

use quire_server_state::Command;

pub const COMMANDS: &[&Command] =
    &[&advise_index::COMMAND, &index_report::COMMAND, &query_shapes::COMMAND];

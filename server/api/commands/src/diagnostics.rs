//! Diagnostic commands, which report the server's state and configuration.

mod build_info;
mod conn_pool_stats;
mod connection_status;
mod current_op;
mod db_hash;
mod features;
mod get_cmd_line_opts;
mod get_diagnostic_data;
mod get_log;
mod get_parameter;
mod host_info;
mod list_commands;
mod lock_info;
mod quire_metrics_history;
mod server_status;
#[cfg(test)]
mod tests;
mod top;
mod whats_my_uri;

use quire_server_state::Command;

pub const COMMANDS: &[&Command] = &[
    &build_info::COMMAND,
    &conn_pool_stats::COMMAND,
    &connection_status::COMMAND,
    &current_op::COMMAND,
    &db_hash::COMMAND,
    &features::COMMAND,
    &get_cmd_line_opts::COMMAND,
    &get_diagnostic_data::COMMAND,
    &get_log::COMMAND,
    &get_parameter::COMMAND,
    &host_info::COMMAND,
    &list_commands::COMMAND,
    &lock_info::COMMAND,
    &quire_metrics_history::COMMAND,
    &server_status::COMMAND,
    &top::COMMAND,
    &whats_my_uri::COMMAND,
];

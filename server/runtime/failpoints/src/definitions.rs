//! The individual fail points, one per file, and the parsing that they share.

pub mod disable_stapling;
pub mod fail_command;
pub mod fail_get_more_after_cursor_checkout;
pub mod max_time_always_time_out;
pub mod max_time_never_time_out;
pub mod on_primary_transactional_write;
pub mod quire_block_client_threads;
pub mod quire_client_bytes;
pub mod quire_disk;
pub mod quire_election;
pub mod quire_fail_apply;
pub mod quire_peer_traffic;
pub mod quire_refuse_allocation;
pub mod quire_slow_apply;
pub mod quire_task;
pub mod rs_sync_apply_stop;
pub mod stepdown_hang;
pub mod stop_repl_producer;

use crate::fields::PointFields;
use quire_errors::{Code, CommandError, Result};

fn error_code(fields: &mut PointFields<'_>) -> Result<Option<Code>> {
    code(fields, "errorCode")
}

fn code(fields: &mut PointFields<'_>, name: &str) -> Result<Option<Code>> {
    let Some(number) = fields.integer(name)? else { return Ok(None) };
    match i32::try_from(number) {
        // Reject zero, which means success and is not an error code.
        Ok(number) if number != 0 => Ok(Some(Code::from_number(number))),
        _ => Err(CommandError::bad_value(format!("{number} is not an error code"))),
    }
}

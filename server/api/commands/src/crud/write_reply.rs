//! Replies of write commands: unacknowledged writes and `writeErrors`.

use quire_bson::{DocBuilder, RawValue};
use quire_errors::CommandError;
use quire_request::arguments::number;
use quire_request::reply::{Reply, append_write_error};
use quire_server_state::Context;

/// The maximum total size of the write errors that a reply reports in full. Errors beyond it carry
/// only their code, so that the reply stays within the BSON size limit.
const FULL_BYTES_MAX: usize = 1 << 20;

/// Builds the reply of a write command. An unacknowledged write gets only `n: 0`.
pub fn answer(context: &Context<'_>, fill: impl FnOnce(&mut DocBuilder)) -> Reply {
    if !is_unacknowledged(context) {
        return Reply::with(fill);
    }
    Reply::with(|reply| {
        reply.append_i32("n", 0);
    })
}

/// Returns whether the write concern is `w: 0` without `j: true`.
pub fn is_unacknowledged(context: &Context<'_>) -> bool {
    let concern = context.generic.write_concern.as_ref();
    concern.map(|concern| concern.as_raw()).is_some_and(|concern| {
        concern.get("w").and_then(number) == Some(0.0)
            && concern.get("j").and_then(RawValue::as_bool) != Some(true)
    })
}

/// Appends `writeErrors` if there are any.
pub fn append_write_errors(builder: &mut DocBuilder, errors: Vec<(usize, CommandError)>) {
    if errors.is_empty() {
        return;
    }
    builder.append_array("writeErrors", |list| {
        for (index, error) in errors {
            let error = if list.len() < FULL_BYTES_MAX {
                error
            } else {
                error.with_message("").with_extra(Vec::new())
            };
            list.push_with(|entry| append_write_error(entry, index, &error));
        }
    });
}

//! The `quireClock` test command: controls the server's wall clock.
//!
//! Before the command replies, it removes all documents, sessions, cursors and transactions that
//! have expired by the new time. Each member's clock is set separately. Timestamps in the
//! replicated log follow the clock but never go backwards.

use quire_bson::RawValue;
use quire_errors::{CommandError, Result};
use quire_request::adjustable_clock::ClockSetting;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::ops::RangeInclusive;
use std::time::Duration;

pub const COMMAND: Command = Command::new(
    "quireClock",
    "Returns, sets, advances or freezes the server's wall clock",
    Authorization::AnyUser,
    Audit::Command,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin()
.for_tests();

/// The allowed clock range, 1970 to 2100. Log timestamps overflow in 2106 and can never go
/// backwards.
const ALLOWED_MILLIS: RangeInclusive<i64> = 0..=4_102_444_800_000;

async fn run(context: &Context<'_>) -> Result<Reply> {
    let server = context.server;
    let before = server.now_millis();
    if let Some(setting) = requested_setting(context, before)? {
        server.host().set_clock(setting);
        let passed = server.now_millis().saturating_sub(before);
        if let Ok(passed @ 1..) = u64::try_from(passed) {
            server.on_clock_advanced(Duration::from_millis(passed)).await;
        }
    }
    let stands = matches!(server.host().clock(), ClockSetting::Frozen(_));
    Ok(Reply::with(|b| {
        b.append("now", RawValue::DateTime(server.now_millis()));
        b.append_bool("stands", stands);
    }))
}

/// Parses the requested clock setting. Returns `None` if the command only reads the clock.
fn requested_setting(context: &Context<'_>, now: i64) -> Result<Option<ClockSetting>> {
    let mut args = context.arguments()?;
    let is_reset = args.flag("reset")?;
    let to = match args.take("now") {
        None | Some(RawValue::Null) => None,
        Some(RawValue::DateTime(millis)) => Some(millis),
        Some(value) => return Err(args.wrong_type("now", value, "date")),
    };
    let by = args.optional_i64("advanceMS")?;
    let stands = args.optional_flag("stands")?;
    args.finish()?;
    let is_set = to.is_some() || by.is_some() || stands.is_some();
    match (is_reset, is_set) {
        (false, false) => return Ok(None),
        (true, false) => return Ok(Some(ClockSetting::Real)),
        (true, true) => {
            return Err(CommandError::bad_value(
                "'reset' cannot be combined with 'now', 'advanceMS' or 'stands'",
            ));
        }
        (false, true) => {}
    }
    let then = to.unwrap_or(now).saturating_add(by.unwrap_or(0));
    if !ALLOWED_MILLIS.contains(&then) {
        let message = format!(
            "The clock must be between the years 1970 and 2100, but got {then} ms since the epoch"
        );
        return Err(CommandError::bad_value(message));
    }
    let stood = matches!(context.server.host().clock(), ClockSetting::Frozen(_));
    let setting = match stands.unwrap_or(stood) {
        true => ClockSetting::Frozen(then),
        false => ClockSetting::Running(then),
    };
    Ok(Some(setting))
}

//! `quireClock`: the wall clock in the hand of a test.
//!
//! What the new time brings has happened when the command answers: documents, sessions, cursors and transactions whose
//! time is up are gone. Each member has a clock of its own, and is told by itself. The log's time follows and never
//! goes back, as everywhere.

use quire_bson::RawValue;
use quire_context::{Command, Context, Handler};
use quire_errors::{CommandError, Result};
use quire_request::clock_dial::ClockSetting;
use quire_request::command::{Authorization, DataUse};
use quire_request::reply::Reply;
use std::ops::RangeInclusive;
use std::time::Duration;

pub const COMMAND: Command = Command::new(
    "quireClock",
    "tells the wall clock, and sets, moves or stops it",
    Authorization::AnyUser,
    DataUse::None,
    Handler::Later(|context| Box::pin(run(context))),
)
.in_admin()
.for_tests();

/// From 1970 to 2100, in milliseconds since the epoch: the log's seconds end in 2106, and whatever was written then,
/// nothing is written earlier.
const TIMES: RangeInclusive<i64> = 0..=4_102_444_800_000;

async fn run(context: &Context<'_>) -> Result<Reply> {
    let server = context.server;
    let before = server.now_millis();
    if let Some(setting) = asked(context, before)? {
        server.host().set_clock(setting);
        let passed = server.now_millis().saturating_sub(before);
        if let Ok(passed @ 1..) = u64::try_from(passed) {
            server.time_has_passed(Duration::from_millis(passed)).await;
        }
    }
    let stands = matches!(server.host().clock(), ClockSetting::Stands(_));
    Ok(Reply::with(|b| {
        b.append("now", RawValue::DateTime(server.now_millis()));
        b.append_bool("stands", stands);
    }))
}

/// How the clock is to be set; `None` where it is only read.
fn asked(context: &Context<'_>, now: i64) -> Result<Option<ClockSetting>> {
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
            return Err(CommandError::bad_value("'reset' goes with no other field"));
        }
        (false, true) => {}
    }
    let then = to.unwrap_or(now).saturating_add(by.unwrap_or(0));
    if !TIMES.contains(&then) {
        let message = format!("The clock can be set from 1970 to 2100, not to {then} ms");
        return Err(CommandError::bad_value(message));
    }
    let stood = matches!(context.server.host().clock(), ClockSetting::Stands(_));
    let setting = match stands.unwrap_or(stood) {
        true => ClockSetting::Stands(then),
        false => ClockSetting::Runs(then),
    };
    Ok(Some(setting))
}

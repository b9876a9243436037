//! The `backup` section of `serverStatus`.

use super::append_point;
use quire_backup::{RestorableRange, Verification};
use quire_bson::{DocBuilder, RawValue};
use quire_server_state::Context;

pub(crate) const NAME: &str = "backup";

/// Appends the fields of the `backup` section, or nothing if backup is not enabled.
pub(crate) fn append(section: &mut DocBuilder, context: &Context<'_>) {
    let Some(service) = context.server.backup() else { return };
    let status = service.status();
    let summary = &status.summary;

    section.append_str("state", status.state.name());
    if let Some(error) = &status.error {
        section.append_str("error", &error.to_string());
    }
    section.append_i64("archiveLagMillis", status.lag_millis);

    append_ranges(section, &summary.ranges);
    section.append_i64("gaps", status.gaps as i64);
    section.append_i64("damagedObjects", summary.damaged.len() as i64);

    if let Some(base) = summary.bases.last() {
        section.append("lastBaseBackupTime", RawValue::DateTime(base.point.millis));
    }
    if let Some(millis) = summary.checked_millis {
        section.append("lastCheckTime", RawValue::DateTime(millis));
    }
    append_verification(section, summary.verification.as_ref());
}

/// Appends the oldest and the latest restorable time, and the list of restorable periods.
fn append_ranges(section: &mut DocBuilder, ranges: &[RestorableRange]) {
    if let Some(oldest) = ranges.first() {
        append_point(section, "oldestRestorable", oldest.from);
    }
    if let Some(latest) = ranges.last() {
        append_point(section, "latestRestorable", latest.to);
    }

    section.append_array("ranges", |array| {
        for range in ranges {
            array.push_with(|element| {
                element.append("from", RawValue::DateTime(range.from.millis));
                element.append("to", RawValue::DateTime(range.to.millis));
            });
        }
    });
}

/// Appends the result of the last `quired backup verify`, or null if the backup was never verified.
fn append_verification(section: &mut DocBuilder, verification: Option<&Verification>) {
    let Some(verification) = verification else {
        section.append("lastVerification", RawValue::Null);
        return;
    };

    section.append_with("lastVerification", |result| {
        result.append("time", RawValue::DateTime(verification.millis));
        result.append_bool("passed", verification.error.is_none());
        if let Some(error) = &verification.error {
            result.append_str("error", error);
        }
    });
}

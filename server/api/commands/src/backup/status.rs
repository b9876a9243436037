//! The `backup` section of `serverStatus`.

use super::append_point;
use quire_bson::{DocBuilder, RawValue};
use quire_server_state::Context;

pub(crate) const NAME: &str = "backup";

pub(crate) fn append(b: &mut DocBuilder, context: &Context<'_>) {
    let Some(status) = context.server.backup().map(|service| service.status()) else { return };
    let summary = &status.summary;
    b.append_str("state", status.state.name());
    if let Some(error) = &status.error {
        b.append_str("error", &error.to_string());
    }
    b.append_i64("archiveLagMillis", status.lag_millis);
    if let Some((oldest, latest)) = summary.ranges.first().zip(summary.ranges.last()) {
        append_point(b, "oldestRestorable", oldest.from);
        append_point(b, "latestRestorable", latest.to);
    }
    b.append_array("ranges", |ranges| {
        for range in &summary.ranges {
            ranges.push_with(|b| {
                b.append("from", RawValue::DateTime(range.from.millis));
                b.append("to", RawValue::DateTime(range.to.millis));
            });
        }
    });
    b.append_i64("gaps", status.gaps as i64);
    b.append_i64("damagedObjects", summary.damaged.len() as i64);
    if let Some((point, _)) = summary.bases.last() {
        b.append("lastBaseBackupTime", RawValue::DateTime(point.millis));
    }
    if let Some(millis) = summary.checked_millis {
        b.append("lastCheckTime", RawValue::DateTime(millis));
    }
    let Some(verification) = &summary.verification else {
        b.append("lastVerification", RawValue::Null);
        return;
    };
    b.append_with("lastVerification", |b| {
        b.append("time", RawValue::DateTime(verification.millis));
        b.append_bool("passed", verification.error.is_none());
        if let Some(error) = &verification.error {
            b.append_str("error", error);
        }
    });
}

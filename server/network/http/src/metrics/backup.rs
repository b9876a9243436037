//! The metrics of the continuous backup.

use super::text::MetricsPage;
use quire_backup::{BackupState, BackupStatus};

pub(super) fn write_metrics(page: &mut MetricsPage<'_>, status: &BackupStatus) {
    let (summary, seconds) = (&status.summary, |millis: i64| millis as f64 / 1e3);
    let is_healthy = matches!(status.state, BackupState::Archiving | BackupState::Standby);
    page.gauge(
        "quire_backup_healthy",
        "1 if the backup is running and restorable.",
        u8::from(is_healthy),
    );
    let help = "Age of the oldest write that is not archived.";
    page.gauge("quire_backup_archive_lag_seconds", help, seconds(status.lag_millis));
    page.gauge("quire_backup_gaps", "Periods that cannot be restored.", status.gaps);
    page.gauge(
        "quire_backup_damaged_objects",
        "Missing or corrupt objects.",
        summary.damaged.len(),
    );
    let verification = summary.verification.as_ref();
    let has_failed = verification.is_some_and(|it| it.error.is_some());
    page.gauge(
        "quire_backup_verification_failed",
        "1 if the last verification failed.",
        u8::from(has_failed),
    );
    for (name, help, millis) in [
        (
            "oldest_restorable",
            "Oldest restorable time",
            summary.ranges.first().map(|it| it.from.millis),
        ),
        (
            "latest_restorable",
            "Latest restorable time",
            summary.ranges.last().map(|it| it.to.millis),
        ),
        (
            "last_base",
            "Time of the last base backup",
            summary.bases.last().map(|base| base.point.millis),
        ),
        ("last_check", "Time of the last integrity check", summary.checked_millis),
        ("last_verification", "Time of the last verification", verification.map(|it| it.millis)),
    ] {
        let help = format!("{help}, in seconds since the Unix epoch; 0 if there is none.");
        page.gauge(
            &format!("quire_backup_{name}_time_seconds"),
            &help,
            millis.map_or(0.0, seconds),
        );
    }
}

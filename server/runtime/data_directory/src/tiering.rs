//! Translates the `--bucket*` settings into the options of tiered storage.

use quire_config::BucketSettings;
use quire_execution::Clock;
use quire_process::wall_clock::WallClock;
use quire_tiering::TieringOptions;
use std::io;
use std::path::Path;

/// Returns the tiering options, or `None` if the store uses no bucket. Without settings, a data
/// directory that depends on a bucket moves its data back to the disk.
pub(crate) fn options(
    directory: &Path,
    settings: Option<&BucketSettings>,
) -> io::Result<Option<TieringOptions>> {
    let bound = quire_tiering::bound_url(directory)?.map(BucketSettings::new);
    let Some(BucketSettings { url, cache_bytes, grace, is_stress_test, set_name }) =
        settings.cloned().or(bound)
    else {
        return Ok(None);
    };

    // By default, the cache may fill half of the disk.
    let disk = rustix::fs::statvfs(directory)?;
    let cache_bytes = settings.map(|_| cache_bytes.unwrap_or(disk.f_blocks * disk.f_frsize / 2));

    let url =
        if url.contains("://") { url } else { std::path::absolute(url)?.display().to_string() };
    if settings.is_none() {
        tracing::warn!(
            target: "STORAGE",
            id = 7_600_005,
            tag = "startupWarnings",
            url,
            "Started without --bucketUrl; downloading all data from the bucket"
        );
    }

    Ok(Some(TieringOptions {
        url,
        data_directory: directory.to_owned(),
        cache_bytes,
        grace,
        set_name,
        is_stress_test,
        clock: || WallClock.now_millis(),
    }))
}

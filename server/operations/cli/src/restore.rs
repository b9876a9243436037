//! `quired restore`: creates a data directory from a backup.

use crate::progress_bar::ProgressBar;
use quire_backup::{BackupError, BackupResult, Repository, RestorePlan, RestoreTarget};
use quire_bson::hex_text;
use quire_config::exit::{BAD_OPTIONS, FAILURE};
use quire_config::{BucketSettings, RestoreSetting};
use quire_data_directory::directory::{RESTORE_MARKER, RESTORED_MIGRATION, contents};
use quire_data_directory::{data_store, stores};
use quire_documents::Documents;
use quire_groups::shared_settings::{DATABASE, MIGRATION};
use quire_log::{DiskFiles, LogStore, SEGMENT_BYTES, SegmentLog};
use quire_process::exit::{self, FatalError};
use quire_process::file_modes;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Restores the backup, and prints how to start a server on the result.
pub(crate) fn run(repository: &Repository, setting: &RestoreSetting) -> Result<(), FatalError> {
    let target = setting.to.as_deref().map_or(Ok(RestoreTarget::Latest), str::parse);
    let target =
        target.map_err(|why| FatalError::new(BAD_OPTIONS, format!("Bad value for --to: {why}")))?;

    let _ = file_modes::restrict_umask();
    let report = restore(repository, target, setting).map_err(|error| {
        FatalError::new(FAILURE, format!("Restore failed: {error}. Nothing was changed."))
    })?;
    exit::print(&report);
    Ok(())
}

/// Creates and fills the data directory. Returns the report to print.
fn restore(
    repository: &Repository,
    target: RestoreTarget,
    setting: &RestoreSetting,
) -> BackupResult<String> {
    let path = &setting.db_path;
    let shown = path.display();
    let unusable = |error| BackupError::Local(format!("cannot restore into {shown}: {error}"));

    let plan = RestorePlan::new(repository, target)?;
    if plan.is_outdated() {
        exit::print("Warning: the latest writes are not restorable, because they follow a gap.\n");
    }

    // Handle signals before creating any file, so that an interrupted restore cleans up.
    let mut bar = ProgressBar::start()?;
    let directory = TargetDirectory::reserve(path).map_err(unusable)?;
    let log = SegmentLog::open(Arc::new(DiskFiles::open(&path.join("log"))?), SEGMENT_BYTES)?;

    let bucket = setting.bucket_url.clone().map(BucketSettings::new);
    let (engine, tiering) =
        data_store::open(data_store::options(Some(path), None)?, bucket.as_ref())
            .map_err(unusable)?;
    if let Some(tiering) = tiering {
        let node = stores::new_node_id();
        log.set_identity(node)?;
        tiering.start_for_restore(node).map_err(unusable)?;
    }

    let documents = Documents::open(engine).map_err(BackupError::local)?;
    let point = plan.run(&documents, &mut |phase, fraction| bar.update(phase, fraction))?;
    let mut report = format!("Restored the state of {point}.\n");
    if setting.prints_hash {
        report += &format!("State hash: {}\n", hex_text(&documents.state_hash()?));
    }

    // A restored server must not continue the migration of the original.
    if documents.catalog().find_by_name(DATABASE, MIGRATION).is_some() {
        File::create(path.join(RESTORED_MIGRATION)).map_err(unusable)?;
    }

    // The restored server belongs to no replica set, and its empty log starts after the data.
    let applied = documents.detach_from_replica_set()?;
    log.restart_after(applied.index, applied.term)?;
    directory.commit().map_err(unusable)?;

    let flags = bucket.map(|bucket| format!(" --bucketUrl {}", bucket.url)).unwrap_or_default();
    Ok(format!("{report}Start the server with: quired --dbpath {shown}{flags}\n"))
}

/// The data directory of a restore in progress. Dropping it before `commit` removes everything that
/// the restore has created. After a crash, a marker file keeps a server from starting on it.
struct TargetDirectory<'a> {
    path: &'a Path,
    /// The directories that did not exist, innermost first.
    created: Vec<&'a Path>,
    is_committed: bool,
}

impl<'a> TargetDirectory<'a> {
    /// Creates the directory if necessary, and marks it as incomplete. Fails unless it is empty.
    fn reserve(path: &'a Path) -> io::Result<TargetDirectory<'a>> {
        let created = path.ancestors().take_while(|ancestor| !ancestor.exists()).collect();
        fs::create_dir_all(path)?;
        if !contents(path)?.is_empty() {
            return Err(io::Error::other("the directory is not empty; choose an empty or new one"));
        }

        File::create_new(path.join(RESTORE_MARKER))?;
        let reserved = TargetDirectory { path, created, is_committed: false };
        File::open(path)?.sync_all()?;
        Ok(reserved)
    }

    /// Marks the restore as complete, once the entries of the directory are durable.
    fn commit(mut self) -> io::Result<()> {
        File::open(self.path)?.sync_all()?;
        fs::remove_file(self.path.join(RESTORE_MARKER))?;
        File::open(self.path)?.sync_all()?;
        self.is_committed = true;
        Ok(())
    }
}

impl Drop for TargetDirectory<'_> {
    fn drop(&mut self) {
        if self.is_committed {
            return;
        }

        // Remove the marker last, so that it still guards the data if the removal fails.
        let mut entries = contents(self.path).unwrap_or_default();
        entries.sort_by_key(|entry| entry.ends_with(RESTORE_MARKER));
        let remove = |entry| fs::remove_file(entry).or_else(|_| fs::remove_dir_all(entry));
        let _ = entries.iter().try_for_each(remove);
        let _ = self.created.iter().try_for_each(fs::remove_dir);
    }
}

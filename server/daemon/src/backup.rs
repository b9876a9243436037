//! Connects the continuous backup to this server's settings, stores and clock.

use quire_backup::{BackupOptions, BackupService, BackupSource, BackupTasks, Repository};
use quire_config::BackupSettings;
use quire_data_directory::stores::Stores;
use quire_data_directory::{backup_repository, spill_files};
use quire_execution::Clock;
use quire_process::random;
use quire_process::wall_clock::WallClock;
use quire_server_state::Server;
use std::sync::Arc;

const MILLIS_PER_DAY: f64 = 86_400_000.0;

/// Creates the backup service and its tasks, without starting them.
pub(crate) fn create(
    settings: &BackupSettings,
    repository: Repository,
    stores: &Stores,
) -> BackupTasks {
    let replica = stores.group.replica().clone();
    let scratch =
        stores.directory.as_ref().map(|data| data.path().join(spill_files::QUERY_DIRECTORY));
    let source = BackupSource {
        node: replica.view().node,
        process: random::bits().max(1),
        log: replica.log().clone(),
        documents: stores.group.documents.clone(),
        clock: Box::new(|| WallClock.now_millis()),
        scratch: Box::new(move || backup_repository::scratch_store(scratch.as_deref())),
    };

    let retention_millis = (settings.keep_days * MILLIS_PER_DAY) as i64;
    let options = BackupOptions { retention_millis, ..BackupOptions::default() };
    let service = Arc::new(BackupService::new(repository, source, options));
    BackupTasks { service, replica, hold_bytes_max: settings.hold_log_bytes }
}

/// Starts the backup's tasks. Must be called before other members can connect.
pub(crate) async fn start(tasks: &BackupTasks, server: &Server) {
    tasks.enable_seeding().await;

    let host = server.host().clone();
    tasks.start(server.tasks(), move || host.disk().map(|disk| disk.free));
}

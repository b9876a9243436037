//! Stops a server that cannot apply its log: it is too old, or has no member to resynchronise from.

use quire_config::exit::{ABRUPT, NEED_DOWNGRADE};
use quire_process::exit::FatalError;
use quire_server_state::Server;
use std::time::Duration;

const CHECK_EVERY: Duration = Duration::from_millis(500);

/// Operator advice for a corruption error while applying the log.
pub(crate) const ADVICE: &str = "The entry was not skipped. Restore a backup, or see 'A log entry \
    cannot be applied' in the documentation for --repair --discardLogFrom";

/// Waits for corruption that this server cannot recover from, and returns the error to exit with.
/// Members that have peers resynchronise instead.
pub async fn unrecoverable(server: &Server, has_peer_links: bool) -> FatalError {
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        if let Some(version) = server.replica_set().and_then(|set| set.unsupported_format()) {
            let message = format!(
                "the replica set uses format version {}; install the release of its other members",
                version.0
            );
            return FatalError::new(NEED_DOWNGRADE, message);
        }
        let replicas = server.groups().all().map(|group| group.replica());
        let mut isolated = replicas.filter(|replica| !has_peer_links || replica.is_alone());
        if let Some(reason) = isolated.find_map(|replica| replica.view().corruption) {
            return FatalError::new(ABRUPT, format!("cannot apply the log: {reason}. {ADVICE}"));
        }
    }
}

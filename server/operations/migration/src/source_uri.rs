//! Stores MongoDB's connection string, which may contain passwords, as a sealed secret.

use crate::error::transient;
use crate::state::MigrationState;
use quire_bson::doc;
use quire_errors::Result;
use quire_sasl::Zeroizing;
use quire_security::audit::AuditEvent;
use quire_server_state::Server;
use quire_tasks::{Next, RoundResult, Task};
use std::sync::Arc;
use std::time::Duration;

const KEY_MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

impl MigrationState {
    /// Sets the connection string, and audits its hosts, which the command's own event redacts.
    pub(crate) async fn set_source(
        &mut self,
        server: &Server,
        uri: &str,
        hosts: String,
    ) -> Result<()> {
        let param = doc! { "source": &hosts };
        server
            .security()
            .audit(None, AuditEvent { kind: "quireMigrationSource", param, result: 0 });

        self.sealed_uri = server.secrets().seal(uri).await?;
        self.source_hosts = hosts;
        Ok(())
    }

    /// Decrypts the connection string. The error is transient, because another member may still
    /// supply the key.
    pub(crate) fn source_uri(&self, server: &Server) -> Result<Zeroizing<String>> {
        server.secrets().open(&self.sealed_uri).ok_or_else(|| {
            transient(
                "this member lacks the key for MongoDB's connection string; run 'quired migrate \
                 resume --from URI'",
            )
        })
    }
}

/// Starts the task with which every member keeps the connection string's key, for a failover.
pub fn start_key_maintenance(server: &Arc<Server>) {
    server.tasks().spawn(Task::new("keyring"), server.clone(), maintain_key);
}

async fn maintain_key(server: Arc<Server>) -> RoundResult {
    let in_use = MigrationState::read(&server)?.map(|state| state.sealed_uri);
    server.secrets().maintain_keys(in_use.as_slice()).await?;
    Ok(Next::After(KEY_MAINTENANCE_INTERVAL))
}

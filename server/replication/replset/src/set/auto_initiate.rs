//! Automatic replica set initiation from a host list given at startup.
//!
//! The first host in the list retries an ordinary `replSetInitiate`, so the same safety checks
//! apply as for an operator.

use super::ReplicaSet;
use super::quorum_check::PROBE_TIMEOUT;
use crate::HostPort;
use crate::config::initiate::default_document;
use quire_bson::DocBuf;
use quire_errors::Code;
use quire_log::IdentityOrigin;
use std::collections::BTreeSet;
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum number of distinct failure reasons to log. Each is logged once.
const REASONS_MAX: usize = 64;

impl ReplicaSet {
    /// Initiates a replica set of `hosts` once all respond. Returns early if this server is not the
    /// first host or already has a configuration.
    pub async fn auto_initiate(&self, hosts: &[HostPort]) {
        let Some(first) = hosts.first() else { return };

        // The lost entries may include the configuration, and a new replica set would hide the loss.
        if self.bound_config().is_none()
            && self.identity_origin() == Some(IdentityOrigin::LostEntries)
        {
            return tracing::warn!(
                target: "REPL",
                id = 7_200_052,
                "Not initiating a replica set, because this server has lost log entries. If no \
                 other member has them, restore a backup, or run replSetInitiate to accept the loss"
            );
        }

        let config = default_document(self.name(), first, hosts, &|_| false);
        let config = DocBuf::from(&config);
        let mut logged = BTreeSet::new();
        while self.bound_config().is_none() {
            let reason = match self.host_env.probe(first, PROBE_TIMEOUT).await {
                Ok(identity) if identity.process != self.startup.process => return,
                Err(reason) => format!("{first} is not reachable: {reason}"),
                Ok(_) => match self.initiate(Some(config.as_raw())).await {
                    Ok(_) => return log_success(first),
                    Err(error) if error.code() == Code::AlreadyInitialized => return,
                    Err(error) => error.message().to_owned(),
                },
            };
            if logged.len() < REASONS_MAX && logged.insert(reason.clone()) {
                log_failure(&reason);
            }
            self.host_env.sleep(RETRY_INTERVAL).await;
        }
    }
}

fn log_success(first: &HostPort) {
    tracing::info!(
        target: "REPL",
        id = 7_200_050,
        first = %first,
        "Initiated the replica set with the members configured at startup"
    );
}

fn log_failure(reason: &str) {
    tracing::warn!(
        target: "REPL",
        id = 7_200_051,
        reason,
        "Cannot initiate the replica set yet; will retry"
    );
}

#[cfg(test)]
mod tests;

//! Automatic replica set initiation from a host list given at startup.
//!
//! The first host in the list retries an ordinary `replSetInitiate`, so the same safety checks
//! apply as for an operator.

use super::ReplicaSet;
use super::quorum_check::ANSWER_PATIENCE;
use crate::HostPort;
use crate::config::initiate::default_document;
use quire_bson::DocBuf;
use quire_errors::Code;
use std::collections::BTreeSet;
use std::time::Duration;

/// Delay between initiation attempts.
const AGAIN_AFTER: Duration = Duration::from_millis(500);

/// Maximum number of distinct failure reasons to log. Each is logged once.
const REASONS_MAX: usize = 64;

impl ReplicaSet {
    /// Initiates a replica set of `hosts` once all of them respond, if this server is the first.
    /// Returns when this member has a configuration or another server is the first host.
    pub async fn initiate_unasked(&self, hosts: &[HostPort]) {
        let Some(first) = hosts.first() else { return };
        let config = default_document(self.name(), first, hosts, &|_| false);
        let config = DocBuf::from(&config);
        let mut told = BTreeSet::new();
        while self.detail().is_none() {
            let reason = match self.outside.probe(first, ANSWER_PATIENCE).await {
                Ok(identity) if identity.process != self.founding.process => return,
                Err(reason) => format!("{first} is not reachable: {reason}"),
                Ok(_) => match self.initiate(Some(config.as_raw())).await {
                    Ok(_) => return note_success(first),
                    Err(error) if error.code() == Code::AlreadyInitialized => return,
                    Err(error) => error.message().to_owned(),
                },
            };
            if told.len() < REASONS_MAX && told.insert(reason.clone()) {
                note_failure(&reason);
            }
            self.outside.sleep(AGAIN_AFTER).await;
        }
    }
}

fn note_success(first: &HostPort) {
    tracing::info!(
        target: "REPL",
        id = 7_200_050,
        first = %first,
        "Initiated the replica set with the members configured at startup"
    );
}

fn note_failure(reason: &str) {
    tracing::warn!(
        target: "REPL",
        id = 7_200_051,
        reason,
        "Cannot initiate the replica set yet; will retry"
    );
}

#[cfg(test)]
mod tests;

//! Periodic session refresh and expiry.
//!
//! A session that no member has used for `localLogicalSessionTimeoutMinutes` is evicted and its
//! cursors are closed.

use super::stats::SessionJobStats;
use super::{SessionChanges, Sessions, collection};
use crate::cursors::Cursors;
use quire_compat::parameters::Parameters;
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_execution::index_build::IndexBuildRegistry;
use quire_execution::{IdentitySource, Watch};
use quire_groups::GroupRouter;
use quire_replset::set::{SessionUse, SessionUses};
use quire_request::host::Host;
use quire_request::lsid::session_key;
use quire_request::operations::Operations;
use std::collections::HashSet;
use std::time::Instant;

/// The background job that persists and expires logical sessions.
pub struct SessionUpkeep<'a> {
    pub sessions: &'a Sessions,
    pub cursors: &'a Cursors,
    pub operations: &'a Operations,
    pub groups: &'a GroupRouter,
    pub parameters: &'a Parameters,
    pub host: &'a dyn Host,
    pub identities: &'a dyn IdentitySource,
    pub index_builds: &'a IndexBuildRegistry,
    pub watch: Box<dyn Watch + 'a>,
}

impl SessionUpkeep<'_> {
    /// Stores the session changes since the last refresh. Non-primaries forward their changes to
    /// the primary. Runs every `logicalSessionRefreshMillis` and when another member reports
    /// sessions.
    pub async fn refresh_sessions(&self) -> Result<()> {
        let _guard = self.sessions.refresh_lock.lock().await;
        let began = Instant::now();
        let now = self.host.now_millis();
        self.keep_sessions_in_use(now);
        let changes = self.sessions.take_changes();
        let (used, ended) = (changes.used.len(), changes.ended.len());
        let outcome = self.store(&changes).await;
        match &outcome {
            Err(_) => self.sessions.put_back(changes),
            // Evict the sessions already written to `config.system.sessions` from the cache, so
            // that clients that never end their sessions cannot fill it.
            Ok(()) if self.sessions.count() > self.sessions.capacity / 2 => {
                // List the commands first, because one that ends may leave a cursor.
                let mut in_use = self.sessions_with_commands();
                in_use.extend(self.sessions_with_cursors());
                self.sessions.evict_stored(&in_use);
            }
            Ok(()) => {}
        }
        let took = began.elapsed();
        self.sessions.stats.refreshed(SessionJobStats {
            took,
            at_millis: now,
            used,
            ended,
            ..SessionJobStats::default()
        });
        outcome
    }

    /// Marks all sessions with a running command as used.
    pub fn keep_sessions_in_use(&self, now_millis: i64) {
        for key in self.sessions_with_commands() {
            self.sessions.still_used(&key, now_millis);
        }
    }

    async fn store(&self, changes: &SessionChanges) -> Result<()> {
        if changes.used.is_empty() && changes.ended.is_empty() {
            return Ok(());
        }
        if self.groups.accepts_writes() {
            return collection::write(self, changes).await;
        }
        let used = changes
            .used
            .iter()
            .map(|used| SessionUse { session: used.key, at_millis: used.last_use_millis });
        let uses = SessionUses { used: used.collect(), ended: changes.ended.clone() };
        let set = self.groups.replica_set();
        if set.is_some_and(|set| set.report_sessions(&uses)) {
            return Ok(());
        }
        Err(CommandError::new(
            Code::NotWritablePrimary,
            "cannot refresh sessions: no primary is available",
        ))
    }

    /// Evicts timed-out sessions and closes the cursors of sessions that no longer exist.
    pub fn expire_sessions(&self) {
        let timeout = i64::try_from(self.parameters.session_timeout().as_millis());
        let before = self.host.now_millis().saturating_sub(timeout.unwrap_or(i64::MAX));
        let idle = self.sessions.idle_since(before);
        if !idle.is_empty() {
            self.check_remote_use(&idle);
        }
        for key in &idle {
            self.sessions.evict_idle(key, before);
        }
        let closed = self.cursors.kill_in_sessions(|session| !self.sessions.contains(session));
        self.sessions.stats.closed_cursors(closed);
    }

    fn sessions_with_commands(&self) -> HashSet<SessionKey> {
        let operations = self.operations.list();
        let lsids = operations.iter().filter_map(|operation| operation.lsid.as_ref());
        lsids.filter_map(|lsid| session_key(lsid.as_raw()).ok()).collect()
    }

    fn sessions_with_cursors(&self) -> HashSet<SessionKey> {
        self.cursors.sessions().map(|(_, session)| session).collect()
    }

    /// For idle sessions that have cursors on this member, checks `config.system.sessions` for more
    /// recent use on other members.
    fn check_remote_use(&self, idle: &[SessionKey]) {
        let with_cursors = self.sessions_with_cursors();
        for key in idle.iter().filter(|key| with_cursors.contains(key)) {
            if let Ok(Some(at_millis)) = collection::last_use(self, key) {
                self.sessions.used_elsewhere(key, at_millis);
            }
        }
    }
}

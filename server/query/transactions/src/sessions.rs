//! The logical session cache: the sessions in use on this member.
//!
//! A session groups cursors and operations, and scopes transaction numbers. The primary
//! periodically writes the sessions of all members to `config.system.sessions`.

mod collection;
mod listing;
mod refresh;
mod refresh_lock;
mod stats;

pub use collection::namespace as collection_namespace;
pub use listing::{SessionEntry, SessionListing};
pub use refresh::SessionUpkeep;
pub use stats::{SessionJobStats, SessionStats};

use hashbrown::HashMap;
use parking_lot::Mutex;
use quire_bson::DocBuf;
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::Signal;
use quire_memory::{FairQuota, QuotaClaim, Tenant};
use quire_query::abort::on_long_step;
use quire_query::interruption::checkpoint;
use quire_replset::set::SessionUses;
use quire_request::lsid::format_session;
use refresh_lock::RefreshLock;
use std::collections::{BTreeMap, HashSet};

/// The cache holds one session for this many bytes of the memory limit, which is about 16 times
/// what a session uses.
const LIMIT_BYTES_PER_SESSION: usize = 4 << 10;

/// A `maxSessions` up to this number is not divided between tenants.
const UNDIVIDED_MAX: usize = 1000;

/// Copying more sessions holds the cache's lock for too long to let every worker do it at once.
const SHORT_LISTING_MAX: usize = 5000;

#[derive(Debug)]
struct Session {
    last_use_millis: i64,
    /// Whether the session was used since session changes were last sent to
    /// `config.system.sessions`.
    is_dirty: bool,
    claim: QuotaClaim,
}

impl Session {
    fn mark_used(&mut self, now_millis: i64) {
        self.last_use_millis = now_millis;
        self.is_dirty = true;
    }
}

/// Session changes not yet written to `config.system.sessions`.
#[derive(Debug, Default)]
pub struct SessionChanges {
    pub used: Vec<SessionEntry>,
    pub ended: Vec<SessionKey>,
}

impl From<SessionUses> for SessionChanges {
    fn from(uses: SessionUses) -> SessionChanges {
        let used = uses.used.iter();
        let used = used.map(|u| SessionEntry { key: u.session, last_use_millis: u.at_millis });
        SessionChanges { used: used.collect(), ended: uses.ended }
    }
}

/// This server's logical session cache.
pub struct Sessions {
    /// The `maxSessions` parameter, or less if memory is small.
    capacity: usize,
    quota: FairQuota,
    sessions: Mutex<HashMap<SessionKey, Session>>,
    /// The sessions ended since the last periodic write to `config.system.sessions`.
    ended: Mutex<HashSet<SessionKey>>,
    remote_uses: Mutex<HashMap<SessionKey, i64>>,
    /// Notified when another member reports its sessions.
    pub remote_reported: Signal,
    refresh_lock: RefreshLock,
    pub stats: SessionStats,
}

impl Sessions {
    pub fn new(sessions_max: usize, memory_limit: usize) -> Sessions {
        let capacity = sessions_max.min(memory_limit / LIMIT_BYTES_PER_SESSION);
        Sessions {
            capacity,
            quota: FairQuota::new((capacity / 4 * 3).max(UNDIVIDED_MAX)).with_minimum_share(),
            sessions: Mutex::default(),
            ended: Mutex::default(),
            remote_uses: Mutex::default(),
            remote_reported: Signal::default(),
            refresh_lock: RefreshLock::default(),
            stats: SessionStats::default(),
        }
    }

    /// Records a use of a session. Fails if the session is new and the current tenant's share is full.
    pub fn touch(&self, key: &SessionKey, now_millis: i64) -> Result<()> {
        let mut sessions = self.sessions.lock();
        if let Some(session) = sessions.get_mut(key) {
            session.mark_used(now_millis);
            return Ok(());
        }

        let is_full = sessions.len() >= self.capacity;
        let claim = self.quota.try_claim_one().ok_or_else(|| too_many_sessions(key))?;
        if is_full {
            let victim = self.victim_for(claim.tenant()).ok_or_else(|| too_many_sessions(key))?;
            sessions.retain(|_, session| session.claim.tenant() != victim);
        }

        sessions.insert(*key, Session { last_use_millis: now_millis, is_dirty: true, claim });
        Ok(())
    }

    /// Returns the tenant whose sessions a full cache evicts for one of `tenant`. That ends no transaction and loses no
    /// retryable write, but closes the cursors whose sessions are not used again before the next refresh.
    fn victim_for(&self, tenant: Tenant) -> Option<Tenant> {
        let is_divided = self.capacity > UNDIVIDED_MAX;
        self.quota.heaviest_tenant().filter(|heaviest| is_divided && *heaviest != tenant)
    }

    /// Ends sessions: removes them from the cache and queues their deletion from the collection.
    pub fn end(&self, keys: &[SessionKey]) {
        let mut sessions = self.sessions.lock();
        for key in keys {
            sessions.remove(key);
        }
        drop(sessions);
        let mut ended = self.ended.lock();
        let capacity = self.capacity.saturating_sub(ended.len());
        ended.extend(keys.iter().take(capacity));
    }

    pub fn contains(&self, key: &SessionKey) -> bool {
        self.sessions.lock().contains_key(key)
    }

    /// Returns the sessions last used before `before_millis`.
    pub fn idle_since(&self, before_millis: i64) -> Vec<SessionKey> {
        let sessions = self.sessions.lock();
        let idle = sessions.iter().filter(|(_, session)| session.last_use_millis < before_millis);
        idle.map(|(key, _)| *key).collect()
    }

    /// Evicts a session unless it has been used since `before_millis`.
    pub fn evict_idle(&self, key: &SessionKey, before_millis: i64) {
        let mut sessions = self.sessions.lock();
        if sessions.get(key).is_some_and(|session| session.last_use_millis < before_millis) {
            sessions.remove(key);
        }
    }

    /// Updates the last-use time of a session that has a running command.
    fn still_used(&self, key: &SessionKey, now_millis: i64) {
        if let Some(session) = self.sessions.lock().get_mut(key) {
            session.mark_used(now_millis);
        }
    }

    /// Records that another member used the session at `at_millis`.
    pub fn used_elsewhere(&self, key: &SessionKey, at_millis: i64) {
        if let Some(session) = self.sessions.lock().get_mut(key) {
            session.last_use_millis = session.last_use_millis.max(at_millis);
        }
    }

    /// Queues the session changes reported by another member for the next refresh.
    pub fn merge_remote(&self, changes: &SessionChanges) {
        let mut remote_uses = self.remote_uses.lock();
        let capacity = self.capacity.saturating_sub(remote_uses.len());
        remote_uses.extend(
            changes.used.iter().take(capacity).map(|used| (used.key, used.last_use_millis)),
        );
        drop(remote_uses);
        self.end(&changes.ended);
        self.remote_reported.notify();
    }

    /// Takes the session changes not yet written to `config.system.sessions`. If writing them
    /// fails, the caller must put them back.
    pub fn take_changes(&self) -> SessionChanges {
        // Deduplicate: one batch must not write a session twice.
        let mut used = std::mem::take(&mut *self.remote_uses.lock());
        for (key, session) in self.sessions.lock().iter_mut().filter(|(_, s)| s.is_dirty) {
            session.is_dirty = false;
            let last = used.entry(*key).or_insert(session.last_use_millis);
            *last = session.last_use_millis.max(*last);
        }
        let used = used.into_iter();
        let used = used.map(|(key, last_use_millis)| SessionEntry { key, last_use_millis });
        let ended = self.ended.lock().drain().collect();
        SessionChanges { used: used.collect(), ended }
    }

    /// Requeues changes that could not be stored.
    pub fn put_back(&self, changes: SessionChanges) {
        let mut elsewhere = Vec::new();
        {
            let mut sessions = self.sessions.lock();
            for used in changes.used {
                match sessions.get_mut(&used.key) {
                    Some(session) => session.is_dirty = true,
                    None => elsewhere.push((used.key, used.last_use_millis)),
                }
            }
        }
        let mut remote_uses = self.remote_uses.lock();
        let capacity = self.capacity.saturating_sub(remote_uses.len());
        remote_uses.extend(elsewhere.into_iter().take(capacity));
        drop(remote_uses);
        let mut ended = self.ended.lock();
        let capacity = self.capacity.saturating_sub(ended.len());
        ended.extend(changes.ended.into_iter().take(capacity));
    }

    /// Evicts sessions that have no changes to write to `config.system.sessions`, except those in
    /// `kept`.
    fn evict_stored(&self, kept: &HashSet<SessionKey>) {
        self.sessions.lock().retain(|key, session| session.is_dirty || kept.contains(key));
    }

    pub fn count(&self) -> usize {
        self.sessions.lock().len()
    }

    /// Returns the documents of `$listLocalSessions`, ordered by session.
    pub fn describe(&self, listing: &SessionListing) -> Result<Vec<DocBuf>> {
        if self.count() > SHORT_LISTING_MAX {
            on_long_step();
        }

        let entry = |(key, session): (&SessionKey, &Session)| SessionEntry {
            key: *key,
            last_use_millis: session.last_use_millis,
        };
        let all: Vec<_> = self.sessions.lock().iter().map(entry).collect();

        let mut documents = BTreeMap::new();
        for session in all {
            checkpoint()?;
            if listing.includes(&session.key) {
                documents.insert(session.key, session.document());
            }
        }
        Ok(documents.into_values().collect())
    }
}

fn too_many_sessions(key: &SessionKey) -> CommandError {
    CommandError::new(
        Code::TooManyLogicalSessions,
        format!(
            "Unable to add session ID {} into the cache because the number of active sessions is \
             too high",
            format_session(key)
        ),
    )
}

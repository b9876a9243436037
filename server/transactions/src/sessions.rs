//! The logical session cache: the sessions in use on this member.
//!
//! A session groups cursors and operations, and scopes transaction numbers. The primary
//! periodically writes the sessions of all members to `config.system.sessions`.

mod collection;
mod listing;
mod refresh;
mod stats;
mod turn;

pub use collection::namespace as collection_namespace;
pub use listing::{Listing, SessionEntry};
pub use refresh::SessionUpkeep;
pub use stats::{Job, SessionStats};

use hashbrown::HashMap;
use parking_lot::Mutex;
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::Signal;
use quire_replset::set::SessionUses;
use quire_request::lsid::shown;
use std::collections::HashSet;
use turn::SessionTurn;

#[derive(Clone, Copy, Debug)]
struct Session {
    last_use_millis: i64,
    /// Whether the session was used since the last refresh.
    is_fresh: bool,
}

/// Session changes not yet written to `config.system.sessions`.
#[derive(Debug, Default)]
pub struct Changes {
    pub used: Vec<SessionEntry>,
    pub ended: Vec<SessionKey>,
}

impl From<SessionUses> for Changes {
    fn from(uses: SessionUses) -> Changes {
        let used = uses.used.iter();
        let used = used.map(|u| SessionEntry { key: u.session, last_use_millis: u.at_millis });
        Changes { used: used.collect(), ended: uses.ended }
    }
}

/// This server's logical session cache.
#[derive(Default)]
pub struct Sessions {
    sessions: Mutex<HashMap<SessionKey, Session>>,
    /// Sessions ended since the last refresh. `remote_uses` holds the uses that other members
    /// reported.
    ended: Mutex<HashSet<SessionKey>>,
    told: Mutex<HashMap<SessionKey, i64>>,
    /// Notified when another member reports its sessions.
    pub told_of: Signal,
    /// Serialises refreshes.
    turn: SessionTurn,
    pub figures: SessionStats,
}

impl Sessions {
    /// Records a use of a session. Fails if the session is new and `sessions_max` is reached.
    pub fn touch(&self, key: &SessionKey, now_millis: i64, sessions_max: usize) -> Result<()> {
        let used = Session { last_use_millis: now_millis, is_fresh: true };
        let mut sessions = self.sessions.lock();
        if let Some(session) = sessions.get_mut(key) {
            *session = used;
            return Ok(());
        }
        if sessions.len() >= sessions_max {
            return Err(CommandError::new(
                Code::TooManyLogicalSessions,
                format!(
                    "Unable to add session ID {} into the cache because the number of active \
                     sessions is too high",
                    shown(key)
                ),
            ));
        }
        sessions.insert(*key, used);
        Ok(())
    }

    /// Ends sessions: removes them from the cache and queues their deletion from the collection.
    pub fn end(&self, keys: &[SessionKey], sessions_max: usize) {
        let mut sessions = self.sessions.lock();
        for key in keys {
            sessions.remove(key);
        }
        drop(sessions);
        let mut ended = self.ended.lock();
        let room = sessions_max.saturating_sub(ended.len());
        ended.extend(keys.iter().take(room));
    }

    pub fn is_known(&self, key: &SessionKey) -> bool {
        self.sessions.lock().contains_key(key)
    }

    /// Returns the sessions last used before `before_millis`.
    pub fn idle_since(&self, before_millis: i64) -> Vec<SessionKey> {
        let sessions = self.sessions.lock();
        let idle = sessions.iter().filter(|(_, session)| session.last_use_millis < before_millis);
        idle.map(|(key, _)| *key).collect()
    }

    /// Evicts a session unless it has been used since `before_millis`.
    pub fn forget_idle(&self, key: &SessionKey, before_millis: i64) {
        let mut sessions = self.sessions.lock();
        if sessions.get(key).is_some_and(|session| session.last_use_millis < before_millis) {
            sessions.remove(key);
        }
    }

    /// Refreshes a session that has a running command.
    fn still_used(&self, key: &SessionKey, now_millis: i64) {
        if let Some(session) = self.sessions.lock().get_mut(key) {
            *session = Session { last_use_millis: now_millis, is_fresh: true };
        }
    }

    /// Records that another member used the session at `at_millis`.
    pub fn used_elsewhere(&self, key: &SessionKey, at_millis: i64) {
        if let Some(session) = self.sessions.lock().get_mut(key) {
            session.last_use_millis = session.last_use_millis.max(at_millis);
        }
    }

    /// Queues the session changes reported by another member for the next refresh.
    pub fn hear(&self, changes: &Changes, sessions_max: usize) {
        let mut told = self.told.lock();
        let room = sessions_max.saturating_sub(told.len());
        told.extend(changes.used.iter().take(room).map(|used| (used.key, used.last_use_millis)));
        drop(told);
        self.end(&changes.ended, sessions_max);
        self.told_of.notify();
    }

    /// Takes the pending changes. If storing them fails, the caller must put them back.
    pub fn take_changes(&self) -> Changes {
        // Deduplicate: one batch must not write a session twice.
        let mut used = std::mem::take(&mut *self.told.lock());
        for (key, session) in self.sessions.lock().iter_mut().filter(|(_, s)| s.is_fresh) {
            session.is_fresh = false;
            let last = used.entry(*key).or_insert(session.last_use_millis);
            *last = session.last_use_millis.max(*last);
        }
        let used = used.into_iter();
        let used = used.map(|(key, last_use_millis)| SessionEntry { key, last_use_millis });
        let ended = self.ended.lock().drain().collect();
        Changes { used: used.collect(), ended }
    }

    /// Requeues changes that could not be stored.
    pub fn put_back(&self, changes: Changes, sessions_max: usize) {
        let mut elsewhere = Vec::new();
        {
            let mut sessions = self.sessions.lock();
            for used in changes.used {
                match sessions.get_mut(&used.key) {
                    Some(session) => session.is_fresh = true,
                    None => elsewhere.push((used.key, used.last_use_millis)),
                }
            }
        }
        let mut told = self.told.lock();
        let room = sessions_max.saturating_sub(told.len());
        told.extend(elsewhere.into_iter().take(room));
        drop(told);
        let mut ended = self.ended.lock();
        let room = sessions_max.saturating_sub(ended.len());
        ended.extend(changes.ended.into_iter().take(room));
    }

    /// Evicts sessions that have been stored and not used since, except those in `kept`.
    fn forget_stored(&self, kept: &HashSet<SessionKey>) {
        self.sessions.lock().retain(|key, session| session.is_fresh || kept.contains(key));
    }

    pub fn count(&self) -> usize {
        self.sessions.lock().len()
    }

    /// Returns all cached sessions, sorted by id.
    pub fn list(&self) -> Vec<SessionEntry> {
        let entry = |(key, session): (&SessionKey, &Session)| SessionEntry {
            key: *key,
            last_use_millis: session.last_use_millis,
        };
        let mut all: Vec<_> = self.sessions.lock().iter().map(entry).collect();
        all.sort_by_key(|session| session.key);
        all
    }
}

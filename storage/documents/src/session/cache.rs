//! A cache of recently written session headers.
//!
//! It saves two engine lookups per retryable write, one when executing and one when applying. The
//! cache is updated after a batch is written and before it counts as applied, and is cleared if a
//! write's outcome is unknown.

use super::{SessionHeader, SessionKey};
use hashbrown::HashMap;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// Maximum number of cached session headers. A driver uses about one session per command in flight.
const SESSIONS_MAX: usize = 4096;

pub(crate) type WrittenSessions = BTreeMap<SessionKey, Option<SessionHeader>>;

#[derive(Default)]
pub(crate) struct SessionHeaderCache(Mutex<HashMap<SessionKey, SessionHeader>>);

impl SessionHeaderCache {
    /// Returns the cached header. On `None` the caller must read the store.
    pub(crate) fn header(&self, session: &SessionKey) -> Option<SessionHeader> {
        self.0.lock().get(session).cloned()
    }

    pub(crate) fn update(&self, written: WrittenSessions) {
        if written.is_empty() {
            return;
        }
        let mut cached = self.0.lock();
        for (session, header) in written {
            let Some(header) = header else {
                cached.remove(&session);
                continue;
            };
            if cached.len() >= SESSIONS_MAX && !cached.contains_key(&session) {
                // The cache is full, so evict everything. Active sessions are soon cached again.
                cached.clear();
            }
            cached.insert(session, header);
        }
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::{SESSIONS_MAX, SessionHeader, SessionHeaderCache, SessionKey};
    use quire_log::{Term, Timestamp};

    #[test]
    fn cache_size_is_bounded() {
        let cached = SessionHeaderCache::default();
        let session = |n: usize| SessionKey { id: (n as u128).to_be_bytes(), user: [0; 32] };
        for n in 0..=SESSIONS_MAX {
            let header = SessionHeader {
                txn_number: n as i64,
                revision: Timestamp(1),
                term: Term(1),
                wall_millis: 0,
                parts: 0,
                first: Vec::new(),
            };
            cached.update([(session(n), Some(header))].into());
            assert_eq!(cached.header(&session(n)).map(|header| header.txn_number), Some(n as i64));
        }
        assert!(cached.0.lock().len() <= SESSIONS_MAX);
    }
}

//! Stores the session records that make writes retryable.
//!
//! A higher transaction number replaces a session's record. Each further log entry with the same
//! number appends its statement results to the record.

use super::Step;
use crate::engine_keys::space;
use crate::session::{SessionHeader, SessionHeaderCache, SessionKey, Statements, encode_results};
use quire_engine::EngineError;
use quire_keys::{Key, KeySpace};
use quire_log::{Term, Timestamp};

#[derive(Clone, Copy, Debug, Default)]
pub(in crate::machine) struct EntryOrigin {
    pub(in crate::machine) term: Term,
    pub(in crate::machine) wall_millis: i64,
}

/// Statement results larger than this are stored under a separate key, because the session record's
/// header is rewritten often.
const INLINE_BYTES_MAX: usize = 1024;

/// Larger results are split, because a reader of a header also loads the value that follows it in its block.
const PART_BYTES_MAX: usize = 64 << 10;

/// A session record that spans at most this many extra keys is deleted key by key, avoiding a range
/// tombstone.
const DELETED_SINGLY_MAX: u32 = 16;

impl<'a> Step<'a> {
    pub(in crate::machine) fn with_session_cache(
        self,
        recent_sessions: &'a SessionHeaderCache,
    ) -> Step<'a> {
        Step { recent_sessions: Some(recent_sessions), ..self }
    }

    pub(in crate::machine) fn set_origin(&mut self, origin: EntryOrigin) {
        self.origin = origin;
    }

    pub(super) fn record_statements(
        &mut self,
        session: SessionKey,
        txn_number: i64,
        revision: Timestamp,
        statements: &[Statements],
    ) -> Result<(), EngineError> {
        let before = self.header(session)?;
        // Skip the record if the session already has a higher transaction number. Retries with a
        // lower number are rejected, so the record would never be read.
        if before.as_ref().is_some_and(|header| header.txn_number > txn_number) {
            return Ok(());
        }
        let EntryOrigin { term, wall_millis } = self.origin;
        let fresh =
            SessionHeader { txn_number, revision, term, wall_millis, parts: 0, first: Vec::new() };
        let bytes: usize = statements.iter().map(Statements::encoded_bytes).sum();
        let mut header = match before {
            Some(header) if header.txn_number == txn_number => {
                SessionHeader { revision, term, wall_millis, ..header }
            }
            Some(header) => {
                self.delete_parts(session, header.parts);
                fresh
            }
            None => fresh,
        };
        let is_first = header.parts == 0 && header.first.is_empty();
        if is_first && bytes <= INLINE_BYTES_MAX {
            header.first = statements.to_vec();
        } else {
            for part in encode_results(statements).chunks(PART_BYTES_MAX) {
                let key = Key::SessionPart { session: &session.to_bytes(), part: header.parts };
                self.batch.put(space(KeySpace::Sessions), &key.encode(), part);
                header.parts = header.parts.saturating_add(1);
            }
        }
        let key = Key::Session { session: &session.to_bytes() }.encode();
        self.batch.put(space(KeySpace::Sessions), &key, &header.encode());
        self.sessions.insert(session, Some(header));
        Ok(())
    }

    pub(super) fn remove_session(
        &mut self,
        session: SessionKey,
        revision: Timestamp,
    ) -> Result<(), EngineError> {
        let present = self.header(session)?.filter(|header| header.revision <= revision);
        let Some(header) = present else { return Ok(()) };
        self.delete_parts(session, header.parts);
        let key = Key::Session { session: &session.to_bytes() }.encode();
        self.batch.delete(space(KeySpace::Sessions), &key);
        self.sessions.insert(session, None);
        Ok(())
    }

    fn header(&self, session: SessionKey) -> Result<Option<SessionHeader>, EngineError> {
        if let Some(written) = self.sessions.get(&session) {
            return Ok(written.clone());
        }
        if let Some(known) = self.recent_sessions.and_then(|recent| recent.header(&session)) {
            return Ok(Some(known));
        }
        let key = Key::Session { session: &session.to_bytes() }.encode();
        let stored = self.below.get(space(KeySpace::Sessions), &key)?;
        let read = |bytes: Vec<u8>| {
            SessionHeader::decode(&bytes).map_err(|why| {
                EngineError::Corruption(format!(
                    "corrupt record for session {:02x?}: {why}",
                    session.id
                ))
            })
        };
        stored.map(read).transpose()
    }

    fn delete_parts(&mut self, session: SessionKey, parts: u32) {
        let bytes = session.to_bytes();
        let key = |part| Key::SessionPart { session: &bytes, part }.encode();
        let sessions = space(KeySpace::Sessions);
        if parts > DELETED_SINGLY_MAX {
            return self.batch.delete_range(sessions, &key(0), &key(parts));
        }
        for part in 0..parts {
            self.batch.delete(sessions, &key(part));
        }
    }
}

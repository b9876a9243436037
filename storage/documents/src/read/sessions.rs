//! Reading session records.

use super::ReadView;
use crate::engine_keys::{key_range, space};
use crate::session::{SessionHeader, SessionKey, StatementResult, Statements, decode_results};
use quire_engine::{Direction, EngineError};
use quire_keys::{Key, KeySpace, Range, SESSION_BYTES};
use quire_records::codec::MalformedRecord;
use std::ops::{Bound, ControlFlow};

/// A session's record of the statements executed under its latest transaction number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionRecord {
    pub txn_number: i64,
    /// True if all stored parts of the session record were found, so that a statement missing from
    /// it is known not to have executed.
    pub is_complete: bool,
    /// The executed statements, sorted by statement id.
    statements: Vec<Statements>,
}

impl SessionRecord {
    /// Returns the recorded result of a statement. Only statements that changed data have one.
    pub fn result(&self, id: i32) -> Option<&StatementResult> {
        let end = self.statements.partition_point(|range| range.first <= id);
        let range = self.statements.get(end.checked_sub(1)?)?;
        range.contains(id).then_some(&range.result)
    }
}

impl ReadView {
    pub fn session_header(
        &self,
        session: &SessionKey,
    ) -> Result<Option<SessionHeader>, EngineError> {
        let key = Key::Session { session: &session.to_bytes() }.encode();
        let stored = self.reader().get(space(KeySpace::Sessions), &key)?;
        stored.map(|bytes| header(session, &bytes)).transpose()
    }

    /// Reads the rest of a session's record of executed statements, given the record's header.
    pub fn session_record(
        &self,
        session: &SessionKey,
        header: SessionHeader,
    ) -> Result<SessionRecord, EngineError> {
        let mut statements = header.first;
        if header.parts == 0 {
            return Ok(SessionRecord {
                txn_number: header.txn_number,
                is_complete: true,
                statements,
            });
        }
        let bytes = session.to_bytes();
        let part = |part| Key::SessionPart { session: &bytes, part }.encode();
        let range =
            Range { lower: Bound::Included(part(0)), upper: Bound::Excluded(part(header.parts)) };
        let mut found = 0_u32;
        let mut encoded = Vec::new();
        let sessions = space(KeySpace::Sessions);
        self.reader().scan(sessions, key_range(&range), Direction::Forward, &mut |_, part| {
            encoded.extend_from_slice(part);
            quire_bson::call_decode_hook();
            found = found.saturating_add(1);
            ControlFlow::Continue(())
        })?;

        statements.extend(decode_results(&encoded).map_err(|why| corrupt_record(session, why))?);
        statements.sort_by_key(|range| range.first);
        let is_complete = found == header.parts;
        Ok(SessionRecord { txn_number: header.txn_number, is_complete, statements })
    }

    /// Visits the session headers after `after` in key order, examining about `keys_max` keys or KiB.
    /// Returns the session to resume after, or `None` at the end.
    pub fn scan_sessions(
        &self,
        after: Option<SessionKey>,
        keys_max: usize,
        visit: &mut dyn FnMut(SessionKey, SessionHeader) -> ControlFlow<()>,
    ) -> Result<Option<SessionKey>, EngineError> {
        let last_key_of = |session| Key::SessionPart { session: &session, part: u32::MAX }.encode();
        let lower = match after {
            None => Bound::Unbounded,
            Some(session) => Bound::Excluded(last_key_of(session.to_bytes())),
        };
        // The engine crosses tombstones in steps only if the range has an upper bound.
        let range = Range { lower, upper: Bound::Included(last_key_of([u8::MAX; SESSION_BYTES])) };

        let (mut seen, mut last, mut outcome) = (0_usize, None, Ok(()));
        let mut stopped = false;
        let sessions = space(KeySpace::Sessions);
        self.reader().scan(
            sessions,
            key_range(&range),
            Direction::Forward,
            &mut |key, value| {
                seen = seen.saturating_add(1 + value.len() / 1024);
                let mut flow = ControlFlow::Continue(());
                if let Some(Key::Session { session }) = Key::decode(KeySpace::Sessions, key) {
                    let session = SessionKey::from_bytes(session);
                    last = Some(session);
                    match header(&session, value) {
                        Ok(header) => flow = visit(session, header),
                        Err(error) => {
                            outcome = Err(error);
                            flow = ControlFlow::Break(());
                        }
                    }
                }
                // Stopping partway through a session's keys is safe: only the header is needed, and
                // the next call starts at the next session.
                if seen >= keys_max {
                    flow = ControlFlow::Break(());
                }
                stopped |= flow.is_break();
                flow
            },
        )?;
        outcome?;
        Ok(last.filter(|_| stopped))
    }
}

fn header(session: &SessionKey, bytes: &[u8]) -> Result<SessionHeader, EngineError> {
    SessionHeader::decode(bytes).map_err(|why| corrupt_record(session, why))
}

fn corrupt_record(session: &SessionKey, why: MalformedRecord) -> EngineError {
    EngineError::Corruption(format!("corrupt record for session {:02x?}: {why}", session.id))
}

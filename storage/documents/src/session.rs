//! Session records for retryable writes and transactions: the statements executed under a session's
//! latest transaction number, and their results.
//!
//! A record is written by the same log entries as the writes it describes, so it exists exactly
//! when they do, on every member and after any crash. It consists of a header and, for multi-entry
//! commands, further parts, so earlier results are never rewritten.
//!
//! | header field | encoding |
//! |---|---|
//! | format | u8, currently 1 |
//! | transaction number | i64 |
//! | last write's revision, term and wall clock | u64, u64, i64 |
//! | number of further parts | u32 |
//! | statements of the first entry, unless stored as a part | statements |
//!
//! A part is a format byte and statements. Statements are a `len`, then for each run the first id
//! (u32), the count (`len`), the result tag and the result's data.

mod cache;
#[cfg(test)]
mod tests;

use quire_bson::DocBuf;
use quire_keys::SESSION_BYTES;
use quire_log::{Term, Timestamp};
use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};

pub(crate) use cache::{SessionHeaderCache, WrittenSessions};

const FORMAT: u8 = 1;
const ID_BYTES: usize = 16;

/// The identity of a logical session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionKey {
    pub id: [u8; ID_BYTES],
    /// The digest of the owning user's name.
    pub user: [u8; SESSION_BYTES - ID_BYTES],
}

impl SessionKey {
    pub(crate) fn to_bytes(self) -> [u8; SESSION_BYTES] {
        let mut bytes = [0; SESSION_BYTES];
        let (id, user) = bytes.split_at_mut(ID_BYTES);
        id.copy_from_slice(&self.id);
        user.copy_from_slice(&self.user);
        bytes
    }

    pub(crate) fn from_bytes(bytes: &[u8; SESSION_BYTES]) -> SessionKey {
        let mut key = SessionKey { id: [0; ID_BYTES], user: [0; SESSION_BYTES - ID_BYTES] };
        let (id, user) = bytes.split_at(ID_BYTES);
        key.id.copy_from_slice(id);
        key.user.copy_from_slice(user);
        key
    }
}

/// The recorded result of a retryable statement. A statement that changed nothing records no
/// result, and its retry is executed again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatementResult {
    Inserted,
    Updated,
    /// An upsert inserted a document. Holds only the document's `_id`.
    Upserted(DocBuf),
    Deleted,
    /// The transaction committed. The session record holds no other result.
    Committed,
    /// A `findAndModify` changed a document; holds the reply.
    FindAndModify {
        change: FindAndModifyChange,
        /// Whether the reply holds the post-image rather than the pre-image.
        after: bool,
        reply: DocBuf,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindAndModifyChange {
    Updated,
    Upserted,
    Deleted,
}

/// A run of statements with consecutive ids and the same result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statements {
    pub first: i32,
    pub count: u32,
    pub result: StatementResult,
}

/// Minimum encoded size of a run of statements: first statement id, count and result tag.
const RUN_BYTES_MIN: usize = 6;

mod tag {
    pub(super) const INSERTED: u8 = 1;
    pub(super) const UPDATED: u8 = 2;
    pub(super) const UPSERTED: u8 = 3;
    pub(super) const DELETED: u8 = 4;
    pub(super) const FIND_AND_MODIFY: u8 = 5;
    pub(super) const COMMITTED: u8 = 6;
}

impl FindAndModifyChange {
    const ALL: [FindAndModifyChange; 3] =
        [FindAndModifyChange::Updated, FindAndModifyChange::Upserted, FindAndModifyChange::Deleted];

    fn tag(self) -> u8 {
        match self {
            FindAndModifyChange::Updated => tag::UPDATED,
            FindAndModifyChange::Upserted => tag::UPSERTED,
            FindAndModifyChange::Deleted => tag::DELETED,
        }
    }
}

impl Statements {
    /// Appends a statement's result. Consecutive statements with the same result share one entry.
    pub fn push(list: &mut Vec<Statements>, id: i32, result: StatementResult) {
        if let Some(last) = list.last_mut()
            && last.result == result
            && last.next() == Some(id)
        {
            last.count = last.count.saturating_add(1);
            return;
        }
        list.push(Statements { first: id, count: 1, result });
    }

    /// Returns the statement list that marks a transaction as committed.
    pub fn commit_marker() -> Vec<Statements> {
        vec![Statements { first: 0, count: 1, result: StatementResult::Committed }]
    }

    /// Returns the first statement id after this range of consecutive ids.
    fn next(&self) -> Option<i32> {
        self.first.checked_add_unsigned(self.count)
    }

    pub fn contains(&self, id: i32) -> bool {
        id >= self.first && self.next().is_none_or(|next| id < next)
    }

    pub(crate) fn encoded_bytes(&self) -> usize {
        let more = match &self.result {
            StatementResult::Upserted(doc) | StatementResult::FindAndModify { reply: doc, .. } => {
                doc.as_bytes().len()
            }
            StatementResult::Inserted
            | StatementResult::Updated
            | StatementResult::Deleted
            | StatementResult::Committed => 0,
        };
        more.saturating_add(12)
    }
}

pub(crate) fn is_commit(statements: &[Statements]) -> bool {
    matches!(statements, [Statements { result: StatementResult::Committed, .. }])
}

pub(crate) fn write_statements(out: &mut BinaryWriter, statements: &[Statements]) {
    out.len(statements.len());
    for Statements { first, count, result } in statements {
        out.u32(first.cast_unsigned());
        out.len(*count as usize);
        match result {
            StatementResult::Inserted => out.u8(tag::INSERTED),
            StatementResult::Updated => out.u8(tag::UPDATED),
            StatementResult::Upserted(id) => {
                out.u8(tag::UPSERTED);
                out.doc(id);
            }
            StatementResult::Deleted => out.u8(tag::DELETED),
            StatementResult::Committed => out.u8(tag::COMMITTED),
            StatementResult::FindAndModify { change, after, reply } => {
                out.u8(tag::FIND_AND_MODIFY);
                out.u8(change.tag());
                out.flag(*after);
                out.doc(reply);
            }
        }
    }
}

pub(crate) fn read_statements(
    input: &mut BinaryReader<'_>,
) -> Result<Vec<Statements>, MalformedRecord> {
    let count = input.count(RUN_BYTES_MIN)?;
    (0..count).map(|_| read_one(input)).collect()
}

fn read_one(input: &mut BinaryReader<'_>) -> Result<Statements, MalformedRecord> {
    let first = input.u32()?.cast_signed();
    let count = u32::try_from(input.len()?).map_err(|_| MalformedRecord::Number)?;
    let result = match input.u8()? {
        tag::INSERTED => StatementResult::Inserted,
        tag::UPDATED => StatementResult::Updated,
        tag::UPSERTED => StatementResult::Upserted(input.doc()?),
        tag::DELETED => StatementResult::Deleted,
        tag::COMMITTED => StatementResult::Committed,
        tag::FIND_AND_MODIFY => {
            let tag = input.u8()?;
            let change = FindAndModifyChange::ALL.into_iter().find(|change| change.tag() == tag);
            let change = change.ok_or(MalformedRecord::Tag(tag))?;
            StatementResult::FindAndModify { change, after: input.flag()?, reply: input.doc()? }
        }
        unknown => return Err(MalformedRecord::Tag(unknown)),
    };
    Ok(Statements { first, count, result })
}

/// The main part of a session record. Executed statements that do not fit are stored under
/// additional keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionHeader {
    pub txn_number: i64,
    /// The timestamp of the session's last write.
    pub revision: Timestamp,
    pub term: Term,
    /// The leader's wall clock time at the last write, in milliseconds since the Unix epoch.
    pub wall_millis: i64,
    /// The number of additional keys that hold the rest of this session's record.
    pub(crate) parts: u32,
    pub(crate) first: Vec<Statements>,
}

impl SessionHeader {
    /// Returns whether the record describes a committed transaction rather than retryable writes.
    pub fn is_transaction(&self) -> bool {
        is_commit(&self.first)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = BinaryWriter::with_capacity(64);
        out.u8(FORMAT);
        out.i64(self.txn_number);
        out.revision(self.revision);
        out.u64(self.term.0);
        out.i64(self.wall_millis);
        out.u32(self.parts);
        write_statements(&mut out, &self.first);
        out.finish()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<SessionHeader, MalformedRecord> {
        let mut input = BinaryReader::new(bytes);
        check_format(&mut input)?;
        let header = SessionHeader {
            txn_number: input.i64()?,
            revision: input.revision()?,
            term: Term(input.u64()?),
            wall_millis: input.i64()?,
            parts: input.u32()?,
            first: read_statements(&mut input)?,
        };
        input.end()?;
        Ok(header)
    }
}

/// Encodes the results that one log entry appends to a session record.
pub(crate) fn encode_results(statements: &[Statements]) -> Vec<u8> {
    let mut out = BinaryWriter::with_capacity(32);
    out.u8(FORMAT);
    write_statements(&mut out, statements);
    out.finish()
}

/// Decodes a concatenation of the outputs of [`encode_results`].
pub(crate) fn decode_results(bytes: &[u8]) -> Result<Vec<Statements>, MalformedRecord> {
    let mut input = BinaryReader::new(bytes);
    let mut statements = Vec::new();
    while input.end().is_err() {
        check_format(&mut input)?;
        statements.extend(read_statements(&mut input)?);
    }
    Ok(statements)
}

fn check_format(input: &mut BinaryReader<'_>) -> Result<(), MalformedRecord> {
    match input.u8()? {
        FORMAT => Ok(()),
        other => Err(MalformedRecord::Format(other)),
    }
}

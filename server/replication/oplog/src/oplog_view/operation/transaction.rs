//! Converts a committed transaction to `applyOps` oplog entries.
//!
//! A transaction is one `applyOps` command, or a chain of them if it is too large, however many log
//! entries it spans.

use super::{
    Operation, OperationTime, OplogOperation, append_operation, append_session, append_time,
    operation,
};
use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_documents::{Effects, SessionKey, TransactionPart};
use quire_log::{Entry, Timestamp};
use quire_replset::OpTime;

/// Approximate maximum size of the operations in one `applyOps` command.
const BYTES_MAX: usize = 12 << 20;

/// The portion of a transaction that one log entry holds.
pub(super) struct OplogTransaction<'a> {
    session: &'a SessionKey,
    number: i64,
    commit: Timestamp,
    /// Number of operations in the transaction's earlier log entries, and the timestamp of the last
    /// of those operations.
    before: (u64, Timestamp),
    is_last: bool,
}

impl<'a> OplogTransaction<'a> {
    /// Describes a transaction that fits in one log entry.
    pub(super) fn single_entry(
        entry: &Entry,
        (session, number): (&'a SessionKey, i64),
    ) -> OplogTransaction<'a> {
        let (commit, before) = (entry.timestamp, (0, Timestamp::ZERO));
        OplogTransaction { session, number, commit, before, is_last: true }
    }

    pub(super) fn part(part: &'a TransactionPart, is_last: bool) -> OplogTransaction<'a> {
        let TransactionPart { session, txn_number, commit, operations_before, time_before, .. } =
            part;
        let before = (*operations_before, *time_before);
        OplogTransaction { session, number: *txn_number, commit: *commit, before, is_last }
    }

    /// Returns the `applyOps` commands for this entry's portion of the transaction.
    pub(super) fn operations(&self, entry: &Entry, content: &Effects) -> Vec<OplogOperation> {
        let when = |time| OperationTime { time, term: entry.term, wall: content.wall_millis };
        let (mut count, time_before) = self.before;
        let is_begun = count > 0;
        let mut previous = if is_begun { when(time_before).op_time() } else { OpTime::NULL };
        let (mut commands, mut part, mut bytes) = (Vec::new(), Vec::new(), 0_usize);
        let mut last_time = Timestamp::ZERO;
        let mut command = |part: &[DocBuf], time: Timestamp, end: CommandEnd| {
            let when = when(time);
            let document = self.document(&when, part, (end, previous));
            previous = when.op_time();
            OplogOperation { time, document }
        };
        for effect in &content.effects {
            let Some(operation) = operation(content, effect, None) else { continue };
            if matches!(operation, Operation::Note(_)) {
                continue;
            }
            let mut b = DocBuilder::new();
            append_operation(&mut b, &operation);
            let doc = b.finish();
            // Split `applyOps` only after a document write: other operations have no timestamp of
            // their own.
            let is_full = bytes.saturating_add(doc.as_bytes().len()) > BYTES_MAX;
            if is_full && last_time != Timestamp::ZERO {
                commands.push(command(&part, last_time, CommandEnd::More));
                (part, bytes, last_time) = (Vec::new(), 0, Timestamp::ZERO);
            }
            last_time = effect.row_revision().unwrap_or(last_time);
            (bytes, count) = (bytes.saturating_add(doc.as_bytes().len()), count.saturating_add(1));
            part.push(doc);
        }
        let (time, end) = match (self.is_last, is_begun || !commands.is_empty()) {
            (false, _) => (last_time, CommandEnd::More),
            (true, false) => (self.commit, CommandEnd::Unsplit),
            (true, true) => (self.commit, CommandEnd::Last { count }),
        };
        commands.push(command(&part, time, end));
        commands
    }

    fn document(
        &self,
        when: &OperationTime,
        part: &[DocBuf],
        (end, previous): (CommandEnd, OpTime),
    ) -> DocBuf {
        let mut b = DocBuilder::new();
        b.append_with("lsid", |lsid| append_session(lsid, self.session));
        b.append_i64("txnNumber", self.number);
        b.append_str("op", "c").append_str("ns", "admin.$cmd");
        b.append_with("o", |o| {
            o.append_array("applyOps", |list| {
                part.iter().for_each(|operation| _ = list.push_doc(operation.as_raw()));
            });
            match end {
                CommandEnd::Unsplit => {}
                CommandEnd::More => _ = o.append_bool("partialTxn", true),
                CommandEnd::Last { count } => {
                    o.append_i64("count", i64::try_from(count).unwrap_or(i64::MAX));
                }
            }
        });
        append_time(&mut b, when.op_time());
        b.append_i64("v", 2);
        b.append("wall", RawValue::DateTime(when.wall));
        b.append_with("prevOpTime", |b| append_time(b, previous));
        b.finish()
    }
}

/// The position of an `applyOps` command within its transaction.
enum CommandEnd {
    Unsplit,
    /// More `applyOps` commands of the same transaction follow (`partialTxn`).
    More,
    /// The last `applyOps` command of a transaction, with the transaction's total number of
    /// operations.
    Last {
        count: u64,
    },
}

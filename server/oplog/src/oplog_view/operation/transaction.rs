//! Converts a committed transaction to `applyOps` oplog entries.
//!
//! A transaction is one `applyOps` command, or a chain of them if it is too large, however many log
//! entries it spans.

use super::{
    Operation, OplogOperation, Stamp, append_operation, append_session, append_time, operation,
};
use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_documents::{Effects, SessionKey, TransactionPart};
use quire_log::{Entry, Timestamp};
use quire_replset::OpTime;

/// Approximate maximum size of the operations in one `applyOps` command.
const BYTES_MAX: usize = 12 << 20;

/// The portion of a transaction that one log entry holds.
pub(super) struct ToldTransaction<'a> {
    session: &'a SessionKey,
    number: i64,
    commit: Timestamp,
    /// Number of operations in earlier parts, and the timestamp of the last one.
    before: (u64, Timestamp),
    /// Whether this is the transaction's last part.
    is_last: bool,
}

impl<'a> ToldTransaction<'a> {
    /// Describes a transaction that fits in one log entry.
    pub(super) fn whole(
        entry: &Entry,
        (session, number): (&'a SessionKey, i64),
    ) -> ToldTransaction<'a> {
        let (commit, before) = (entry.timestamp, (0, Timestamp::ZERO));
        ToldTransaction { session, number, commit, before, is_last: true }
    }

    pub(super) fn part(part: &'a TransactionPart, is_last: bool) -> ToldTransaction<'a> {
        let TransactionPart { session, number, commit, operations_before, time_before, .. } = part;
        let before = (*operations_before, *time_before);
        ToldTransaction { session, number: *number, commit: *commit, before, is_last }
    }

    /// Returns the `applyOps` commands for this entry's portion of the transaction.
    pub(super) fn operations(&self, entry: &Entry, content: &Effects) -> Vec<OplogOperation> {
        let stamp = |time| Stamp { time, term: entry.term, wall: content.wall_millis };
        let (mut count, time_before) = self.before;
        let is_begun = count > 0;
        let mut previous = if is_begun { stamp(time_before).op_time() } else { OpTime::NULL };
        let (mut shown, mut part, mut bytes) = (Vec::new(), Vec::new(), 0_usize);
        let mut last_time = Timestamp::ZERO;
        let mut command = |part: &[DocBuf], time: Timestamp, end: CommandEnd| {
            let stamp = stamp(time);
            let document = self.document(&stamp, part, (end, previous));
            previous = stamp.op_time();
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
            // Split only after a row write, whose revision provides a unique timestamp.
            let is_full = bytes.saturating_add(doc.as_bytes().len()) > BYTES_MAX;
            if is_full && last_time != Timestamp::ZERO {
                shown.push(command(&part, last_time, CommandEnd::More));
                (part, bytes, last_time) = (Vec::new(), 0, Timestamp::ZERO);
            }
            last_time = effect.row_revision().unwrap_or(last_time);
            (bytes, count) = (bytes.saturating_add(doc.as_bytes().len()), count.saturating_add(1));
            part.push(doc);
        }
        let (time, end) = match (self.is_last, is_begun || !shown.is_empty()) {
            (false, _) => (last_time, CommandEnd::More),
            (true, false) => (self.commit, CommandEnd::Whole),
            (true, true) => (self.commit, CommandEnd::Last { count }),
        };
        shown.push(command(&part, time, end));
        shown
    }

    fn document(
        &self,
        stamp: &Stamp,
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
                CommandEnd::Whole => {}
                CommandEnd::More => _ = o.append_bool("partialTxn", true),
                CommandEnd::Last { count } => {
                    o.append_i64("count", i64::try_from(count).unwrap_or(i64::MAX));
                }
            }
        });
        append_time(&mut b, stamp.op_time());
        b.append_i64("v", 2);
        b.append("wall", RawValue::DateTime(stamp.wall));
        b.append_with("prevOpTime", |b| append_time(b, previous));
        b.finish()
    }
}

/// The position of an `applyOps` command in its transaction's chain.
enum CommandEnd {
    Whole,
    /// More commands follow (`partialTxn`).
    More,
    /// The last command of a chain, with the total number of operations.
    Last {
        count: u64,
    },
}

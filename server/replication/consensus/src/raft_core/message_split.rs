//! Splits oversized append messages.
//!
//! The `raft` crate merges all pending entries for a peer into one message, which for a lagging
//! member can exceed the message size limit. Each part is a valid append that continues from the
//! previous one.

use crate::message::Consensus;

/// Splits messages into parts of about `bytes_max` bytes. A single entry is never split.
pub(super) fn split_oversized(messages: Vec<Consensus>, bytes_max: usize) -> Vec<Consensus> {
    if messages.iter().all(|message| fits(message, bytes_max)) {
        return messages;
    }
    messages.into_iter().flat_map(|message| split_message(message, bytes_max)).collect()
}

fn fits(message: &Consensus, bytes_max: usize) -> bool {
    message.entries.len() <= 1 || message.payload_bytes() <= bytes_max
}

fn split_message(mut message: Consensus, bytes_max: usize) -> Vec<Consensus> {
    let entries = std::mem::take(&mut message.entries);
    let (mut piece, mut bytes) = (message.clone(), 0_usize);
    let mut pieces = Vec::new();
    for entry in entries {
        bytes = bytes.saturating_add(entry.payload.len());
        if let Some(last) = piece.entries.last()
            && bytes > bytes_max
        {
            let next_part = Consensus { index: last.index, log_term: last.term, ..message.clone() };
            pieces.push(std::mem::replace(&mut piece, next_part));
            bytes = entry.payload.len();
        }
        piece.entries.push(entry);
    }
    pieces.push(piece);
    pieces
}

#[cfg(test)]
mod tests {
    use super::split_oversized;
    use crate::message::{Consensus, ConsensusKind};
    use quire_log::{Entry, EntryKind, LogIndex, Term, Timestamp};

    fn append(sizes: &[usize]) -> Consensus {
        let entries = (4..).zip(sizes).map(|(index, bytes)| Entry {
            index: LogIndex(index),
            term: Term(index / 2),
            timestamp: Timestamp(index),
            kind: EntryKind::Effects,
            payload: vec![0; *bytes].into(),
        });
        let (index, log_term, commit) = (LogIndex(3), Term(1), LogIndex(2));
        let bare = Consensus::bare(ConsensusKind::Append, (1, 2), Term(9));
        Consensus { index, log_term, commit, entries: entries.collect(), ..bare }
    }

    #[test]
    fn split_parts_are_contiguous_and_complete() {
        let whole = append(&[4, 4, 4, 30, 1, 9, 2]);
        let pieces = split_oversized(vec![whole.clone()], 10);
        let sizes: Vec<usize> = pieces.iter().map(|piece| piece.entries.len()).collect();
        assert_eq!(sizes, [2, 1, 1, 2, 1]);
        let mut before = (whole.index, whole.log_term);
        for piece in &pieces {
            assert_eq!((piece.index, piece.log_term), before);
            assert_eq!((piece.term, piece.commit), (whole.term, whole.commit));
            let last = piece.entries.last().expect("parts must not be empty");
            before = (last.index, last.term);
        }
        let entries: Vec<Entry> = pieces.into_iter().flat_map(|piece| piece.entries).collect();
        assert_eq!(entries, whole.entries);
    }

    #[test]
    fn small_or_single_entry_messages_are_unchanged() {
        for sizes in [&[][..], &[3, 3], &[99]] {
            assert_eq!(split_oversized(vec![append(sizes)], 10), [append(sizes)]);
        }
    }
}

//! Raft invariants checked on the messages and logs of every scenario.

use quire_consensus::{Consensus, ConsensusKind, Message};
use quire_log::{Entry, EntryKind, LogIndex, Term};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct TraceRules {
    /// Granted pre-votes, by candidate and term.
    would_vote: BTreeMap<(u64, Term), BTreeSet<u64>>,
    /// The term of every entry that has been seen committed.
    committed: BTreeMap<LogIndex, Term>,
    /// Each vote request's term, last index and last term.
    pub vote_requests: Vec<(Term, LogIndex, Term)>,
}

impl TraceRules {
    pub fn sent(&mut self, from: u64, to: u64, message: &Message, commit: LogIndex) {
        let Message::Consensus(message) = message else { return };
        assert_ne!(from, to, "a member must not send to itself");
        let Consensus { kind, term, index, log_term, .. } = message;
        match kind {
            ConsensusKind::PreVoteResponse if !message.reject => {
                self.would_vote.entry((to, *term)).or_default().insert(from);
            }
            ConsensusKind::Vote => {
                let pre_votes = self.would_vote.get(&(from, *term)).map_or(0, BTreeSet::len);
                assert!(pre_votes >= 1, "a vote request requires a successful pre-vote");
                assert!(
                    log_term < term,
                    "a vote request must carry the last entry's term, not the candidate's"
                );
                self.vote_requests.push((*term, *index, *log_term));
            }
            ConsensusKind::Append | ConsensusKind::Heartbeat => {
                assert!(
                    message.commit <= commit,
                    "a message must not carry a commit index above the sender's"
                );
            }
            _ => {}
        }
    }

    /// Asserts that every term in the log starts with an empty entry.
    pub fn check_terms_start_empty(&self, entries: &[Entry]) {
        let mut term = Term(0);
        for entry in entries {
            if entry.term > term {
                assert_eq!(
                    entry.kind,
                    EntryKind::TermStart,
                    "a term must start with an empty entry"
                );
                assert!(entry.payload.is_empty());
            }
            term = entry.term;
        }
    }

    /// Asserts that committed entries never change.
    pub fn check_committed_unchanged(&mut self, entries: &[Entry], commit: LogIndex) {
        for entry in entries.iter().take_while(|entry| entry.index <= commit) {
            let known = *self.committed.entry(entry.index).or_insert(entry.term);
            assert_eq!(known, entry.term, "committed entry {} has changed", entry.index);
        }
    }
}

//! Log matching: two logs with an entry of the same index and term are identical up to that entry.
//!
//! Every entry is recorded by index and term, with its digest and its predecessor's term. If these
//! agree across logs, the prefixes agree by induction.

use super::RuleVerdict;
use super::observation::digest_of;
use quire_log::{Entry, Term};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct LogMatching(BTreeMap<(u64, Term), (u64, Term)>);

impl LogMatching {
    pub fn record_entries(&mut self, node: u64, before: Term, entries: &[Entry]) -> RuleVerdict {
        let mut before = before;
        for entry in entries {
            let seen = (digest_of(entry), before);
            let known = *self.0.entry((entry.index.0, entry.term)).or_insert(seen);
            if known != seen {
                let (index, term) = (entry.index, entry.term);
                return Err(format!(
                    "entry {index} of term {term} differs in the log of {node}, where it follows \
                     an entry of term {before} (elsewhere {})",
                    known.1
                ));
            }
            before = entry.term;
        }
        Ok(())
    }
}

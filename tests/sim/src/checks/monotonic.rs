//! Monotonicity: a member's term never decreases, and its commit index decreases only across a
//! restart.

use super::RuleVerdict;
use quire_log::{LogIndex, Term};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Monotonic {
    terms: BTreeMap<u64, Term>,
    commits: BTreeMap<u64, LogIndex>,
}

impl Monotonic {
    /// Records a term that the member has sent to a peer. The member's term must never fall below
    /// it afterwards.
    pub fn promised(&mut self, node: u64, term: Term) {
        let known = self.terms.entry(node).or_default();
        *known = term.max(*known);
    }

    pub fn forget(&mut self, node: u64) {
        self.terms.remove(&node);
    }

    pub fn restarted(&mut self, node: u64) {
        self.commits.remove(&node);
    }

    pub fn term(&mut self, node: u64, term: Term) -> RuleVerdict {
        let known = self.terms.get(&node).copied().unwrap_or_default();
        if term < known {
            return Err(format!("the term of {node} regressed to {term} from {known}"));
        }
        // Do not record the current term here: a term that was never sent to a peer may be lost in
        // a crash.
        Ok(())
    }

    pub fn commit(&mut self, node: u64, commit: LogIndex) -> RuleVerdict {
        let known = self.commits.insert(node, commit).unwrap_or_default();
        if commit < known {
            return Err(format!("the commit index of {node} regressed from {known} to {commit}"));
        }
        Ok(())
    }
}

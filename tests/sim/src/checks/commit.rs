//! Raft commit rule and leader completeness: an entry is committed only when a majority has synced
//! it in the leader's own term, it stays on the disks of a majority, and every later leader
//! has it.

use super::durable::Durable;
use super::{MemberObservation, RuleVerdict};
use quire_consensus::Membership;
use quire_log::{LogIndex, Term};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct CommitRule {
    /// The last committed entry's index and term, before (`[0]`) and after (`[1]`) a forced
    /// reconfiguration.
    last: [(LogIndex, Term); 2],
    /// The membership that committed the last entry of the current history.
    committed_by: Membership,
    known: BTreeMap<u64, LogIndex>,
    leaders: BTreeSet<Term>,
    /// Whether a forced reconfiguration has happened, so that members may follow two different
    /// logs.
    diverged: bool,
}

impl CommitRule {
    /// Records a forced reconfiguration. Commit checks then restart from the commit index of the
    /// member that survived.
    pub fn forced(&mut self, commit: LogIndex, term: Term) {
        self.last[1] = (commit, term);
        self.committed_by = Membership::default();
        self.diverged = true;
    }

    /// Checks that the last committed entry, and with it every acknowledged write, is still on the
    /// disks of a majority.
    pub fn is_on_majority(&self, durable: &Durable) -> RuleVerdict {
        let (index, term) = self.last[usize::from(self.diverged)];
        if has_majority(&self.committed_by, |voter| durable.acknowledged(*voter, index, term)) {
            return Ok(());
        }
        Err(format!("committed entry {index} of term {term} is no longer synced on a majority"))
    }

    /// Checks that a new leader has every committed entry.
    pub fn leads(&mut self, node: u64, term: Term, durable: &Durable, forced: bool) -> RuleVerdict {
        let (index, of) = self.last[usize::from(forced)];
        if term < of || !self.leaders.insert(term) || durable.holds(node, index, of) {
            return Ok(());
        }
        Err(format!("{node} leads term {term} without the committed entry {index} of term {of}"))
    }

    pub fn committed(
        &mut self,
        observation: &MemberObservation<'_>,
        durable: &Durable,
        forced: bool,
    ) -> RuleVerdict {
        let MemberObservation { node, led, commit, memberships, .. } = *observation;
        let known = self.known.insert(node, commit).unwrap_or_default();
        let (last, _) = self.last[usize::from(forced)];
        if commit <= known || commit <= last {
            return Ok(());
        }
        let Some(term) = led else {
            // After a forced reconfiguration, a follower's term does not show which history its
            // commit index belongs to. `applied` checks the entries themselves.
            if self.last.iter().any(|(last, _)| commit <= *last) {
                return Ok(());
            }
            return Err(format!(
                "{node} takes {commit} as its commit index, but leaders have only committed up to \
                 {last}"
            ));
        };
        // After a forced reconfiguration, a voter may have discarded an entry that it acknowledged
        // earlier. Its acknowledgement still counts towards the majority.
        let holds = |voter: &u64| match self.diverged && !forced {
            true => durable.ever_held(*voter, commit, term),
            false => durable.acknowledged(*voter, commit, term),
        };
        let Some(counted) = memberships.into_iter().find(|members| has_majority(members, holds))
        else {
            return Err(format!(
                "{node}, leader of term {term}, commits entry {commit}, which no majority has \
                 synced in that term"
            ));
        };

        if forced == self.diverged && self.committed_by != *counted {
            self.committed_by = counted.clone();
        }
        self.last[usize::from(forced)] = (commit, term);
        Ok(())
    }
}

fn has_majority(members: &Membership, holds: impl Fn(&u64) -> bool) -> bool {
    [&members.voters, &members.outgoing].iter().all(|voters| {
        voters.is_empty() || voters.iter().filter(|voter| holds(voter)).count() * 2 > voters.len()
    })
}

//! Replica set incarnations, and checks that a received Raft term is plausible.
//!
//! An incarnation is the period between two forced reconfigurations. Its number is encoded in the
//! high bits of the Raft term.

use quire_log::Term;

/// Raft terms reserved for each period between forced reconfigurations. Large enough that no term
/// is reused.
const INCARNATION_TERMS: u64 = 1 << 24;

/// Upper bound on the elections that a member can miss while offline: one every 30 seconds for a
/// year.
const ELECTIONS_MISSED_MAX: u64 = 1 << 20;

/// Upper bound on incarnations, chosen so that terms stay far from overflow.
const INCARNATIONS_MAX: u64 = 1 << 32;

/// The start of 2026 in Unix time. Counting from there keeps terms small.
const EPOCH_SECONDS: u32 = 1_767_225_600;

/// Returns the incarnation that a forced reconfiguration starts at this time.
///
/// A member may not know of an earlier forced reconfiguration, for example if the same copy is
/// restored twice. The clock keeps the two histories from using the same terms.
pub(crate) fn next_incarnation(known: u64, wall_seconds: u32) -> u64 {
    known.saturating_add(1).max(wall_seconds.saturating_sub(EPOCH_SECONDS).into())
}

/// Returns the incarnation of a term, which is zero before the first forced reconfiguration.
pub fn incarnation_of(term: Term) -> u64 {
    term.0 / INCARNATION_TERMS
}

pub(crate) fn first_term(incarnation: u64) -> Term {
    Term(incarnation.saturating_mul(INCARNATION_TERMS))
}

/// Returns whether a received term is plausible, given how many elections this member could have
/// missed.
pub(crate) fn is_plausible_term(own: Term, heard: Term) -> bool {
    let missed = heard.0.saturating_sub(own.0);
    missed == 0 || (missed <= ELECTIONS_MISSED_MAX && incarnation_of(own) == incarnation_of(heard))
}

/// Returns whether a Raft term is too large to result from elections, and so must be forged or
/// corrupt. Adopting such a term could cause an overflow, or use up terms that are reserved for the
/// next forced reconfiguration.
pub(crate) fn is_impossible_term(term: Term) -> bool {
    let elections = term.0 % INCARNATION_TERMS;
    incarnation_of(term) >= INCARNATIONS_MAX
        || elections >= INCARNATION_TERMS - ELECTIONS_MISSED_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn implausible_terms_are_detected() {
        let forced = first_term(3);
        for (own, heard, near, absurd) in [
            (Term(0), Term(1), true, false),
            (Term(7), Term(7), true, false),
            (Term(9), Term(7), true, false),
            (Term(7), Term(7 + ELECTIONS_MISSED_MAX), true, false),
            (Term(7), Term(8 + ELECTIONS_MISSED_MAX), false, false),
            (Term(7), forced, false, false),
            (forced, Term(forced.0 + 3), true, false),
            (Term(7), Term(forced.0 - 1), false, true),
            (Term(forced.0 - 1), forced, false, false),
            (Term(7), Term(u64::MAX), false, true),
            (Term(7), Term(1 << 63), false, true),
        ] {
            assert_eq!(is_plausible_term(own, heard), near, "{own} {heard}");
            assert_eq!(is_impossible_term(heard), absurd, "{heard}");
        }
    }
}

//! Short trial runs of candidate plans for queries with a limit.
//!
//! Cost estimates assume evenly distributed matches, but matches may cluster at one end of an index
//! (open orders are mostly recent, for example). The estimated best plan runs first and is accepted
//! if it finds matches quickly; only otherwise are the others tried. Results are not cached, since
//! the best plan depends on the queried values.

use super::{COUNTED_MAX, CandidatePlan, Contender, PlanTrial};
use crate::limits::interruption::checkpoint;
use quire_errors::Result;

/// A trial run of a plan stops after this many matches, which is enough to judge it.
const TARGET_MATCHES_MAX: u64 = 16;

/// Minimum budget of documents to examine in a plan's trial run.
const EXAMINED_LEAST: u64 = 64;
const EXAMINED_PART: u64 = 4;
const EXAMINED_MAX: u64 = 1024;

/// Uses trial runs to find the candidate plan that is expected to finish first, and returns its
/// position. `likely` is the plan with the lowest estimated cost.
pub(super) fn choose_by_trial(
    plans: &[CandidatePlan<'_>],
    mut contenders: Vec<Contender<'_>>,
    likely: usize,
    wanted: u64,
) -> Result<usize> {
    contenders.sort_by_key(|it| it.position != likely);
    let first = contenders.first().filter(|it| it.provides_sort && it.cost < it.length);
    // Skip the trials if the best plan scans its whole range anyway, since its cost then does not
    // depend on where the matches are.
    let Some(first) = first else { return Ok(likely) };
    let expected = first.cost;
    let most = (expected / EXAMINED_PART).clamp(EXAMINED_LEAST, EXAMINED_MAX);
    let target_matches = wanted.min(TARGET_MATCHES_MAX);
    for contender in contenders.iter_mut().filter(|it| it.provides_sort) {
        checkpoint()?;
        let Some(plan) = plans.get(contender.position) else { continue };
        let trial =
            contender.statistics.try_plan(&plan.clone().into_plan(), target_matches, most)?;
        if contender.position == likely && trial.matching >= target_matches {
            return Ok(likely);
        }
        contender.learn(trial, wanted);
    }
    contenders.sort_by_key(|it| (it.cost, it.position));
    let Some((best, others)) = contenders.split_first_mut() else { return Ok(likely) };
    if best.provides_sort && best.cost / 2 > expected {
        // Matches are rarer than estimated. Estimates count whole storage blocks, so another plan's
        // range may be much shorter than it seemed. Its cost is certain, unlike the trial's.
        for other in others.iter_mut().filter(|it| it.is_bounded && !it.is_at_end) {
            other.count(best.cost.saturating_mul(2).min(COUNTED_MAX))?;
            if other.is_at_end {
                return Ok(other.position);
            }
        }
    }
    Ok(best.position)
}

impl Contender<'_> {
    /// Updates the plan's cost from a trial run, using the earlier estimate as a prior.
    fn learn(&mut self, PlanTrial { examined, matching }: PlanTrial, wanted: u64) {
        let cost = match matching >= wanted {
            true => examined,
            false => {
                let looked_at = wanted.saturating_mul(examined).saturating_add(self.cost);
                looked_at / matching.saturating_add(1)
            }
        };
        self.cost = cost.min(self.length);
    }
}

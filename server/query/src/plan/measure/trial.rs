//! The ways of a query that ends early, tried for a moment.
//!
//! Owns the doubt about what they are estimated to cost: estimates take it that documents that match lie anywhere, and
//! they may all lie at one end of an index, as what is still open is mostly new. The likely way is tried first, and
//! taken if it soon finds something; only then are others tried. Nothing is remembered of it, for with other
//! values another way may be the first to end.

use super::{Contender, PlanTrial, QueryWay};
use crate::limits::interruption::checkpoint;
use quire_errors::Result;

/// So many documents that match are enough to judge a way by.
const SOUGHT_MAX: u64 = 16;

/// At least so many documents are looked at on each way for them, more where the query is expected to look at more
/// than [`EXAMINED_PART`] times as many itself, and at the most so many.
const EXAMINED_LEAST: u64 = 64;
const EXAMINED_PART: u64 = 4;
const EXAMINED_MAX: u64 = 1024;

/// The place of the way that ends first. By the estimates that is the `likely` one.
pub(super) fn first_to_end(
    ways: &[QueryWay<'_>],
    mut contenders: Vec<Contender<'_>>,
    likely: usize,
    wanted: u64,
) -> Result<usize> {
    contenders.sort_by_key(|it| it.place != likely);
    let first = contenders.first().filter(|it| it.provides_sort && it.cost < it.length);
    // A way that is followed to its end anyway holds no surprise.
    let Some(first) = first else { return Ok(likely) };
    let most = (first.cost / EXAMINED_PART).clamp(EXAMINED_LEAST, EXAMINED_MAX);
    let sought = wanted.min(SOUGHT_MAX);
    for contender in contenders.iter_mut().filter(|it| it.provides_sort) {
        checkpoint()?;
        let Some(way) = ways.get(contender.place) else { continue };
        let trial = contender.numbers.try_plan(&way.clone().into_plan(), sought, most)?;
        if contender.place == likely && trial.matching >= sought {
            return Ok(likely);
        }
        contender.learn(trial, wanted);
    }
    let best = contenders.iter().min_by_key(|it| (it.cost, it.place));
    Ok(best.map_or(likely, |it| it.place))
}

impl Contender<'_> {
    /// Corrects the cost by a trial. The estimate counts as one more document that matches, found where it was
    /// expected.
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

//! Builds the plan that a `hint` forces.

use super::candidate_plan::{CandidatePlan, PlanRank, PlanTarget, ROWS};
use super::choose::PlannerInput;
use super::predicates::PlannerPredicates;
use super::scan::ScanOrdering;
use super::{Hint, PlanOptions, QueryPlan, geospatial, hint, scan, wildcard};
use crate::filter::Filter;
use quire_errors::Result;
use quire_keys::IndexKind;
use std::borrow::Cow;

impl PlannerInput<'_> {
    pub(super) fn hinted(
        self,
        conditions: &PlannerPredicates<'_>,
        hint: &Hint,
        filter: &Filter,
        options: &PlanOptions<'_>,
    ) -> Result<QueryPlan> {
        let has_ends = options.min.is_some() || options.max.is_some();
        if let Hint::Natural { backwards } = hint {
            if has_ends {
                return Err(hint::hint_required());
            }
            let order = self.direction(&scan::unbounded(&ROWS), &ROWS, ScanOrdering::default());
            let natural = matches!(self.sort, [(path, _)] if path == "$natural");
            let by_rows = self.clustered && order == Some(*backwards);
            let provides_sort = self.sort.is_empty() || natural || by_rows;
            return Ok(QueryPlan::collection(*backwards, provides_sort));
        }
        let rows = self.clustered && hint.matches_id_index();
        let found =
            self.indexes.iter().enumerate().find(|(_, i)| !i.spec.hidden && hint.matches_index(i));
        let (index, at) = match found {
            _ if rows => (&*ROWS, None),
            Some((at, index)) => (index, Some(at)),
            None => return Err(hint::unknown_index_error(options.namespace, filter)),
        };
        let unusable = || hint::unusable_index_error(options.namespace, filter);
        let (index, scan) = match &index.spec.kind {
            _ if conditions.near.is_some() => {
                let near =
                    conditions.near.and_then(|near| geospatial::near_scan(conditions, index, near));
                (Cow::Borrowed(index), near.ok_or_else(unusable)?)
            }
            IndexKind::Plain if has_ends => (Cow::Borrowed(index), scan::unbounded(index)),
            IndexKind::Plain | IndexKind::Sphere | IndexKind::Plane(_) => {
                (Cow::Borrowed(index), scan::of_hinted_index(conditions, index))
            }
            IndexKind::Wildcard(scope) => {
                let mut scans = wildcard::scans(conditions, index, scope);
                let (index, scan) = scans.pop().ok_or_else(unusable)?;
                (Cow::Owned(index), scan)
            }
            IndexKind::Text(_) | IndexKind::Unknown => return Err(unusable()),
        };
        let spec = index.spec.clone();
        let order = match at {
            Some(_) if conditions.near.is_none() => self.order(&scan, &index, false),
            _ => {
                let manner = ScanOrdering { ends_in_id: self.clustered, ..ScanOrdering::default() };
                self.direction(&scan, &index, manner).map(|backwards| (0, backwards))
            }
        };
        let (exploded_fields, backwards) = order.unwrap_or_default();
        let covered_fields = self.covered_fields(&index, exploded_fields);
        let candidate = CandidatePlan {
            rank: PlanRank::Equality,
            provides_sort: order.is_some() || scan.is_single(&index),
            backwards,
            target: match at {
                None => PlanTarget::Rows { scan, by_id: true },
                Some(at) => PlanTarget::Index { at, index, scan, exploded_fields, covered_fields },
            },
        };
        let ends = match has_ends {
            true => Some(hint::min_max_range(&spec, options.min, options.max)?),
            false => None,
        };
        let mut plan = candidate.into_plan();
        ends.into_iter().for_each(|range| plan.restrict(range));
        Ok(plan)
    }
}

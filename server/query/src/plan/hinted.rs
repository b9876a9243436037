//! Builds the plan that a `hint` forces.

use super::candidate::Conditions;
use super::choose::Question;
use super::scan::Manner;
use super::way::{QueryWay, ROWS, Rank, Target};
use super::{Hint, PlanOptions, QueryPlan, hint, place, scan, wildcard};
use crate::filter::Filter;
use quire_errors::Result;
use quire_keys::IndexKind;
use std::borrow::Cow;

impl Question<'_> {
    pub(super) fn hinted(
        self,
        conditions: &Conditions<'_>,
        hint: &Hint,
        filter: &Filter,
        options: &PlanOptions<'_>,
    ) -> Result<QueryPlan> {
        let has_ends = options.min.is_some() || options.max.is_some();
        if let Hint::Natural { backwards } = hint {
            if has_ends {
                return Err(hint::hint_required());
            }
            let order = self.direction(&scan::whole(&ROWS), &ROWS, Manner::default());
            let natural = matches!(self.sort, [(path, _)] if path == "$natural");
            let by_rows = self.natural_by_id && order == Some(*backwards);
            let provides_sort = self.sort.is_empty() || natural || by_rows;
            return Ok(QueryPlan::collection(*backwards, provides_sort));
        }
        let rows = self.clustered && hint.means_rows();
        let found = self.indexes.iter().enumerate().find(|(_, i)| !i.spec.hidden && hint.means(i));
        let (index, at) = match found {
            _ if rows => (&*ROWS, None),
            Some((at, index)) => (index, Some(at)),
            None => return Err(hint::unknown(options.namespace, filter)),
        };
        let useless = || hint::useless(options.namespace, filter);
        let (index, scan) = match &index.spec.kind {
            _ if conditions.near.is_some() => {
                let near =
                    conditions.near.and_then(|near| place::near_scan(conditions, index, near));
                (Cow::Borrowed(index), near.ok_or_else(useless)?)
            }
            IndexKind::Plain if has_ends => (Cow::Borrowed(index), scan::whole(index)),
            IndexKind::Plain | IndexKind::Sphere | IndexKind::Plane(_) => {
                (Cow::Borrowed(index), scan::of_hinted_index(conditions, index))
            }
            IndexKind::Wildcard(scope) => {
                let mut scans = wildcard::scans(conditions, index, scope);
                let (index, scan) = scans.pop().ok_or_else(useless)?;
                (Cow::Owned(index), scan)
            }
            IndexKind::Text(_) | IndexKind::Unknown => return Err(useless()),
        };
        let spec = index.spec.clone();
        let order = match at {
            Some(_) if conditions.near.is_none() => self.order(&scan, &index, false),
            _ => {
                let manner = Manner { ends_in_id: self.natural_by_id, ..Manner::default() };
                self.direction(&scan, &index, manner).map(|backwards| (0, backwards))
            }
        };
        let (apart, backwards) = order.unwrap_or_default();
        let told = self.told(&index, apart);
        let way = QueryWay {
            rank: Rank::Equality,
            provides_sort: order.is_some() || scan.is_single(&index),
            backwards,
            target: match at {
                None => Target::Rows { scan, by_id: true },
                Some(at) => Target::Index { at, index, scan, apart, told },
            },
        };
        let ends = match has_ends {
            true => Some(hint::min_max_range(&spec, options.min, options.max)?),
            false => None,
        };
        let mut plan = way.into_plan();
        ends.into_iter().for_each(|range| plan.restrict(range));
        Ok(plan)
    }
}

//! The choice between the join table and a foreign query for each input row.
//!
//! The join table holds every document that has a row's key. If the sub-pipeline starts with a
//! filter or a limit, a query that is planned with the key can read far fewer: an index on
//! `{customer: 1, date: 1}` finds a customer's latest order in one entry.

use super::Running;
use super::join::{Join, KeySearch};
use crate::pipeline::foreign::{ForeignCollections, ForeignPlan, ForeignQuery};
use crate::pipeline::parsed::Pipeline;
use quire_errors::Result;

impl Running {
    /// Builds a pipeline that matches the join keys of the first waiting row.
    pub(super) fn search_for_first(&self, join: &Join) -> Result<Pipeline> {
        let constants = &self.spec.constants;
        let first = self.waiting.first().map(|first| (first.row, first.variables));
        let KeySearch { search, .. } = join.search(first.into_iter(), &constants.order);
        Pipeline::parse(search.as_raw(), constants)
    }

    /// Returns whether the first waiting row gets its own foreign query. The choice is made from
    /// the plan for one row, and holds for its batch.
    pub(super) fn queries_per_row(
        &mut self,
        join: &Join,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<bool> {
        // A proximity or text search needs an index, so it cannot run on the table's documents.
        if self.stages.requires_indexed_source() {
            return Ok(true);
        }
        if self.spec.stages.is_empty() || self.spec.source.source().is_some() {
            return Ok(false);
        }
        let reads_less = match self.is_per_row {
            Some(known) => known,
            None => self.table.is_none() && self.row_query_reads_less(join, foreign)?,
        };
        Ok(*self.is_per_row.insert(reads_less))
    }

    fn row_query_reads_less(
        &self,
        join: &Join,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<bool> {
        let (front, _) = self.stages.clone().split_pushdown_prefix()?;
        if front.filter().is_none() && front.limit().is_none() {
            return Ok(false);
        }
        let (key, search) = (join.foreign.as_str(), self.search_for_first(join)?);
        let plan = self.describe(search.clone().then(self.stages.clone()), foreign)?;
        let mut fields = plan.indexes.iter().flatten();
        let has_key = |plan: &ForeignPlan| plan.indexes.iter().flatten().any(|field| field == key);
        if has_key(&plan) {
            let stops_early = front.limit().is_some() && !plan.sorts && key != "_id";
            let reads = front.filter().map(|filter| filter.reads());
            let is_filtered = |field: &String| {
                let name = field.split('.').next().unwrap_or(field);
                field != key && reads.as_ref().is_some_and(|reads| reads.has(name))
            };
            return Ok(stops_early || fields.any(is_filtered));
        }
        let parameters = front.filter().map(|filter| filter.parameter_paths()).unwrap_or_default();
        if fields.any(|field| parameters.contains(&field.as_str())) {
            return Ok(true);
        }
        // The plan reads the same index entries for every row. That is worthwhile only if the
        // planner preferred it to an index on the key; otherwise one scan builds a hash table.
        Ok(!plan.indexes.is_empty() && has_key(&self.describe(search, foreign)?))
    }

    fn describe(
        &self,
        stages: Pipeline,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<ForeignPlan> {
        let variables = self.waiting.first().map_or(&self.outer, |first| first.variables);
        let pipeline = stages.with_variables(variables.clone());
        let constants = &self.spec.constants;
        foreign.describe(ForeignQuery { source: self.spec.foreign(), pipeline, constants })
    }
}

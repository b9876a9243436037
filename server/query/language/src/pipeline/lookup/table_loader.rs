//! The foreign queries that fill the `$lookup` join table for the current batch.

use super::join::{Join, JoinRange, KeySearch};
use super::merge::MergeJoin;
use super::table::{JoinTable, TableProgress};
use super::{RANGE_FACTOR, Running, SCAN_FACTOR};
use crate::document::field_set::FieldSet;
use crate::filter::{Filter, has_expr};
use crate::pipeline::foreign::{ForeignCollections, ForeignCursor, ForeignQuery};
use crate::pipeline::parsed::Pipeline;
use quire_errors::Result;

impl Running {
    /// Loads the join table for the first buffered input documents. Returns `Full` if a single
    /// document's matches do not fit.
    pub(super) fn fill_table(
        &mut self,
        join: &Join,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<TableProgress> {
        loop {
            let table = match &mut self.table {
                Some(table) => table,
                None => match self.open_table(join, foreign)? {
                    Some(table) => self.table.insert(table),
                    None => return Ok(TableProgress::Merged),
                },
            };
            let progress = table.read(join, foreign)?;
            match progress {
                TableProgress::Complete if table.is_of_range() => {
                    self.strategy.record_dense_range();
                    self.waiting.raise_row_limit(RANGE_FACTOR);
                }
                TableProgress::Complete
                | TableProgress::Paused
                | TableProgress::Full(_)
                | TableProgress::Merged => {}
                TableProgress::Sparse => {
                    self.strategy.record_sparse_range();
                    self.table = None;
                    continue;
                }
            }
            if !matches!(progress, TableProgress::Full(_)) {
                return Ok(progress);
            }
            match self.table.take() {
                Some(table) if table.is_of_all() => {
                    self.is_too_large = true;
                    self.waiting.raise_limits(SCAN_FACTOR);
                }
                Some(table) if table.rows() > 1 => self.table_rows = table.rows() / 2,
                _ => return Ok(progress),
            }
        }
    }

    /// Chooses a join strategy for the buffered input and opens the foreign query. Returns the
    /// table to fill, or `None` for a merge join.
    fn open_table(
        &mut self,
        join: &Join,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Option<JoinTable>> {
        let spec = self.spec.clone();
        let (constants, order) = (&spec.constants, &spec.constants.order);
        let rows = self.waiting.len().min(self.table_rows);
        let tries_range = self.strategy.tries_range();
        if tries_range && self.start_merge(join, foreign)? {
            return Ok(None);
        }
        let rows_of = || {
            let rows = self.waiting.iter().take(rows);
            rows.map(|waiting| (waiting.row, waiting.variables))
        };
        // Do not add the `$match` on the joined documents to the foreign query, because the planner
        // might then choose an index that is far less selective than the join keys.
        let filter = self.unwound.as_ref().and_then(|unwound| unwound.filter.clone());
        let filter = filter.filter(|_| spec.stages.is_empty());
        let wanted = self.needed_foreign_fields(join, filter.as_deref());
        let searching = |stages: Pipeline| Pipeline { wanted: wanted.clone(), ..stages };
        let range = if tries_range { join.range(rows_of(), order) } else { None };
        if let Some(JoinRange { keys, search }) = range {
            let search = searching(Pipeline::parse(search.as_raw(), constants)?);
            let cursor = self.open(search, foreign)?;
            if !cursor.is_collection_scan {
                let table = JoinTable::of_range(cursor, rows, keys, constants);
                return Ok(Some(table.with_filter(filter).with_fields(&self.foreign_fields)));
            }
            foreign.close(cursor);
        }
        let KeySearch { keys, search } = join.search(rows_of(), order);
        let search = searching(Pipeline::parse(search.as_raw(), constants)?);
        let cursor = self.open(search, foreign)?;
        let size = || foreign.size(&cursor);
        let reads_all = cursor.is_collection_scan || self.strategy.prefers_full_scan(keys, size)?;
        if !reads_all || self.is_too_large {
            let table = JoinTable::of_rows(cursor, rows, constants).with_filter(filter);
            return Ok(Some(table.with_fields(&self.foreign_fields)));
        }
        // Cache the whole foreign collection: either every query would scan it anyway, or one scan
        // is cheaper than more index lookups.
        foreign.close(cursor);
        let wanted =
            if spec.stages.is_empty() { self.stages.clone() } else { self.constant_filters() };
        let table = JoinTable::of_all(self.open(wanted, foreign)?, constants);
        Ok(Some(table.with_fields(&self.foreign_fields)))
    }

    /// Returns the sub-pipeline's leading filters that are the same for every input row. They may
    /// use an index, and keep documents out of the table.
    fn constant_filters(&self) -> Pipeline {
        let is_repeatable = !self.spec.constants.is_random();
        let stages = self.stages.stages().iter().take(self.spec.uncorrelated_stages(&self.stages));
        let filters = stages.take_while(|stage| is_repeatable && stage.name() == "$match");
        // `$expr` may fail on documents that no input row joins.
        let filters = filters.filter(|stage| !stage.operand().as_document().is_some_and(has_expr));
        Pipeline { stages: filters.cloned().collect(), ..Pipeline::default() }
    }

    /// Starts a merge join if the foreign field is `_id` and the input's join values are strictly
    /// ascending. Returns false otherwise, and always with `preserveNullAndEmptyArrays`.
    fn start_merge(&mut self, join: &Join, foreign: &mut dyn ForeignCollections) -> Result<bool> {
        let drops_unmatched = self.unwound.as_ref().is_some_and(|unwound| !unwound.unwind.preserve);
        let is_by_id = join.foreign.as_str() == "_id" && self.strategy.may_merge();
        let is_of_all = self.spec.stages.is_empty() && self.waiting.len() <= self.table_rows;
        let may_merge = drops_unmatched && is_by_id && is_of_all;
        if !may_merge {
            return Ok(false);
        }
        let spec = self.spec.clone();
        let (constants, order) = (&spec.constants, &spec.constants.order);
        let rows = self.waiting.iter().map(|waiting| waiting.row);
        let Some(search) = join.ascending_range(rows, order) else { return Ok(false) };
        let cursor = self.open(Pipeline::parse(search.as_raw(), constants)?, foreign)?;
        if !cursor.is_in_id_order {
            self.strategy.disable_merge();
            foreign.close(cursor);
            return Ok(false);
        }
        self.merge = Some(MergeJoin::new(cursor, &self.foreign_fields, order));
        Ok(true)
    }

    /// Returns the foreign fields that `$lookup` needs, so that an index can cover the query.
    /// Returns `None` if several fields besides `_id` are needed, since an index does not record
    /// the order of fields in a document.
    fn needed_foreign_fields(&self, join: &Join, filter: Option<&Filter>) -> Option<FieldSet> {
        let FieldSet::Of(kept) = &self.foreign_fields else { return None };
        if kept.iter().filter(|name| ***name != *"_id").count() > 1 {
            return None;
        }
        let mut wanted = self.foreign_fields.clone();
        wanted.add(join.foreign.first());
        filter.into_iter().for_each(|filter| wanted.extend(&filter.reads()));
        Some(wanted)
    }

    fn open(
        &self,
        stages: Pipeline,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<ForeignCursor> {
        // Pass the current variables to the foreign pipeline. A view's own variables are numbered
        // after them.
        let variables = self.waiting.first().map_or(&self.outer, |first| first.variables);
        let pipeline = self.spec.source.clone().then(stages).with_variables(variables.clone());
        let constants = &self.spec.constants;
        foreign.open(ForeignQuery { source: self.spec.foreign(), pipeline, constants })
    }
}

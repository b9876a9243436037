//! Geospatial proximity search (`$near`, `$geoNear`): returns documents in order of distance.
//!
//! Searches in expanding rings. Each ring is scanned and sorted before the next, so a query for the
//! ten nearest documents does not read the whole collection. Each document falls into exactly one
//! ring.

use crate::scan::Scan;
use crate::{
    DocumentSource, Hint, HitMetadata, PlanRequest, Query, QueryStep, TimeSlice, choose_with,
};
use quire_documents::ReadView;
use quire_errors::{Code, CommandError, Result};
use quire_query::PipelineRow;
use quire_query::filter::{Filter, NearRings};
use quire_query::pipeline::{Flow, Output, Pipeline, Stopped};
use quire_query::sort::SortPattern;
use std::sync::Arc;

/// A geospatial proximity search in progress.
pub struct NearestDocuments {
    /// Template for each ring's scan. Also used to detect catalog changes.
    base_scan: Scan,
    rings: NearRings,
    /// Sorts the documents of one distance band (ring).
    sort: Pipeline,
    hint: Option<Hint>,
    ring: Option<Box<Query>>,
    /// Whether the most recently scanned distance band (ring) contained a document.
    had_matches: bool,
    found: u64,
    ended: bool,
}

impl NearestDocuments {
    pub(crate) fn of(base_scan: Scan, sort: Pipeline, hint: Option<Hint>) -> NearestDocuments {
        NearestDocuments {
            rings: NearRings::of(base_scan.filter()),
            base_scan,
            sort,
            hint,
            ring: None,
            had_matches: false,
            found: 0,
            ended: false,
        }
    }

    pub(crate) fn resume(&mut self, view: &ReadView) -> Result<()> {
        self.base_scan.resume(view)?;
        self.ring.as_mut().map_or(Ok(()), |ring| ring.resume(view))
    }

    pub(crate) fn emit(
        &mut self,
        step: QueryStep<'_>,
        slice: &mut TimeSlice,
        wanted: u64,
        output: &mut dyn Output,
    ) -> Result<Stopped> {
        while !self.ended {
            let Some(ring) = &mut self.ring else {
                match self.rings.next(self.had_matches) {
                    Some(filter) => self.ring = Some(Box::new(self.search(step.view, filter)?)),
                    None => self.ended = true,
                }
                self.had_matches = false;
                continue;
            };
            let (before, mut had_matches, mut is_over) = (ring.found(), false, false);
            let mut emit = |row: PipelineRow<'_>| {
                let flow = output.push(row)?;
                had_matches = true;
                is_over = flow == Flow::End;
                Ok(flow)
            };
            let stopped = ring.run(step, slice, wanted, &mut emit);
            self.found += ring.found() - before;
            self.had_matches |= had_matches;
            match stopped? {
                Stopped::End if is_over => self.ended = true,
                Stopped::End => self.ring = None,
                stopped => return Ok(stopped),
            }
        }
        Ok(Stopped::End)
    }

    /// Builds the query that scans one distance band (ring) and sorts it by distance.
    fn search(&mut self, view: &ReadView, filter: Filter) -> Result<Query> {
        let Some(collection) = view.catalog().collection(self.base_scan.collection()) else {
            return Err(CommandError::new(Code::QueryPlanKilled, "the collection was dropped"));
        };
        let hint = self.hint.as_ref();
        let plan_request = PlanRequest { hint, any_order: true, ..PlanRequest::default() };
        let unsorted = SortPattern::default();
        let choice = choose_with(collection, &filter, &unsorted, plan_request)?;
        let scan = self.base_scan.with_plan(collection, choice.access, Arc::new(filter));
        let mut query = Query::new(DocumentSource::Scan(Box::new(scan)), self.sort.start(), None);
        query.set_metadata(HitMetadata { filter_metadata: true, ..HitMetadata::default() });
        Ok(query)
    }

    pub(crate) fn found(&self) -> u64 {
        self.found
    }

    /// Frees memory while the cursor is idle. Returns the bytes still held.
    pub(crate) fn release_memory(&mut self) -> usize {
        self.ring.as_mut().map_or(0, |ring| ring.release_memory())
    }
}

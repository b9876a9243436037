//! A running query: a document source connected to a chain of pipeline stages.
//!
//! Between batches, the query's state is stored in its cursor and needs no thread.

use crate::document_generator::{GeneratedDocuments, plain_row};
use crate::geo_near::NearestDocuments;
use crate::scan::{Hit, ParallelScan, Scan, ScanStep};
use crate::wait::{BoxedFuture, Signal, yield_now};
use crate::{Hint, TimeSlice, Watch, local_failure};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, ScratchBuffer};
use quire_documents::ReadView;
use quire_errors::{CommandError, Result};
use quire_query::expression::{Env, hashed_index_key};
use quire_query::filter::Filter;
use quire_query::path::FieldPath;
use quire_query::pipeline::{
    Flow, ForeignCollections, ForeignCursor, ForeignPlan, ForeignQuery, ForeignSize, Input, Output,
    Pipeline, RunningStages, StageChain, Stopped,
};
use quire_query::projection::Projection;
use quire_query::spill::SpilledDocuments;
use quire_query::{Constants, PipelineRow};
use std::collections::VecDeque;
use std::sync::Arc;

pub enum DocumentSource {
    Scan(Box<Scan>),
    /// A geospatial search, in order of distance.
    Nearest(Box<NearestDocuments>),
    /// A precomputed list of documents, such as the result of `listCollections`.
    Precomputed(VecDeque<DocBuf>),
    Generated(GeneratedDocuments),
}

/// Selects the metadata attached to each document that a scan finds.
#[derive(Debug, Default)]
pub struct HitMetadata {
    pub record_id: bool,
    /// The index fields, if each document's index key is requested.
    pub index_key: Option<Vec<IndexKeyOutputField>>,
    /// Attach metadata computed by the filter, such as the text score or geospatial distance.
    pub filter_metadata: bool,
}

/// An index field reported by `returnKey` or `$meta: "indexKey"`.
#[derive(Debug)]
pub struct IndexKeyOutputField {
    pub path: FieldPath,
    /// The index stores hashes of the field's values.
    pub is_hashed: bool,
}

/// How a `find` presents its results: projection, `returnKey` and `showRecordId`.
#[derive(Debug)]
pub struct FindOutput {
    /// The query filter, which a positional projection uses to find the matching array element.
    pub filter: Arc<Filter>,
    pub projection: Option<Projection>,
    pub return_key: Option<Vec<IndexKeyOutputField>>,
    pub record_id: bool,
}

/// The output field for `showRecordId`.
const RECORD_ID_FIELD: &str = "$recordId";
const RECORD_ID: &str = "recordId";

const INDEX_KEY: &str = "indexKey";
const TEXT_SCORE: &str = "textScore";

/// Results that an idle cursor spilled to disk.
struct SpilledResults {
    documents: SpilledDocuments,
    /// The error to return after the spilled documents.
    failure: Option<CommandError>,
}

/// The resources that a query uses between two yields, such as the snapshot to read.
#[derive(Clone, Copy)]
pub struct QueryStep<'a> {
    pub view: &'a ReadView,
    pub watch: &'a dyn Watch,
    pub planner: &'a dyn ForeignPlanner,
}

/// Plans queries on other collections, for stages such as `$lookup`.
pub trait ForeignPlanner {
    /// Plans a query against `view`. Also returns whether it needs a collection scan because no
    /// index applies.
    fn plan(&self, view: &ReadView, query: ForeignQuery<'_>) -> Result<(Query, bool)>;

    /// Plans a query against `view`, and returns only a description of the plan.
    fn describe(&self, view: &ReadView, query: ForeignQuery<'_>) -> Result<ForeignPlan>;
}

/// The open sub-queries that stages such as `$lookup` run on other collections.
#[derive(Default)]
struct ForeignQueries(Vec<Option<Box<Query>>>);

/// Gives pipeline stages access to other collections until the query next yields.
struct ForeignStep<'a> {
    queries: &'a mut ForeignQueries,
    step: QueryStep<'a>,
    /// The time budget for reading other collections, started on the first read.
    slice: Option<TimeSlice>,
}

impl ForeignCollections for ForeignStep<'_> {
    fn open(&mut self, query: ForeignQuery<'_>) -> Result<ForeignCursor> {
        let (query, is_collection_scan) = self.step.planner.plan(self.step.view, query)?;
        let is_in_id_order = query.is_by_id();
        let queries = &mut self.queries.0;
        let id = queries.iter().position(Option::is_none).unwrap_or(queries.len());
        if id == queries.len() {
            queries.push(None);
        }
        if let Some(free) = queries.get_mut(id) {
            *free = Some(Box::new(query));
        }
        Ok(ForeignCursor { id, is_collection_scan, is_in_id_order })
    }

    fn describe(&mut self, query: ForeignQuery<'_>) -> Result<ForeignPlan> {
        self.step.planner.describe(self.step.view, query)
    }

    fn size(&mut self, cursor: &ForeignCursor) -> Result<Option<ForeignSize>> {
        let query = self.queries.0.get(cursor.id).and_then(Option::as_ref);
        query.map_or(Ok(None), |query| query.scanned_size(self.step.view))
    }

    fn read(&mut self, cursor: &ForeignCursor, output: &mut dyn Output) -> Result<Stopped> {
        let Some(slot) = self.queries.0.get_mut(cursor.id) else { return Ok(Stopped::End) };
        let Some(query) = slot else { return Ok(Stopped::End) };
        query.resume(self.step.view)?;
        let slice = self.slice.get_or_insert_with(TimeSlice::begin);
        let stopped = query.run(self.step, slice, u64::MAX, output)?;
        if stopped == Stopped::End {
            *slot = None;
        }
        Ok(stopped)
    }

    fn close(&mut self, cursor: ForeignCursor) {
        if let Some(slot) = self.queries.0.get_mut(cursor.id) {
            *slot = None;
        }
    }
}

pub struct Query {
    /// Spilled results, which are returned before any new ones.
    spilled: Option<SpilledResults>,
    source: DocumentSource,
    chain: StageChain,
    /// True if the query has a sort stage, or had one before its results were spilled.
    sorts: bool,
    output: Option<FindOutput>,
    metadata: HitMetadata,
    projection_buffer: ScratchBuffer,
    found: u64,
    /// True if the query reached the end of its results the last time it ran.
    is_drained: bool,
    foreign: ForeignQueries,
    /// Set if the scan may use helper threads.
    parallel: Option<ParallelScan>,
}

struct SourceStep<'a> {
    source: &'a mut DocumentSource,
    record_id: bool,
    index_key: Option<&'a [IndexKeyOutputField]>,
    filter_metadata: bool,
    found: &'a mut u64,
    step: QueryStep<'a>,
    slice: &'a mut TimeSlice,
    /// The minimum number of rows that the stages will consume.
    wanted: u64,
    /// The number of results that the query's consumer has room for.
    results_wanted: u64,
    parallel: Option<&'a mut ParallelScan>,
}

impl Input for SourceStep<'_> {
    fn feed(&mut self, stages: &mut RunningStages<'_>) -> Result<Stopped> {
        let has_metadata = self.record_id || self.index_key.is_some() || self.filter_metadata;
        match (&mut *self.source, &mut self.parallel) {
            (DocumentSource::Scan(scan), Some(parallel)) if !has_metadata => {
                let QueryStep { view, watch, .. } = self.step;
                let (needed, wanted, found) = (self.wanted, self.results_wanted, &mut *self.found);
                let mut step = ScanStep { view, watch, stages, needed, wanted, found };
                parallel.run(scan, &mut step, self.slice)
            }
            _ => self.produce(stages.as_output()),
        }
    }

    fn produce(&mut self, output: &mut dyn Output) -> Result<Stopped> {
        let QueryStep { view, watch, .. } = self.step;
        match self.source {
            DocumentSource::Precomputed(documents) => {
                let next = || Ok(documents.pop_front());
                emit_owned(next, plain_row, watch, self.slice, output)
            }
            DocumentSource::Generated(generated) => {
                let as_row = generated.as_row();
                let next = || Ok(generated.next(view)?.inspect(|_| *self.found += 1));
                let stopped = emit_owned(next, as_row, watch, self.slice, output)?;
                let has_backlog = stopped == Stopped::End && generated.has_backlog();
                Ok(if has_backlog { Stopped::Yield } else { stopped })
            }
            DocumentSource::Scan(scan) => {
                let is_clustered = scan.is_clustered();
                let metadata_filter = self.filter_metadata.then(|| scan.filter().clone());
                let has_metadata =
                    self.record_id || self.index_key.is_some() || metadata_filter.is_some();
                let mut slot = ScratchBuffer::default();
                let mut show = |hit: Hit<'_>, score: Option<f64>| {
                    *self.found += 1;
                    let doc = hit.row.doc;
                    if !has_metadata {
                        return output.push(doc.into());
                    }
                    let meta = slot.try_make(|meta| {
                        if self.record_id {
                            append_record_id(hit, is_clustered, meta);
                        }
                        if let Some(fields) = self.index_key {
                            meta.append_with(INDEX_KEY, |key| append_keys(doc, fields, key));
                        }
                        if let Some(score) = score {
                            meta.append_f64(TEXT_SCORE, score);
                            return Ok(());
                        }
                        metadata_filter
                            .as_ref()
                            .map_or(Ok(()), |filter| filter.append_metadata(doc, meta))
                    })?;
                    output.push(PipelineRow { doc, meta })
                };
                scan.run_scored(view, watch, self.slice, self.wanted, &mut show)
            }
            DocumentSource::Nearest(nearest) => {
                let before = nearest.found();
                let stopped = nearest.emit(self.step, self.slice, self.wanted, output);
                *self.found += nearest.found() - before;
                stopped
            }
        }
    }
}

/// Pushes documents until the output stops accepting them, the time slice expires or the input
/// ends.
fn emit_owned(
    mut next: impl FnMut() -> Result<Option<DocBuf>>,
    as_row: fn(RawDoc<'_>) -> PipelineRow<'_>,
    watch: &dyn Watch,
    slice: &mut TimeSlice,
    output: &mut dyn Output,
) -> Result<Stopped> {
    loop {
        watch.check()?;
        if slice.is_over() {
            return Ok(Stopped::Yield);
        }
        let Some(doc) = next()? else { return Ok(Stopped::End) };
        match output.push(as_row(doc.as_raw()))? {
            Flow::More => {}
            Flow::Full => return Ok(Stopped::Full),
            Flow::Pause => return Ok(Stopped::Yield),
            Flow::End => return Ok(Stopped::End),
        }
    }
}

/// Appends the record id: the insertion timestamp, or the row key in a clustered collection.
fn append_record_id(hit: Hit<'_>, is_clustered: bool, meta: &mut DocBuilder) {
    match is_clustered {
        true => meta.append(RECORD_ID, RawValue::Binary { subtype: 0, bytes: hit.row_key }),
        false => meta.append_i64(RECORD_ID, hit.row.inserted_at.0.cast_signed()),
    };
}

impl Query {
    pub fn new(source: DocumentSource, chain: StageChain, output: Option<FindOutput>) -> Query {
        Query {
            spilled: None,
            source,
            sorts: chain.sorts(),
            chain,
            output,
            metadata: HitMetadata::default(),
            projection_buffer: ScratchBuffer::default(),
            found: 0,
            is_drained: false,
            foreign: ForeignQueries::default(),
            parallel: None,
        }
    }

    /// Lets a long scan use idle CPUs. Its filter and stages must have no side effects.
    pub fn allow_parallel_scan(&mut self) {
        self.parallel = Some(ParallelScan::default());
    }

    /// Converts the scan into a geospatial search that returns the nearest documents first.
    #[must_use]
    pub fn nearest_first(
        self,
        limit: Option<u64>,
        hint: Option<&Hint>,
        constants: &Constants,
    ) -> Query {
        let source = match self.source {
            DocumentSource::Scan(scan) => {
                let sort = Pipeline::nearest_first(limit, constants);
                let nearest = NearestDocuments::of(*scan, sort, hint.cloned());
                DocumentSource::Nearest(Box::new(nearest))
            }
            source => source,
        };
        Query { source, ..self }
    }

    pub fn show(&mut self, output: FindOutput) {
        self.output = Some(output);
    }

    /// Selects the metadata that the scan passes to the stages with each document.
    pub fn set_metadata(&mut self, metadata: HitMetadata) {
        self.metadata = metadata;
    }

    pub fn of(documents: Vec<DocBuf>) -> Query {
        Query::new(DocumentSource::Precomputed(documents.into()), StageChain::new(Vec::new()), None)
    }

    /// Returns true if the query needs a blocking sort because no index provides the order.
    pub fn sorts(&self) -> bool {
        self.sorts
    }

    /// Resumes the query on a newer read snapshot. Fails if its collection or index was dropped in
    /// the meantime.
    pub fn resume(&mut self, view: &ReadView) -> Result<()> {
        match &mut self.source {
            DocumentSource::Scan(scan) => scan.resume(view),
            DocumentSource::Nearest(nearest) => nearest.resume(view),
            DocumentSource::Precomputed(_) | DocumentSource::Generated(_) => Ok(()),
        }
    }

    /// Writes the next results to `output`. `output` has room for at least `wanted` documents.
    pub fn run(
        &mut self,
        step: QueryStep<'_>,
        slice: &mut TimeSlice,
        wanted: u64,
        output: &mut dyn Output,
    ) -> Result<Stopped> {
        let stopped = self.run_stages(step, slice, wanted, output);
        self.is_drained = matches!(stopped, Ok(Stopped::End));
        stopped
    }

    /// Yields between two calls of [`Query::run`]. If the query or one of its sub-queries is blocked,
    /// such as by a search index that is being built, waits without holding a thread.
    pub async fn pause(&mut self) {
        yield_now().await;
        if let Some(blocker) = self.take_blocker() {
            blocker.await;
        }
    }

    fn take_blocker(&mut self) -> Option<BoxedFuture<'static, ()>> {
        if let DocumentSource::Generated(generated) = &mut self.source
            && let Some(blocker) = generated.take_blocker()
        {
            return Some(blocker);
        }
        self.foreign.0.iter_mut().flatten().find_map(|query| query.take_blocker())
    }

    fn run_stages(
        &mut self,
        step: QueryStep<'_>,
        slice: &mut TimeSlice,
        wanted: u64,
        output: &mut dyn Output,
    ) -> Result<Stopped> {
        if let Some(stopped) = self.emit_spilled(step.watch, slice, output)? {
            return Ok(stopped);
        }
        let record_id =
            self.metadata.record_id || self.output.as_ref().is_some_and(|output| output.record_id);
        let index_key = self.metadata.index_key.as_deref();
        let (results_wanted, wanted) = (wanted, self.chain.input_needed(wanted));
        let (source, found) = (&mut self.source, &mut self.found);
        let mut foreign = ForeignStep { queries: &mut self.foreign, step, slice: None };
        let filter_metadata = self.metadata.filter_metadata;
        let mut input = SourceStep {
            source,
            record_id,
            index_key,
            filter_metadata,
            found,
            step,
            slice,
            wanted,
            results_wanted,
            parallel: self.parallel.as_mut(),
        };
        match &self.output {
            None => self.chain.run(&mut input, output, &mut foreign),
            Some(find_output) => {
                let scratch = &mut self.projection_buffer;
                let mut show =
                    |row: PipelineRow<'_>| output.push(find_output.show(row, scratch)?.into());
                self.chain.run(&mut input, &mut show, &mut foreign)
            }
        }
    }

    /// Returns the results that were spilled to disk, or `None` once all of them have been
    /// returned.
    fn emit_spilled(
        &mut self,
        watch: &dyn Watch,
        slice: &mut TimeSlice,
        output: &mut dyn Output,
    ) -> Result<Option<Stopped>> {
        let Some(spilled) = &mut self.spilled else { return Ok(None) };
        watch.check()?;
        let mut is_over = false;
        let mut run_stages = |row: PipelineRow<'_>| {
            let flow = output.push(row)?;
            is_over = flow == Flow::More && slice.is_over();
            Ok(if is_over { Flow::Full } else { flow })
        };
        match spilled.documents.produce(&mut run_stages)? {
            Flow::Full if is_over => return Ok(Some(Stopped::Yield)),
            Flow::Full => return Ok(Some(Stopped::Full)),
            Flow::Pause => return Ok(Some(Stopped::Yield)),
            Flow::End => return Ok(Some(Stopped::End)),
            Flow::More => {}
        }
        match self.spilled.take().and_then(|spilled| spilled.failure) {
            Some(failure) => Err(failure),
            None => Ok(None),
        }
    }

    /// Frees memory while the cursor is idle. Returns the bytes that the stages have reserved.
    pub fn release_memory(&mut self) -> usize {
        self.spilled.iter_mut().for_each(|spilled| spilled.documents.on_idle());
        self.projection_buffer = ScratchBuffer::default();
        if let DocumentSource::Generated(generated) = &mut self.source {
            generated.release_memory();
        }
        let foreign = self.foreign.0.iter_mut().flatten().map(|query| query.release_memory());
        let kept = foreign.fold(self.chain.on_idle(), usize::saturating_add);
        match &mut self.source {
            DocumentSource::Nearest(nearest) => kept.saturating_add(nearest.release_memory()),
            _ => kept,
        }
    }

    /// Returns the bytes held by the document source, excluding the stages.
    pub fn bytes(&self) -> usize {
        match &self.source {
            DocumentSource::Scan(_) | DocumentSource::Nearest(_) => 0,
            DocumentSource::Precomputed(documents) => {
                documents.iter().map(|doc| doc.as_bytes().len()).fold(0, usize::saturating_add)
            }
            DocumentSource::Generated(generated) => generated.bytes(),
        }
    }

    /// Returns true if the source is exhausted, so all remaining results are buffered in the
    /// stages.
    pub fn has_read_all(&self) -> bool {
        self.chain.is_input_ended() && self.spilled.is_none()
    }

    /// Makes the query return the spilled `documents` first. `outcome` says what follows them: the
    /// end of the results, an error, or more output from the pipeline.
    pub fn resume_with_spilled(&mut self, documents: SpilledDocuments, outcome: Result<Stopped>) {
        if matches!(outcome, Ok(Stopped::End) | Err(_)) {
            self.chain = StageChain::ended();
        }
        self.spilled = Some(SpilledResults { documents, failure: outcome.err() });
    }

    fn scanned_size(&self, view: &ReadView) -> Result<Option<ForeignSize>> {
        let DocumentSource::Scan(scan) = &self.source else { return Ok(None) };
        let counts = view.counts(scan.collection()).map_err(local_failure)?;
        Ok(Some(ForeignSize { documents: counts.documents, bytes: counts.bytes }))
    }

    /// Returns true if the query yields a collection's documents unmodified, in `_id` order.
    fn is_by_id(&self) -> bool {
        let DocumentSource::Scan(scan) = &self.source else { return false };
        scan.is_by_id() && self.chain.is_empty() && self.output.is_none()
    }

    /// Returns the number of documents that the scan has found so far.
    pub fn found(&self) -> u64 {
        self.found
    }

    pub fn is_change_stream(&self) -> bool {
        matches!(&self.source, DocumentSource::Generated(generated) if generated.is_change_stream())
    }

    /// Returns the change stream resume token that follows all events read so far, or `None` for
    /// other queries.
    pub fn resume_token(&self) -> Option<DocBuf> {
        match &self.source {
            DocumentSource::Generated(generated) => generated.resume_token(),
            DocumentSource::Scan(_)
            | DocumentSource::Nearest(_)
            | DocumentSource::Precomputed(_) => None,
        }
    }

    /// Returns the signal that fires when a tailable cursor may have more results. If `None`, the
    /// cursor must poll after every applied log entry.
    pub fn wake_signal(&self) -> Option<Arc<Signal>> {
        match &self.source {
            DocumentSource::Generated(generated) => generated.wake_signal(),
            DocumentSource::Scan(_)
            | DocumentSource::Nearest(_)
            | DocumentSource::Precomputed(_) => None,
        }
    }

    /// Returns false only for a change stream with no pending events or notifications.
    pub fn may_have_more(&self) -> bool {
        match &self.source {
            DocumentSource::Generated(generated) if self.is_drained && self.spilled.is_none() => {
                generated.may_have_more()
            }
            _ => true,
        }
    }

    /// Returns true if a drained tailable cursor will never have more results.
    pub fn is_over(&self) -> bool {
        matches!(&self.source, DocumentSource::Generated(generated) if generated.is_exhausted())
    }

    /// Lets a drained tailable cursor continue with documents added after its position.
    pub fn resume_tailing(&mut self) {
        self.chain.reopen_input();
        if let DocumentSource::Scan(scan) = &mut self.source {
            scan.resume_tailing();
        }
    }
}

impl FindOutput {
    fn show<'d>(&self, row: PipelineRow<'d>, scratch: &'d mut ScratchBuffer) -> Result<RawDoc<'d>> {
        if let Some(fields) = &self.return_key {
            // With `returnKey`, the result holds only the index key, even if `showRecordId` is set.
            return Ok(scratch.make(|builder| append_keys(row.doc, fields, builder)));
        }
        let slot = row.meta.get(RECORD_ID).filter(|_| self.record_id);
        if self.projection.is_none() && slot.is_none() {
            return Ok(row.doc);
        }
        scratch.try_make(|builder| {
            match &self.projection {
                Some(projection) => self.project(projection, row, builder)?,
                None => row.doc.iter().for_each(|element| _ = builder.append_element(element)),
            }
            if let Some(slot) = slot {
                builder.append(RECORD_ID_FIELD, slot);
            }
            Ok(())
        })
    }

    fn project(
        &self,
        projection: &Projection,
        row: PipelineRow<'_>,
        builder: &mut DocBuilder,
    ) -> Result<()> {
        let position = match projection.needs_position() {
            true => self.filter.matched_position(row.doc)?,
            false => None,
        };
        projection.apply_into(Env::of(row), position, builder)
    }
}

fn append_keys(doc: RawDoc<'_>, fields: &[IndexKeyOutputField], builder: &mut DocBuilder) {
    for IndexKeyOutputField { path, is_hashed } in fields {
        let value = first_value(doc, path.as_str());
        match is_hashed {
            true => builder.append_i64(path.as_str(), hashed_index_key(value)),
            false => builder.append(path.as_str(), value),
        };
    }
}

/// Returns the value at `path`, taking the first element of any array on the way. Returns null if
/// the value is missing.
fn first_value<'a>(doc: RawDoc<'a>, path: &str) -> RawValue<'a> {
    let mut value = RawValue::Document(doc);
    for name in path.split('.') {
        let inside = match value {
            RawValue::Array(items) => items.nth(0).map_or(RawValue::Null, |item| item.value()),
            other => other,
        };
        value = inside.as_document().and_then(|doc| doc.get(name)).unwrap_or(RawValue::Null);
    }
    match value {
        RawValue::Array(items) => items.nth(0).map_or(RawValue::Null, |item| item.value()),
        value => value,
    }
}

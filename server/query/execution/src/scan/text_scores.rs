//! Text scores from the text index, so that no document is tokenised to score it.
//!
//! An index entry holds one term's score, and a document's score is the sum over the search terms.
//! For a top-k sort by score, the scan fetches documents from the best score downwards, and stops
//! once the rest cannot be among the results. The sort stage stays in the pipeline.

use super::access::ScanLeaf;
use super::interruptible::scan_index_ranges;
use super::{Hit, RepeatableKey, SEEN_BYTES_AHEAD, Scan, check_seen_bytes, range_after};
use crate::{TimeSlice, Watch, local_failure};
use hashbrown::HashMap;
use quire_bson::RawValue;
use quire_documents::{Direction, EngineError, FieldOrder, Index, IndexEntry, Range, ReadView};
use quire_errors::Result;
use quire_keys::{decode_value, skip_value};
use quire_log::Timestamp;
use quire_memory::{MemoryCharge, MemoryUser};
use quire_query::expression::Env;
use quire_query::interruption::checkpoint;
use quire_query::pipeline::{Flow, ScoreLimit, Stopped};
use quire_query::plan::KeyChecks;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::ControlFlow;
use std::sync::Arc;

/// Maximum number of rows fetched in one batch, and of entries read ahead for a single term.
const BATCH_MAX: usize = 128;

/// Estimated memory per document, apart from its row key.
const CANDIDATE_BYTES: usize = 48;

type VisitScored<'v> = dyn FnMut(Hit<'_>, Option<f64>) -> Result<Flow> + 'v;

/// A document to fetch. The greatest comes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    /// The score under a top-k sort, and otherwise zero.
    priority: u64,
    sequence: Reverse<usize>,
    /// Scores are positive, so their bits have the same order.
    score_bits: u64,
    row_key: RepeatableKey,
}

pub(super) struct TextScores {
    index: Arc<Index>,
    /// The entries of a single term hold final scores in ascending order, so they are streamed.
    has_one_term: bool,
    ranges: Arc<[Range]>,
    checks: KeyChecks,
    range: usize,
    after: Option<Vec<u8>>,
    /// Counts down as results are returned.
    limit: Option<ScoreLimit>,
    /// The indexed score of the latest result.
    latest: u64,
    /// The time of the first read. The sum for a row that was written later may be out of date.
    started_at: Option<Timestamp>,
    /// Each document's position in scan order, and the sum of its scores so far.
    sums: HashMap<RepeatableKey, (usize, f64)>,
    candidates: BinaryHeap<Candidate>,
    bytes: usize,
    memory: MemoryCharge,
}

impl Scan {
    /// Makes a scan of a text index supply the scores to `Scan::run_scored`. Has no effect on
    /// other scans, or if the scan does not evaluate the query's filter itself.
    #[must_use]
    pub fn with_text_scores(mut self, limit: Option<ScoreLimit>) -> Scan {
        if let [ScanLeaf::Index { index, ranges, checks, .. }] = self.leaves.as_slice()
            && index.spec.text_rules().is_some()
            && let Some(search) = self.filter.text_search()
        {
            self.text_scores = Some(Box::new(TextScores {
                index: index.clone(),
                has_one_term: search.terms().len() == 1,
                ranges: ranges.clone(),
                checks: checks.clone(),
                range: 0,
                after: None,
                limit,
                latest: 0,
                started_at: None,
                sums: HashMap::new(),
                candidates: BinaryHeap::new(),
                bytes: 0,
                memory: MemoryCharge::new(&self.memory, MemoryUser::Stages),
            }));
        }
        self
    }

    /// Like [`Scan::run`], but also passes each row's text score if the index supplied it.
    pub(crate) fn run_scored(
        &mut self,
        view: &ReadView,
        watch: &dyn Watch,
        slice: &mut TimeSlice,
        wanted: u64,
        visit: &mut impl FnMut(Hit<'_>, Option<f64>) -> Result<Flow>,
    ) -> Result<Stopped> {
        let Some(mut scores) = self.text_scores.take() else {
            return self.run(view, watch, slice, wanted, &mut |hit: Hit<'_>| visit(hit, None));
        };
        if !std::mem::replace(&mut self.reported, true) {
            self.report_indexes(view, watch);
        }
        let stopped = scores.run(self, (view, watch), slice, wanted, visit);
        self.text_scores = Some(scores);
        stopped
    }
}

impl TextScores {
    fn run(
        &mut self,
        scan: &Scan,
        (view, watch): (&ReadView, &dyn Watch),
        slice: &mut TimeSlice,
        wanted: u64,
        visit: &mut VisitScored<'_>,
    ) -> Result<Stopped> {
        if self.started_at.is_none() {
            self.started_at = Some(view.applied().map_err(local_failure)?.timestamp);
        }
        loop {
            watch.check()?;
            if slice.is_over() {
                return Ok(Stopped::Yield);
            }
            if self.is_complete() {
                return Ok(Stopped::End);
            }
            if self.candidates.is_empty() {
                self.read_entries(view, watch, slice)?;
            } else if let Some(stopped) = self.fetch(scan, (view, watch), slice, wanted, visit)? {
                return Ok(stopped);
            }
        }
    }

    fn is_complete(&self) -> bool {
        match (self.candidates.peek(), self.limit) {
            (None, _) if self.range >= self.ranges.len() => true,
            (next, Some(ScoreLimit { results: 0, needs_ties })) => {
                !needs_ties || next.is_some_and(|next| next.score_bits < self.latest)
            }
            _ => false,
        }
    }

    /// Reads on in the current term's entries. Sums that are final become candidates.
    fn read_entries(
        &mut self,
        view: &ReadView,
        watch: &dyn Watch,
        slice: &mut TimeSlice,
    ) -> Result<()> {
        let is_single = self.has_one_term;
        let is_ranked = self.limit.is_some();
        let direction =
            if is_single && is_ranked { Direction::Backward } else { Direction::Forward };
        let range = self.ranges.get(self.range).cloned().unwrap_or_else(Range::empty);
        let rest = [range_after(range, self.after.take(), direction)];
        let (index, mut buffer) = (self.index.clone(), Vec::new());
        let (mut examined, mut outcome) = (0, Ok(()));
        let walked = scan_index_ranges(view, (&index, &rest, direction), &mut |entry| {
            examined += 1;
            if self.checks.accepts(entry.fields) {
                outcome = self.add(&entry, &mut buffer);
            }
            if outcome.is_ok() && !slice.is_over() && !(is_single && self.sums.len() >= BATCH_MAX) {
                return ControlFlow::Continue(());
            }
            self.after = Some(entry.key.to_vec());
            ControlFlow::Break(())
        });
        watch.examined(examined, 0);
        walked.and(outcome)?;
        if self.after.is_none() {
            self.range += 1;
        }
        if is_single || self.range == self.ranges.len() {
            let sums = std::mem::take(&mut self.sums).into_iter();
            let candidates = sums.map(|(row_key, (sequence, score))| {
                let score_bits = score.to_bits();
                let priority = if is_ranked { score_bits } else { 0 };
                Candidate { priority, sequence: Reverse(sequence), score_bits, row_key }
            });
            (self.candidates, self.bytes) = (candidates.collect(), 0);
        }
        Ok(())
    }

    fn add(&mut self, entry: &IndexEntry<'_>, buffer: &mut Vec<u8>) -> Result<()> {
        let score = score_in(&self.index, entry.fields, buffer).ok_or_else(|| {
            let (name, key) = (&self.index.spec.name, entry.key);
            local_failure(EngineError::Corruption(format!(
                "entry without a score in text index {name}: {key:02x?}"
            )))
        })?;
        let known = self.sums.len();
        self.sums.entry(RepeatableKey::from(entry.row_key)).or_insert((known, 0.0)).1 += score;
        if self.sums.len() > known {
            self.bytes += entry.row_key.len() + CANDIDATE_BYTES;
            check_seen_bytes(self.bytes)?;
            // The sums and the candidates briefly exist side by side.
            if 2 * self.bytes > self.memory.bytes().saturating_add(SEEN_BYTES_AHEAD) {
                self.memory.hold(2 * self.bytes)?;
            }
        }
        Ok(())
    }

    /// Fetches the next candidates, and visits those that match.
    fn fetch(
        &mut self,
        scan: &Scan,
        (view, watch): (&ReadView, &dyn Watch),
        slice: &mut TimeSlice,
        wanted: u64,
        visit: &mut VisitScored<'_>,
    ) -> Result<Option<Stopped>> {
        let count = match self.limit {
            Some(ScoreLimit { results: 0, .. }) => u64::MAX,
            Some(limit) => limit.results,
            None => wanted.max(1),
        };
        let mut batch = Vec::new();
        while (batch.len() as u64) < count && batch.len() < BATCH_MAX && !self.is_complete() {
            let Some(next) = self.candidates.pop() else { break };
            batch.push(next);
        }
        let row_keys: Vec<&[u8]> = batch.iter().map(|it| it.row_key.as_slice()).collect();
        let (mut visited, mut outcome) = (0, Ok(Flow::More));
        let fetched = view.get_rows(scan.collection, &row_keys, &mut |n, row| {
            if !matches!(outcome, Ok(Flow::More)) {
                return;
            }
            visited = n + 1;
            if let Some((row, candidate)) = row.zip(batch.get(n)) {
                let hit = Hit { row_key: &candidate.row_key, row };
                outcome = self.offer(scan, hit, candidate.score_bits, visit);
            }
            if matches!(outcome, Ok(Flow::More)) && slice.is_over() {
                outcome = Ok(Flow::Pause);
            }
        });
        watch.examined(0, visited as u64);
        fetched.map_err(local_failure)?;
        self.candidates.extend(batch.into_iter().skip(visited));
        Ok(match outcome? {
            Flow::More => None,
            Flow::Full => Some(Stopped::Full),
            Flow::Pause => Some(Stopped::Yield),
            Flow::End => Some(Stopped::End),
        })
    }

    fn offer(
        &mut self,
        scan: &Scan,
        hit: Hit<'_>,
        score_bits: u64,
        visit: &mut VisitScored<'_>,
    ) -> Result<Flow> {
        let doc = hit.row.doc;
        let is_current = Some(hit.row.revision) <= self.started_at;
        // The filter trusts the index for `$text`, which says nothing about a later revision.
        if let Some(search) = scan.filter.text_search().filter(|_| !is_current) {
            let matches = search.matches(doc, &mut || checkpoint().is_err());
            if !checkpoint().map(|()| matches)? {
                return Ok(Flow::More);
            }
        }
        if !scan.filter.matches_in(&Env::new(doc, &scan.variables))? {
            return Ok(Flow::More);
        }
        if let Some(limit) = &mut self.limit {
            limit.results = limit.results.saturating_sub(1);
        }
        self.latest = score_bits;
        visit(hit, is_current.then_some(f64::from_bits(score_bits)))
    }
}

/// Decodes the score of a text index entry, which follows the term.
fn score_in(index: &Index, mut fields: &[u8], buffer: &mut Vec<u8>) -> Option<f64> {
    let term = index.spec.fields.iter().position(|field| field.order == FieldOrder::Terms)?;
    for _ in 0..=term {
        fields = fields.get(skip_value(fields)?..)?;
    }
    match decode_value(fields.get(..skip_value(fields)?)?, RawValue::Double(0.0).tag(), buffer)? {
        RawValue::Double(score) => Some(score),
        _ => None,
    }
}

//! Morsel-driven parallel scans (Leis et al., "Morsel-Driven Parallelism", SIGMOD 2014).
//!
//! Within one time slice, the query's thread and helpers on idle CPUs scan consecutive morsels of
//! a key range on one snapshot, and run the pipeline's leading stages on them. The query's thread
//! merges the results in key order and advances the scan's position past each.
//!
//! Morsels are speculative. One that is not merged leaves no trace, not even in the examined
//! counts, so the serial scan can take over at any position. It does so when a morsel fails or
//! would complete the batch, which makes errors and limits behave exactly as without helpers.
//!
//! A morsel fails instead of waiting for a slow disk, because the scan's threads would keep their CPUs.

use super::access::ScanLeaf;
use super::count_distinct::EntryUse;
use super::interruptible::{scan_index, scan_rows};
use super::morsels::{MORSEL_TIME_MAX, Morsel, MorselQueue, scale_of};
use super::multi_range::RANGES_AT_ONCE;
use super::{Hit, Scan, range_after};
use crate::work_stats::StatsWatch;
use crate::{TimeSlice, Watch, local_failure};
use parking_lot::{Condvar, Mutex};
use quire_documents::{Direction, EngineError, Range, ReadView, cache_only};
use quire_errors::Result;
use quire_query::Workspace;
use quire_query::abort::catch_abort;
use quire_query::helper_threads::{Helpers, IdleCpu, with_helpers};
use quire_query::interruption::checkpoint;
use quire_query::pipeline::{Flow, MorselResult, MorselStages, RunningStages, Stopped};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// Maximum number of helpers per scan. One thread cannot merge the results of many more.
const HELPERS_MAX: usize = 15;

/// The number of morsels per thread that may be running or waiting to be merged.
const MORSELS_PER_THREAD: usize = 3;

/// How long a thread waits for a morsel before it checks whether it must stop.
const WAIT: Duration = Duration::from_millis(2);

/// How long a scan runs serially before it looks for an idle CPU a second time. At the start of a
/// time slice, the thread that takes over the connections may still occupy one.
const RETRY_AFTER: Duration = Duration::from_micros(500);

/// The state of a query's parallel scan between time slices.
#[derive(Default)]
pub(crate) struct ParallelScan {
    /// The width of a morsel. It is unknown until the scan has yielded twice.
    bits: Option<usize>,
    /// Helpers are used only if the consumer needs at least this many rows.
    wanted_min: u64,
    /// Set when a morsel has failed, or a later stage has paused the pipeline.
    is_abandoned: bool,
}

/// The snapshot, consumer and counters of a scan during one time slice.
pub(crate) struct ScanStep<'a, 's> {
    pub(crate) view: &'a ReadView,
    pub(crate) watch: &'a dyn Watch,
    pub(crate) stages: &'a mut RunningStages<'s>,
    /// The number of rows that the scan must find at least.
    pub(crate) needed: u64,
    /// A lower bound on the number of rows that the pipeline's consumer still has room for.
    pub(crate) wanted: u64,
    pub(crate) found: &'a mut u64,
}

impl ParallelScan {
    /// Resumes `scan`, with helpers if it has run long and CPUs are idle.
    pub(crate) fn run(
        &mut self,
        scan: &mut Scan,
        step: &mut ScanStep<'_, '_>,
        slice: &mut TimeSlice,
    ) -> Result<Stopped> {
        if let Some(bits) = self.bits
            && !self.is_abandoned
            && step.wanted >= self.wanted_min
            && !scan.memory.is_tight()
            && scan.splittable_range().is_some()
        {
            let mut cpu = IdleCpu::borrow();
            if cpu.is_none() {
                let mut short = TimeSlice::of(RETRY_AFTER);
                if let Some(stopped) = self.run_serially(scan, step, &mut short)? {
                    return Ok(stopped);
                }
                cpu = IdleCpu::borrow();
            }
            if let Some(cpu) = cpu
                && let Some(stopped) = self.run_round(scan, step, slice, (cpu, bits))?
            {
                return Ok(stopped);
            }
        }
        Ok(self.run_serially(scan, step, slice)?.unwrap_or(Stopped::Yield))
    }

    /// Runs the scan on this thread. Returns `None` if it stopped only because `slice` ended.
    fn run_serially(
        &mut self,
        scan: &mut Scan,
        step: &mut ScanStep<'_, '_>,
        slice: &mut TimeSlice,
    ) -> Result<Option<Stopped>> {
        let before = if self.bits.is_none() { scan.after.clone() } else { None };
        let found_before = *step.found;
        let (output, mut flow) = (step.stages.as_output(), Flow::More);
        let mut visit = |hit: Hit<'_>| {
            *step.found += 1;
            flow = output.push(hit.row.doc.into())?;
            Ok(flow)
        };
        let stopped = scan.run(step.view, step.watch, slice, step.needed, &mut visit)?;
        step.wanted = step.wanted.saturating_sub(*step.found - found_before);
        self.is_abandoned |= flow == Flow::Pause;
        if stopped != Stopped::Yield || flow != Flow::More {
            return Ok(Some(stopped));
        }
        if let Some((before, after)) = before.zip(scan.after.as_ref()) {
            self.bits = Some(scale_of(&before, after));
        }
        Ok(None)
    }

    /// Scans with helpers. Returns `None` if the serial scan should use the rest of the slice.
    fn run_round(
        &mut self,
        scan: &mut Scan,
        step: &mut ScanStep<'_, '_>,
        slice: &mut TimeSlice,
        (cpu, bits): (IdleCpu, usize),
    ) -> Result<Option<Stopped>> {
        let Some(((at, range), after)) = scan.splittable_range().zip(scan.after.clone()) else {
            return Ok(None);
        };
        let round = Round {
            scan,
            range,
            view: scan.snapshot.as_ref().unwrap_or(step.view),
            watch: step.watch,
            queue: Mutex::new(MorselQueue::new(range.clone(), after.clone(), bits)),
            changed: Condvar::new(),
            ahead: AtomicUsize::new(2 * MORSELS_PER_THREAD),
            has_missed_cache: AtomicBool::new(false),
        };
        let mut position = Some(after);
        let stopped = with_helpers(|helpers| {
            let stopped = self.lead(&round, helpers, cpu, step, slice, &mut position);
            round.close();
            stopped
        });
        self.bits = Some(round.queue.into_inner().bits);
        scan.range = at;
        match position {
            Some(_) => scan.after = position,
            None => scan.end_range(),
        }
        stopped
    }

    /// Merges finished morsels, recruits helpers, and scans morsels when there is nothing to merge.
    /// `position` becomes the last merged key, or `None` at the end of the range.
    fn lead<'scope>(
        &mut self,
        round: &'scope Round<'_>,
        helpers: &Helpers<'scope, '_>,
        cpu: IdleCpu,
        step: &mut ScanStep<'_, '_>,
        slice: &mut TimeSlice,
        position: &mut Option<Vec<u8>>,
    ) -> Result<Option<Stopped>> {
        let workspace =
            Workspace { memory: Arc::clone(&round.scan.memory), ..Workspace::default() };
        let mut own = step.stages.fork(&workspace);
        let mut cpu = Some(cpu);
        while position.is_some() {
            checkpoint()?;
            step.watch.check()?;
            for _ in (helpers.running()..HELPERS_MAX).take_while(|_| round.is_open()) {
                let Some(cpu) = cpu.take().or_else(IdleCpu::borrow) else { break };
                let mut stages = step.stages.fork(&workspace);
                helpers.start(cpu, move || round.help(&mut stages));
                round.allow_for(helpers.running());
            }
            if slice.is_over_now() || workspace.memory.is_tight() {
                round.close();
            }
            let mut queue = round.queue.lock();
            if let Some((scanned, through)) = queue.pop() {
                drop(queue);
                if scanned.is_err() && round.has_missed_cache.load(Ordering::Relaxed) {
                    return Ok(None);
                }
                let Some(scanned) = self.accept(scanned, step) else { return Ok(None) };
                *position = through;
                if let Some(stopped) = round.merge(scanned, step)? {
                    self.is_abandoned |= stopped == Stopped::Yield;
                    return Ok(Some(stopped));
                }
            } else if let Some(morsel) = round.claim(&mut queue) {
                drop(queue);
                round.process(morsel, &mut own);
            } else if queue.is_first_running() {
                round.changed.wait_for(&mut queue, WAIT);
            } else if !round.is_open() {
                break;
            }
        }
        Ok(None)
    }

    /// Returns `None` if the morsel failed or the pipeline may not consume all its rows. The serial
    /// scan then reads those rows again.
    fn accept(&mut self, scanned: Result<Scanned>, step: &ScanStep<'_, '_>) -> Option<Scanned> {
        self.is_abandoned |= scanned.is_err();
        let scanned = scanned.ok()?;
        let rows = scanned.result.rows();
        if rows > 0 && rows >= step.stages.rows_needed(&scanned.result, step.wanted) {
            // If the consumer has room for these rows, then a stage such as `$limit` may stop
            // within the morsel. It would reject later morsels too.
            self.is_abandoned |= rows < step.wanted;
            self.wanted_min = rows.saturating_add(1);
            return None;
        }
        Some(scanned)
    }
}

/// The state that the threads of a scan share during one time slice.
struct Round<'a> {
    scan: &'a Scan,
    range: &'a Range,
    view: &'a ReadView,
    watch: &'a dyn Watch,
    queue: Mutex<MorselQueue<Scanned>>,
    /// Notified when a morsel is finished or merged, and when the round closes.
    changed: Condvar,
    /// The number of unmerged morsels at which no more are started; zero once the round is closed.
    ahead: AtomicUsize,
    /// Set when a morsel has failed for a reason that need not recur in the next round.
    has_missed_cache: AtomicBool,
}

/// A finished morsel.
struct Scanned {
    result: MorselResult,
    found: u64,
    keys_examined: u64,
    docs_examined: u64,
}

impl Round<'_> {
    fn is_open(&self) -> bool {
        self.ahead.load(Ordering::Relaxed) > 0
    }

    fn allow_for(&self, helpers: usize) {
        let ahead = (helpers + 1) * MORSELS_PER_THREAD;
        let raise = |now: usize| (now > 0).then_some(now.max(ahead));
        let _ = self.ahead.try_update(Ordering::Relaxed, Ordering::Relaxed, raise);
    }

    /// Lets running morsels finish, but starts no more.
    fn close(&self) {
        self.ahead.store(0, Ordering::Relaxed);
        self.changed.notify_all();
    }

    fn claim(&self, queue: &mut MorselQueue<Scanned>) -> Option<Morsel> {
        queue.claim(self.ahead.load(Ordering::Relaxed), |after| {
            self.read_cached(|| self.first_key(after))
        })
    }

    /// Runs `read`, and fails if it would have to wait for a slow disk.
    fn read_cached<T>(&self, read: impl FnOnce() -> Result<T>) -> Result<T> {
        let (result, misses) = cache_only(read);
        if misses.is_empty() {
            return result;
        }
        self.has_missed_cache.store(true, Ordering::Relaxed);
        Err(local_failure(EngineError::NotCached))
    }

    /// Runs one step of a helper.
    fn help(&self, stages: &mut MorselStages) -> ControlFlow<()> {
        let mut queue = self.queue.lock();
        if let Some(morsel) = self.claim(&mut queue) {
            drop(queue);
            self.process(morsel, stages);
        } else if self.is_open() {
            self.changed.wait_for(&mut queue, WAIT);
        }
        if self.is_open() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    fn first_key(&self, after: &[u8]) -> Result<Option<Vec<u8>>> {
        let range = range_after(self.range.clone(), Some(after.to_vec()), Direction::Forward);
        let mut first = None;
        let mut found = |key: &[u8]| {
            first = Some(key.to_vec());
            ControlFlow::Break(())
        };
        match self.scan.leaves.get(self.scan.leaf) {
            _ if range.is_empty() => {}
            Some(ScanLeaf::Index { index, .. }) => {
                let entries = (&**index, &range, Direction::Forward);
                scan_index(self.view, entries, &mut |entry| found(entry.key))?;
            }
            _ => {
                let rows = (self.scan.collection, &range, Direction::Forward);
                scan_rows(self.view, rows, &mut |key, _| found(key))?;
            }
        }
        Ok(first)
    }

    /// Scans a morsel and queues its result. A failure closes the round, because it leaves
    /// `stages` unusable.
    fn process(&self, morsel: Morsel, stages: &mut MorselStages) {
        let began = Instant::now();
        let mut scan = self.scan.of_morsel(self.range, &morsel);
        let watch = MorselWatch { query: self.watch, keys: 0.into(), docs: 0.into() };
        let mut found = 0_u64;
        let mut visit = |hit: Hit<'_>| {
            found += 1;
            stages.push(hit.row.doc.into())
        };
        let mut slice = TimeSlice::of(MORSEL_TIME_MAX);
        let run = || scan.run(self.view, &watch, &mut slice, u64::MAX, &mut visit);
        let stopped = self.read_cached(|| catch_abort(run).flatten());
        let is_cut_short = matches!(stopped, Ok(Stopped::Full | Stopped::Yield));
        let scanned = stopped.and_then(|_| stages.take()).map(|result| Scanned {
            result,
            found,
            keys_examined: watch.keys.into_inner(),
            docs_examined: watch.docs.into_inner(),
        });
        if scanned.is_err() {
            self.close();
        }
        let stopped_at = scan.after.filter(|_| is_cut_short);
        self.queue.lock().finish(morsel, stopped_at, began.elapsed(), scanned);
        self.changed.notify_all();
    }

    fn merge(&self, scanned: Scanned, step: &mut ScanStep<'_, '_>) -> Result<Option<Stopped>> {
        self.changed.notify_one();
        let (watch, keys, docs) = (self.watch, scanned.keys_examined, scanned.docs_examined);
        match self.scan.account.as_deref() {
            Some(account) => StatsWatch { watch, account }.examined(keys, docs),
            None => watch.examined(keys, docs),
        }
        *step.found += scanned.found;
        step.wanted = step.wanted.saturating_sub(scanned.result.rows());
        step.stages.merge(scanned.result)
    }
}

/// Counts the work of a morsel separately, because the morsel may be discarded.
struct MorselWatch<'a> {
    query: &'a dyn Watch,
    keys: AtomicU64,
    docs: AtomicU64,
}

impl Watch for MorselWatch<'_> {
    fn check(&self) -> Result<()> {
        self.query.check()
    }

    fn examined(&self, keys: u64, docs: u64) {
        self.keys.fetch_add(keys, Ordering::Relaxed);
        self.docs.fetch_add(docs, Ordering::Relaxed);
    }
}

impl Scan {
    /// Returns the key range that the scan is reading and its position among the scan's ranges,
    /// if its parts can be read independently.
    fn splittable_range(&self) -> Option<(usize, &Range)> {
        let has_state = self.seen.is_some() || self.skipped.is_some() || self.cutoff.is_some();
        if self.ended || has_state || self.target.evicts {
            return None;
        }
        match self.leaves.get(self.leaf)? {
            ScanLeaf::Rows { ranges, direction: Direction::Forward }
            | ScanLeaf::Index {
                ranges,
                direction: Direction::Forward,
                entry_use: EntryUse::Documents | EntryUse::Fields(_) | EntryUse::Count,
                ..
            } => {
                // An index scan advances `self.range` only after a whole batch of ranges.
                let after = self.after.as_ref()?;
                let mut batch = ranges.iter().enumerate().skip(self.range).take(RANGES_AT_ONCE);
                batch.find(|(_, range)| range.contains(after))
            }
            _ => None,
        }
    }

    /// Creates a scan of the part of `range` that belongs to a morsel.
    fn of_morsel(&self, range: &Range, morsel: &Morsel) -> Scan {
        let mut range = range_after(range.clone(), Some(morsel.after.clone()), Direction::Forward);
        if let Some(through) = morsel.through.clone() {
            range.upper = Bound::Included(through);
        }
        let mut leaf = self.leaves.get(self.leaf).cloned().filter(|_| !range.is_empty());
        if let Some(ScanLeaf::Rows { ranges, .. } | ScanLeaf::Index { ranges, .. }) = &mut leaf {
            *ranges = Arc::from([range]);
        }
        Scan {
            target: self.target.clone(),
            collection: self.collection,
            leaves: leaf.into_iter().collect(),
            filter: Arc::clone(&self.filter),
            variables: self.variables.clone(),
            leaf: 0,
            range: 0,
            after: Some(morsel.after.clone()),
            merge: None,
            seen: None,
            skipped: None,
            cutoff: None,
            sampler: None,
            text_scores: None,
            memory: Arc::clone(&self.memory),
            _definitions: None,
            reported: true,
            account: None,
            pins_snapshot: false,
            snapshot: None,
            ended: false,
        }
    }
}

//! Keeps reads that wait for a slow disk out of the sequencer's lock.
//!
//! Writers prefetch the data that validation reads. If validation still misses the cache, as when
//! it evicts the oldest rows of a capped collection, the writer releases the lock, loads the data
//! and tries again.

use super::scheduler::LogTurn;
use super::{CommitGate, ProposalPace, Sequenced, Sequencer};
use crate::concurrency::{BatchRejection, WriteBatch};
use crate::local_failure;
use quire_documents::{ReadView, cache_only};
use quire_query::interruption::yield_point;

/// After missing the same data this many times, a writer reads under the lock, so that it finishes even if
/// the cache does not keep its data.
const REPEATED_MISSES_MAX: usize = 3;

/// A scan reveals one miss for each attempt, so a long one needs many.
const ATTEMPTS_MAX: usize = 256;

/// Runs `attempt` without letting it wait for the disk, and repeats it after loading its cache
/// misses. A failed attempt must have no effect. Returns `None` if the disk is fast or every attempt
/// missed the cache; the caller must then run the operation normally. Fails if the data cannot be loaded.
pub(super) fn try_from_cache<T, E: From<BatchRejection>>(
    live: &ReadView,
    mut attempt: impl FnMut() -> Result<T, E>,
) -> Option<Result<T, E>> {
    let mut loaded = Vec::new();
    let mut load_failure = None;
    for _ in 0..ATTEMPTS_MAX {
        let prefetcher = live.prefetcher()?;
        let (result, misses) = cache_only(&mut attempt);
        if result.is_ok() || misses.is_empty() {
            return Some(result);
        }

        // The failed load may have been a readahead, so report it only if the data is still missing.
        if let Some(error) = load_failure.filter(|_| loaded.last() == Some(&misses)) {
            return Some(Err(BatchRejection::Error(local_failure(error)).into()));
        }
        if loaded.iter().filter(|earlier| **earlier == misses).count() >= REPEATED_MISSES_MAX {
            break;
        }

        load_failure = prefetcher.load(&misses);
        loaded.push(misses);
        yield_point();
    }
    None
}

impl Sequencer {
    /// Validates and proposes a batch, without waiting for a slow disk under the lock.
    pub(super) fn propose_from_cache(
        &self,
        live: &ReadView,
        batch: WriteBatch<'_, '_>,
        gate: Option<&dyn CommitGate>,
        pace: ProposalPace,
        mut turn: Option<LogTurn<'_>>,
    ) -> Result<Sequenced, BatchRejection> {
        // Validation consumes the changes, so each attempt needs a copy.
        let attempt = || {
            let (mut writes, record) = (batch.writes.to_vec(), batch.record.clone());
            let copy = WriteBatch { writes: &mut writes, mode: batch.mode, record };
            let proposed = self.propose_batch(copy, gate, pace);
            // The other bulk writers must not wait while this one loads its data.
            turn = None;
            proposed
        };
        try_from_cache(live, attempt).unwrap_or_else(|| self.propose_batch(batch, gate, pace))
    }
}

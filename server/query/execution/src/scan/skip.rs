//! Skipping along an index without fetching the skipped documents.
//!
//! The `$skip` stage stays in the pipeline. The scan passes it rows that are built from index
//! entries, and starts to fetch documents once the stage has discarded enough of them.

use super::step::ScanContext;
use super::{EntryUse, Hit, VisitHit};
use quire_documents::{Direction, Index, Range};
use quire_errors::Result;
use quire_query::pipeline::{Flow, Stopped};

/// The leading results of an index scan, which the consumer discards.
#[derive(Clone, Copy, Debug)]
pub struct SkippedPrefix {
    /// Not zero.
    pub(crate) results: u64,
    /// How to decide from an index entry whether it is a result.
    pub(crate) entry_use: EntryUse,
}

impl ScanContext<'_> {
    /// Like [`ScanContext::index_ranges`], but first passes over what is left of `skipped`.
    pub(super) fn skip_then_scan(
        &mut self,
        ranges: (&Index, &[Range], Direction),
        skipped: &mut Option<SkippedPrefix>,
        entry_use: EntryUse,
        at: &mut usize,
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        if let Some(prefix) = skipped {
            self.wanted = self.wanted.saturating_sub(prefix.results);
            let mut flow = Flow::More;
            let stopped =
                self.index_ranges(ranges, prefix.entry_use, at, &mut |hit: Hit<'_>| {
                    flow = visit(hit)?;
                    prefix.results = prefix.results.saturating_sub(1);
                    Ok(if prefix.results == 0 && flow == Flow::More { Flow::Full } else { flow })
                })?;
            if prefix.results > 0 {
                return Ok(stopped);
            }
            *skipped = None;
            if flow != Flow::More {
                return Ok(stopped);
            }
        }
        self.index_ranges(ranges, entry_use, at, visit)
    }
}

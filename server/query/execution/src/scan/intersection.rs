//! Index intersection (`AND_SORTED`) of point ranges.
//!
//! Entries with the same index key are ordered by row key in every index. Each index therefore
//! seeks to the row that the others have reached, skipping the entries in between (a leapfrog
//! join).

use super::VisitHit;
use super::interruptible::scan_index;
use super::sort_merge::{KeySuffix, SortedPart};
use super::step::ScanContext;
use quire_documents::{Direction, ReadView};
use quire_errors::Result;
use quire_query::pipeline::Stopped;
use std::collections::VecDeque;
use std::ops::{Bound, ControlFlow};

/// Number of entries read ahead per seek, since a seek costs as much as reading several.
const AHEAD_MAX: usize = 32;

/// Read-ahead buffer for one index range, holding each key without the common prefix.
#[derive(Default)]
struct RangeReader {
    ahead: VecDeque<KeySuffix>,
    examined: u64,
}

impl RangeReader {
    /// Returns the first entry at or after `position`.
    fn seek(
        &mut self,
        position: &[u8],
        part: &SortedPart,
        view: &ReadView,
    ) -> Result<Option<&KeySuffix>> {
        while self.ahead.front().is_some_and(|end| end.bytes() < position) {
            self.ahead.pop_front();
        }
        if self.ahead.is_empty() {
            self.read(position, part, view)?;
        }
        Ok(self.ahead.front())
    }

    fn read(&mut self, position: &[u8], part: &SortedPart, view: &ReadView) -> Result<()> {
        let Some(range) = part.ranges.first() else { return Ok(()) };
        let mut rest = range.clone();
        rest.lower = Bound::Included([part.prefix.as_slice(), position].concat());
        if rest.is_empty() {
            return Ok(());
        }
        let ahead = &mut self.ahead;
        scan_index(view, (&part.index, &rest, Direction::Forward), &mut |entry| {
            ahead.push_back(KeySuffix::of(&entry, part));
            if ahead.len() < AHEAD_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        self.examined += self.ahead.len() as u64;
        Ok(())
    }
}

impl ScanContext<'_> {
    /// Visits the rows that appear in all of the intersected index ranges.
    pub(super) fn intersection(
        &mut self,
        parts: &[SortedPart],
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let view = self.view;
        let mut readers: Vec<RangeReader> = parts.iter().map(|_| RangeReader::default()).collect();
        // Start at the smallest key after the last one visited.
        let after = self.after.as_deref();
        let mut position = after.map_or_else(Vec::new, |after| [after, &[0]].concat());
        let mut found: Vec<KeySuffix> = Vec::new();
        let mut at_once = self.lookups_at_once();
        loop {
            let progress = next_common(&mut readers, parts, &mut position, view)?;
            let is_end = matches!(progress, Progress::End);
            if let Progress::Found(end) = progress {
                position = [end.bytes(), &[0]].concat();
                found.push(end);
            }
            let is_over = self.slice.is_over();
            if !is_end && !is_over && found.len() < at_once {
                continue;
            }
            let row_keys: Vec<&[u8]> = found.iter().map(KeySuffix::row_key).collect();
            let (count, stopped) = self.look_up(&row_keys, visit);
            let keys = readers.iter_mut().map(|reader| std::mem::take(&mut reader.examined));
            self.watch.examined(keys.sum(), count as u64);
            if !matches!(stopped, Ok(None)) {
                if let Some(last) = count.checked_sub(1).and_then(|last| found.get(last)) {
                    self.set_position(last.bytes());
                }
                return stopped;
            }
            if is_end {
                return Ok(None);
            }
            if is_over {
                // A scan resumes after its saved key. Drop the last byte so that `position` is not
                // skipped.
                self.set_position(position.split_last().map_or(&[][..], |(_, before)| before));
                return Ok(Some(Stopped::Yield));
            }
            found.clear();
            at_once = at_once.saturating_mul(2).min(self.lookups_max());
        }
    }
}

enum Progress {
    End,
    Found(KeySuffix),
    /// No match yet. The caller must check whether to yield before continuing.
    Pending,
}

/// Maximum number of seeks between checks for whether the scan should yield.
const SEEKS_MAX: usize = 256;

/// Finds the first entry at or after `position` that all ranges contain, advancing `position`.
fn next_common(
    readers: &mut [RangeReader],
    parts: &[SortedPart],
    position: &mut Vec<u8>,
    view: &ReadView,
) -> Result<Progress> {
    for _ in 0..SEEKS_MAX {
        let mut is_common = true;
        for (n, (reader, part)) in readers.iter_mut().zip(parts).enumerate() {
            let Some(end) = reader.seek(position, part, view)? else { return Ok(Progress::End) };
            if end.bytes() != position.as_slice() {
                position.clear();
                position.extend_from_slice(end.bytes());
                // `position` has advanced, so the ranges already checked must seek again.
                is_common = n == 0;
            }
        }
        if is_common {
            let common = readers.last_mut().and_then(|last| last.ahead.pop_front());
            return Ok(common.map_or(Progress::End, Progress::Found));
        }
    }
    Ok(Progress::Pending)
}

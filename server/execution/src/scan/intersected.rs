//! Index intersection (`AND_SORTED`) of point ranges.
//!
//! Entries with the same index key are ordered by row key in every index. Each index therefore
//! seeks to the row that the others have reached, skipping the entries in between (a leapfrog
//! join).

use super::ShowHit;
use super::merged::{KeyEnd, SortedPart};
use super::stoppable::scan_index;
use super::walk::WalkContext;
use quire_documents::{Direction, ReadView};
use quire_errors::Result;
use quire_query::pipeline::Stopped;
use std::collections::VecDeque;
use std::ops::{Bound, ControlFlow};

/// Number of entries read ahead per seek, since a seek costs as much as reading several.
const AHEAD_MAX: usize = 32;

/// Read-ahead buffer for one index range, holding each key without the common prefix.
#[derive(Default)]
struct Stretch {
    ahead: VecDeque<KeyEnd>,
    /// Number of entries read.
    examined: u64,
}

impl Stretch {
    /// Returns the first entry at or after `position`.
    fn seek(
        &mut self,
        place: &[u8],
        part: &SortedPart,
        view: &ReadView,
    ) -> Result<Option<&KeyEnd>> {
        while self.ahead.front().is_some_and(|end| end.bytes() < place) {
            self.ahead.pop_front();
        }
        if self.ahead.is_empty() {
            self.read(place, part, view)?;
        }
        Ok(self.ahead.front())
    }

    fn read(&mut self, place: &[u8], part: &SortedPart, view: &ReadView) -> Result<()> {
        let Some(range) = part.ranges.first() else { return Ok(()) };
        let mut rest = range.clone();
        rest.lower = Bound::Included([part.prefix.as_slice(), place].concat());
        if rest.is_empty() {
            return Ok(());
        }
        let ahead = &mut self.ahead;
        scan_index(view, (&part.index, &rest, Direction::Forward), &mut |entry| {
            ahead.push_back(KeyEnd::of(&entry, part));
            if ahead.len() < AHEAD_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        self.examined += self.ahead.len() as u64;
        Ok(())
    }
}

impl WalkContext<'_> {
    /// Visits the rows that appear in all parts.
    pub(super) fn intersection(
        &mut self,
        parts: &[SortedPart],
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        let view = self.view;
        let mut stretches: Vec<Stretch> = parts.iter().map(|_| Stretch::default()).collect();
        // Start at the smallest key after the last one visited.
        let after = self.after.as_deref();
        let mut place = after.map_or_else(Vec::new, |after| [after, &[0]].concat());
        let mut found: Vec<KeyEnd> = Vec::new();
        let mut at_once = self.lookups_at_once();
        loop {
            let progress = next_common(&mut stretches, parts, &mut place, view)?;
            let is_end = matches!(progress, Progress::End);
            if let Progress::Found(end) = progress {
                place = [end.bytes(), &[0]].concat();
                found.push(end);
            }
            let is_over = self.slice.is_over();
            if !is_end && !is_over && found.len() < at_once {
                continue;
            }
            let row_keys: Vec<&[u8]> = found.iter().map(KeyEnd::row_key).collect();
            let (count, stopped) = self.look_up(&row_keys, show);
            let keys = stretches.iter_mut().map(|stretch| std::mem::take(&mut stretch.examined));
            self.watch.examined(keys.sum(), count as u64);
            if !matches!(stopped, Ok(None)) {
                if let Some(last) = count.checked_sub(1).and_then(|last| found.get(last)) {
                    self.stand_at(last.bytes());
                }
                return stopped;
            }
            if is_end {
                return Ok(None);
            }
            if is_over {
                // Resuming appends a zero byte, so drop the last byte to avoid skipping past
                // `position`.
                self.stand_at(place.split_last().map_or(&[][..], |(_, before)| before));
                return Ok(Some(Stopped::Yield));
            }
            found.clear();
            at_once = at_once.saturating_mul(2).min(self.left_at_once());
        }
    }
}

/// The result of searching for the next entry common to all ranges.
enum Progress {
    End,
    Found(KeyEnd),
    /// No common entry yet. The caller must check its time slice.
    Between,
}

/// Maximum number of seeks between time slice checks.
const PLACES_MAX: usize = 256;

/// Finds the first entry at or after `position` that all ranges contain, advancing `position`.
fn next_common(
    stretches: &mut [Stretch],
    parts: &[SortedPart],
    place: &mut Vec<u8>,
    view: &ReadView,
) -> Result<Progress> {
    for _ in 0..PLACES_MAX {
        let mut is_common = true;
        for (n, (stretch, part)) in stretches.iter_mut().zip(parts).enumerate() {
            let Some(end) = stretch.seek(place, part, view)? else { return Ok(Progress::End) };
            if end.bytes() != place.as_slice() {
                place.clear();
                place.extend_from_slice(end.bytes());
                // Earlier ranges have not reached the new position.
                is_common = n == 0;
            }
        }
        if is_common {
            let common = stretches.last_mut().and_then(|last| last.ahead.pop_front());
            return Ok(common.map_or(Progress::End, Progress::Found));
        }
    }
    Ok(Progress::Between)
}

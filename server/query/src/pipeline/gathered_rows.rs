//! Rows that wait until documents of another collection were found for them.
//!
//! Owns how many come together. One search serves all of them; but who wants few should not wait for many, so it is
//! more each time. They lie one behind the other in one buffer, which is free again when all of them were given.

use crate::document::row::{Flow, PipelineRow};
use crate::expression::Variables;

/// Rows that are gathered at first, and later.
const ROWS_FIRST: usize = 100;
pub(super) const ROWS_MAX: usize = 1000;

/// Bytes of rows that are gathered.
const BYTES_MAX: usize = 4 << 20;

/// So much of the buffer is kept for the next rows.
const KEPT_BYTES_MAX: usize = 64 << 10;

/// A row that others are looked up for.
#[derive(Clone, Copy)]
pub(super) struct WaitingRow<'a> {
    pub(super) row: PipelineRow<'a>,
    /// What the pipeline gets that finds the others.
    pub(super) variables: &'a Variables,
}

pub(super) struct GatheredRows {
    /// The [parts](PipelineRow::parts) of all rows, and where each row ends.
    bytes: Vec<u8>,
    ends: Vec<usize>,
    /// Those of each row, where rows have their own, and else those of all.
    own_variables: Vec<Variables>,
    common_variables: Variables,
    /// So many of the rows wait no more.
    given: usize,
    /// What all of them take in memory.
    held: usize,
    /// How many come together this time.
    wanted: usize,
    /// How many may come together, and how much.
    rows_max: usize,
    bytes_max: usize,
    /// Enough have come, or no more do.
    is_due: bool,
}

impl GatheredRows {
    pub(super) fn new(variables: &Variables) -> GatheredRows {
        GatheredRows {
            bytes: Vec::new(),
            ends: Vec::new(),
            own_variables: Vec::new(),
            common_variables: variables.clone(),
            given: 0,
            held: 0,
            wanted: ROWS_FIRST,
            rows_max: ROWS_MAX,
            bytes_max: BYTES_MAX,
            is_due: false,
        }
    }

    /// Takes in the row whose parts `write` appends, and its own variables with their size, if rows have such. Gives
    /// what that takes in memory.
    pub(super) fn add(
        &mut self,
        write: impl FnOnce(&mut Vec<u8>),
        own: Option<(Variables, usize)>,
    ) -> usize {
        let start = self.bytes.len();
        write(&mut self.bytes);
        self.ends.push(self.bytes.len());
        let mut taken = self.bytes.len().saturating_sub(start);
        if let Some((variables, bytes)) = own {
            self.own_variables.push(variables);
            taken = taken.saturating_add(bytes);
        }
        self.held = self.held.saturating_add(taken);
        self.is_due = self.ends.len() >= self.wanted || self.held >= self.bytes_max;
        taken
    }

    /// Behind the last row that is taken in the pipeline pauses: they are to be given then.
    pub(super) fn flow(&self) -> Flow {
        if self.is_due { Flow::Pause } else { Flow::More }
    }

    /// No more come.
    pub(super) fn end(&mut self) {
        self.is_due = true;
    }

    pub(super) fn is_due(&self) -> bool {
        self.is_due
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len().saturating_sub(self.given)
    }

    #[inline]
    fn get(&self, number: usize) -> Option<WaitingRow<'_>> {
        let start = number.checked_sub(1).and_then(|before| self.ends.get(before));
        let bytes = self.bytes.get(start.copied().unwrap_or(0)..*self.ends.get(number)?)?;
        let variables = self.own_variables.get(number).unwrap_or(&self.common_variables);
        Some(WaitingRow { row: PipelineRow::of_parts(bytes), variables })
    }

    #[inline]
    pub(super) fn first(&self) -> Option<WaitingRow<'_>> {
        self.get(self.given)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = WaitingRow<'_>> + Clone {
        (self.given..self.ends.len()).filter_map(|number| self.get(number))
    }

    /// The first row, which waits no more.
    #[inline]
    pub(super) fn take_first(&mut self) -> Option<WaitingRow<'_>> {
        let first = self.given;
        self.given = first.saturating_add(1).min(self.ends.len());
        self.get(first)
    }

    /// All of them were given, and others come. Gives what they took in memory.
    pub(super) fn begin_again(&mut self) -> usize {
        self.bytes.clear();
        self.bytes.shrink_to(KEPT_BYTES_MAX);
        self.ends.clear();
        self.own_variables.clear();
        (self.given, self.is_due) = (0, false);
        self.wanted = (self.wanted * 2).min(self.rows_max);
        std::mem::take(&mut self.held)
    }

    /// From now on so many times as many may come together: what is looked for costs much each time.
    pub(super) fn widen(&mut self, factor: usize) {
        self.gather_longer(factor);
        self.bytes_max = BYTES_MAX * factor;
    }

    /// The same of rows that take no more memory than usual.
    pub(super) fn gather_longer(&mut self, factor: usize) {
        self.rows_max = self.rows_max.max(ROWS_MAX * factor);
    }
}

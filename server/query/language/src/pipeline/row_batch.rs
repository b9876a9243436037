//! Batching of input rows for `$lookup` and `$graphLookup`.
//!
//! One foreign query serves a whole batch. Batches start small and double in size, so that a query
//! with a small limit does not wait for many rows. Rows are stored contiguously in one buffer,
//! which is reused once all of them have been emitted.

use crate::document::row::{Flow, PipelineRow};
use crate::expression::Variables;

/// The number of input documents in the first `$lookup` batch. Later batches grow up to `ROWS_MAX`.
const ROWS_FIRST: usize = 100;
pub(super) const ROWS_MAX: usize = 1000;

/// Default size limit of a batch in bytes.
const BYTES_MAX: usize = 4 << 20;

/// Buffer capacity retained between batches.
const RETAINED_BYTES_MAX: usize = 64 << 10;

/// An input row awaiting its foreign lookup.
#[derive(Clone, Copy)]
pub(super) struct WaitingRow<'a> {
    pub(super) row: PipelineRow<'a>,
    pub(super) variables: &'a Variables,
}

pub(super) struct LookupRowBatch {
    bytes: Vec<u8>,
    ends: Vec<usize>,
    /// The `let` variables of each input document. Empty if all documents use `common_variables`.
    own_variables: Vec<Variables>,
    common_variables: Variables,
    consumed: usize,
    held: usize,
    target_rows: usize,
    /// The maximum number of documents to which a `$lookup` batch may grow.
    rows_max: usize,
    bytes_max: usize,
    /// True if the batch is full or the input has ended.
    is_ready: bool,
}

impl LookupRowBatch {
    pub(super) fn new(variables: &Variables) -> LookupRowBatch {
        LookupRowBatch {
            bytes: Vec::new(),
            ends: Vec::new(),
            own_variables: Vec::new(),
            common_variables: variables.clone(),
            consumed: 0,
            held: 0,
            target_rows: ROWS_FIRST,
            rows_max: ROWS_MAX,
            bytes_max: BYTES_MAX,
            is_ready: false,
        }
    }

    /// Appends a row, serialised by `write`. `own` holds the row's variables and their size.
    /// Returns the bytes added.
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
        self.is_ready = self.ends.len() >= self.target_rows || self.held >= self.bytes_max;
        taken
    }

    /// Returns `Pause` once the batch is ready to be processed, and `More` until then.
    pub(super) fn flow(&self) -> Flow {
        if self.is_ready { Flow::Pause } else { Flow::More }
    }

    /// Marks the end of input, which makes a partial batch ready.
    pub(super) fn end(&mut self) {
        self.is_ready = true;
    }

    pub(super) fn is_ready(&self) -> bool {
        self.is_ready
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len().saturating_sub(self.consumed)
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
        self.get(self.consumed)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = WaitingRow<'_>> + Clone {
        (self.consumed..self.ends.len()).filter_map(|number| self.get(number))
    }

    #[inline]
    pub(super) fn take_first(&mut self) -> Option<WaitingRow<'_>> {
        let first = self.consumed;
        self.consumed = first.saturating_add(1).min(self.ends.len());
        self.get(first)
    }

    /// Clears the processed batch and doubles the target size. Returns the bytes released.
    pub(super) fn reset(&mut self) -> usize {
        self.bytes.clear();
        self.bytes.shrink_to(RETAINED_BYTES_MAX);
        self.ends.clear();
        self.own_variables.clear();
        (self.consumed, self.is_ready) = (0, false);
        self.target_rows = (self.target_rows * 2).min(self.rows_max);
        std::mem::take(&mut self.held)
    }

    /// Multiplies the row and byte limits by `factor`, to amortise an expensive foreign query.
    pub(super) fn raise_limits(&mut self, factor: usize) {
        self.raise_row_limit(factor);
        self.bytes_max = BYTES_MAX * factor;
    }

    pub(super) fn raise_row_limit(&mut self, factor: usize) {
        self.rows_max = self.rows_max.max(ROWS_MAX * factor);
    }
}

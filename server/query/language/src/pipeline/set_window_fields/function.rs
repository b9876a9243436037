//! The traits that window functions implement during execution.

use crate::expression::{Value, size_of_value};
use crate::pipeline::axis_point::AxisPoint;
use quire_errors::Result;

/// One document's input to a window function.
pub(super) struct WindowItem {
    pub(super) value: Value,
    /// The key for deduplication or ranking, if the function needs one.
    pub(super) key: Vec<u8>,
    pub(super) point: AxisPoint,
}

impl WindowItem {
    pub(super) fn bytes(&self) -> usize {
        let value = self.value.as_ref().map_or(0, size_of_value);
        size_of::<WindowItem>().saturating_add(self.key.len()).saturating_add(value)
    }
}

/// A window function running over one partition. It receives every document and produces one result
/// per document, both in order.
pub(super) trait WindowFunction: Send {
    fn push(&mut self, item: WindowItem) -> Result<()>;

    fn end(&mut self);

    /// Returns whether the next document's result is available.
    fn is_ready(&mut self) -> Result<bool>;

    /// Returns the next document's result.
    fn next_result(&mut self) -> Result<Value>;

    fn bytes(&self) -> usize;
}

/// An incrementally maintained aggregate over the documents in a window.
pub(super) trait WindowState: Send {
    fn add(&mut self, item: WindowItem) -> Result<()>;

    /// Removes the oldest document from the window.
    fn remove_first(&mut self);

    fn result(&mut self) -> Result<Value>;

    fn bytes(&self) -> usize {
        0
    }
}

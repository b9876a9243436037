//! Keeps a window function's aggregate up to date as the window slides over a partition.

use super::bounds::WindowBounds;
use super::frame::WindowFrame;
use super::function::{WindowFunction, WindowItem, WindowState};
use crate::expression::Value;
use quire_errors::{CommandError, Result};
use std::collections::VecDeque;
use std::ops::Range;

pub(super) struct MovingWindow {
    slides: bool,
    is_all: bool,
    frame: WindowFrame,
    /// The indexes of the documents currently in the aggregate.
    inside: Range<usize>,
    state: Box<dyn WindowState>,
    /// Documents read but not yet in the window.
    ahead: VecDeque<WindowItem>,
    ahead_bytes: usize,
}

impl MovingWindow {
    pub(super) fn new(bounds: WindowBounds, state: Box<dyn WindowState>) -> MovingWindow {
        MovingWindow {
            slides: bounds.slides(),
            is_all: bounds.is_all(),
            frame: WindowFrame::new(bounds),
            inside: 0..0,
            state,
            ahead: VecDeque::new(),
            ahead_bytes: 0,
        }
    }

    fn move_to(&mut self, window: &Range<usize>) -> Result<()> {
        let before = self.inside.end;
        // Add entering values before removing leaving ones. The order affects floating-point
        // rounding.
        while self.inside.end < window.end
            && let Some(item) = self.ahead.pop_front()
        {
            self.ahead_bytes = self.ahead_bytes.saturating_sub(item.bytes());
            if self.inside.end >= window.start {
                self.state.add(item)?;
            }
            self.inside.end += 1;
        }
        if self.slides {
            for _ in self.inside.start..window.start.min(before) {
                self.state.remove_first();
            }
            self.inside.start = self.inside.start.max(window.start);
        }
        Ok(())
    }
}

impl WindowFunction for MovingWindow {
    fn push(&mut self, item: WindowItem) -> Result<()> {
        self.frame.read(item.point);
        // Fast path: the document lies in the window of the next result, so add it to the aggregate
        // without buffering it.
        if self.is_all || self.ahead.is_empty() && self.frame.is_cumulative_at_last_row() {
            self.inside.end += 1;
            return self.state.add(item);
        }
        self.ahead_bytes = self.ahead_bytes.saturating_add(item.bytes());
        self.ahead.push_back(item);
        Ok(())
    }

    fn end(&mut self) {
        self.frame.end();
    }

    fn is_ready(&mut self) -> Result<bool> {
        self.frame.window().map(|window| window.is_some())
    }

    fn next_result(&mut self) -> Result<Value> {
        let window = self.frame.window()?;
        let window = window.ok_or_else(|| {
            CommandError::internal(
                "window function result was requested before its frame was complete",
            )
        })?;
        self.move_to(&window)?;
        self.frame.advance();
        self.state.result()
    }

    fn bytes(&self) -> usize {
        self.frame.bytes().saturating_add(self.ahead_bytes).saturating_add(self.state.bytes())
    }
}

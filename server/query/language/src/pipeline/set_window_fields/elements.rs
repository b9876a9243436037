//! The `$concatArrays` and `$setUnion` window functions, which feed each array element to an inner
//! window state.

use super::function::{WindowItem, WindowState};
use crate::expression::value_key::append_evaluated_key;
use crate::expression::{Evaluated, Value, show, type_name};
use quire_bson::Bson;
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use std::collections::VecDeque;

pub(super) struct WindowElements<S> {
    name: &'static str,
    order: ValueOrder,
    into: S,
    /// The element count of each document in the window. `None` if the window does not slide.
    counts: Option<VecDeque<usize>>,
}

impl<S: WindowState> WindowElements<S> {
    pub(super) fn of(
        name: &'static str,
        order: &ValueOrder,
        slides: bool,
        into: S,
    ) -> WindowElements<S> {
        let counts = slides.then(VecDeque::new);
        WindowElements { name, order: order.clone(), into, counts }
    }
}

impl<S: WindowState> WindowState for WindowElements<S> {
    fn add(&mut self, item: WindowItem) -> Result<()> {
        let elements = match item.value {
            None => Vec::new(),
            Some(Bson::Array(elements)) => elements,
            other => {
                return Err(CommandError::type_mismatch(format!(
                    "{} requires array inputs, but input {} is of type {}",
                    self.name,
                    show(other.as_ref()),
                    type_name(other.as_ref())
                )));
            }
        };
        if let Some(counts) = &mut self.counts {
            counts.push_back(elements.len());
        }
        elements.into_iter().try_for_each(|element| {
            let element = Evaluated::Owned(element);
            let mut key = Vec::new();
            append_evaluated_key(&mut key, &element, &self.order);
            self.into.add(WindowItem { value: element.into_value(), key, point: item.point })
        })
    }

    fn remove_first(&mut self) {
        let count = self.counts.as_mut().and_then(VecDeque::pop_front).unwrap_or(0);
        (0..count).for_each(|_| self.into.remove_first());
    }

    fn result(&mut self) -> Result<Value> {
        self.into.result()
    }

    fn bytes(&self) -> usize {
        let counts = self.counts.as_ref().map_or(0, VecDeque::len);
        self.into.bytes().saturating_add(counts.saturating_mul(size_of::<usize>()))
    }
}

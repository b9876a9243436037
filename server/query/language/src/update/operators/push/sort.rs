//! The `$sort` modifier of `$push`, which sorts by whole elements or by their fields.
//!
//! Unlike a query sort, it does not expand arrays: a path enters an array only by numeric index.

use crate::document::field_path::array_index;
use crate::limits::interruptible_sort::sorted;
use crate::update::tree::Tree;
use quire_bson::{Number, RawDoc, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use std::cmp::Ordering;

#[derive(Debug)]
pub(super) struct ItemSort {
    by: By,
    order: ValueOrder,
}

#[derive(Debug)]
enum By {
    ByValue(ItemOrder),
    Fields(Vec<(String, ItemOrder)>),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum ItemOrder {
    Ascending,
    Descending,
}

impl ItemSort {
    pub(super) fn parse(value: RawValue<'_>, order: &ValueOrder) -> Result<ItemSort> {
        Ok(ItemSort { by: By::parse(value)?, order: order.clone() })
    }

    /// Sorts stably. Returns whether the order changed.
    pub(super) fn apply(&self, items: &mut Vec<Tree<'_>>) -> Result<bool> {
        let indexes: Vec<usize> = (0..items.len()).collect();
        let order = sorted(indexes, |a, b| match (items.get(*a), items.get(*b)) {
            (Some(a), Some(b)) => self.compare(a, b),
            _ => Ordering::Equal,
        })?;
        if order.is_sorted() {
            return Ok(false);
        }
        let mut taken: Vec<Option<Tree<'_>>> = items.drain(..).map(Some).collect();
        items.extend(order.into_iter().filter_map(|at| taken.get_mut(at)?.take()));
        Ok(true)
    }

    fn compare(&self, a: &Tree<'_>, b: &Tree<'_>) -> Ordering {
        a.with_value(|a| {
            b.with_value(|b| match &self.by {
                By::ByValue(direction) => direction.of(self.order.compare(a, b)),
                By::Fields(fields) => fields
                    .iter()
                    .map(|(path, direction)| {
                        direction.of(self.order.compare(at(a, path), at(b, path)))
                    })
                    .find(|order| *order != Ordering::Equal)
                    .unwrap_or(Ordering::Equal),
            })
        })
    }
}

impl By {
    fn parse(value: RawValue<'_>) -> Result<By> {
        if let RawValue::Document(pattern) = value {
            return fields(pattern).map(By::Fields);
        }
        if !value.is_number() {
            return Err(CommandError::bad_value(
                "The $sort is invalid: use 1/-1 to sort the whole element, or {field:1/-1} to sort \
                 embedded fields",
            ));
        }
        let invalid = || CommandError::bad_value("The $sort element value must be either 1 or -1");
        direction(value).map(By::ByValue).ok_or_else(invalid)
    }
}

impl ItemOrder {
    fn of(self, order: Ordering) -> Ordering {
        match self {
            ItemOrder::Ascending => order,
            ItemOrder::Descending => order.reverse(),
        }
    }
}

fn fields(pattern: RawDoc<'_>) -> Result<Vec<(String, ItemOrder)>> {
    if pattern.is_empty() {
        return Err(CommandError::bad_value(
            "The $sort pattern is empty when it should be a set of fields.",
        ));
    }
    let mut fields = Vec::new();
    for element in pattern {
        let path = element.key();
        if path.is_empty() {
            return Err(CommandError::bad_value("The $sort field cannot be empty"));
        }
        if path.split('.').any(str::is_empty) {
            return Err(CommandError::bad_value(format!(
                "The $sort field is a dotted field but has an empty part: {path}"
            )));
        }
        let Some(direction) = direction(element.value()) else {
            return Err(CommandError::bad_value("The $sort element value must be either 1 or -1"));
        };
        fields.push((path.to_owned(), direction));
    }
    Ok(fields)
}

fn direction(value: RawValue<'_>) -> Option<ItemOrder> {
    let number = Number::from_raw(value)?;
    if number == Number::Int32(1) {
        return Some(ItemOrder::Ascending);
    }
    (number == Number::Int32(-1)).then_some(ItemOrder::Descending)
}

/// Returns the value at `path` in an element, or null if it is missing.
fn at<'a>(item: RawValue<'a>, path: &str) -> RawValue<'a> {
    let mut value = item;
    for name in path.split('.') {
        let below = match value {
            RawValue::Document(doc) => doc.get(name),
            RawValue::Array(array) => {
                array_index(name).and_then(|n| array.nth(n)).map(|element| element.value())
            }
            _ => None,
        };
        let Some(below) = below else {
            return RawValue::Null;
        };
        value = below;
    }
    value
}

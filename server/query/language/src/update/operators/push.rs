//! The `$push` update operator, with the modifiers `$each`, `$position`, `$sort` and `$slice`
//! applied in that order.

use crate::update::operator::{
    Argument, OperatorChange, OperatorContext, ParsedOperator, UpdateOperator, exact_integer, one,
};
use crate::update::tree::{Tree, TreeValue};
use quire_bson::{RawDoc, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};

mod sort;

use sort::ItemSort;

#[derive(Debug, Default)]
struct Push {
    values: Vec<TreeValue>,
    /// The insertion index, counted from the end if negative. `None` appends.
    position: Option<i64>,
    sort: Option<ItemSort>,
    /// Number of elements to keep: the first ones, or the last ones if negative.
    slice: Option<i64>,
}

pub(super) fn parse(argument: &Argument<'_>) -> Result<ParsedOperator> {
    let push = match argument.value() {
        RawValue::Document(spec) if spec.get("$each").is_some() => {
            with_modifiers(spec, &argument.constants.order)?
        }
        _ => Push { values: vec![TreeValue::of_element(argument.element)], ..Push::default() },
    };
    one(argument, push)
}

fn with_modifiers(spec: RawDoc<'_>, order: &ValueOrder) -> Result<Push> {
    let mut push = Push::default();
    for element in spec {
        let value = element.value();
        match element.key() {
            "$each" => {
                let RawValue::Array(items) = value else {
                    return Err(CommandError::bad_value(format!(
                        "The argument to $each in $push must be an array but it was of type: {}",
                        value.type_name()
                    )));
                };
                push.values = items.iter().map(TreeValue::of_element).collect();
            }
            "$position" => push.position = Some(integer_argument("$position", value)?),
            "$slice" => push.slice = Some(integer_argument("$slice", value)?),
            "$sort" => push.sort = Some(ItemSort::parse(value, order)?),
            other => {
                return Err(CommandError::bad_value(format!(
                    "Unrecognized clause in $push: {other}"
                )));
            }
        }
    }
    Ok(push)
}

fn integer_argument(name: &str, value: RawValue<'_>) -> Result<i64> {
    exact_integer(value).ok_or_else(|| {
        let found = value.type_name();
        CommandError::bad_value(if name == "$slice" {
            format!("The value for $slice must be an integer value but was given type: {found}")
        } else {
            format!("The value for $position must be an integer value, not of type: {found}")
        })
    })
}

impl Push {
    fn put(&self, items: &mut Vec<Tree<'_>>) -> Result<OperatorChange> {
        let appends = self.position.is_none() && self.sort.is_none() && !items.is_empty();
        let at = match self.position {
            Some(from_end) if from_end < 0 => items.len().saturating_sub(size(from_end)),
            Some(from_start) => size(from_start).min(items.len()),
            None => items.len(),
        };
        let added = self.values.iter().map(|value| Tree::Shared(value.clone()));
        drop(items.splice(at..at, added));
        let mut changed = !self.values.is_empty();
        if let Some(sort) = &self.sort {
            changed |= sort.apply(items)?;
        }
        let is_cut = self.cut(items);
        Ok(match changed || is_cut {
            false => OperatorChange::None,
            true if appends && !is_cut => OperatorChange::Appended,
            true => OperatorChange::Changed,
        })
    }

    fn cut(&self, items: &mut Vec<Tree<'_>>) -> bool {
        let Some(slice) = self.slice else {
            return false;
        };
        let keep = size(slice);
        if items.len() <= keep {
            return false;
        }
        if slice < 0 {
            drop(items.drain(..items.len() - keep));
        } else {
            items.truncate(keep);
        }
        true
    }
}

fn size(count: i64) -> usize {
    usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX)
}

impl UpdateOperator for Push {
    fn change(
        &self,
        current: &mut Tree<'_>,
        context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        let found = current.type_name();
        let Some(items) = current.items_mut() else {
            return Err(CommandError::bad_value(format!(
                "The field '{}' must be an array but is of type {found} in document {}",
                context.name(),
                context.document_id()
            )));
        };
        self.put(items)
    }

    fn create(&self, _context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        let mut items = Vec::new();
        self.put(&mut items)?;
        let values: Vec<_> = items.iter().map(|item| item.with_value(TreeValue::of)).collect();
        Ok(Some(TreeValue::array(&values)))
    }
}

//! The `$pull` and `$pullAll` update operators, which remove matching array elements.

use crate::filter::{Filter, ValueFilter};
use crate::limits::interruptible_sort::sorted;
use crate::limits::interruption::checkpoint;
use crate::update::operator::{
    Argument, Blocked, OperatorChange, OperatorContext, ParsedOperator, UpdateOperator, one,
};
use crate::update::tree::{Tree, TreeValue};
use quire_bson::{DocBuilder, RawDoc, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};

/// The condition that selects the elements to remove.
#[derive(Debug)]
enum Pull {
    /// Elements that are documents matching this filter.
    Documents(Box<Filter>),
    /// Elements that match a condition made of query operators, such as `{$gt: 5}`.
    Values(Box<ValueFilter>),
    /// Elements that equal any value in this sorted list.
    Equal(Vec<TreeValue>, ValueOrder),
}

/// Query operators that make `$pull` test each array element itself, rather than the element's
/// fields.
const VALUE_OPERATORS: &[&str] = &[
    "$all",
    "$bitsAllClear",
    "$bitsAllSet",
    "$bitsAnyClear",
    "$bitsAnySet",
    "$elemMatch",
    "$eq",
    "$exists",
    "$gt",
    "$gte",
    "$in",
    "$lt",
    "$lte",
    "$mod",
    "$ne",
    "$nin",
    "$options",
    "$regex",
    "$size",
    "$type",
];

pub(super) fn parse(argument: &Argument<'_>) -> Result<ParsedOperator> {
    let constants = argument.constants;
    let pull = match argument.value() {
        RawValue::Document(spec) if is_condition_on_value(spec) => {
            Pull::Values(Box::new(ValueFilter::parse(spec, constants)?))
        }
        RawValue::Document(spec) => {
            Pull::Documents(Box::new(Filter::parse_of_element(spec, constants)?))
        }
        regex @ RawValue::Regex { .. } => {
            let mut spec = DocBuilder::new();
            spec.append("$regex", regex);
            Pull::Values(Box::new(ValueFilter::parse(spec.finish().as_raw(), constants)?))
        }
        _ => Pull::Equal(vec![TreeValue::of_element(argument.element)], constants.order.clone()),
    };
    one(argument, pull)
}

pub(super) fn parse_all(argument: &Argument<'_>) -> Result<ParsedOperator> {
    let RawValue::Array(items) = argument.value() else {
        return Err(CommandError::bad_value(format!(
            "$pullAll requires an array argument but was given a {}",
            argument.value().type_name()
        )));
    };
    let values = items.iter().map(TreeValue::of_element).collect();
    let order = argument.constants.order.clone();
    let values = sorted(values, |a: &TreeValue, b| order.compare(a.as_raw(), b.as_raw()))?;
    one(argument, Pull::Equal(values, order))
}

fn is_condition_on_value(spec: RawDoc<'_>) -> bool {
    spec.nth(0).is_some_and(|first| VALUE_OPERATORS.contains(&first.key()))
}

impl Pull {
    fn removes(&self, element: RawValue<'_>) -> Result<bool> {
        checkpoint()?;
        match self {
            Pull::Documents(filter) => match element {
                RawValue::Document(doc) => filter.matches(doc),
                _ => Ok(false),
            },
            Pull::Values(filter) => filter.matches(element),
            Pull::Equal(values, order) => {
                Ok(values.binary_search_by(|value| order.compare(value.as_raw(), element)).is_ok())
            }
        }
    }
}

impl UpdateOperator for Pull {
    fn change(
        &self,
        current: &mut Tree<'_>,
        _context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        let Some(items) = current.items_mut() else {
            return Err(CommandError::bad_value("Cannot apply $pull to a non-array value"));
        };
        let before = items.len();
        let mut failed = None;
        items.retain(|item| match item.with_value(|value| self.removes(value)) {
            Ok(taken) => !taken,
            Err(error) => {
                failed = Some(error);
                true
            }
        });
        match failed {
            Some(error) => Err(error),
            None if items.len() == before => Ok(OperatorChange::None),
            None => Ok(OperatorChange::Changed),
        }
    }

    fn create(&self, _context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        Ok(None)
    }

    fn when_blocked(&self) -> Blocked {
        Blocked::CannotTraverse
    }
}

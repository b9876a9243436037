//! The `$min` and `$max` update operators, which compare in BSON order across all types.

use crate::update::operator::{
    Argument, OperatorChange, OperatorContext, ParsedOperator, UpdateOperator, one,
};
use crate::update::tree::{Tree, TreeValue};
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::cmp::Ordering;

#[derive(Debug)]
struct Extreme {
    value: TreeValue,
    /// The argument replaces the current value if comparing the two gives this result: `Less` for
    /// `$min`, `Greater` for `$max`.
    wins_when: Ordering,
    order: ValueOrder,
}

pub(super) fn parse_min(argument: &Argument<'_>) -> Result<ParsedOperator> {
    parse(argument, Ordering::Less)
}

pub(super) fn parse_max(argument: &Argument<'_>) -> Result<ParsedOperator> {
    parse(argument, Ordering::Greater)
}

fn parse(argument: &Argument<'_>, wins_when: Ordering) -> Result<ParsedOperator> {
    let value = TreeValue::of_element(argument.element);
    one(argument, Extreme { value, wins_when, order: argument.constants.order.clone() })
}

impl UpdateOperator for Extreme {
    fn change(
        &self,
        current: &mut Tree<'_>,
        _context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        let order = current.with_value(|value| self.order.compare(self.value.as_raw(), value));
        if order != self.wins_when {
            return Ok(OperatorChange::None);
        }
        *current = Tree::Shared(self.value.clone());
        Ok(OperatorChange::Changed)
    }

    fn create(&self, _context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        Ok(Some(self.value.clone()))
    }
}

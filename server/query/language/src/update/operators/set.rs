//! The `$set`, `$setOnInsert` and `$unset` update operators.

use crate::update::operator::{
    Argument, Blocked, OperatorChange, OperatorContext, ParsedOperator, UpdateOperator, one,
    replace,
};
use crate::update::tree::{Tree, TreeValue};
use quire_errors::Result;

#[derive(Debug)]
struct Set {
    value: TreeValue,
    only_on_insert: bool,
}

pub(super) fn parse_set(argument: &Argument<'_>) -> Result<ParsedOperator> {
    let value = TreeValue::of_element(argument.element);
    one(argument, Set { value, only_on_insert: false })
}

pub(super) fn parse_set_on_insert(argument: &Argument<'_>) -> Result<ParsedOperator> {
    let value = TreeValue::of_element(argument.element);
    one(argument, Set { value, only_on_insert: true })
}

impl UpdateOperator for Set {
    fn applies(&self, context: &OperatorContext<'_>) -> Result<bool> {
        Ok(context.insert || !self.only_on_insert)
    }

    fn change(
        &self,
        current: &mut Tree<'_>,
        _context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        Ok(replace(current, &self.value))
    }

    fn create(&self, _context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        Ok(Some(self.value.clone()))
    }
}

#[derive(Debug)]
struct Unset;

pub(super) fn parse_unset(argument: &Argument<'_>) -> Result<ParsedOperator> {
    one(argument, Unset)
}

impl UpdateOperator for Unset {
    fn change(
        &self,
        _current: &mut Tree<'_>,
        _context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        Ok(OperatorChange::Removed)
    }

    fn create(&self, _context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        Ok(None)
    }

    fn when_blocked(&self) -> Blocked {
        Blocked::Ignored
    }
}

//! The `$pop` update operator, which removes the first or last element of an array.

use crate::update::operator::{
    Argument, Blocked, OperatorChange, OperatorContext, ParsedOperator, UpdateOperator,
    exact_integer, one,
};
use crate::update::tree::{Tree, TreeValue};
use quire_bson::Number;
use quire_errors::{CommandError, Result};

#[derive(Debug)]
enum Pop {
    First,
    Last,
}

pub(super) fn parse(argument: &Argument<'_>) -> Result<ParsedOperator> {
    let Some(number) = Number::from_raw(argument.value()) else {
        return Err(CommandError::failed_to_parse(format!(
            "Expected a number in: {}",
            argument.quoted()
        )));
    };
    if number == Number::Int32(1) {
        return one(argument, Pop::Last);
    }
    if number == Number::Int32(-1) {
        return one(argument, Pop::First);
    }
    Err(CommandError::failed_to_parse(match exact_integer(argument.value()) {
        Some(n) => format!("$pop expects 1 or -1, found: {n}"),
        None => format!("Expected an integer: {}", argument.quoted()),
    }))
}

impl UpdateOperator for Pop {
    fn change(
        &self,
        current: &mut Tree<'_>,
        context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        let found = current.type_name();
        let Some(items) = current.items_mut() else {
            return Err(CommandError::type_mismatch(format!(
                "Path '{}' contains an element of non-array type '{found}'",
                context.path
            )));
        };
        if items.is_empty() {
            return Ok(OperatorChange::None);
        }
        match self {
            Pop::First => drop(items.remove(0)),
            Pop::Last => drop(items.pop()),
        }
        Ok(OperatorChange::Changed)
    }

    fn create(&self, _context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        Ok(None)
    }

    fn when_blocked(&self) -> Blocked {
        Blocked::CannotTraverse
    }
}

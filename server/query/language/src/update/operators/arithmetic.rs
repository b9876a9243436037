//! The `$inc` and `$mul` update operators.
//!
//! The result has the wider of the two types. An int32 overflow widens to int64, and an int64
//! overflow is an error, so an update never silently loses digits.

use crate::update::operator::{
    Argument, OperatorChange, OperatorContext, ParsedOperator, UpdateOperator, one, replace,
};
use crate::update::tree::{Tree, TreeValue};
use quire_bson::Number;
use quire_errors::{CommandError, Result};
use std::mem::discriminant;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Add,
    Multiply,
}

#[derive(Debug)]
struct Arithmetic {
    operation: Operation,
    operand: Number,
}

pub(super) fn parse_inc(argument: &Argument<'_>) -> Result<ParsedOperator> {
    parse(argument, Operation::Add, "increment")
}

pub(super) fn parse_mul(argument: &Argument<'_>) -> Result<ParsedOperator> {
    parse(argument, Operation::Multiply, "multiply")
}

fn parse(argument: &Argument<'_>, operation: Operation, verb: &str) -> Result<ParsedOperator> {
    let Some(operand) = Number::from_raw(argument.value()) else {
        return Err(CommandError::type_mismatch(format!(
            "Cannot {verb} with non-numeric argument: {{{}}}",
            argument.quoted()
        )));
    };
    one(argument, Arithmetic { operation, operand })
}

impl Operation {
    fn name(self) -> &'static str {
        match self {
            Operation::Add => "$inc",
            Operation::Multiply => "$mul",
        }
    }

    /// Returns the result, or `None` on int64 overflow.
    fn apply(self, a: Number, b: Number) -> Option<Number> {
        match self {
            Operation::Add => a.checked_add(b),
            Operation::Multiply => a.checked_mul(b),
        }
    }
}

fn quoted(number: Number) -> String {
    let text = crate::document::render::value(number.to_raw());
    match number {
        Number::Int32(_) => format!("(NumberInt){text}"),
        Number::Int64(_) => format!("(NumberLong){text}"),
        Number::Double(_) => format!("(double){text}"),
        Number::Decimal(_) => format!("(NumberDecimal){text}"),
    }
}

impl UpdateOperator for Arithmetic {
    fn change(
        &self,
        current: &mut Tree<'_>,
        context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        let operation = self.operation;
        let Some(number) = current.with_value(Number::from_raw) else {
            return Err(CommandError::type_mismatch(format!(
                "Cannot apply {} to a value of non-numeric type. {} has the field '{}' of \
                 non-numeric type {}",
                operation.name(),
                context.document_id(),
                context.name(),
                current.type_name()
            )));
        };
        let Some(result) = operation.apply(number, self.operand) else {
            return Err(CommandError::bad_value(format!(
                "Failed to apply {} operations to current value ({}) for document {}",
                operation.name(),
                quoted(number),
                context.document_id()
            )));
        };
        // If the result is numerically equal, keep the stored representation (a decimal's digits,
        // the sign of zero).
        if discriminant(&result) == discriminant(&number) && result.compare(number).is_eq() {
            return Ok(OperatorChange::None);
        }
        Ok(replace(current, &TreeValue::of(result.to_raw())))
    }

    fn create(&self, _context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        let value = match self.operation {
            Operation::Add => Some(self.operand),
            // Multiplying a missing field sets it to zero, in the argument's type.
            Operation::Multiply => self.operation.apply(Number::Int32(0), self.operand),
        };
        Ok(value.map(|number| TreeValue::of(number.to_raw())))
    }
}

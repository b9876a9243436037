//! The `$bit` update operator: bitwise `and`, `or` and `xor` on integers.

use crate::update::operator::{
    Argument, OperatorChange, OperatorContext, ParsedOperator, UpdateOperator, one, replace,
};
use crate::update::tree::{Tree, TreeValue};
use quire_bson::{RawElement, RawValue};
use quire_errors::{CommandError, Result};

#[derive(Clone, Copy, Debug)]
enum Integer {
    Narrow(i32),
    Wide(i64),
}

#[derive(Clone, Copy, Debug)]
enum Operation {
    And,
    Or,
    Xor,
}

#[derive(Debug)]
struct Bit {
    operations: Vec<(Operation, Integer)>,
}

pub(super) fn parse(argument: &Argument<'_>) -> Result<ParsedOperator> {
    let RawValue::Document(spec) = argument.value() else {
        return Err(CommandError::bad_value(format!(
            "The $bit modifier is not compatible with a {}. You must pass in an embedded document: \
             {{$bit: {{field: {{and/or/xor: #}}}}",
            argument.value().type_name()
        )));
    };
    let mut operations = Vec::new();
    for element in spec {
        operations.push(operation(element)?);
    }
    if operations.is_empty() {
        return Err(CommandError::bad_value(format!(
            "You must pass in at least one bitwise operation. The format is: {{$bit: {{field: \
             {{and/or/xor: #}}}}, but given {{{}}}",
            argument.quoted()
        )));
    }
    one(argument, Bit { operations })
}

fn operation(element: RawElement<'_>) -> Result<(Operation, Integer)> {
    let quoted = || crate::document::render::element(element.key(), element.value());
    let operation = match element.key() {
        "and" => Operation::And,
        "or" => Operation::Or,
        "xor" => Operation::Xor,
        other => {
            return Err(CommandError::bad_value(format!(
                "The $bit modifier only supports 'and', 'or', and 'xor', not '{other}' which is an \
                 unknown operator: {{{}}}",
                quoted()
            )));
        }
    };
    let Some(operand) = Integer::of(element.value()) else {
        return Err(CommandError::bad_value(format!(
            "The $bit modifier field must be an Integer(32/64 bit); a '{}' is not supported here: \
             {{{}}}",
            element.value().type_name(),
            quoted()
        )));
    };
    Ok((operation, operand))
}

impl Integer {
    fn of(value: RawValue<'_>) -> Option<Integer> {
        match value {
            RawValue::Int32(n) => Some(Integer::Narrow(n)),
            RawValue::Int64(n) => Some(Integer::Wide(n)),
            _ => None,
        }
    }

    fn wide(self) -> i64 {
        match self {
            Integer::Narrow(n) => i64::from(n),
            Integer::Wide(n) => n,
        }
    }

    fn apply(self, operation: Operation, operand: Integer) -> Integer {
        match (self, operand) {
            (Integer::Narrow(a), Integer::Narrow(b)) => Integer::Narrow(match operation {
                Operation::And => a & b,
                Operation::Or => a | b,
                Operation::Xor => a ^ b,
            }),
            _ => {
                let (a, b) = (self.wide(), operand.wide());
                Integer::Wide(match operation {
                    Operation::And => a & b,
                    Operation::Or => a | b,
                    Operation::Xor => a ^ b,
                })
            }
        }
    }

    fn as_raw(self) -> RawValue<'static> {
        match self {
            Integer::Narrow(n) => RawValue::Int32(n),
            Integer::Wide(n) => RawValue::Int64(n),
        }
    }
}

impl Bit {
    fn result(&self, start: Integer) -> TreeValue {
        let step = |value: Integer, (operation, operand): &(Operation, Integer)| {
            value.apply(*operation, *operand)
        };
        TreeValue::of(self.operations.iter().fold(start, step).as_raw())
    }
}

impl UpdateOperator for Bit {
    fn change(
        &self,
        current: &mut Tree<'_>,
        context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        let Some(start) = current.with_value(Integer::of) else {
            return Err(CommandError::bad_value(format!(
                "Cannot apply $bit to a value of non-integral type.{} has the field {} of \
                 non-integer type {}",
                context.document_id(),
                context.name(),
                current.type_name()
            )));
        };
        Ok(replace(current, &self.result(start)))
    }

    fn create(&self, _context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        Ok(Some(self.result(Integer::Narrow(0))))
    }
}

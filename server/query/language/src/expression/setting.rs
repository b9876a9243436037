//! Operator options such as a time unit, time zone, bin size or target type.

use super::node::{EvaluationScope, ExpressionNode};
use super::parser::Parser;
use super::value::present;
use quire_bson::{Bson, RawValue};
use quire_errors::{CommandError, Result};

/// Parses a non-null option value. The second argument is the operator name, for errors.
pub(crate) type ReadOperand<T> = fn(&Bson, &str) -> Result<T>;

/// An operator's option, such as a time zone. A constant option is validated once, at parse time.
#[derive(Debug)]
pub(crate) struct OperandSetting<T> {
    operator: &'static str,
    read: ReadOperand<T>,
    source: Source<T>,
}

#[derive(Debug)]
enum Source<T> {
    Fixed(Option<T>),
    Invalid(CommandError),
    Computed(ExpressionNode),
}

impl<T: Clone> OperandSetting<T> {
    pub(crate) fn parse(
        parser: &mut Parser<'_>,
        operator: &'static str,
        operand: RawValue<'_>,
        read: ReadOperand<T>,
    ) -> Result<OperandSetting<T>> {
        let node = parser.operand(operand)?;
        let read_once = node.as_constant().map(|value| {
            let value = present(value.clone());
            value.map(|value| read(&value, operator)).transpose()
        });
        let source = match read_once {
            None => Source::Computed(node),
            Some(Ok(fixed)) => Source::Fixed(fixed),
            Some(Err(error)) => {
                parser.reject_setting(error.clone());
                Source::Invalid(error)
            }
        };
        Ok(OperandSetting { operator, read, source })
    }

    pub(crate) fn fixed(operator: &'static str, value: T) -> OperandSetting<T> {
        let read = |_: &Bson, _: &str| {
            Err(CommandError::internal(
                "attempted to parse an expression option that already has a constant value",
            ))
        };
        OperandSetting { operator, read, source: Source::Fixed(Some(value)) }
    }

    pub(crate) fn parse_or(
        parser: &mut Parser<'_>,
        operator: &'static str,
        operand: Option<RawValue<'_>>,
        read: ReadOperand<T>,
        default: T,
    ) -> Result<OperandSetting<T>> {
        match operand {
            Some(operand) => OperandSetting::parse(parser, operator, operand, read),
            None => Ok(OperandSetting::fixed(operator, default)),
        }
    }

    pub(crate) fn is_constant(&self) -> bool {
        !matches!(self.source, Source::Computed(_))
    }

    /// Evaluates the option for a document. Returns `None` if it is null.
    pub(crate) fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Option<T>> {
        match &self.source {
            Source::Fixed(fixed) => Ok(fixed.clone()),
            Source::Invalid(error) => Err(error.clone()),
            Source::Computed(node) => {
                let value = present(node.evaluate(scope)?);
                value.map(|value| (self.read)(&value, self.operator)).transpose()
            }
        }
    }
}

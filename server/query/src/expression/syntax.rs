//! Operator signatures: how each operator takes its operands.

use super::node::{Binary, BinaryBy, ExpressionNode, Ternary, Unary, Variadic, VariadicBy};
use super::parser::Parser;
use quire_bson::RawValue;
use quire_errors::Result;

/// A custom parser for an operator's operands.
pub(crate) type ParseOperands =
    fn(&mut Parser<'_>, &'static str, RawValue<'_>) -> Result<ExpressionNode>;

/// An operator's signature. All variants except `Custom` are pure functions of the evaluated
/// operands.
pub(crate) enum Syntax {
    Unary(Unary),
    Binary(Binary),
    Ternary(Ternary),
    /// A minimum and maximum number of operands.
    Between(usize, usize, Variadic),
    Variadic(Variadic),
    /// Two operands, compared using the query's collation.
    BinaryBy(BinaryBy),
    /// A minimum and maximum number of operands, compared using the query's collation.
    BetweenBy(usize, usize, VariadicBy),
    VariadicBy(VariadicBy),
    Custom(ParseOperands),
}

/// An operator's name and signature.
pub(crate) type OperatorEntry = (&'static str, Syntax);

/// The table of one family of operators.
pub(crate) type Family = &'static [OperatorEntry];

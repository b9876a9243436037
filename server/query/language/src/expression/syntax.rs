//! Operator signatures: how each operator takes its operands.

use super::node::{
    Binary, BinaryBy, ExpressionNode, Function, Ternary, Unary, Variadic, VariadicBy,
};
use super::parser::Parser;
use quire_bson::RawValue;
use quire_errors::Result;
use std::ops::RangeInclusive;

/// Any number of operands.
pub(super) const ANY: RangeInclusive<usize> = 0..=usize::MAX;

pub(crate) type ParseOperands =
    fn(&mut Parser<'_>, &'static str, RawValue<'_>) -> Result<ExpressionNode>;

/// An operator's signature. Every operator except a `Custom` one is a pure function of its
/// evaluated operands.
pub(crate) enum Syntax {
    Unary(Unary),
    Binary(Binary),
    Ternary(Ternary),
    /// An operator whose operand count must lie between a minimum and a maximum.
    Between(usize, usize, Variadic),
    Variadic(Variadic),
    BinaryBy(BinaryBy),
    VariadicBy(VariadicBy),
    /// An operator that borrows its operands, of which it takes a number in the range.
    Function(RangeInclusive<usize>, Function),
    Custom(ParseOperands),
}

pub(crate) type OperatorEntry = (&'static str, Syntax);

pub(crate) type Family = &'static [OperatorEntry];

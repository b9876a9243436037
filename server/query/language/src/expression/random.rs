//! `$rand`, seeded per command so that re-evaluation gives the same numbers.

use super::node::{EvaluationScope, ExpressionNode, LazyOperator};
use super::parser::Parser;
use super::syntax::{Family, Syntax};
use super::value::Value;
use crate::RandomStream;
use quire_bson::{Bson, RawValue};
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[("$rand", Syntax::Custom(parse))];

#[derive(Debug)]
struct Rand(RandomStream);

impl LazyOperator for Rand {
    fn evaluate<'a>(&'a self, _: &mut EvaluationScope<'a>) -> Result<Value> {
        Ok(Some(Bson::Double(self.0.next_f64())))
    }
}

fn parse(
    parser: &mut Parser<'_>,
    _: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let empty = match operands {
        RawValue::Document(doc) | RawValue::Array(doc) => doc.is_empty(),
        _ => false,
    };
    if !empty {
        return Err(CommandError::location(3_040_501, "$rand does not currently accept arguments"));
    }
    parser.reads_all();
    Ok(ExpressionNode::operator(Rand(parser.constants.random_stream())))
}

//! `$and`, `$or`, `$not`.

use super::datum::Datum;
use super::node::{BorrowingOperator, EvaluationScope, ExpressionNode};
use super::syntax::{Family, Syntax};
use super::value::{boolean, is_true};
use quire_errors::Result;

pub(super) const TABLE: Family = &[
    ("$and", Syntax::Custom(|parser, _, operands| Ok(Junction::of(parser.list(operands)?, false)))),
    ("$or", Syntax::Custom(|parser, _, operands| Ok(Junction::of(parser.list(operands)?, true)))),
    ("$not", Syntax::Function(1..=1, |it| Ok(Datum::boolean(!it.all.iter().any(Datum::is_true))))),
];

/// Short-circuiting `$and` (stops at false) or `$or` (stops at true).
#[derive(Debug)]
struct Junction {
    operands: Vec<ExpressionNode>,
    decider: bool,
}

impl Junction {
    /// Folds the constant operands of `$and` or `$or`. A constant that decides the result replaces
    /// the whole expression, wherever it appears. Other constants are dropped.
    fn of(mut operands: Vec<ExpressionNode>, decider: bool) -> ExpressionNode {
        let truth = |node: &ExpressionNode| node.as_constant().map(|value| is_true(value.as_ref()));
        if operands.iter().any(|operand| truth(operand) == Some(decider)) {
            return ExpressionNode::Constant(boolean(decider));
        }
        operands.retain(|operand| !operand.is_constant());
        if operands.is_empty() {
            return ExpressionNode::Constant(boolean(!decider));
        }
        ExpressionNode::borrowing(Junction { operands, decider })
    }
}

impl BorrowingOperator for Junction {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>> {
        for operand in &self.operands {
            if operand.datum(scope)?.is_true() == self.decider {
                return Ok(Datum::boolean(self.decider));
            }
        }
        Ok(Datum::boolean(!self.decider))
    }
}

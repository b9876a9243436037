//! `$and`, `$or`, `$not`.

use super::node::{EvaluationScope, ExpressionNode, LazyOperator};
use super::syntax::{Family, Syntax};
use super::value::{Value, boolean, is_true};
use quire_errors::Result;

pub(super) const TABLE: Family = &[
    ("$and", Syntax::Custom(|parser, _, operands| Ok(Junction::of(parser.list(operands)?, false)))),
    ("$or", Syntax::Custom(|parser, _, operands| Ok(Junction::of(parser.list(operands)?, true)))),
    ("$not", Syntax::Unary(|value| Ok(boolean(!is_true(value.as_ref()))))),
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
        ExpressionNode::operator(Junction { operands, decider })
    }
}

impl LazyOperator for Junction {
    fn evaluate(&self, scope: &mut EvaluationScope<'_>) -> Result<Value> {
        for operand in &self.operands {
            if is_true(operand.evaluate(scope)?.as_ref()) == self.decider {
                return Ok(boolean(self.decider));
            }
        }
        Ok(boolean(!self.decider))
    }
}

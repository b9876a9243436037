//! Constant folding, and deferred reporting of its errors.

use super::Parser;
use crate::expression::node::{EvaluationScope, ExpressionNode};
use crate::expression::reads::ExpressionReads;
use crate::expression::syntax::ParseOperands;
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};

/// An operand that may never be evaluated, with the deferred errors from folding its constants.
pub(in crate::expression) struct Branch {
    node: ExpressionNode,
    failures: Vec<CommandError>,
}

impl Parser<'_> {
    /// Parses a complete expression. Also returns the fields that it reads.
    pub(in crate::expression) fn parse_root(
        mut self,
        value: RawValue<'_>,
    ) -> Result<(ExpressionNode, ExpressionReads)> {
        let node = self.operand(value)?;
        match self.failures.into_iter().next().filter(|_| !self.constants.defers_constant_errors) {
            Some(failure) => Err(failure),
            None => Ok((node, self.reads)),
        }
    }

    pub(in crate::expression) fn fail(&mut self, error: CommandError) {
        self.failures.push(match self.fold_context {
            Some(context) => error.context(context),
            None => error,
        });
    }

    pub(in crate::expression) fn branch(&mut self, value: RawValue<'_>) -> Result<Branch> {
        let before = self.failures.len();
        let node = self.operand(value)?;
        Ok(Branch { node, failures: self.failures.split_off(before) })
    }

    /// Marks a conditional branch as reachable, so that any errors from folding its constants are
    /// reported.
    pub(in crate::expression) fn keep(&mut self, branch: Branch) -> ExpressionNode {
        self.failures.extend(branch.failures);
        branch.node
    }

    /// Replaces a node whose operands are all constant with its value.
    pub(super) fn fold(&mut self, node: ExpressionNode) -> ExpressionNode {
        let constant = match &node {
            ExpressionNode::Object(fields) => fields.iter().all(|(_, node)| node.is_constant()),
            ExpressionNode::Array(items)
            | ExpressionNode::Variadic(_, items)
            | ExpressionNode::Function(_, _, items)
            | ExpressionNode::VariadicBy(_, _, items) => {
                items.iter().all(ExpressionNode::is_constant)
            }
            ExpressionNode::Unary(_, operand) => operand.is_constant(),
            ExpressionNode::Binary(_, operands) | ExpressionNode::BinaryBy(_, _, operands) => {
                operands.iter().all(ExpressionNode::is_constant)
            }
            ExpressionNode::Ternary(_, operands) => {
                operands.iter().all(ExpressionNode::is_constant)
            }
            ExpressionNode::Constant(_)
            | ExpressionNode::Field(_)
            | ExpressionNode::Variable(..)
            | ExpressionNode::EnvVariable(..)
            | ExpressionNode::Borrowing(_)
            | ExpressionNode::Operator(_) => false,
        };
        if constant { self.compute(node) } else { node }
    }

    /// Runs an operator's custom parser, keeping its option errors separate from the enclosing
    /// operator's.
    pub(super) fn parse_custom(
        &mut self,
        parse: ParseOperands,
        name: &'static str,
        operands: RawValue<'_>,
    ) -> Result<ExpressionNode> {
        let of_outer = std::mem::take(&mut self.setting_errors);
        let node = parse(self, name, operands);
        self.setting_errors = of_outer;
        node
    }

    /// Records an error in one of the current operator's constant options.
    pub(in crate::expression) fn reject_setting(&mut self, error: CommandError) {
        self.setting_errors.push(error);
    }

    /// Constant-folds an operator that has a dedicated parse function. `constant` is true if all
    /// its operands are constant.
    pub(in crate::expression) fn fold_operator(
        &mut self,
        node: ExpressionNode,
        constant: bool,
    ) -> ExpressionNode {
        let errors = std::mem::take(&mut self.setting_errors);
        if constant {
            return self.compute(node);
        }
        errors.into_iter().for_each(|error| self.fail(error));
        node
    }

    fn compute(&mut self, node: ExpressionNode) -> ExpressionNode {
        let value = node.evaluate(&mut EvaluationScope::of_constants());
        match value {
            Ok(value) => ExpressionNode::Constant(value),
            Err(error) => {
                self.fail(error);
                node
            }
        }
    }
}

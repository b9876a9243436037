//! Constant parts of an expression: computed once, and what fails in them.

use super::Parser;
use crate::expression::node::{EvaluationScope, ExpressionNode};
use crate::expression::reads::ExpressionReads;
use crate::expression::syntax::ParseOperands;
use crate::limits::working_memory::WorkingMemory;
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};

/// An operand that may turn out never to be evaluated, and what failed in its constant parts.
pub(in crate::expression) struct Branch {
    node: ExpressionNode,
    failures: Vec<CommandError>,
}

impl Parser<'_> {
    /// Parses a whole expression; gives also which fields it reads.
    pub(in crate::expression) fn whole(
        mut self,
        value: RawValue<'_>,
    ) -> Result<(ExpressionNode, ExpressionReads, WorkingMemory)> {
        let node = self.operand(value)?;
        match self.failures.into_iter().next().filter(|_| !self.constants.defers_constant_errors) {
            Some(failure) => Err(failure),
            None => Ok((node, self.reads, self.memory)),
        }
    }

    /// Notes that a constant part has no value.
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

    /// Takes a branch that may be evaluated: its failures count.
    pub(in crate::expression) fn keep(&mut self, branch: Branch) -> ExpressionNode {
        self.failures.extend(branch.failures);
        branch.node
    }

    /// Replaces a node whose operands are all constants by its value.
    pub(super) fn fold(&mut self, node: ExpressionNode) -> ExpressionNode {
        let constant = match &node {
            ExpressionNode::Object(fields) => fields.iter().all(|(_, node)| node.is_constant()),
            ExpressionNode::Array(items)
            | ExpressionNode::Variadic(_, items)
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
            | ExpressionNode::Given(..)
            | ExpressionNode::Operator(_) => false,
        };
        if constant { self.compute(node) } else { node }
    }

    /// Parses an operator of its own kind; the settings of the one around it are kept apart.
    pub(super) fn own(
        &mut self,
        parse: ParseOperands,
        name: &'static str,
        operands: RawValue<'_>,
    ) -> Result<ExpressionNode> {
        let of_outer = std::mem::take(&mut self.refused_settings);
        let node = parse(self, name, operands);
        self.refused_settings = of_outer;
        node
    }

    /// Notes that a constant setting of the operator at hand cannot be read.
    pub(in crate::expression) fn refuse_setting(&mut self, error: CommandError) {
        self.refused_settings.push(error);
    }

    /// Folds an operator of its own kind, which knows whether all it uses is constant.
    pub(in crate::expression) fn fold_operator(
        &mut self,
        node: ExpressionNode,
        constant: bool,
    ) -> ExpressionNode {
        let refused = std::mem::take(&mut self.refused_settings);
        if constant {
            return self.compute(node);
        }
        refused.into_iter().for_each(|error| self.fail(error));
        node
    }

    fn compute(&mut self, node: ExpressionNode) -> ExpressionNode {
        match node.evaluate(&mut EvaluationScope::of_constants()) {
            Ok(value) => ExpressionNode::Constant(value),
            Err(error) => {
                self.fail(error);
                node
            }
        }
    }
}

//! `$expr`, and the comparisons in it that an index can serve.
//!
//! Such a comparison has a field path on one side, and on the other an expression that has the same
//! value for every document. If that expression uses the variables of a `$lookup`, it is a
//! parameter: [`Filter::with_variables`] computes its value before each execution is planned.

use super::Filter;
use super::comparison::Op;
use super::node::FilterNode;
use super::operand::Operand;
use crate::Constants;
use crate::expression::{Env, Evaluated, Expression, Variables};
use quire_bson::{RawDoc, RawValue};
use quire_errors::Result;
use std::sync::Arc;

/// The maximum number of comparisons in one `$expr` that are used for index bounds.
const COMPARISONS_MAX: usize = 100;

/// Larger operands give no index bounds, because one variable can be copied into many comparisons.
const OPERAND_BYTES_MAX: usize = 4 << 10;

/// An expression whose value must be true.
#[derive(Clone, Debug)]
pub(crate) struct ExprNode {
    pub(crate) expression: Arc<Expression>,
    pub(crate) source: Operand,
    /// Comparisons that every matching document satisfies.
    pub(crate) comparisons: Vec<ExprComparison>,
    /// The branches of each `$or` that every matching document satisfies. They serve only for
    /// planning.
    pub(crate) unions: Vec<Vec<FilterNode>>,
    /// The variables from which the parameters were computed.
    variables: Option<Variables>,
}

/// A comparison of a field with a value that does not depend on the document.
#[derive(Clone, Debug)]
pub(crate) struct ExprComparison {
    pub(crate) path: Arc<str>,
    pub(crate) op: Op,
    /// `None` if the value is missing, an array, very large, or not yet known.
    pub(crate) operand: Option<Operand>,
    parameter: Option<Arc<Expression>>,
}

impl ExprNode {
    pub(super) fn parse(source: RawValue<'_>, constants: &Arc<Constants>) -> Result<ExprNode> {
        let mut node = ExprNode::without_comparisons(source, constants)?;
        let mut search = ComparisonSearch { constants, left: COMPARISONS_MAX, in_union: false };
        search.add(source, &mut node);
        Ok(node)
    }

    fn without_comparisons(source: RawValue<'_>, constants: &Arc<Constants>) -> Result<ExprNode> {
        Ok(ExprNode {
            expression: Arc::new(Expression::parse(source, constants)?),
            source: source.into(),
            comparisons: Vec::new(),
            unions: Vec::new(),
            variables: None,
        })
    }

    pub(super) fn matches(&self, env: &Env<'_>) -> Result<bool> {
        let mut env = *env;
        env.variables = self.variables.as_ref().unwrap_or(env.variables);
        self.expression.is_true_in(env)
    }
}

/// Finds the indexable comparisons in an expression that has already been parsed successfully.
struct ComparisonSearch<'c> {
    constants: &'c Arc<Constants>,
    /// The number of comparisons and `$or` branches that may still be examined.
    left: usize,
    /// Nested `$or`s are not searched, because each level parses its branches again.
    in_union: bool,
}

impl ComparisonSearch<'_> {
    fn add(&mut self, expression: RawValue<'_>, node: &mut ExprNode) {
        let Some(operator) = expression.as_document().and_then(|doc| doc.nth(0)) else { return };
        let RawValue::Array(operands) = operator.value() else { return };
        let ops = match operator.key() {
            "$and" => return operands.iter().for_each(|operand| self.add(operand.value(), node)),
            "$or" => return node.unions.extend(self.union(operands)),
            "$eq" => [Op::Eq, Op::Eq],
            "$gt" => [Op::Gt, Op::Lt],
            "$gte" => [Op::Gte, Op::Lte],
            "$lt" => [Op::Lt, Op::Gt],
            "$lte" => [Op::Lte, Op::Gte],
            _ => return,
        };
        node.comparisons.extend(self.comparison(ops, operands));
    }

    fn union(&mut self, branches: RawDoc<'_>) -> Option<Vec<FilterNode>> {
        if self.in_union || branches.is_empty() {
            return None;
        }
        self.in_union = true;
        let branches = branches.iter().map(|branch| {
            self.left = self.left.checked_sub(1)?;
            let mut node = ExprNode::without_comparisons(branch.value(), self.constants).ok()?;
            self.add(branch.value(), &mut node);
            (!node.comparisons.is_empty()).then(|| FilterNode::Expr(Box::new(node)))
        });
        let branches = branches.collect();
        self.in_union = false;
        branches
    }

    /// `op` applies if the field is the first operand, and `flipped` if it is the second.
    fn comparison(&mut self, [op, flipped]: [Op; 2], sides: RawDoc<'_>) -> Option<ExprComparison> {
        self.left = self.left.checked_sub(1)?;
        let (left, right) = (sides.nth(0)?.value(), sides.nth(1)?.value());
        let (path, op, value) = match self.path(left) {
            Some(path) => (path, op, right),
            None => (self.path(right)?, flipped, left),
        };
        let value = Expression::parse(value, self.constants).ok()?;
        if !value.is_same_for_all_documents() {
            return None;
        }
        let (operand, parameter) = match value.uses_variables() {
            true => (None, Some(Arc::new(value))),
            false => (Some(operand_of(&value, &Variables::default())?), None),
        };
        Some(ExprComparison { path: path.into(), op, operand, parameter })
    }

    fn path(&self, value: RawValue<'_>) -> Option<String> {
        value.as_str().filter(|text| text.starts_with('$'))?;
        let path = Expression::parse(value, self.constants).ok()?.as_field_path();
        path.filter(|path| !path.is_empty())
    }
}

/// Evaluates an operand. An error is left for the filter to report, if it reaches the comparison.
fn operand_of(value: &Expression, variables: &Variables) -> Option<Operand> {
    match value.look_up(Env::new(RawDoc::EMPTY, variables)).ok()? {
        Evaluated::Missing => None,
        value => value.with_raw(|value| {
            let is_indexable = value.as_array().is_none();
            is_indexable
                .then(|| Operand::from(value))
                .filter(|it| it.bytes().len() <= OPERAND_BYTES_MAX)
        }),
    }
}

impl Filter {
    /// Returns a copy of the filter in which the parameters of `$expr` comparisons have their
    /// values, or `None` if there are no parameters.
    pub(crate) fn with_variables(&self, variables: &Variables) -> Option<Filter> {
        if self.parameter_paths().is_empty() {
            return None;
        }
        let mut bound = self.clone();
        bind(bound.root_mut(), variables);
        Some(bound)
    }

    /// Returns the paths that `$expr` compares with a parameter.
    pub(crate) fn parameter_paths(&self) -> Vec<&str> {
        let mut paths = Vec::new();
        add_parameter_paths(self.root(), &mut paths);
        paths
    }
}

fn add_parameter_paths<'f>(node: &'f FilterNode, paths: &mut Vec<&'f str>) {
    match node {
        FilterNode::And(all) => all.others().iter().for_each(|it| add_parameter_paths(it, paths)),
        FilterNode::Or(branches) => branches.iter().for_each(|it| add_parameter_paths(it, paths)),
        FilterNode::Expr(expr) => {
            let parameters = expr.comparisons.iter().filter(|it| it.parameter.is_some());
            paths.extend(parameters.map(|it| &*it.path));
            expr.unions.iter().flatten().for_each(|it| add_parameter_paths(it, paths));
        }
        _ => {}
    }
}

fn bind(node: &mut FilterNode, variables: &Variables) {
    match node {
        FilterNode::And(all) => all.others_mut().iter_mut().for_each(|it| bind(it, variables)),
        FilterNode::Or(branches) => branches.iter_mut().for_each(|it| bind(it, variables)),
        FilterNode::Expr(expr) => {
            for comparison in &mut expr.comparisons {
                if let Some(parameter) = &comparison.parameter {
                    comparison.operand = operand_of(parameter, variables);
                }
            }
            expr.unions.iter_mut().flatten().for_each(|it| bind(it, variables));
            expr.variables = Some(variables.clone());
        }
        _ => {}
    }
}

//! The expression tree and its evaluation.

use super::environment::Env;
use super::field_path::ExpressionPath;
use super::memory;
use super::value::Value;
use crate::limits::interruption::checkpoint;
use quire_bson::{Bson, RawDoc};
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::sync::Arc;

/// The state of one evaluation: the environment and the expression's local variables.
#[derive(Debug)]
pub(crate) struct EvaluationScope<'a> {
    env: Env<'a>,
    slots: Vec<Value>,
    /// Total size of the intermediate values currently held.
    held_bytes: usize,
}

impl<'a> EvaluationScope<'a> {
    pub(crate) fn new(env: Env<'a>) -> EvaluationScope<'a> {
        EvaluationScope { env, slots: Vec::new(), held_bytes: 0 }
    }

    pub(crate) fn env(&self) -> Env<'a> {
        self.env
    }

    pub(crate) fn of_constants() -> EvaluationScope<'static> {
        EvaluationScope::new(Env::of(RawDoc::EMPTY))
    }

    pub(crate) fn with_variables(env: Env<'a>, variables: &[Value]) -> EvaluationScope<'a> {
        EvaluationScope { env, slots: variables.to_vec(), held_bytes: 0 }
    }

    /// Counts an intermediate value against the memory limit until the current operator finishes.
    /// This is called for each part of a composite value, so the memory and nesting limits are
    /// enforced before the whole value is built.
    pub(crate) fn hold(&mut self, value: &Value) -> Result<()> {
        let bytes = match value {
            Some(value) if memory::is_of_variable_size(value) => memory::measure(value)?,
            _ => return Ok(()),
        };
        self.held_bytes = self.held_bytes.saturating_add(bytes);
        memory::check(self.held_bytes, "the expression")
    }

    /// Evaluates `node` while counting `value` against the memory limit.
    pub(crate) fn holding(&mut self, value: &Value, node: &ExpressionNode) -> Result<Value> {
        self.hold(value)?;
        node.evaluate(self)
    }

    /// Evaluates `node` with additional local variables, given in the order in which the parser
    /// declared them.
    pub(crate) fn with<const N: usize>(
        &mut self,
        values: [Value; N],
        node: &ExpressionNode,
    ) -> Result<Value> {
        let depth = self.slots.len();
        self.slots.extend(values);
        let result = node.evaluate(self);
        self.slots.truncate(depth);
        result
    }

    pub(crate) fn with_all(&mut self, values: Vec<Value>, node: &ExpressionNode) -> Result<Value> {
        let depth = self.slots.len();
        self.slots.extend(values);
        let result = node.evaluate(self);
        self.slots.truncate(depth);
        result
    }
}

/// An operator that controls which of its operands are evaluated, and in which scope.
pub(crate) trait LazyOperator: std::fmt::Debug + Send + Sync {
    fn evaluate(&self, scope: &mut EvaluationScope<'_>) -> Result<Value>;
}

pub(crate) type Unary = fn(Value) -> Result<Value>;
pub(crate) type Binary = fn(Value, Value) -> Result<Value>;
pub(crate) type Ternary = fn(Value, Value, Value) -> Result<Value>;
pub(crate) type Variadic = fn(Vec<Value>) -> Result<Value>;
pub(crate) type BinaryBy = fn(&ValueOrder, Value, Value) -> Result<Value>;
pub(crate) type VariadicBy = fn(&ValueOrder, Vec<Value>) -> Result<Value>;

#[derive(Clone, Debug)]
pub(crate) enum ExpressionNode {
    Constant(Value),
    /// A path in the current document. An empty path is the document itself.
    Field(ExpressionPath),
    /// A path in a local variable (as from `$let`), identified by its index.
    Variable(usize, ExpressionPath),
    /// A path in a variable that is bound at execution time (as by `$lookup`), identified by its
    /// index.
    EnvVariable(usize, ExpressionPath),
    Object(Vec<(String, ExpressionNode)>),
    Array(Vec<ExpressionNode>),
    Unary(Unary, Box<ExpressionNode>),
    Binary(Binary, Box<[ExpressionNode; 2]>),
    Ternary(Ternary, Box<[ExpressionNode; 3]>),
    Variadic(Variadic, Vec<ExpressionNode>),
    BinaryBy(BinaryBy, ValueOrder, Box<[ExpressionNode; 2]>),
    VariadicBy(VariadicBy, ValueOrder, Vec<ExpressionNode>),
    Operator(Arc<dyn LazyOperator>),
}

impl ExpressionNode {
    pub(crate) fn operator(operator: impl LazyOperator + 'static) -> ExpressionNode {
        ExpressionNode::Operator(Arc::new(operator))
    }

    pub(crate) fn as_constant(&self) -> Option<&Value> {
        if let ExpressionNode::Constant(value) = self { Some(value) } else { None }
    }

    pub(crate) fn is_constant(&self) -> bool {
        self.as_constant().is_some()
    }

    pub(crate) fn evaluate(&self, scope: &mut EvaluationScope<'_>) -> Result<Value> {
        checkpoint()?;
        let held_before = scope.held_bytes;
        let value = self.compute(scope);
        scope.held_bytes = held_before;
        value
    }

    fn compute(&self, scope: &mut EvaluationScope<'_>) -> Result<Value> {
        match self {
            ExpressionNode::Constant(value) => Ok(value.clone()),
            ExpressionNode::Field(path) => path.found_in(scope.env),
            ExpressionNode::Variable(slot, path) => {
                let value = scope.slots.get(*slot).and_then(Option::as_ref);
                Ok(value.and_then(|value| path.in_value(value)))
            }
            ExpressionNode::EnvVariable(slot, path) => {
                Ok(scope.env.variable(*slot).and_then(|value| path.in_value(value)))
            }
            ExpressionNode::Object(fields) => evaluate_object(fields, scope),
            ExpressionNode::Array(items) => {
                let items = evaluate_all(items, scope)?;
                // Missing array elements become null.
                let items = items.into_iter().map(|item| item.unwrap_or(Bson::Null));
                Ok(Some(Bson::Array(items.collect())))
            }
            ExpressionNode::Unary(function, operand) => function(operand.evaluate(scope)?),
            ExpressionNode::Binary(function, operands) => {
                let [a, b] = &**operands;
                let a = a.evaluate(scope)?;
                let b = scope.holding(&a, b)?;
                function(a, b)
            }
            ExpressionNode::BinaryBy(function, order, operands) => {
                evaluate_by(*function, order, operands, scope)
            }
            ExpressionNode::VariadicBy(function, order, operands) => {
                evaluate_all_by(*function, order, operands, scope)
            }
            ExpressionNode::Ternary(function, operands) => {
                let [a, b, c] = &**operands;
                let a = a.evaluate(scope)?;
                let b = scope.holding(&a, b)?;
                let c = scope.holding(&b, c)?;
                function(a, b, c)
            }
            ExpressionNode::Variadic(function, operands) => {
                function(evaluate_all(operands, scope)?)
            }
            ExpressionNode::Operator(operator) => operator.evaluate(scope),
        }
    }
}

/// Evaluates a collation-aware binary operator. Separate from [`ExpressionNode::compute`] to keep
/// that recursive function's stack frame small.
fn evaluate_by(
    function: BinaryBy,
    order: &ValueOrder,
    [a, b]: &[ExpressionNode; 2],
    scope: &mut EvaluationScope<'_>,
) -> Result<Value> {
    let a = a.evaluate(scope)?;
    let b = scope.holding(&a, b)?;
    function(order, a, b)
}

fn evaluate_all_by(
    function: VariadicBy,
    order: &ValueOrder,
    operands: &[ExpressionNode],
    scope: &mut EvaluationScope<'_>,
) -> Result<Value> {
    function(order, evaluate_all(operands, scope)?)
}

/// Evaluates all operands, counting their values against the memory limit until the parent node
/// finishes.
pub(crate) fn evaluate_all(
    nodes: &[ExpressionNode],
    scope: &mut EvaluationScope<'_>,
) -> Result<Vec<Value>> {
    let mut values = Vec::with_capacity(nodes.len());
    for node in nodes {
        let value = node.evaluate(scope)?;
        scope.hold(&value)?;
        values.push(value);
    }
    Ok(values)
}

fn evaluate_object(
    fields: &[(String, ExpressionNode)],
    scope: &mut EvaluationScope<'_>,
) -> Result<Value> {
    let mut doc = quire_bson::Document::new();
    for (name, node) in fields {
        let value = node.evaluate(scope)?;
        scope.hold(&value)?;
        if let Some(value) = value {
            doc.insert(name.clone(), value);
        }
    }
    Ok(Some(Bson::Document(doc)))
}

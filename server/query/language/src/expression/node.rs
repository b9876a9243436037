//! The expression tree and its evaluation.
//!
//! Operators that navigate or build arrays and objects work on a [`Datum`], which borrows. The
//! others take and return an owned [`Value`]. A value is converted only where the two kinds meet.

use super::array_cache::ArrayCache;
use super::container::{ComputedArray, ComputedObject};
use super::datum::Datum;
use super::environment::Env;
use super::field_path::ExpressionPath;
use super::memory;
use super::value::Value;
use crate::limits::interruption::checkpoint;
use quire_bson::RawDoc;
use quire_collation::ValueOrder;
use quire_errors::Result;
use smallvec::SmallVec;
use std::sync::Arc;

/// The state of one evaluation: the environment and the expression's local variables.
#[derive(Debug)]
pub(crate) struct EvaluationScope<'a> {
    env: Env<'a>,
    slots: Vec<Datum<'a>>,
    /// Total size of the intermediate values currently held.
    held_bytes: usize,
    arrays: ArrayCache<'a>,
}

impl<'a> EvaluationScope<'a> {
    pub(crate) fn new(env: Env<'a>) -> EvaluationScope<'a> {
        EvaluationScope { env, slots: Vec::new(), held_bytes: 0, arrays: ArrayCache::default() }
    }

    pub(crate) fn env(&self) -> Env<'a> {
        self.env
    }

    pub(crate) fn of_constants() -> EvaluationScope<'a> {
        EvaluationScope::new(Env::of(RawDoc::EMPTY))
    }

    pub(crate) fn with_variables(env: Env<'a>, variables: &'a [Value]) -> EvaluationScope<'a> {
        let slots = variables.iter().map(|value| Datum::of(value.as_ref())).collect();
        EvaluationScope { env, slots, held_bytes: 0, arrays: ArrayCache::default() }
    }

    /// Counts an intermediate value against the memory limit until the current operator finishes.
    /// This is called for each part of a composite value, so the memory and nesting limits are
    /// enforced before the whole value is built.
    pub(crate) fn hold(&mut self, value: &Value) -> Result<()> {
        let bytes = match value {
            Some(value) if memory::is_of_variable_size(value) => memory::measure(value)?,
            _ => return Ok(()),
        };
        self.hold_bytes(bytes)
    }

    #[inline]
    pub(super) fn hold_bytes(&mut self, bytes: usize) -> Result<()> {
        self.held_bytes = self.held_bytes.saturating_add(bytes);
        memory::check(self.held_bytes, "the expression")
    }

    /// Evaluates `node` while counting `value` against the memory limit.
    pub(crate) fn holding(&mut self, value: &Value, node: &'a ExpressionNode) -> Result<Value> {
        self.hold(value)?;
        node.evaluate(self)
    }

    /// Evaluates `node` and counts its value against the memory limit until the current operator
    /// finishes.
    #[inline]
    pub(super) fn operand(&mut self, node: &'a ExpressionNode) -> Result<Datum<'a>> {
        let value = node.datum(self)?;
        self.hold_bytes(value.own_bytes())?;
        Ok(value)
    }

    /// Reverses [`EvaluationScope::hold_bytes`] for a value that is dropped early.
    #[inline]
    pub(super) fn release_bytes(&mut self, bytes: usize) {
        self.held_bytes = self.held_bytes.saturating_sub(bytes);
    }

    /// Evaluates `node` with additional local variables, given in the order in which the parser
    /// declared them.
    #[inline]
    pub(super) fn with(
        &mut self,
        values: impl IntoIterator<Item = Datum<'a>>,
        node: &'a ExpressionNode,
    ) -> Result<Datum<'a>> {
        let depth = self.slots.len();
        self.slots.extend(values);
        let result = node.datum(self);
        self.slots.truncate(depth);
        result
    }
}

/// An operator that controls which of its operands are evaluated, and in which scope.
pub(crate) trait LazyOperator: std::fmt::Debug + Send + Sync {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value>;
}

/// Like [`LazyOperator`], for an operator whose result may borrow from its operands.
pub(crate) trait BorrowingOperator: std::fmt::Debug + Send + Sync {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>>;
}

/// The evaluated operands of a [`Function`], and the collation.
#[derive(Clone, Copy)]
pub(crate) struct Operands<'s, 'a> {
    pub(super) all: &'s [Datum<'a>],
    pub(super) order: &'s ValueOrder,
    /// The first operand's entry in the [`ArrayCache`].
    listed: Option<&'s Datum<'a>>,
}

impl<'s, 'a> Operands<'s, 'a> {
    /// Like [`Operands::first`], for an operator that accesses its first operand by position.
    #[inline]
    pub(super) fn indexable<const N: usize>(self) -> [&'s Datum<'a>; N] {
        let mut operands = self.first::<N>();
        if let Some((array, listed)) = operands.first_mut().zip(self.listed) {
            *array = listed;
        }
        operands
    }

    /// Returns the first operands. Any that the operator was not given are missing.
    #[inline]
    pub(super) fn first<const N: usize>(self) -> [&'s Datum<'a>; N] {
        std::array::from_fn(|n| self.all.get(n).unwrap_or(&Datum::Missing))
    }
}

/// A pure function whose result may borrow from its operands.
pub(crate) type Function = for<'s, 'a> fn(Operands<'s, 'a>) -> Result<Datum<'a>>;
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
    Function(Function, ValueOrder, Vec<ExpressionNode>),
    Borrowing(Arc<dyn BorrowingOperator>),
}

impl ExpressionNode {
    pub(crate) fn operator(operator: impl LazyOperator + 'static) -> ExpressionNode {
        ExpressionNode::Operator(Arc::new(operator))
    }

    pub(super) fn borrowing(operator: impl BorrowingOperator + 'static) -> ExpressionNode {
        ExpressionNode::Borrowing(Arc::new(operator))
    }

    /// Returns whether the node computes an owned [`Value`] rather than a [`Datum`].
    pub(super) fn is_owning(&self) -> bool {
        use ExpressionNode::{Binary, BinaryBy, Operator, Ternary, Unary, Variadic, VariadicBy};
        matches!(
            self,
            Unary(..)
                | Binary(..)
                | Ternary(..)
                | Variadic(..)
                | BinaryBy(..)
                | VariadicBy(..)
                | Operator(_)
        )
    }

    pub(crate) fn as_constant(&self) -> Option<&Value> {
        if let ExpressionNode::Constant(value) = self { Some(value) } else { None }
    }

    pub(crate) fn is_constant(&self) -> bool {
        self.as_constant().is_some()
    }

    pub(crate) fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        checkpoint()?;
        let held_before = scope.held_bytes;
        let value = self.compute(scope);
        scope.held_bytes = held_before;
        value
    }

    /// Evaluates the node without copying what it can borrow.
    pub(super) fn datum<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>> {
        checkpoint()?;
        let held_before = scope.held_bytes;
        let value = match self {
            ExpressionNode::Constant(value) => return Ok(Datum::of(value.as_ref())),
            ExpressionNode::Field(path) => return path.found_in(scope.env),
            ExpressionNode::Variable(slot, path) => {
                return path.in_datum(scope.slots.get(*slot).unwrap_or(&Datum::Missing));
            }
            ExpressionNode::EnvVariable(slot, path) => {
                return path.in_datum(&Datum::of(scope.env.variable(*slot)));
            }
            ExpressionNode::Object(fields) => evaluate_object(fields, scope),
            ExpressionNode::Array(items) => evaluate_array(items, scope),
            ExpressionNode::Function(function, order, operands) => {
                call(*function, order, operands, scope)
            }
            ExpressionNode::Borrowing(operator) => operator.evaluate(scope),
            ExpressionNode::Unary(..)
            | ExpressionNode::Binary(..)
            | ExpressionNode::Ternary(..)
            | ExpressionNode::Variadic(..)
            | ExpressionNode::BinaryBy(..)
            | ExpressionNode::VariadicBy(..)
            | ExpressionNode::Operator(_) => self.compute(scope).and_then(Datum::from_value),
        };
        scope.held_bytes = held_before;
        value
    }

    fn compute<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        match self {
            ExpressionNode::Constant(value) => Ok(value.clone()),
            ExpressionNode::Field(_)
            | ExpressionNode::Variable(..)
            | ExpressionNode::EnvVariable(..)
            | ExpressionNode::Object(_)
            | ExpressionNode::Array(_)
            | ExpressionNode::Function(..)
            | ExpressionNode::Borrowing(_) => self.datum(scope)?.to_value(),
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
fn evaluate_by<'a>(
    function: BinaryBy,
    order: &ValueOrder,
    [a, b]: &'a [ExpressionNode; 2],
    scope: &mut EvaluationScope<'a>,
) -> Result<Value> {
    let a = a.evaluate(scope)?;
    let b = scope.holding(&a, b)?;
    function(order, a, b)
}

fn evaluate_all_by<'a>(
    function: VariadicBy,
    order: &ValueOrder,
    operands: &'a [ExpressionNode],
    scope: &mut EvaluationScope<'a>,
) -> Result<Value> {
    function(order, evaluate_all(operands, scope)?)
}

/// Evaluates all operands, counting their values against the memory limit until the parent node
/// finishes.
pub(crate) fn evaluate_all<'a>(
    nodes: &'a [ExpressionNode],
    scope: &mut EvaluationScope<'a>,
) -> Result<Vec<Value>> {
    let mut values = Vec::with_capacity(nodes.len());
    for node in nodes {
        let value = node.evaluate(scope)?;
        scope.hold(&value)?;
        values.push(value);
    }
    Ok(values)
}

#[inline(never)]
fn call<'a>(
    function: Function,
    order: &ValueOrder,
    operands: &'a [ExpressionNode],
    scope: &mut EvaluationScope<'a>,
) -> Result<Datum<'a>> {
    let mut all = SmallVec::<Datum<'a>, 4>::new();
    for operand in operands {
        all.push(scope.operand(operand)?);
    }
    // Every loop binds a variable.
    let first = all.first().filter(|_| !scope.slots.is_empty());
    let listed = first.and_then(|first| scope.arrays.listed(first));
    function(Operands { all: &all, order, listed: listed.as_ref() })
}

fn evaluate_array<'a>(
    items: &'a [ExpressionNode],
    scope: &mut EvaluationScope<'a>,
) -> Result<Datum<'a>> {
    let mut array = ComputedArray::with_capacity(items.len());
    for item in items {
        let bytes = array.push(item.datum(scope)?)?;
        scope.hold_bytes(bytes)?;
    }
    Ok(array.finish())
}

fn evaluate_object<'a>(
    fields: &'a [(String, ExpressionNode)],
    scope: &mut EvaluationScope<'a>,
) -> Result<Datum<'a>> {
    let mut object = ComputedObject::with_capacity(fields.len());
    for (name, node) in fields {
        let bytes = object.push(name.into(), node.datum(scope)?)?;
        scope.hold_bytes(bytes)?;
    }
    Ok(object.finish())
}

//! Expressions: values computed from a document.
//!
//! An expression is parsed once into a tree (variables become slots, constant parts are folded) and
//! evaluated many times, each time in an environment: a raw document and the values of variables that
//! were not known before ([`Env`]). Operators live in the tables of their families: a
//! table line names the operator and its function or its parser, so adding one touches one file.
//!
//! Evaluation is pure: the clock, the `let` variables and the random seed come from [`Constants`].
//! Recursion is bounded by [`parser::DEPTH_MAX`] when the tree is built.

pub mod accumulator;
mod arguments;
mod arithmetic;
mod array;
mod bitwise;
mod boolean;
mod comparison;
mod conditional;
mod convert;
mod current_date;
mod data_size;
mod date;
mod environment;
mod evaluated;
mod extended_json;
mod field_path;
mod hash;
mod hashed;
mod literal;
mod memory;
mod meta;
mod node;
mod numeric;
mod object;
mod object_id;
mod parser;
mod percentile;
mod power;
mod random;
mod reads;
mod rounding;
mod script;
mod set;
mod setting;
mod string;
mod summary;
mod syntax;
mod table;
mod timestamp;
mod trigonometry;
mod value;
pub(crate) mod value_key;
mod variables;

#[cfg(test)]
mod tests;

use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::limits::working_memory::WorkingMemory;
use node::{EvaluationScope, ExpressionNode};
use parser::Parser;
use quire_bson::{Bson, Number, RawDoc, RawElement, RawValue};
use quire_errors::{CommandError, Result};
use reads::ExpressionReads;
use std::sync::Arc;

pub(crate) use arithmetic::subtract;
pub(crate) use array::{count_of, n_and_input};
pub(crate) use date::TimeUnit;
pub(crate) use environment::FieldBeside;
pub use environment::{Env, Variables};
pub use evaluated::Evaluated;
pub use hashed::hashed_index_key;
pub use memory::collect_values;
pub(crate) use memory::size_of_value;
pub(crate) use object::merge_into;
pub(crate) use percentile::PercentileOperands as WrittenPercentile;
pub(crate) use script::scripts;
pub use table::operator_names;
pub use value::{Value, compare_values, is_true, show, type_name};
pub use variables::validate_for_write as check_variable_name;

/// What stands before an error that a constant part of a pipeline's expression gives.
const FOLD_FAILURE: &str = "Failed to optimize pipeline";

/// Names the stage whose specification is refused. What a constant part gives is no fault of the
/// specification's form and is told without the stage.
pub(crate) fn invalid_stage(name: &str, error: CommandError) -> CommandError {
    if error.message().starts_with(FOLD_FAILURE) {
        return error;
    }
    error.context(&format!("Invalid {name}"))
}

/// A parsed expression.
#[derive(Clone, Debug)]
pub struct Expression {
    node: ExpressionNode,
    reads: ExpressionReads,
    /// The charge for its constants.
    _memory: WorkingMemory,
}

impl Expression {
    pub fn parse(value: RawValue<'_>, constants: &Arc<Constants>) -> Result<Expression> {
        Expression::parse_with(value, constants, &[])
    }

    /// Parses an expression that its owner gives variables of his own: their values are handed to
    /// [`Expression::evaluate_with`] in the same order.
    pub(crate) fn parse_with(
        value: RawValue<'_>,
        constants: &Arc<Constants>,
        variables: &[String],
    ) -> Result<Expression> {
        Expression::parsed_by(Parser::new(table::find, constants, variables), value)
    }

    /// Parses an expression of a pipeline: what goes wrong in a constant part is told as a failed
    /// optimisation of the pipeline, in the words clients know.
    pub fn parse_in_pipeline(
        value: RawValue<'_>,
        constants: &Arc<Constants>,
    ) -> Result<Expression> {
        let mut parser = Parser::new(table::find, constants, &[]);
        parser.fold_context(FOLD_FAILURE);
        Expression::parsed_by(parser, value)
    }

    fn parsed_by(parser: Parser<'_>, value: RawValue<'_>) -> Result<Expression> {
        let (node, reads, memory) = parser.whole(value)?;
        Ok(Expression { node, reads, _memory: memory })
    }

    /// An expression that always gives `value`.
    pub fn constant(value: Bson) -> Expression {
        let node = ExpressionNode::Constant(Some(value));
        Expression { node, reads: ExpressionReads::NONE, _memory: WorkingMemory::default() }
    }

    /// The value; `None` is a missing one.
    pub fn evaluate(&self, env: Env<'_>) -> Result<Option<Bson>> {
        let value = self.node.evaluate(&mut EvaluationScope::new(env))?;
        // The result may be bound to a variable and nested again, so its depth is checked here.
        if let Some(nested @ (Bson::Array(_) | Bson::Document(_))) = &value
            && !matches!(self.node, ExpressionNode::Field(_) | ExpressionNode::Constant(_))
        {
            memory::measure(nested)?;
        }
        Ok(value)
    }

    /// [`Expression::evaluate`] for who may only look at the value.
    pub fn look_up<'d>(&'d self, env: Env<'d>) -> Result<Evaluated<'d>> {
        if let ExpressionNode::Field(path) = &self.node
            && let Some(value) = path.stored_in(env)
        {
            return Ok(Evaluated::Stored(value));
        }
        if let ExpressionNode::Constant(Some(value)) = &self.node
            && let Some(value) = RawValue::of_scalar(value)
        {
            return Ok(Evaluated::Stored(value));
        }
        self.evaluate(env).map(Evaluated::from)
    }

    /// The field whose value it gives, when it is nothing but one at the top of the document and that is there.
    #[inline]
    pub(crate) fn field_in<'d>(&self, env: Env<'d>) -> Option<RawElement<'d>> {
        if let ExpressionNode::Field(path) = &self.node { path.field_in(env) } else { None }
    }

    /// The number that it gives, when that is one at the top of the document, or the same for every document. Not
    /// all such numbers are found this way.
    #[inline]
    pub(crate) fn number_in(&self, env: Env<'_>) -> Option<Number> {
        match &self.node {
            ExpressionNode::Field(path) => path.field_in(env).and_then(Number::in_element),
            ExpressionNode::Constant(Some(value)) => Number::from_bson(value),
            _ => None,
        }
    }

    /// The value with the variables named to [`Expression::parse_with`].
    pub(crate) fn evaluate_with(&self, env: Env<'_>, own: &[Value]) -> Result<Option<Bson>> {
        self.node.evaluate(&mut EvaluationScope::with_variables(env, own))
    }

    /// The fields of the document that it looks at, besides those that its owner hands to it in variables.
    pub(crate) fn reads(&self) -> &FieldSet {
        &self.reads.fields
    }

    /// The fields that it looks at of documents in a field.
    pub(crate) fn reads_below(&self, field: &str) -> FieldSet {
        self.reads.below(field)
    }

    /// The value, when it is the same for every document.
    pub fn as_constant(&self) -> Option<&Option<Bson>> {
        if let ExpressionNode::Constant(value) = &self.node { Some(value) } else { None }
    }

    /// Of an object those fields, by their names, that are nothing but fields of the document, and their
    /// dotted paths.
    pub(crate) fn field_paths(&self) -> impl Iterator<Item = (&str, String)> {
        let fields = match &self.node {
            ExpressionNode::Object(fields) => fields.as_slice(),
            _ => &[],
        };
        fields.iter().filter_map(|(name, node)| match node {
            ExpressionNode::Field(path) => Some((name.as_str(), path.dotted())),
            _ => None,
        })
    }

    /// The dotted path, when the expression is nothing but a field of the document: `"$a.b"`.
    pub fn as_field_path(&self) -> Option<String> {
        if let ExpressionNode::Field(path) = &self.node { Some(path.dotted()) } else { None }
    }
}

/// Evaluates the `let` variables of a command, each of which may refer to earlier ones.
pub fn bind_command_variables(constants: &mut Arc<Constants>, variables: RawDoc<'_>) -> Result<()> {
    let (mut bytes, mut charged) = (0_usize, WorkingMemory::default());
    for variable in variables {
        variables::check_command_variable(variable.key(), variable.value())?;
        let env = Env::of(RawDoc::EMPTY);
        let value = Expression::parse(variable.value(), constants)?.evaluate(env)?;
        bytes = bytes.saturating_add(value.as_ref().map_or(Ok(0), memory::measure)?);
        memory::check(bytes, "let")?;
        charged.grow_to(bytes)?;
        Arc::make_mut(constants).variables.bind(variable.key(), value);
    }
    Ok(())
}

/// The integer that a value stands for, when it is a number without fraction that fits.
pub(crate) fn exact_integer(value: RawValue<'_>) -> Option<i64> {
    numeric::exact_i64(&value.to_bson())
}

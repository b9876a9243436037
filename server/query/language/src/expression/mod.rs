//! Aggregation expressions: parsing and evaluation.
//!
//! An expression is parsed once into a tree, with variables resolved to indexes and constants
//! folded. It is then evaluated against an [`Env`]: a raw document and the values of late-bound
//! variables. Each operator family has a table that maps names to functions or parsers.
//!
//! During evaluation, values borrow from the document (`datum`), and results are encoded directly.
//!
//! Evaluation is pure: the time, `let` variables and random seed come from [`Constants`]. The
//! parser limits tree depth, which bounds recursion.

pub mod accumulator;
mod arguments;
mod arithmetic;
mod array;
mod array_cache;
mod bitwise;
mod boolean;
mod comparison;
mod conditional;
mod container;
mod convert;
mod current_date;
mod data_size;
mod date;
mod datum;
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
use node::{EvaluationScope, ExpressionNode};
use parser::Parser;
use quire_bson::{Bson, DocBuilder, Number, RawDoc, RawElement, RawValue};
use quire_errors::{CommandError, Result};
use reads::ExpressionReads;
use std::sync::Arc;

pub(crate) use arithmetic::subtract;
pub(crate) use array::{count_of, n_and_input};
pub(crate) use date::TimeUnit;
pub(crate) use environment::FieldOverlay;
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

/// Prefix of an error raised while folding constants in a pipeline expression.
const FOLD_FAILURE: &str = "Failed to optimize pipeline";

/// Prefixes an error with the name of the invalid stage. Constant folding errors are left
/// unchanged, since the stage's syntax is not at fault.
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
}

impl Expression {
    pub fn parse(value: RawValue<'_>, constants: &Arc<Constants>) -> Result<Expression> {
        Expression::parse_with(value, constants, &[])
    }

    /// Parses an expression with additional variables, whose values are passed to
    /// [`Expression::evaluate_with`] in the same order.
    pub(crate) fn parse_with(
        value: RawValue<'_>,
        constants: &Arc<Constants>,
        variables: &[String],
    ) -> Result<Expression> {
        Expression::parsed_by(Parser::new(table::find, constants, variables), value)
    }

    /// Parses a pipeline expression. Constant folding errors get MongoDB's "Failed to optimize
    /// pipeline" prefix.
    pub fn parse_in_pipeline(
        value: RawValue<'_>,
        constants: &Arc<Constants>,
    ) -> Result<Expression> {
        let mut parser = Parser::new(table::find, constants, &[]);
        parser.fold_context(FOLD_FAILURE);
        Expression::parsed_by(parser, value)
    }

    fn parsed_by(parser: Parser<'_>, value: RawValue<'_>) -> Result<Expression> {
        let (node, reads) = parser.parse_root(value)?;
        Ok(Expression { node, reads })
    }

    pub fn constant(value: Bson) -> Expression {
        let node = ExpressionNode::Constant(Some(value));
        Expression { node, reads: ExpressionReads::NONE }
    }

    /// Evaluates the expression. `None` is a missing value.
    pub fn evaluate(&self, env: Env<'_>) -> Result<Option<Bson>> {
        let value = self.node.evaluate(&mut EvaluationScope::new(env))?;
        // Check the result's nesting depth, which can keep growing through variable bindings.
        if let Some(nested @ (Bson::Array(_) | Bson::Document(_))) = &value
            && !matches!(self.node, ExpressionNode::Field(_) | ExpressionNode::Constant(_))
        {
            memory::measure(nested)?;
        }
        Ok(value)
    }

    /// Like [`Expression::evaluate`], but borrows the value from the document or constant where
    /// possible.
    pub fn look_up<'d>(&'d self, env: Env<'d>) -> Result<Evaluated<'d>> {
        if let ExpressionNode::Field(path) = &self.node
            && let Some(value) = path.stored_in(env)
        {
            return Evaluated::of_stored(value);
        }
        match self.node.is_owning() {
            true => self.evaluate(env).map(Evaluated::from),
            false => Evaluated::of(self.node.datum(&mut EvaluationScope::new(env))?),
        }
    }

    /// Evaluates the expression and encodes the result as a field, unless it is missing.
    pub(crate) fn append_to(&self, name: &str, env: Env<'_>, out: &mut DocBuilder) -> Result<()> {
        if self.node.is_owning() {
            if let Some(value) = self.evaluate(env)? {
                out.append_bson(name, &value);
            }
            return Ok(());
        }
        let value = self.node.datum(&mut EvaluationScope::new(env))?;
        value.check_depth()?;
        value.append_to(name, out);
        Ok(())
    }

    /// Fast path: returns the field if the expression is a reference to an existing top-level
    /// field.
    #[inline]
    pub(crate) fn field_in<'d>(&self, env: Env<'d>) -> Option<RawElement<'d>> {
        if let ExpressionNode::Field(path) = &self.node { path.field_in(env) } else { None }
    }

    /// For an object expression, applies [`Expression::field_in`] to each of its fields.
    pub(crate) fn fields_in<'d>(
        &self,
        env: Env<'d>,
    ) -> Option<impl Iterator<Item = Option<RawElement<'d>>>> {
        let ExpressionNode::Object(fields) = &self.node else { return None };
        Some(fields.iter().map(move |(_, node)| match node {
            ExpressionNode::Field(path) => path.field_in(env),
            _ => None,
        }))
    }

    /// Fast path: returns the number if the expression is a numeric top-level field or constant.
    /// `None` means that the caller must evaluate it normally.
    #[inline]
    pub(crate) fn number_in(&self, env: Env<'_>) -> Option<Number> {
        match &self.node {
            ExpressionNode::Field(path) => path.field_in(env).and_then(Number::from_element),
            ExpressionNode::Constant(Some(value)) => Number::from_bson(value),
            _ => None,
        }
    }

    /// Evaluates the expression with values for the variables declared to
    /// [`Expression::parse_with`].
    pub(crate) fn evaluate_with(&self, env: Env<'_>, own: &[Value]) -> Result<Option<Bson>> {
        self.node.evaluate(&mut EvaluationScope::with_variables(env, own))
    }

    /// Returns the document fields that the expression reads. Fields read through a variable that
    /// the caller supplies are not included.
    pub(crate) fn reads(&self) -> &FieldSet {
        &self.reads.fields
    }

    /// Returns the subfields of `field` that the expression reads.
    pub(crate) fn reads_below(&self, field: &str) -> FieldSet {
        self.reads.below(field)
    }

    /// Returns whether the value depends only on constants and variables.
    pub(crate) fn is_same_for_all_documents(&self) -> bool {
        self.reads.fields == FieldSet::NONE && !self.reads.is_volatile
    }

    /// Returns whether the expression reads a variable that is bound at execution time.
    pub(crate) fn uses_variables(&self) -> bool {
        self.reads.uses_variables
    }

    /// Evaluates the expression as a condition.
    pub(crate) fn is_true_in(&self, env: Env<'_>) -> Result<bool> {
        Ok(self.node.datum(&mut EvaluationScope::new(env))?.is_true())
    }

    pub fn as_constant(&self) -> Option<&Option<Bson>> {
        if let ExpressionNode::Constant(value) = &self.node { Some(value) } else { None }
    }

    /// For an object expression, returns the name and dotted path of each field whose value is a
    /// plain field path.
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

    /// Returns the dotted path if the expression is a plain field path such as `"$a.b"`.
    pub fn as_field_path(&self) -> Option<String> {
        if let ExpressionNode::Field(path) = &self.node { Some(path.dotted()) } else { None }
    }
}

/// Evaluates the `let` variables of a command, each of which may refer to earlier ones.
pub fn bind_command_variables(constants: &mut Arc<Constants>, variables: RawDoc<'_>) -> Result<()> {
    let mut bytes = 0_usize;
    for variable in variables {
        variables::check_command_variable(variable.key(), variable.value())?;
        let env = Env::of(RawDoc::EMPTY);
        let value = Expression::parse(variable.value(), constants)?.evaluate(env)?;
        bytes = bytes.saturating_add(value.as_ref().map_or(Ok(0), memory::measure)?);
        memory::check(bytes, "let")?;
        Arc::make_mut(constants).variables.bind(variable.key(), value);
    }
    Ok(())
}

/// Returns the value as an integer, if it is a whole number that fits in an `i64`.
pub(crate) fn exact_integer(value: RawValue<'_>) -> Option<i64> {
    numeric::exact_i64(&value.to_bson())
}

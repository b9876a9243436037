//! The expression parser, which builds a tree from a BSON value.
//!
//! Implements the rules common to all operators: distinguishing operators from object literals,
//! operand counts, the depth limit, name resolution and constant folding.

mod folding;
mod names;

use super::field_path::validate_field_name;
use super::memory;
use super::node::ExpressionNode;
use super::reads::ExpressionReads;
use super::syntax::{OperatorEntry, Syntax};
use crate::Constants;
use crate::context::variable_scope::VariableScope;
use crate::context::vocabulary::Vocabulary;
use crate::document::name_map::NameMap;
use crate::limits::interruption::checkpoint;
use quire_bson::{Bson, Document, RawDoc, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

pub(super) use folding::Branch;

/// Maximum nesting depth of an expression, which bounds recursion in parsing and evaluation.
pub(crate) const DEPTH_MAX: usize = 200;

/// Looks up an operator by name, if it exists in the emulated version.
type FindOperator = fn(&str, Vocabulary) -> Option<&'static OperatorEntry>;

pub(crate) struct Parser<'c> {
    /// Passed in to avoid a dependency cycle: operators call the parser for their operands.
    find_operator: FindOperator,
    pub(super) constants: &'c Arc<Constants>,
    /// Maps each local variable in scope to its index.
    slots: VariableScope<usize>,
    /// The total size of the constants in the parsed expression. Constant folding and variable
    /// substitution can make it far larger than the request.
    constant_bytes: usize,
    depth: usize,
    reads: ExpressionReads,
    fold_context: Option<&'static str>,
    /// Errors from constant folding. They are reported after parsing, so that syntax errors take
    /// precedence, and are discarded for unreachable branches.
    failures: Vec<CommandError>,
    /// Errors in the current operator's constant options, such as a time zone. Ignored if the
    /// operator is constant-folded, which reports its own errors.
    setting_errors: Vec<CommandError>,
}

impl<'c> Parser<'c> {
    pub(super) fn new(
        find_operator: FindOperator,
        constants: &'c Arc<Constants>,
        variables: &[String],
    ) -> Parser<'c> {
        Parser {
            find_operator,
            constants,
            slots: VariableScope::default().with_slots(variables),
            constant_bytes: 0,
            depth: 0,
            reads: ExpressionReads::NONE,
            fold_context: None,
            failures: Vec::new(),
            setting_errors: Vec::new(),
        }
    }

    pub(super) fn fold_context(&mut self, context: &'static str) {
        self.fold_context = Some(context);
    }

    /// Marks the expression as depending on the whole document and its position in the pipeline,
    /// which prevents stage reordering.
    pub(super) fn reads_all(&mut self) {
        self.reads.add_all();
    }

    /// Marks the expression as one whose value may change between evaluations.
    pub(super) fn mark_volatile(&mut self) {
        self.reads.is_volatile = true;
    }

    pub(super) fn order(&self) -> ValueOrder {
        self.constants.order.clone()
    }

    pub(super) fn operand(&mut self, value: RawValue<'_>) -> Result<ExpressionNode> {
        checkpoint()?;
        if self.depth >= DEPTH_MAX {
            return Err(CommandError::new(
                Code::Overflow,
                format!("expression exceeds the maximum nesting depth of {DEPTH_MAX}"),
            ));
        }
        self.depth += 1;
        let bytes_before = self.constant_bytes;
        let node = match value {
            RawValue::String(text) if text.starts_with('$') => self.path(text),
            RawValue::Document(doc) => self.object(doc),
            RawValue::Array(items) => {
                let items: Result<_> = items.iter().map(|e| self.operand(e.value())).collect();
                items.map(|items| self.fold(ExpressionNode::Array(items)))
            }
            _ => Ok(ExpressionNode::Constant(Some(value.to_bson()))),
        };
        self.depth -= 1;
        if let Ok(ExpressionNode::Constant(Some(value))) = &node {
            self.charge_constant(bytes_before, value)?;
        }
        node
    }

    /// Counts a folded constant's memory instead of its operands'. `bytes_before` is the total size
    /// of constants before the operands were parsed.
    fn charge_constant(&mut self, bytes_before: usize, value: &Bson) -> Result<()> {
        self.constant_bytes = bytes_before.saturating_add(memory::measure(value)?);
        memory::check(self.constant_bytes, "the expression")
    }

    fn object(&mut self, doc: RawDoc<'_>) -> Result<ExpressionNode> {
        let Some(first) = doc.iter().next() else {
            return Ok(ExpressionNode::Constant(Some(Bson::Document(Document::new()))));
        };
        if !first.key().starts_with('$') {
            return self.object_literal(doc);
        }
        let count = doc.count();
        if count != 1 {
            return Err(CommandError::location(
                15983,
                format!(
                    "an expression specification must contain exactly one field, the name of the \
                     expression. Found {count} fields in {}, while parsing object {}",
                    show_document(doc),
                    show_document(doc),
                ),
            ));
        }
        self.operator(first.key(), first.value())
    }

    fn object_literal(&mut self, doc: RawDoc<'_>) -> Result<ExpressionNode> {
        let mut fields = NameMap::default();
        for element in doc {
            let name = element.key();
            validate_field_name(name)?;
            if fields.position(name.as_bytes()).is_some() {
                return Err(CommandError::location(
                    16406,
                    format!(
                        "duplicate field name specified in object literal: {}",
                        show_document(doc)
                    ),
                ));
            }
            fields.add(name, self.operand(element.value())?);
        }
        Ok(self.fold(ExpressionNode::Object(fields.into_entries())))
    }

    fn operator(&mut self, name: &str, operands: RawValue<'_>) -> Result<ExpressionNode> {
        let Some((name, syntax)) = (self.find_operator)(name, self.constants.vocabulary) else {
            return Err(unrecognized(name));
        };
        let node = match *syntax {
            Syntax::Unary(function) => {
                let [a] = self.exactly(name, operands)?;
                ExpressionNode::Unary(function, Box::new(a))
            }
            Syntax::Binary(function) => {
                ExpressionNode::Binary(function, Box::new(self.exactly(name, operands)?))
            }
            Syntax::Ternary(function) => {
                ExpressionNode::Ternary(function, Box::new(self.exactly(name, operands)?))
            }
            Syntax::Between(least, most, function) => {
                ExpressionNode::Variadic(function, self.between(name, operands, least, most)?)
            }
            Syntax::Variadic(function) => ExpressionNode::Variadic(function, self.list(operands)?),
            Syntax::BinaryBy(_) | Syntax::VariadicBy(_) | Syntax::Function(..) => {
                self.by_order(name, syntax, operands)?
            }
            Syntax::Custom(parse) => return self.parse_custom(parse, name, operands),
        };
        Ok(self.fold(node))
    }

    /// Parses a collation-aware operator. Split out to keep the stack frame of the recursive
    /// [`Parser::operator`] small.
    fn by_order(
        &mut self,
        name: &'static str,
        syntax: &Syntax,
        operands: RawValue<'_>,
    ) -> Result<ExpressionNode> {
        let order = self.constants.order.clone();
        Ok(match *syntax {
            Syntax::BinaryBy(function) => {
                ExpressionNode::BinaryBy(function, order, Box::new(self.exactly(name, operands)?))
            }
            Syntax::Function(ref count, function) => {
                let operands = self.between(name, operands, *count.start(), *count.end())?;
                ExpressionNode::Function(function, order, operands)
            }
            Syntax::VariadicBy(function) => {
                ExpressionNode::VariadicBy(function, order, self.list(operands)?)
            }
            _ => {
                return Err(CommandError::internal(
                    "the expression parser expected an operator that compares values using a collation",
                ));
            }
        })
    }

    /// Parses an operand list: the elements of an array, or a single value.
    pub(super) fn list(&mut self, operands: RawValue<'_>) -> Result<Vec<ExpressionNode>> {
        match operands {
            RawValue::Array(items) => items.iter().map(|e| self.operand(e.value())).collect(),
            one => Ok(vec![self.operand(one)?]),
        }
    }

    pub(super) fn exactly<const N: usize>(
        &mut self,
        name: &str,
        operands: RawValue<'_>,
    ) -> Result<[ExpressionNode; N]> {
        let list = self.list(operands)?;
        let given = list.len();
        list.try_into().map_err(|_| wrong_count(name, N, given))
    }

    pub(super) fn between(
        &mut self,
        name: &str,
        operands: RawValue<'_>,
        least: usize,
        most: usize,
    ) -> Result<Vec<ExpressionNode>> {
        let list = self.list(operands)?;
        let given = list.len();
        if (least..=most).contains(&given) {
            return Ok(list);
        }
        if least == most {
            return Err(wrong_count(name, least, given));
        }
        Err(CommandError::location(
            28667,
            format!(
                "Expression {name} takes at least {least} arguments, and at most {most}, but \
                 {given} were passed in."
            ),
        ))
    }

    pub(super) fn optional(
        &mut self,
        operand: Option<RawValue<'_>>,
    ) -> Result<Option<ExpressionNode>> {
        operand.map(|value| self.operand(value)).transpose()
    }

    pub(super) fn required(
        &mut self,
        operand: Option<RawValue<'_>>,
        missing: impl FnOnce() -> CommandError,
    ) -> Result<ExpressionNode> {
        self.operand(operand.ok_or_else(missing)?)
    }
}

fn wrong_count(name: &str, expected: usize, given: usize) -> CommandError {
    CommandError::location(
        16020,
        format!("Expression {name} takes exactly {expected} arguments. {given} were passed in."),
    )
}

fn unrecognized(name: &str) -> CommandError {
    CommandError::new(Code::InvalidPipelineOperator, format!("Unrecognized expression '{name}'"))
}

fn show_document(doc: RawDoc<'_>) -> String {
    super::show(Some(&Bson::Document(doc.to_document())))
}

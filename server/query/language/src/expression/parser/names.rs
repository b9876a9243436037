//! Name resolution for `$path`, `$$variable` and `$$variable.path`.
//!
//! Variables are looked up in this order: the expression's local variables, variables bound at
//! execution time (as by `$lookup`), then the command's constant variables.

use super::Parser;
use crate::expression::field_path::ExpressionPath;
use crate::expression::node::ExpressionNode;
use crate::expression::variables;
use quire_errors::{CommandError, Result};

impl Parser<'_> {
    /// Runs `parse` with additional variables in scope.
    pub(in crate::expression) fn with_variables<T>(
        &mut self,
        names: &[&str],
        parse: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let inner = self.slots.with_slots(names);
        let outer = std::mem::replace(&mut self.slots, inner);
        let parsed = parse(self);
        self.slots = outer;
        parsed
    }

    pub(super) fn path(&mut self, text: &str) -> Result<ExpressionNode> {
        let Some(variable) = text.strip_prefix("$$") else {
            let path = text.strip_prefix('$').unwrap_or(text);
            if path.is_empty() {
                return Err(CommandError::location(
                    16872,
                    "'$' by itself is not a valid FieldPath",
                ));
            }
            // `$a` means `$$CURRENT.a`.
            return self.current(ExpressionPath::parse(path)?);
        };
        let (name, path) = match variable.split_once('.') {
            // Parse the whole text, so that the error reports the trailing dot rather than an empty
            // path.
            Some((name, "")) => (name, ExpressionPath::parse(variable)?),
            Some((name, path)) => (name, ExpressionPath::parse(path)?),
            None => (variable, ExpressionPath::default()),
        };
        variables::validate_for_read(name)?;
        if let Some(slot) = self.slot(name) {
            return Ok(ExpressionNode::Variable(slot, path));
        }
        match name {
            "ROOT" => return Ok(self.field(path)),
            "CURRENT" => return self.current(path),
            "SEARCH_META" => {
                // The value is not known yet, so the expression must not be folded.
                self.reads_all();
                return crate::expression::meta::search_metadata(self.constants, path);
            }
            _ => {}
        }
        if let Some(slot) = self.constants.slot(name) {
            return Ok(self.env_variable(slot, path));
        }
        let value = variables::constant(name, self.constants)?;
        Ok(ExpressionNode::Constant(path.in_value(&value)?))
    }

    /// Resolves a path from `$$CURRENT`, which is the document unless it has been rebound.
    fn current(&mut self, path: ExpressionPath) -> Result<ExpressionNode> {
        if let Some(slot) = self.slot("CURRENT") {
            return Ok(ExpressionNode::Variable(slot, path));
        }
        if let Some(slot) = self.constants.slot("CURRENT") {
            return Ok(self.env_variable(slot, path));
        }
        Ok(match self.constants.variable("CURRENT") {
            Some(bound) => ExpressionNode::Constant(path.in_value(bound)?),
            None => self.field(path),
        })
    }

    /// Resolves a path in the document and records the field as read.
    fn field(&mut self, path: ExpressionPath) -> ExpressionNode {
        self.reads.add(&path);
        ExpressionNode::Field(path)
    }

    fn env_variable(&mut self, slot: usize, path: ExpressionPath) -> ExpressionNode {
        self.reads.uses_variables = true;
        ExpressionNode::EnvVariable(slot, path)
    }

    fn slot(&self, name: &str) -> Option<usize> {
        self.slots.get(name).copied()
    }
}

//! What `$path`, `$$variable` and `$$variable.path` mean.
//!
//! Owns the order in which a name is looked for: among the variables that the expression gives itself,
//! those that get their values when it is evaluated, and those of the command, which are constant.

use super::Parser;
use crate::expression::field_path::ExpressionPath;
use crate::expression::node::ExpressionNode;
use crate::expression::variables;
use quire_errors::{CommandError, Result};

impl Parser<'_> {
    /// Parses with more variables in scope.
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
            return Ok(self.current(ExpressionPath::parse(path)?));
        };
        let (name, path) = match variable.split_once('.') {
            // A point at the end is refused for what it is, not for the nothing behind it.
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
            "CURRENT" => return Ok(self.current(path)),
            _ => {}
        }
        if let Some(slot) = self.constants.slot(name) {
            return Ok(ExpressionNode::Given(slot, path));
        }
        let value = variables::constant(name, self.constants)?;
        Ok(ExpressionNode::Constant(value.and_then(|value| path.in_value(&value))))
    }

    /// A path from CURRENT: the document, unless an operator or the command has bound it anew.
    fn current(&mut self, path: ExpressionPath) -> ExpressionNode {
        if let Some(slot) = self.slot("CURRENT") {
            return ExpressionNode::Variable(slot, path);
        }
        if let Some(slot) = self.constants.slot("CURRENT") {
            return ExpressionNode::Given(slot, path);
        }
        match self.constants.variable("CURRENT") {
            Some(bound) => {
                ExpressionNode::Constant(bound.as_ref().and_then(|value| path.in_value(value)))
            }
            None => self.field(path),
        }
    }

    /// A path from the document, which is read from then on.
    fn field(&mut self, path: ExpressionPath) -> ExpressionNode {
        self.reads.add(&path);
        ExpressionNode::Field(path)
    }

    fn slot(&self, name: &str) -> Option<usize> {
        self.slots.get(name).copied()
    }
}

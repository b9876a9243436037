//! The `$rename` update operator.
//!
//! It expands to two operators: one sets the target from the pre-update document, and one removes
//! the source. Reading the old value is safe, because any other change to the source would be a
//! conflict.

use crate::document::field_path::array_index;
use crate::update::operator::{
    Argument, Blocked, OperatorChange, OperatorContext, ParsedOperator, UpdateOperator, replace,
};
use crate::update::tree::{Tree, TreeValue};
use quire_bson::{RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

#[derive(Debug)]
struct RenameTarget {
    source: String,
}

#[derive(Debug)]
struct RenameSource;

pub(super) fn parse(argument: &Argument<'_>) -> Result<ParsedOperator> {
    let reject = |message: String| Err(CommandError::bad_value(message));
    let source = argument.path;
    let RawValue::String(target) = argument.value() else {
        return reject(format!(
            "The 'to' field for $rename must be a string: {}",
            argument.quoted()
        ));
    };
    if target.contains('\0') {
        return Err(CommandError::location(
            9_867_600,
            "The 'to' field for $rename cannot contain an embedded null byte",
        ));
    }
    if is_dynamic(source) {
        return reject(format!("The source field for $rename may not be dynamic: {source}"));
    }
    if is_dynamic(target) {
        return reject(format!("The destination field for $rename may not be dynamic: {target}"));
    }
    if source == target {
        return reject(format!(
            "The source and target field for $rename must differ: {}",
            argument.quoted()
        ));
    }
    if is_below(source, target) || is_below(target, source) {
        return reject(format!(
            "The source and target field for $rename must not be on the same path: {}",
            argument.quoted()
        ));
    }
    let here = RenameTarget { source: source.to_owned() };
    Ok(vec![
        (target.to_owned(), Arc::new(here) as Arc<dyn UpdateOperator>),
        (source.to_owned(), Arc::new(RenameSource) as Arc<dyn UpdateOperator>),
    ])
}

fn is_dynamic(path: &str) -> bool {
    path.split('.').any(|part| part == "$" || (part.starts_with("$[") && part.ends_with(']')))
}

fn is_below(path: &str, above: &str) -> bool {
    path.strip_prefix(above).is_some_and(|rest| rest.starts_with('.'))
}

enum Found<'a> {
    Value(RawValue<'a>),
    Nothing,
    /// The path continues below a scalar. Holds the scalar's name, its value and the next path
    /// component.
    Blocked(&'a str, RawValue<'a>, &'a str),
}

/// Resolves a path. Also returns the name of the last array traversed.
fn follow<'a>(document: RawDoc<'a>, path: &'a str) -> (Found<'a>, Option<&'a str>) {
    let (mut name, mut value, mut array) = ("", RawValue::Document(document), None);
    for part in path.split('.') {
        if let RawValue::Array(_) = value {
            array = Some(name);
        }
        let next = match (value, array_index(part)) {
            (RawValue::Document(fields), _) => fields.get(part),
            (RawValue::Array(items), Some(at)) => items.nth(at).map(|item| item.value()),
            _ => return (Found::Blocked(name, value, part), array),
        };
        let Some(next) = next else { return (Found::Nothing, array) };
        (name, value) = (part, next);
    }
    (Found::Value(value), array)
}

fn in_array(which: &str, path: &str, array: &str, document: RawDoc<'_>) -> CommandError {
    let id = match document.get("_id") {
        Some(id) => crate::document::render::element("_id", id),
        None => "no id".to_owned(),
    };
    CommandError::bad_value(format!(
        "The {which} field cannot be an array element, '{path}' in doc with {id} has an array field \
         called '{array}'"
    ))
}

impl RenameTarget {
    fn value(&self, context: &OperatorContext<'_>) -> Option<TreeValue> {
        match follow(context.document, &self.source).0 {
            Found::Value(value) => Some(TreeValue::of(value)),
            Found::Nothing | Found::Blocked(..) => None,
        }
    }
}

impl UpdateOperator for RenameTarget {
    fn applies(&self, context: &OperatorContext<'_>) -> Result<bool> {
        match follow(context.document, &self.source) {
            (Found::Nothing, _) => return Ok(false),
            (Found::Value(_), Some(array)) => {
                return Err(in_array("source", &self.source, array, context.document));
            }
            (Found::Blocked(name, value, next), _) => {
                return Err(CommandError::new(
                    Code::PathNotViable,
                    format!(
                        "cannot use the part ({next}) of ({}) to traverse the element ({{{}}})",
                        self.source,
                        crate::document::render::element(name, value)
                    ),
                ));
            }
            (Found::Value(_), None) => {}
        }
        if !context.insert && (context.path == "_id" || context.path.starts_with("_id.")) {
            return Err(CommandError::new(
                Code::ImmutableField,
                format!(
                    "Performing an update on the path '{}' would modify the immutable field '_id'",
                    context.path
                ),
            ));
        }
        match follow(context.document, context.path).1 {
            Some(array) => Err(in_array("destination", context.path, array, context.document)),
            None => Ok(true),
        }
    }

    fn change(
        &self,
        current: &mut Tree<'_>,
        context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        Ok(self.value(context).map_or(OperatorChange::None, |value| replace(current, &value)))
    }

    fn create(&self, context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        Ok(self.value(context))
    }
}

impl UpdateOperator for RenameSource {
    fn change(
        &self,
        _current: &mut Tree<'_>,
        _context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        Ok(OperatorChange::Removed)
    }

    fn create(&self, _context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        Ok(None)
    }

    fn when_blocked(&self) -> Blocked {
        Blocked::Ignored
    }
}

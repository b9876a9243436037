//! `$function`: computes a value with server-side JavaScript.

use super::node::{EvaluationScope, ExpressionNode, LazyOperator};
use super::parser::Parser;
use super::syntax::{Family, Syntax};
use super::value::{Value, type_name};
use crate::Constants;
use crate::context::scripts::{HOW_TO_ENABLE, Script, Scripting, Scripts};
use quire_bson::{Bson, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(super) const TABLE: Family = &[("$function", Syntax::Custom(parse))];

#[derive(Debug)]
struct Call {
    script: Arc<dyn Script>,
    arguments: ExpressionNode,
}

impl LazyOperator for Call {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let arguments = self.arguments.evaluate(scope)?;
        scope.hold(&arguments)?;
        match &arguments {
            Some(Bson::Array(arguments)) => self.script.call(arguments).map(Some),
            other => Err(CommandError::location(
                31266,
                format!(
                    "The args field must be of type array, but was {}",
                    type_name(other.as_ref())
                ),
            )),
        }
    }
}

fn parse(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let RawValue::Document(fields) = operands else {
        return Err(CommandError::location(
            31260,
            format!("{name} requires an object as an argument, found: {}", operands.type_name()),
        ));
    };
    let scripts = scripts(name, parser.constants)?;
    let required = |field: &str, number: i32, message: &str| {
        fields.get(field).ok_or_else(|| CommandError::location(number, message))
    };
    let body = required("body", 31261, "The body function must be specified.")?;
    let (RawValue::String(body) | RawValue::Code(body)) = body else {
        return Err(CommandError::location(
            31262,
            "The body function must evaluate to type string or code",
        ));
    };
    let arguments = required("args", 31263, "The args field must be specified.")?;
    let arguments = parser.operand(arguments)?;
    let language = required("lang", 31418, "The lang field must be specified.")?;
    if language.as_str() != Some("js") {
        return Err(CommandError::location(
            31419,
            "Currently the only supported language specifier is 'js'.",
        ));
    }
    // Never constant-fold: a script may return a different value each time.
    parser.mark_volatile();
    Ok(ExpressionNode::operator(Call { script: scripts.compile(body)?, arguments }))
}

/// Returns the operation's JavaScript engine, or fails if scripts are disabled or not allowed here.
pub(crate) fn scripts(name: &str, constants: &Constants) -> Result<Arc<dyn Scripts>> {
    match &constants.scripting {
        Scripting::On(scripts) => Ok(scripts.clone()),
        Scripting::InCatalog => Err(CommandError::location(
            4_660_800,
            format!("{name} cannot be used inside a validator."),
        )),
        Scripting::Off => Err(CommandError::location(
            31264,
            format!(
                "Cannot run server-side javascript without the javascript engine enabled; \
                 {HOW_TO_ENABLE}"
            ),
        )),
    }
}

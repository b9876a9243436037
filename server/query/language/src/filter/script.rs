//! `$where`: filters documents with server-side JavaScript.
//!
//! Allowed only in client queries, on the top-level document. It is rejected in stored filters,
//! `$match` stages and `$elemMatch`.

use super::context::FilterContext;
use super::node::FilterNode;
use crate::context::scripts::{HOW_TO_ENABLE, Script, Scripting};
use quire_bson::{RawDoc, RawElement, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(crate) struct WhereClause {
    script: Arc<dyn Script>,
    source: Box<str>,
}

impl WhereClause {
    pub(super) fn matches(&self, doc: RawDoc<'_>) -> Result<bool> {
        self.script.is_truthy_for(doc)
    }

    pub(super) fn source(&self) -> &str {
        &self.source
    }
}

pub(super) fn parse(
    element: RawElement<'_>,
    context: &FilterContext<'_>,
) -> Result<Option<FilterNode>> {
    if !context.scripts_allowed {
        return Err(CommandError::bad_value("$where is not allowed in this context"));
    }
    if context.in_elem_match {
        return Err(CommandError::bad_value(
            "$where can only be applied to the top-level document",
        ));
    }
    let source = match element.value() {
        RawValue::String(source) | RawValue::Code(source) => source,
        RawValue::CodeWithScope { .. } => {
            return Err(CommandError::location(
                4_649_201,
                "$where no longer supports deprecated BSON type CodeWScope",
            ));
        }
        _ => return Err(CommandError::bad_value("$where got bad type")),
    };
    if source.is_empty() {
        return Err(CommandError::bad_value("code for $where cannot be empty"));
    }
    let Scripting::On(scripts) = &context.constants.scripting else {
        return Err(CommandError::location(
            6_108_304,
            format!("no globalScriptEngine in $where parsing; {HOW_TO_ENABLE}"),
        ));
    };
    let script = scripts.clone().compile(source)?;
    Ok(Some(FilterNode::Where(WhereClause { script, source: source.into() })))
}

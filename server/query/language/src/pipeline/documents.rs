//! The `$documents` source stage, which supplies literal documents.

use crate::Constants;
use crate::expression::{Env, Expression, Variables, type_name};
use quire_bson::{Bson, DocBuf, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub fn documents(
    options: RawValue<'_>,
    constants: &Arc<Constants>,
    variables: &Variables,
) -> Result<Vec<DocBuf>> {
    let expression = Expression::parse_in_pipeline(options, constants)?;
    let value = expression.evaluate(Env::new(RawDoc::EMPTY, variables))?;
    let Some(Bson::Array(items)) = value else {
        return Err(CommandError::location(
            5_858_203,
            format!(
                "an array is expected as the argument of $documents, found {}",
                type_name(value.as_ref())
            ),
        ));
    };
    let documents = items.iter().map(|item| match item {
        Bson::Document(doc) => Ok(DocBuf::from(doc)),
        other => Err(CommandError::location(
            40228,
            format!(
                "'$documents' must evaluate to an array of objects, but an element has type '{}'",
                type_name(Some(other))
            ),
        )),
    });
    documents.collect()
}

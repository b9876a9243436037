//! Table-driven expression tests. Each case has an expression, an input document, and the expected
//! value or error code.

mod array;
mod conversion;
mod core;
mod dates;
mod interruption;
mod numbers;
mod objects;
mod post_8_0;
mod strings;
mod variables;

use super::{Env, Expression, Value};
use crate::{Constants, Vocabulary};
use quire_bson::{Bson, DocBuf, Document, doc};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(super) fn constants() -> Arc<Constants> {
    constants_of(Vocabulary::V8_2)
}

fn constants_of(vocabulary: Vocabulary) -> Arc<Constants> {
    Arc::new(Constants {
        now_millis: 1_700_000_000_000,
        cluster_time: Some((7, 8)),
        variables: [("given", Some(Bson::Int32(42)))].into(),
        unbound: Default::default(),
        nesting: 0,
        inner_stages: 0,
        random: crate::RandomStream::new(1),
        vocabulary,
        scripting: crate::context::scripts::Scripting::Off,
        order: crate::ValueOrder::BYTES,
        ..Constants::default()
    })
}

pub(super) fn evaluate(expression: impl Into<Bson>, document: Document) -> Result<Value> {
    evaluate_as(Vocabulary::V8_2, expression, document)
}

fn evaluate_as(
    vocabulary: Vocabulary,
    expression: impl Into<Bson>,
    document: Document,
) -> Result<Value> {
    let holder = DocBuf::from(&doc! { "e": expression.into() });
    let expression = holder.as_raw().get("e").unwrap();
    let expression = Expression::parse(expression, &constants_of(vocabulary))?;
    expression.evaluate(Env::of(DocBuf::from(&document).as_raw()))
}

/// Asserts that each expression evaluates to its expected value on `document`. `Bson::MaxKey`
/// stands for a missing value.
#[track_caller]
pub(super) fn assert_values(document: Document, cases: impl IntoIterator<Item = (Bson, Bson)>) {
    for (expression, expected) in cases {
        let expected = Some(expected).filter(|value| *value != Bson::MaxKey);
        let value = evaluate(expression.clone(), document.clone());
        match value {
            Ok(value) => assert_eq!(value, expected, "{expression}"),
            Err(error) => panic!("{expression} failed: {error:?}"),
        }
    }
}

pub(super) const MISSING: Bson = Bson::MaxKey;

#[track_caller]
pub(super) fn assert_errors(
    document: Document,
    cases: impl IntoIterator<Item = (Bson, i32, &'static str)>,
) {
    for (expression, code, message) in cases {
        let error = failure(expression.clone(), document.clone());
        assert_eq!(error.code().number(), code, "{expression}: {error:?}");
        assert_eq!(error.message(), message, "{expression}");
    }
}

#[track_caller]
pub(super) fn failure(expression: Bson, document: Document) -> CommandError {
    match evaluate(expression.clone(), document) {
        Ok(value) => panic!("{expression} unexpectedly returned {value:?}"),
        Err(error) => error,
    }
}

fn date(millis: i64) -> Bson {
    Bson::DateTime(quire_bson::DateTime::from_millis(millis))
}

fn decimal(text: &str) -> Bson {
    Bson::Decimal128(text.parse().unwrap())
}

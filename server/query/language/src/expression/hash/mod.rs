//! `$hash` and `$hexHash`: digests of strings and binary data.

mod xxh64;

use super::arguments::named;
use super::node::{EvaluationScope, ExpressionNode, LazyOperator};
use super::parser::Parser;
use super::syntax::{Family, Syntax};
use super::value::{NULL, Value, present, show, text, type_name};
use md5::{Digest, Md5};
use quire_bson::{Binary, BinarySubtype, Bson, RawValue};
use quire_errors::{CommandError, Result};
use sha2::Sha256;

pub(super) const TABLE: Family = &[
    ("$hash", Syntax::Custom(|parser, name, operands| parse(parser, name, operands, as_binary))),
    ("$hexHash", Syntax::Custom(|parser, name, operands| parse(parser, name, operands, as_text))),
];

fn as_binary(digest: Vec<u8>) -> Value {
    Some(Bson::Binary(Binary { subtype: BinarySubtype::Generic, bytes: digest }))
}

fn as_text(digest: Vec<u8>) -> Value {
    text(digest.iter().map(|byte| format!("{byte:02X}")).collect::<String>())
}

#[derive(Debug)]
struct Hash {
    input: ExpressionNode,
    algorithm: ExpressionNode,
    show: fn(Vec<u8>) -> Value,
}

impl LazyOperator for Hash {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let Some(input) = present(self.input.evaluate(scope)?) else { return Ok(NULL) };
        let bytes = match &input {
            Bson::String(text) => text.as_bytes(),
            Bson::Binary(data) => data.bytes.as_slice(),
            other => {
                return Err(CommandError::location(
                    10_754_000,
                    format!(
                        "$hash requires that 'input' be a valid UTF-8 string or binData, found: {} \
                         with value {}",
                        type_name(Some(other)),
                        show(Some(other))
                    ),
                ));
            }
        };
        let algorithm = self.algorithm.evaluate(scope)?;
        digest(algorithm.as_ref(), bytes).map(self.show)
    }
}

fn digest(algorithm: Option<&Bson>, bytes: &[u8]) -> Result<Vec<u8>> {
    let Some(Bson::String(name)) = algorithm else {
        return Err(CommandError::location(
            10_754_001,
            format!(
                "$hash requires that 'algorithm' be a string, found: {} with value {}",
                type_name(algorithm),
                show(algorithm)
            ),
        ));
    };
    match name.as_str() {
        "md5" => Ok(Md5::digest(bytes).to_vec()),
        "sha256" => Ok(Sha256::digest(bytes).to_vec()),
        "xxh64" => Ok(xxh64::digest(bytes).to_be_bytes().to_vec()),
        other => Err(CommandError::location(
            10_754_002,
            format!(
                "Currently, the only supported algorithms for $hash are 'md5', 'sha256' and \
                 'xxh64', found: {other}"
            ),
        )),
    }
}

fn parse(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
    show: fn(Vec<u8>) -> Value,
) -> Result<ExpressionNode> {
    let [input, algorithm] = named(
        operands,
        ["input", "algorithm"],
        |found| {
            CommandError::failed_to_parse(format!(
                "{name} expects an object of named arguments but found: {found}"
            ))
        },
        |field| CommandError::failed_to_parse(format!("{name} found an unknown argument: {field}")),
    )?;
    let missing = |field: &'static str| {
        move || CommandError::failed_to_parse(format!("Missing '{field}' parameter to {name}"))
    };
    let input = parser.required(input, missing("input"))?;
    let algorithm = parser.required(algorithm, missing("algorithm"))?;
    Ok(ExpressionNode::operator(Hash { input, algorithm, show }))
}

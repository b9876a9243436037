//! Finding and replacing plain text: `$indexOfBytes`, `$indexOfCP`, `$replaceOne`, `$replaceAll`.

use super::check_length;
use crate::Vocabulary;
use crate::expression::arguments::named;
use crate::expression::array::index_operand;
use crate::expression::node::ExpressionNode;
use crate::expression::parser::Parser;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, int, is_nullish, show, text, type_name};
use memchr::memmem;
use quire_bson::{Bson, RawValue};
use quire_errors::{CommandError, Result};

pub(crate) const TABLE: Family = &[
    ("$indexOfBytes", Syntax::Between(2, 4, index_of_bytes)),
    ("$indexOfCP", Syntax::Between(2, 4, index_of_code_points)),
    (
        "$replaceAll",
        Syntax::Custom(|parser, name, operands| {
            parse_replace(parser, name, operands, |input, find, replacement| {
                replace([input, find, replacement], usize::MAX, "$replaceAll", NOT_A_STRING)
            })
        }),
    ),
    (
        "$replaceOne",
        Syntax::Custom(|parser, name, operands| {
            let newer: Replace = |input, find, replacement| {
                replace([input, find, replacement], 1, "$replaceOne", NOT_A_STRING_NEWER)
            };
            let older: Replace = |input, find, replacement| {
                replace([input, find, replacement], 1, "$replaceOne", NOT_A_STRING)
            };
            let is_newer = parser.constants.vocabulary >= Vocabulary::V8_1;
            let function = if is_newer { newer } else { older };
            parse_replace(parser, name, operands, function)
        }),
    ),
];

type Replace = fn(Value, Value, Value) -> Result<Value>;

/// Error codes for a non-string `input`, `find` and `replacement`.
const NOT_A_STRING: [i32; 3] = [51746, 51745, 51744];
/// The error codes that `$replaceOne` uses for non-string arguments since MongoDB 8.1.
const NOT_A_STRING_NEWER: [i32; 3] = [10_503_904, 10_503_901, 10_503_902];

struct Search {
    value: String,
    wanted: String,
    start: usize,
    end: Option<usize>,
}

fn read_search(operands: Vec<Value>, name: &str, not_string: i32) -> Result<Option<Search>> {
    let mut operands = operands.into_iter();
    let value = operands.next().flatten();
    if is_nullish(&value) {
        return Ok(None);
    }
    let string = |value: Value, number, which: &str| match value {
        Some(Bson::String(text)) => Ok(text),
        other => Err(CommandError::location(
            number,
            format!(
                "{name} requires a string as the {which} argument, found: {}",
                type_name(other.as_ref())
            ),
        )),
    };
    let value = string(value, not_string, "first")?;
    let wanted = string(operands.next().flatten(), not_string + 1, "second")?;
    let start = operands.next().map(|start| index_operand(&start, name, "starting")).transpose()?;
    let end = operands.next().map(|end| index_operand(&end, name, "ending")).transpose()?;
    Ok(Some(Search { value, wanted, start: start.unwrap_or(0), end }))
}

fn index_of_bytes(operands: Vec<Value>) -> Result<Value> {
    let Some(search) = read_search(operands, "$indexOfBytes", 40091)? else {
        return Ok(NULL);
    };
    let end = search.end.unwrap_or(usize::MAX).min(search.value.len());
    // Search bytes, because the bounds may fall inside a character.
    let window = search.value.as_bytes().get(search.start..end);
    let at = window.and_then(|window| memmem::find(window, search.wanted.as_bytes()));
    Ok(found(at, search.start))
}

fn index_of_code_points(operands: Vec<Value>) -> Result<Value> {
    let Some(search) = read_search(operands, "$indexOfCP", 40093)? else {
        return Ok(NULL);
    };
    let Search { value, wanted, start, end } = search;
    if value.is_empty() && wanted.is_empty() && start == 0 {
        return Ok(Some(Bson::Int32(0)));
    }
    // In `$indexOfCP`, only the start of the match must be within the bounds. The rest may extend
    // past `end`.
    let rest = value.char_indices().nth(start).and_then(|(byte, _)| value.get(byte..));
    let before = rest.and_then(|rest| rest.split_once(wanted.as_str())).map(|(before, _)| before);
    let at = before.map(|before| start + before.chars().count());
    let at = at.filter(|at| end.is_none_or(|end| *at < end));
    Ok(found(at, 0))
}

fn found(at: Option<usize>, start: usize) -> Value {
    at.map_or(Some(Bson::Int32(-1)), |at| int(start.saturating_add(at)))
}

fn parse_replace(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
    function: Replace,
) -> Result<ExpressionNode> {
    let [input, find, replacement] = named(
        operands,
        ["input", "find", "replacement"],
        |found| {
            CommandError::location(
                51751,
                format!("{name} requires an object as an argument, found: {found}"),
            )
        },
        |field| CommandError::location(51750, format!("{name} found an unknown argument: {field}")),
    )?;
    let missing = |number, field: &'static str| {
        move || CommandError::location(number, format!("{name} requires '{field}' to be specified"))
    };
    let input = parser.required(input, missing(51749, "input"))?;
    let find = parser.required(find, missing(51748, "find"))?;
    let replacement = parser.required(replacement, missing(51747, "replacement"))?;
    let operands = [input, find, replacement];
    let constant = operands.iter().all(ExpressionNode::is_constant);
    Ok(parser.fold_operator(ExpressionNode::Ternary(function, Box::new(operands)), constant))
}

fn replace(
    [input, find, replacement]: [Value; 3],
    count: usize,
    name: &str,
    codes: [i32; 3],
) -> Result<Value> {
    let [input_code, find_code, replacement_code] = codes;
    let operand = |value: Value, number, field: &str| match value {
        value if is_nullish(&value) => Ok(None),
        Some(Bson::String(text)) => Ok(Some(text)),
        other => Err(CommandError::location(
            number,
            format!("{name} requires that '{field}' be a string, found: {}", show(other.as_ref())),
        )),
    };
    let input = operand(input, input_code, "input")?;
    let find = operand(find, find_code, "find")?;
    let replacement = operand(replacement, replacement_code, "replacement")?;
    let (Some(input), Some(find), Some(replacement)) = (input, find, replacement) else {
        return Ok(NULL);
    };
    let times = input.matches(find.as_str()).take(count).count();
    check_length(times.saturating_mul(replacement.len()).saturating_add(input.len()))?;
    Ok(text(input.replacen(find.as_str(), &replacement, count)))
}

//! `$regexMatch`, `$regexFind`, `$regexFindAll`.

use crate::expression::arguments::named;
use crate::expression::memory;
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator};
use crate::expression::parser::Parser;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, boolean, int, present};
use crate::limits::interruption::checkpoint;
use crate::regex_pattern::RegexPattern;
use quire_bson::{Bson, Document, RawValue};
use quire_errors::{Code, CommandError, Result};
use std::ops::Range;

pub(crate) const TABLE: Family = &[
    (
        "$regexFind",
        Syntax::Custom(|parser, name, operands| parse(parser, name, operands, Wanted::First)),
    ),
    (
        "$regexFindAll",
        Syntax::Custom(|parser, name, operands| parse(parser, name, operands, Wanted::All)),
    ),
    (
        "$regexMatch",
        Syntax::Custom(|parser, name, operands| parse(parser, name, operands, Wanted::Whether)),
    ),
];

#[derive(Clone, Copy, Debug)]
enum Wanted {
    Whether,
    First,
    All,
}

#[derive(Debug)]
struct Find {
    name: &'static str,
    wanted: Wanted,
    input: ExpressionNode,
    regex: ExpressionNode,
    options: Option<ExpressionNode>,
    compiled: Option<RegexPattern>,
}

impl LazyOperator for Find {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let input = self.input.evaluate(scope)?;
        // Pattern errors take precedence over input errors.
        let pattern;
        let compiled = match &self.compiled {
            Some(compiled) => Some(compiled),
            None => {
                pattern = self.pattern(scope)?;
                pattern.as_ref()
            }
        };
        let input = match present(input) {
            None => None,
            Some(Bson::String(input)) => Some(input),
            Some(_) => {
                return Err(CommandError::location(
                    51104,
                    format!("{} needs 'input' to be of type string", self.name),
                ));
            }
        };
        let (Some(input), Some(pattern)) = (input, compiled) else {
            return Ok(match self.wanted {
                Wanted::Whether => boolean(false),
                Wanted::First => NULL,
                Wanted::All => Some(Bson::Array(Vec::new())),
            });
        };
        self.find(&input, pattern)
    }
}

impl Find {
    /// Evaluates and compiles `regex` and `options`. Returns `None` if the regex is null.
    fn pattern<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Option<RegexPattern>> {
        let name = self.name;
        let regex = self.regex.evaluate(scope)?;
        let options = match &self.options {
            Some(options) => options.evaluate(scope)?,
            None => None,
        };
        let (pattern, own_options) = match present(regex) {
            None => (None, String::new()),
            Some(Bson::String(pattern)) => (Some(pattern), String::new()),
            Some(Bson::RegularExpression(regex)) => {
                (Some(regex.pattern.as_str().to_owned()), regex.options.as_str().to_owned())
            }
            Some(_) => {
                return Err(CommandError::location(
                    51105,
                    format!("{name} needs 'regex' to be of type string or regex"),
                ));
            }
        };
        let options = match present(options) {
            None => None,
            Some(Bson::String(options)) => Some(options),
            Some(_) => {
                return Err(CommandError::location(
                    51106,
                    format!("{name} needs 'options' to be of type string"),
                ));
            }
        };
        if options.is_some() && !own_options.is_empty() {
            return Err(CommandError::location(
                51107,
                format!(
                    "{name}: found regex option(s) specified in both 'regex' and 'option' fields"
                ),
            ));
        }
        let options = options.unwrap_or(own_options);
        reject_nul(pattern.as_deref().unwrap_or_default(), &options, name)?;
        pattern.map(|pattern| compile(&pattern, &options, name)).transpose()
    }

    fn find(&self, input: &str, pattern: &RegexPattern) -> Result<Value> {
        match self.wanted {
            Wanted::Whether => Ok(boolean(pattern.is_match(input)?)),
            Wanted::First => match Hit::find(pattern, input, 0)? {
                Some(hit) => {
                    memory::check(hit.bytes(), self.name)?;
                    Ok(hit.describe(input, &mut CharacterCount::default()))
                }
                None => Ok(NULL),
            },
            Wanted::All => {
                let (mut all, mut bytes) = (Vec::new(), 0_usize);
                let (mut from, mut count) = (0, CharacterCount::default());
                while let Some(hit) = Hit::find(pattern, input, from)? {
                    checkpoint()?;
                    from = hit.next_start(input);
                    bytes = bytes.saturating_add(hit.bytes());
                    memory::check(bytes, self.name)?;
                    all.extend(hit.describe(input, &mut count));
                    // Do not search at the end of the input, not even for an empty match.
                    if from >= input.len() {
                        break;
                    }
                }
                Ok(Some(Bson::Array(all)))
            }
        }
    }
}

fn reject_nul(pattern: &str, options: &str, name: &str) -> Result<()> {
    let (number, what) = match (pattern.contains('\0'), options.contains('\0')) {
        (true, _) => (51109, "regular expression"),
        (false, true) => (51110, "regular expression options"),
        (false, false) => return Ok(()),
    };
    Err(CommandError::location(
        number,
        format!("{name}: {what} cannot contain an embedded null byte"),
    ))
}

/// Compiles a pattern, converting errors to the operator's codes and messages.
fn compile(pattern: &str, options: &str, name: &str) -> Result<RegexPattern> {
    RegexPattern::new(pattern, options).map_err(|error| match error.code() {
        Code::Location(51108) => {
            CommandError::location(51108, format!("{name}: {}", error.message()))
        }
        Code::Location(51091) | Code::BadValue => {
            CommandError::location(51111, format!("Invalid Regex in {name}: {}", error.message()))
        }
        _ => error,
    })
}

/// Converts ascending byte offsets to character offsets in one pass over the input.
#[derive(Default)]
struct CharacterCount {
    bytes: usize,
    characters: usize,
}

impl CharacterCount {
    fn advance(&mut self, input: &str, to: usize) -> usize {
        self.characters += input.get(self.bytes..to).map_or(0, |passed| passed.chars().count());
        self.bytes = to;
        self.characters
    }
}

/// The byte ranges of a match and its capture groups.
struct Hit {
    span: Range<usize>,
    groups: Vec<Option<Range<usize>>>,
}

impl Hit {
    fn find(pattern: &RegexPattern, input: &str, from: usize) -> Result<Option<Hit>> {
        let Some(captured) = pattern.captures_at(input, from)? else { return Ok(None) };
        let mut groups = captured.into_iter();
        let span = groups.next().flatten().unwrap_or(from..from);
        Ok(Some(Hit { span, groups: groups.collect() }))
    }

    /// Estimates the size of the result document, including a copy of each capture group.
    fn bytes(&self) -> usize {
        let text: usize = self.groups.iter().flatten().map(Range::len).sum();
        (8 + self.groups.len()) * size_of::<Bson>() + self.span.len() + text
    }

    fn describe(&self, input: &str, count: &mut CharacterCount) -> Value {
        let before = count.advance(input, self.span.start);
        let part = |range: &Range<usize>| {
            Bson::String(input.get(range.clone()).unwrap_or_default().to_owned())
        };
        let groups = self.groups.iter().map(|group| group.as_ref().map_or(Bson::Null, part));
        let mut found = Document::new();
        found.insert("match", part(&self.span));
        found.insert("idx", int(before).unwrap_or(Bson::Null));
        found.insert("captures", Bson::Array(groups.collect()));
        Some(Bson::Document(found))
    }

    /// Returns the offset for the next search: the end of the match, or one character later if it
    /// is empty.
    fn next_start(&self, input: &str) -> usize {
        let end = self.span.end;
        if !self.span.is_empty() {
            return end;
        }
        let width = input.get(end..).and_then(|rest| rest.chars().next());
        end + width.map_or(1, char::len_utf8)
    }
}

fn parse(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
    wanted: Wanted,
) -> Result<ExpressionNode> {
    let [input, regex, options] = named(
        operands,
        ["input", "regex", "options"],
        |found| {
            CommandError::location(
                51103,
                format!("{name} expects an object of named arguments but found: {found}"),
            )
        },
        |field| CommandError::location(31024, format!("{name} found an unknown argument: {field}")),
    )?;
    let missing = |number, field: &'static str| {
        move || CommandError::location(number, format!("{name} requires '{field}' parameter"))
    };
    let input = parser.required(input, missing(31022, "input"))?;
    let regex = parser.required(regex, missing(31023, "regex"))?;
    let options = parser.optional(options)?;
    let mut find = Find { name, wanted, input, regex, options, compiled: None };
    let fixed =
        find.regex.is_constant() && find.options.as_ref().is_none_or(ExpressionNode::is_constant);
    if fixed {
        match find.pattern(&mut EvaluationScope::of_constants()) {
            Ok(compiled) => find.compiled = compiled,
            Err(error) => parser.fail(error),
        }
    }
    let constant = fixed && find.input.is_constant();
    Ok(parser.fold_operator(ExpressionNode::operator(find), constant))
}

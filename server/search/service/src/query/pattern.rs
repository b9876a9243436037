//! Translates wildcards and Lucene's regular expressions into term automata.

use quire_analysis::options::invalid;
use quire_errors::{CommandError, Result};
use quire_inverted_index::TermPattern;
use quire_query::interruption::checkpoint;
use std::str::Chars;

const ANY: &str = "(?s:.)";
const ANYTHING: &str = "(?s:.*)";
const PATTERN_BYTES_MAX: usize = 16 * 1024;

pub(super) enum Pattern {
    /// A pattern without operators needs no automaton, so it can be of any length.
    Literal(String),
    Automaton(TermPattern),
}

fn error(problem: impl std::fmt::Display) -> CommandError {
    invalid(format!("invalid or too complex pattern: {problem}"))
}

fn escape(text: &str) -> String {
    text.chars().map(|it| format!("\\x{{{:x}}}", u32::from(it))).collect()
}

fn bounded(text: &str) -> Result<&str> {
    if text.len() > PATTERN_BYTES_MAX { Err(error("it is too long")) } else { Ok(text) }
}

fn compile(regex: &str) -> Result<Pattern> {
    bounded(regex)?;
    let compiled = TermPattern::regex(regex);
    checkpoint()?;
    compiled.map(Pattern::Automaton).map_err(error)
}

impl Pattern {
    /// `normalize` is applied to the literal parts.
    pub fn wildcard(source: &str, normalize: impl Fn(&str) -> String) -> Result<Pattern> {
        let (mut regex, mut literal, mut chars) = (String::new(), String::new(), source.chars());
        while let Some(next) = chars.next() {
            checkpoint()?;
            match next {
                '*' | '?' => {
                    regex += &escape(bounded(&normalize(&std::mem::take(&mut literal)))?);
                    bounded(&regex)?;
                    regex += if next == '*' { ANYTHING } else { ANY };
                }
                '\\' => literal.push(chars.next().unwrap_or('\\')),
                _ => literal.push(next),
            }
        }
        let literal = normalize(&literal);
        if regex.is_empty() {
            Ok(Pattern::Literal(literal))
        } else {
            compile(&(regex + &escape(bounded(&literal)?)))
        }
    }

    pub fn regex(source: &str) -> Result<Pattern> {
        if !source.contains(|it| ".?+*|{[()\"\\#@&<~".contains(it)) {
            return Ok(Pattern::Literal(source.to_owned()));
        }
        let (mut regex, mut chars) = (String::new(), source.chars());
        while let Some(next) = chars.next() {
            let has_operand = !regex.is_empty() && !regex.ends_with(['(', '|']);
            match next {
                '.' => regex += ANY,
                '@' => regex += ANYTHING,
                // Lucene has no lazy repetitions: `a+?` is an optional `a+`.
                '?' if has_operand => regex += "{0,1}",
                '*' | '+' if has_operand => regex.push(next),
                '(' | ')' | '|' => regex.push(next),
                '{' if has_operand => {
                    let counts = until(&mut chars, '}')?;

                    regex += &format!("{{{counts}}}");
                }
                '"' => regex += &format!("({})", escape(until(&mut chars, '"')?)),
                '[' => regex += &class(&mut chars)?,
                '<' => {
                    regex += &interval(until(&mut chars, '>')?).ok_or_else(|| {
                        error("an interval must be <n-m>, with at most 1000 numbers")
                    })?
                }
                '&' | '~' | '#' => {
                    return Err(invalid(format!(
                        "the regular expression operator {next} is not supported; escape it to match the character"
                    )));
                }
                _ => regex += &character(next, &mut chars)?,
            }
            bounded(&regex)?;
        }
        compile(&regex)
    }

    pub fn matches(&self, text: &str) -> bool {
        match self {
            Pattern::Literal(it) => it == text,
            Pattern::Automaton(it) => it.distance(text).is_some(),
        }
    }
}

fn until<'a>(chars: &mut Chars<'a>, end: char) -> Result<&'a str> {
    let (inside, rest) =
        chars.as_str().split_once(end).ok_or_else(|| error(format_args!("expected {end}")))?;
    *chars = rest.chars();
    Ok(inside)
}

fn character(first: char, chars: &mut Chars<'_>) -> Result<String> {
    if first != '\\' {
        return Ok(escape(&first.to_string()));
    }
    let escaped = chars.next().ok_or_else(|| error("it ends with a backslash"))?;
    let members = match escaped.to_ascii_lowercase() {
        'd' => "0-9",
        's' => r" \t\n\r",
        'w' => "0-9A-Za-z_",
        _ => return Ok(escape(&escaped.to_string())),
    };
    Ok(format!("[{}{members}]", if escaped.is_uppercase() { "^" } else { "" }))
}

fn class(chars: &mut Chars<'_>) -> Result<String> {
    let mut class = String::from("[");
    loop {
        match chars.next().ok_or_else(|| error("expected ]"))? {
            '^' if class == "[" => class.push('^'),
            ']' if !class.ends_with(['[', '^']) => return Ok(class + "]"),
            '-' if class.ends_with('}') => class.push('-'),
            other => class += &character(other, chars)?,
        }
    }
}

/// Bounds of equal width require that width; otherwise any leading zeros are allowed.
fn interval(text: &str) -> Option<String> {
    let (low, high) = text.split_once('-')?;
    let (width, zeros) = if low.len() == high.len() { (low.len().min(20), "") } else { (0, "0*") };
    let (low, high) =
        low.parse::<u32>().ok().zip(high.parse().ok()).filter(|it| it.0.abs_diff(it.1) < 1000)?;
    let numbers: Vec<_> =
        (low.min(high)..=low.max(high)).map(|it| format!("{it:0width$}")).collect();
    Some(format!("({zeros}({}))", numbers.join("|")))
}

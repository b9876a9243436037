//! A strict reader for the options of analysers, index definitions and queries.
//!
//! The rules are those of MongoDB's search process: null means absent, an unknown option is an
//! error, a decimal is not a number, and every error has code 8.

use quire_bson::{RawDoc, RawElement, RawValue, as_exact_i64};
use quire_errors::{Code, CommandError, Result};
use std::fmt::Display;
use std::ops::RangeInclusive;

pub const INT_MAX: u32 = i32::MAX as u32;
pub const LIST_LENGTH_MAX: usize = 1024;
const MESSAGE_CHARS_MAX: usize = 1000;

pub fn invalid(message: impl AsRef<str>) -> CommandError {
    CommandError::new(
        Code::UnknownError,
        message.as_ref().chars().take(MESSAGE_CHARS_MAX).collect::<String>(),
    )
}

pub(crate) fn unsupported(name: &str, category: &str) -> CommandError {
    invalid(format!("\"{name}\" is not a supported {category}"))
}

pub fn as_number(value: RawValue<'_>) -> Option<f64> {
    match value {
        RawValue::Double(it) => Some(it),
        RawValue::Int32(it) => Some(it.into()),
        RawValue::Int64(it) => Some(it as f64),
        _ => None,
    }
}

/// A row in the table of operators, field types, tokenizers or filters.
///
/// The parsers reject what their table does not list, so tests that are generated from the tables
/// cover every option.
#[derive(Clone, Copy, Debug)]
pub struct OptionNames {
    pub name: &'static str,
    pub options: &'static [&'static str],
}

impl OptionNames {
    pub const fn new(name: &'static str, options: &'static [&'static str]) -> OptionNames {
        OptionNames { name, options }
    }

    /// Returns the names of a table's rows.
    pub fn names(table: &[OptionNames]) -> Vec<&'static str> {
        table.iter().map(|row| row.name).collect()
    }
}

/// A value with the names that identify it in an error.
#[derive(Clone, Copy)]
pub struct OptionValue<'a> {
    parent: &'a str,
    pub name: &'a str,
    pub raw: RawValue<'a>,
}

impl<'a> OptionValue<'a> {
    pub fn root(name: &'a str, doc: RawDoc<'a>) -> OptionValue<'a> {
        OptionValue { parent: "", name, raw: RawValue::Document(doc) }
    }

    fn child(self, element: RawElement<'a>) -> OptionValue<'a> {
        OptionValue { parent: self.name, name: element.key(), raw: element.value() }
    }

    pub fn error(self, problem: impl Display) -> CommandError {
        let dot = if self.parent.is_empty() { "" } else { "." };
        invalid(format!("\"{}{dot}{}\" {problem}", self.parent, self.name))
    }

    pub fn ensure(self, condition: bool, problem: impl Display) -> Result<()> {
        if condition { Ok(()) } else { Err(self.error(problem)) }
    }

    pub fn expected(self, what: &str) -> CommandError {
        self.error(format_args!("must be {what}, not {}", self.raw.type_name()))
    }

    pub fn string(self) -> Result<&'a str> {
        self.raw.as_str().ok_or_else(|| self.expected("a string"))
    }

    pub fn nonempty_string(self) -> Result<&'a str> {
        self.ensure(self.raw.as_str() != Some(""), "cannot be empty")?;
        self.string()
    }

    pub fn boolean(self) -> Result<bool> {
        self.raw.as_bool().ok_or_else(|| self.expected("a boolean"))
    }

    pub fn number(self) -> Result<f64> {
        let number = as_number(self.raw).ok_or_else(|| self.expected("a number"))?;
        self.ensure(number.is_finite(), "must be finite").map(|()| number)
    }

    pub fn positive(self) -> Result<f64> {
        let number = self.number()?;
        self.ensure(number > 0.0, "must be positive").map(|()| number)
    }

    pub fn integer(self, range: RangeInclusive<u32>) -> Result<u32> {
        let number = as_number(self.raw)
            .and(as_exact_i64(self.raw))
            .ok_or_else(|| self.expected("an integer"))?;
        let within = u32::try_from(number).ok().filter(|it| range.contains(it));
        within.ok_or_else(|| {
            self.error(format_args!(
                "must be within bounds [{}..{}], not {number}",
                range.start(),
                range.end()
            ))
        })
    }

    pub fn choice(self, choices: &[&'static str]) -> Result<&'static str> {
        let text = self.string()?;
        let found = choices.iter().copied().find(|it| *it == text);
        found.ok_or_else(|| {
            self.error(format_args!("must be one of [{}], not \"{text}\"", choices.join(", ")))
        })
    }

    pub fn document(self) -> Result<RawDoc<'a>> {
        self.raw.as_document().ok_or_else(|| self.expected("a document"))
    }

    pub fn fields(self) -> Result<impl Iterator<Item = OptionValue<'a>>> {
        Ok(self.document()?.iter().map(move |it| self.child(it)))
    }

    pub fn array(self) -> Result<impl Iterator<Item = OptionValue<'a>>> {
        let array = self.raw.as_array().ok_or_else(|| self.expected("an array"))?;
        Ok(array.iter().map(move |it| OptionValue { raw: it.value(), ..self }))
    }

    /// Reads a single value or a nonempty array.
    pub fn list<T>(self, mut read: impl FnMut(OptionValue<'a>) -> Result<T>) -> Result<Vec<T>> {
        let RawValue::Array(array) = self.raw else { return Ok(vec![read(self)?]) };
        self.ensure(!array.is_empty(), "cannot be empty")?;
        self.ensure(
            array.count() <= LIST_LENGTH_MAX,
            format_args!("cannot have more than {LIST_LENGTH_MAX} elements"),
        )?;
        self.array()?.map(read).collect()
    }

    /// Returns a reader that ignores unknown options.
    pub fn lenient(self) -> Result<Options<'a>> {
        Ok(Options {
            value: self,
            doc: self.document()?,
            known: Vec::new(),
            listed: None,
            allows_unknown_nulls: false,
        })
    }

    /// Reads a document, and rejects the options that `read` did not ask for.
    pub fn options<T>(self, read: impl FnOnce(&mut Options<'a>) -> Result<T>) -> Result<T> {
        let mut options = self.lenient()?;
        let result = read(&mut options)?;
        options.reject_unknown().map(|()| result)
    }
}

/// Reads the options of a document, and records their names in order to detect unknown ones.
pub struct Options<'a> {
    pub value: OptionValue<'a>,
    doc: RawDoc<'a>,
    known: Vec<&'static str>,
    /// If set, no other options are accepted, apart from `type`.
    listed: Option<&'static [&'static str]>,
    /// Whether an unknown option is accepted if its value is null.
    pub(crate) allows_unknown_nulls: bool,
}

impl<'a> Options<'a> {
    /// Accepts only the options that `table` lists for `name`. Fails if it has no such row.
    pub fn restrict(&mut self, table: &[OptionNames], name: &str, category: &str) -> Result<()> {
        let row = table.iter().find(|row| row.name == name);
        self.listed = Some(row.ok_or_else(|| unsupported(name, category))?.options);
        Ok(())
    }

    pub fn get(&mut self, name: &'static str) -> Option<OptionValue<'a>> {
        self.known.push(name);
        self.doc
            .find(name)
            .map(|it| self.value.child(it))
            .filter(|it| !matches!(it.raw, RawValue::Null))
    }

    pub fn required(&mut self, name: &'static str) -> Result<OptionValue<'a>> {
        self.get(name).ok_or_else(|| self.missing(name))
    }

    /// Returns a required option for which null is a value.
    pub fn nullable(&mut self, name: &'static str) -> Result<OptionValue<'a>> {
        self.known.push(name);
        self.doc.find(name).map(|it| self.value.child(it)).ok_or_else(|| self.missing(name))
    }

    fn missing(&self, name: &str) -> CommandError {
        invalid(format!("\"{}.{name}\" is required", self.value.name))
    }

    pub fn optional<T>(
        &mut self,
        name: &'static str,
        read: impl FnOnce(OptionValue<'a>) -> Result<T>,
    ) -> Result<Option<T>> {
        self.get(name).map(read).transpose()
    }

    pub fn flag(&mut self, name: &'static str, default: bool) -> Result<bool> {
        self.get(name).map_or(Ok(default), OptionValue::boolean)
    }

    pub fn integer(
        &mut self,
        name: &'static str,
        range: RangeInclusive<u32>,
        default: u32,
    ) -> Result<u32> {
        self.get(name).map_or(Ok(default), |it| it.integer(range))
    }

    /// Reads one of `choices`, of which the first is the default.
    pub fn choice(&mut self, name: &'static str, choices: &[&'static str]) -> Result<&'static str> {
        self.get(name).map_or(Ok(choices[0]), |it| it.choice(choices))
    }

    pub fn at_most_one(&mut self, names: &[&'static str]) -> Result<Option<OptionValue<'a>>> {
        let mut present = names.iter().filter_map(|name| self.get(name));
        match (present.next(), present.next()) {
            (Some(first), Some(second)) => {
                Err(first.error(format_args!("cannot be combined with \"{}\"", second.name)))
            }
            (first, _) => Ok(first),
        }
    }

    /// Returns the only option among `names` that is present. Call it after reading the other
    /// options, so that an unsupported alternative is named.
    pub fn exactly_one(&mut self, names: &[&'static str]) -> Result<OptionValue<'a>> {
        if let Some(found) = self.at_most_one(names)? {
            return Ok(found);
        }
        self.reject_unknown()?;
        Err(self.value.error(format_args!("must contain one of [{}]", names.join(", "))))
    }

    fn reject_unknown(&self) -> Result<()> {
        for field in self.doc {
            let name = field.key();
            let is_ignored = self.allows_unknown_nulls && matches!(field.value(), RawValue::Null);
            let is_listed =
                name == "type" || self.listed.is_none_or(|listed| listed.contains(&name));
            self.value.ensure(
                is_ignored || (is_listed && self.known.contains(&name)),
                format_args!("has an unrecognized or unsupported field \"{name}\""),
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::OptionValue;
    use crate::definition::parse;
    use quire_bson::{Bson, DocBuf, doc};

    #[test]
    fn options_are_read_strictly() {
        let decimal = Bson::Decimal128("3".parse().unwrap());
        for (given, expected) in [
            (doc! {}, Ok(5)),
            (doc! {"n": null}, Ok(5)),
            (doc! {"n": 3.0}, Ok(3)),
            (doc! {"n": 3.5}, Err(r#""o.n" must be an integer, not double"#)),
            (doc! {"n": decimal}, Err(r#""o.n" must be an integer, not decimal"#)),
            (doc! {"n": 10}, Err(r#""o.n" must be within bounds [1..9], not 10"#)),
            (doc! {"m": null}, Err(r#""o" has an unrecognized or unsupported field "m""#)),
        ] {
            let given = DocBuf::from(&given);
            let root = OptionValue::root("o", given.as_raw());
            let read = root.options(|options| options.integer("n", 1..=9, 5));
            assert_eq!(read.as_ref().copied().map_err(|error| error.message()), expected);
        }
    }

    #[test]
    fn analyzers_accept_decimals_and_unknown_nulls() {
        let decimal = Bson::Decimal128("3".parse().unwrap());
        let tokenizer = doc! {"type": "standard", "maxTokenLength": decimal, "unknown": null};
        let definition = DocBuf::from(&doc! {"name": "a", "tokenizer": tokenizer});
        assert!(parse(definition.as_raw()).is_ok());
    }
}

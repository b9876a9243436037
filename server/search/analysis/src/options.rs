//! Strict reading of the documents in an analyser definition. Null counts as absent.

use quire_bson::{RawDoc, RawValue, as_exact_i64};
use quire_errors::{Code, CommandError, Result};
use std::ops::RangeInclusive;

pub(crate) fn error(message: String) -> CommandError {
    CommandError::new(Code::UnknownError, message)
}

pub(crate) struct AnalyzerOptions<'a> {
    document: Option<RawDoc<'a>>,
    /// Locates the document in error messages.
    pub context: String,
    known: Vec<&'static str>,
}

impl<'a> AnalyzerOptions<'a> {
    /// Runs `parse`, then rejects the fields that it did not read.
    pub fn read<T>(
        document: Option<RawDoc<'a>>,
        context: String,
        parse: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let mut options = AnalyzerOptions { document, context, known: Vec::new() };
        let parsed = parse(&mut options)?;
        for field in document.into_iter().flatten() {
            if !options.known.contains(&field.key()) && !matches!(field.value(), RawValue::Null) {
                return Err(options.invalid(field.key(), "is an unrecognized field"));
            }
        }
        Ok(parsed)
    }

    pub fn invalid(&self, name: &str, problem: &str) -> CommandError {
        error(format!("{}: \"{name}\" {problem}", self.context))
    }

    /// Reads a field, which is required unless it has a default.
    pub fn get<T>(
        &mut self,
        key: &'static str,
        default: Option<T>,
        expected: &str,
        convert: impl FnOnce(RawValue<'a>) -> Option<T>,
    ) -> Result<T> {
        self.known.push(key);
        match self.document.and_then(|document| document.get(key)) {
            None | Some(RawValue::Null) => default.ok_or_else(|| self.invalid(key, "is required")),
            Some(value) => {
                convert(value).ok_or_else(|| self.invalid(key, &format!("must be {expected}")))
            }
        }
    }

    pub fn string(&mut self, key: &'static str) -> Result<&'a str> {
        self.get(key, None, "a string", RawValue::as_str)
    }

    pub fn strings(
        &mut self,
        key: &'static str,
        default: Option<Vec<&'a str>>,
    ) -> Result<Vec<&'a str>> {
        self.get(key, default, "an array of strings", |value| {
            value.as_array()?.iter().map(|item| item.value().as_str()).collect()
        })
    }

    pub fn flag(&mut self, key: &'static str, default: bool) -> Result<bool> {
        self.get(key, Some(default), "a boolean", RawValue::as_bool)
    }

    pub fn integer(
        &mut self,
        key: &'static str,
        default: Option<usize>,
        range: RangeInclusive<usize>,
    ) -> Result<usize> {
        let expected = format!("an integer from {} to {}", range.start(), range.end());
        self.get(key, default, &expected, |value| {
            usize::try_from(as_exact_i64(value)?).ok().filter(|number| range.contains(number))
        })
    }

    pub fn choice<T: Copy>(
        &mut self,
        key: &'static str,
        default: Option<T>,
        choices: &[(&str, T)],
    ) -> Result<T> {
        let names: Vec<&str> = choices.iter().map(|choice| choice.0).collect();
        self.get(key, default, &format!("one of [{}]", names.join(", ")), |value| {
            choices.iter().find(|choice| value.as_str() == Some(choice.0)).map(|choice| choice.1)
        })
    }

    /// Parses a subdocument. An absent one is read as empty.
    pub fn nested<T>(
        &mut self,
        key: &'static str,
        parse: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let document =
            self.get(key, Some(None), "a document", |value| value.as_document().map(Some))?;
        Self::read(document, format!("{}, {key}", self.context), parse)
    }

    pub fn list<T>(
        &mut self,
        key: &'static str,
        max: usize,
        parse: fn(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let expected = format!("an array of at most {max} documents");
        let documents = self.get(key, Some(Vec::new()), &expected, |value| {
            let array = value.as_array().filter(|array| array.count() <= max)?;
            array.iter().map(|item| item.value().as_document()).collect()
        })?;
        let read = |(index, document)| {
            Self::read(Some(document), format!("{}, {key}[{index}]", self.context), parse)
        };
        documents.into_iter().enumerate().map(read).collect()
    }
}

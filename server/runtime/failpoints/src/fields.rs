//! Strict parsing of a fail point's `data`.
//!
//! Unknown fields and wrong types are rejected, because a silently misconfigured fault would make a
//! test meaningless.

use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use std::time::Duration;

/// The fields of a fail point's `data` that have not been consumed yet.
#[derive(Debug)]
pub struct PointFields<'a>(FieldReader<'a>);

impl<'a> PointFields<'a> {
    pub(crate) fn new(data: RawDoc<'a>) -> PointFields<'a> {
        let given = data.iter().filter(|element| !matches!(element.value(), RawValue::Null));
        PointFields(FieldReader::without_duplicate_check("data", given))
    }

    pub fn flag(&mut self, name: &str) -> Result<bool> {
        Ok(self.optional_flag(name)?.unwrap_or(false))
    }

    pub fn optional_flag(&mut self, name: &str) -> Result<Option<bool>> {
        self.0.optional_bool(name)
    }

    pub fn string(&mut self, name: &str) -> Result<Option<String>> {
        Ok(self.0.optional_str(name)?.map(str::to_owned))
    }

    pub fn strings(&mut self, name: &str) -> Result<Option<Vec<String>>> {
        self.0.optional(name, "array of strings", |value| {
            let items = value.as_array()?.iter();
            items.map(|item| item.value().as_str().map(str::to_owned)).collect()
        })
    }

    pub fn choice<T: Copy>(&mut self, name: &str, choices: &[(&str, T)]) -> Result<Option<T>> {
        let given = self.string(name)?;
        given.map(|given| meaning(name, &given, choices)).transpose()
    }

    pub fn required_choice<T: Copy>(&mut self, name: &str, choices: &[(&str, T)]) -> Result<T> {
        self.choice(name, choices)?.ok_or_else(|| {
            CommandError::bad_value(format!("this fail point's 'data' requires the field '{name}'"))
        })
    }

    /// Reads an array of strings, each of which must be one of the given choices.
    pub fn choices<T: Copy>(
        &mut self,
        name: &str,
        choices: &[(&str, T)],
    ) -> Result<Option<Vec<T>>> {
        let Some(given) = self.strings(name)? else { return Ok(None) };
        given.iter().map(|given| meaning(name, given, choices)).collect::<Result<_>>().map(Some)
    }

    pub fn millis(&mut self, name: &str) -> Result<Option<Duration>> {
        let Some(millis) = self.integer(name)? else { return Ok(None) };
        match u64::try_from(millis) {
            Ok(millis) => Ok(Some(Duration::from_millis(millis))),
            Err(_) => Err(CommandError::bad_value(format!("'{name}' must not be negative"))),
        }
    }

    pub fn document(&mut self, name: &str) -> Result<Option<RawDoc<'a>>> {
        self.0.optional_doc(name)
    }

    pub fn integer(&mut self, name: &str) -> Result<Option<i64>> {
        self.0.optional(name, "integer", |value| match value {
            RawValue::Int32(n) => Some(i64::from(n)),
            RawValue::Int64(n) => Some(n),
            RawValue::Double(x) if x.fract() == 0.0 => Some(x as i64),
            _ => None,
        })
    }

    pub(crate) fn finish(self) -> Result<()> {
        self.0.finish().map_err(|unknown| CommandError::bad_value(unknown.message()))
    }
}

fn meaning<T: Copy>(name: &str, given: &str, choices: &[(&str, T)]) -> Result<T> {
    let found = choices.iter().find(|(choice, _)| *choice == given);
    found.map(|(_, meaning)| *meaning).ok_or_else(|| {
        let known: Vec<&str> = choices.iter().map(|(choice, _)| *choice).collect();
        CommandError::bad_value(format!(
            "'{name}' of a fail point's 'data' must be one of {}, not '{given}'",
            known.join(", ")
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::PointFields;
    use quire_bson::{DocBuf, doc};

    #[test]
    fn wrong_type_is_rejected_and_null_ignored() {
        let data = DocBuf::from(&doc! {
            "flag": 1, "text": 1, "list": ["a", 1], "doc": [], "number": 0.5, "null": null,
        });
        let mut fields = PointFields::new(data.as_raw());
        assert!(fields.flag("flag").is_err() && fields.string("text").is_err());
        assert!(fields.strings("list").is_err() && fields.document("doc").is_err());
        assert!(fields.integer("number").is_err());
        assert_eq!(fields.string("null").unwrap(), None);
        assert!(fields.finish().is_ok());
    }

    #[test]
    fn unknown_field_is_rejected_by_name() {
        let data = DocBuf::from(&doc! { "erorCode": 1 });
        let refused = PointFields::new(data.as_raw()).finish().unwrap_err();
        assert!(refused.message().contains("'data.erorCode'"), "{refused}");
    }
}

//! Parsing of `find` requests.

use super::super::collation;
use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_query::ValueOrder;
use quire_request::arguments::{number, read_arguments};

#[derive(Clone, Debug)]
pub struct FindRequest<'a> {
    pub filter: RawDoc<'a>,
    pub projection: RawDoc<'a>,
    pub sort: RawDoc<'a>,
    pub hint: Option<RawValue<'a>>,
    pub skip: u64,
    /// `None` means no limit.
    pub limit: Option<u64>,
    pub batch_size: Option<u64>,
    pub single_batch: bool,
    pub min: Option<RawDoc<'a>>,
    pub max: Option<RawDoc<'a>>,
    pub return_key: bool,
    pub show_record_id: bool,
    pub tailable: bool,
    pub await_data: bool,
    pub no_cursor_timeout: bool,
    /// `readOnce`, a caching hint that has no effect in Quire.
    pub read_once: bool,
    pub allow_disk_use: Option<bool>,
    pub variables: Option<RawDoc<'a>>,
    pub collation: Option<ValueOrder>,
}

impl<'a> FindRequest<'a> {
    pub fn read(body: RawDoc<'a>) -> Result<FindRequest<'a>> {
        let mut arguments = read_arguments("FindCommandRequest", body)?;
        let request = FindRequest {
            filter: document(&mut arguments, "filter")?.unwrap_or(RawDoc::EMPTY),
            projection: document(&mut arguments, "projection")?.unwrap_or(RawDoc::EMPTY),
            sort: document(&mut arguments, "sort")?.unwrap_or(RawDoc::EMPTY),
            hint: arguments.take("hint"),
            skip: arguments.optional_count("skip")?.unwrap_or(0),
            limit: arguments.optional_count("limit")?.filter(|limit| *limit > 0),
            batch_size: arguments.optional_count("batchSize")?,
            single_batch: arguments.flag("singleBatch")?,
            min: present(document(&mut arguments, "min")?),
            max: present(document(&mut arguments, "max")?),
            return_key: arguments.flag("returnKey")?,
            show_record_id: arguments.flag("showRecordId")?,
            tailable: arguments.flag("tailable")?,
            await_data: arguments.flag("awaitData")?,
            no_cursor_timeout: arguments.flag("noCursorTimeout")?,
            read_once: arguments.flag("readOnce")?,
            allow_disk_use: arguments.optional_flag("allowDiskUse")?,
            variables: arguments.optional_doc("let")?,
            collation: collation::read(document(&mut arguments, "collation")?)?,
        };
        // Partial results apply only to sharded clusters.
        arguments.flag("allowPartialResults")?;
        arguments.flag("mirrored")?;
        arguments.flag("allowSpeculativeMajorityRead")?;
        arguments.ignore("oplogReplay");
        arguments.optional_i64("term")?;
        arguments.ignore("querySettings");
        arguments.finish()?;
        request.check()?;
        Ok(request)
    }

    fn check(&self) -> Result<()> {
        if let (Some(min), Some(max)) = (self.min, self.max)
            && !min.iter().map(|field| field.key()).eq(max.iter().map(|field| field.key()))
        {
            return Err(CommandError::location(
                51176,
                "min and max must have the same field names",
            ));
        }
        if has_wrong_natural(self.sort) {
            return Err(CommandError::bad_value(
                "$natural sort cannot be set to a value other than -1 or 1.",
            ));
        }
        if self.await_data && !self.tailable {
            return Err(CommandError::failed_to_parse(
                "Cannot set 'awaitData' without also setting 'tailable'",
            ));
        }
        let natural = self.sort.get("$natural");
        let forward = |value| quire_bson::compare(value, RawValue::Int32(1)).is_eq();
        if self.tailable && !self.sort.is_empty() && !natural.is_some_and(forward) {
            return Err(CommandError::bad_value(
                "cannot use tailable option with a sort other than {$natural: 1}",
            ));
        }
        if self.tailable && self.single_batch {
            return Err(CommandError::bad_value(
                "cannot use tailable option with the 'singleBatch' option",
            ));
        }
        Ok(())
    }
}

/// Returns whether the sort uses `$natural` in any form other than `{$natural: 1}` or `{$natural:
/// -1}`.
fn has_wrong_natural(sort: RawDoc<'_>) -> bool {
    sort.get("$natural").is_some_and(|direction| {
        sort.count() > 1 || number(direction).is_none_or(|direction| direction.abs() != 1.0)
    })
}

/// Parses an optional document argument of `find`. Other commands accept null, but `find` rejects
/// it, since an accidentally null filter would match everything.
fn document<'a>(arguments: &mut FieldReader<'a>, name: &str) -> Result<Option<RawDoc<'a>>> {
    match arguments.take(name) {
        None => Ok(None),
        Some(RawValue::Document(doc)) => Ok(Some(doc)),
        Some(other) => Err(arguments.wrong_type(name, other, "object")),
    }
}

fn present(doc: Option<RawDoc<'_>>) -> Option<RawDoc<'_>> {
    doc.filter(|doc| !doc.is_empty())
}

//! The `clusteredIndex` option of `create`.
//!
//! A clustered collection is stored in `_id` order, has no separate `_id` index and can expire
//! documents by `_id`.

use super::options::{CappedOptions, invalid};
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_request::arguments::number;

/// The name is decoded from the collection's options for each lookup of an index.
const NAME_BYTES_MAX: usize = 1024;

/// Parses `clusteredIndex` into its normalised form, and rejects it for capped collections and
/// views.
pub(super) fn read(
    arguments: &mut FieldReader<'_>,
    cap: &CappedOptions,
    is_view: bool,
) -> Result<Option<DocBuf>> {
    let Some(option) = arguments.take("clusteredIndex") else { return Ok(None) };
    let reject = |code, message: &str| Err(CommandError::location(code, message));
    if cap.size.is_some() {
        return reject(6_049_200, "'size' is not allowed on clustered collections");
    }
    if cap.max.is_some() {
        return reject(6_049_204, "'max' is not allowed on clustered collections");
    }
    if cap.capped {
        return reject(6_127_800, "Clustered collections cannot be capped");
    }
    if is_view {
        return reject(6_026_500, "The 'clusteredIndex' option is not supported with views");
    }
    match option {
        RawValue::Document(option) => describe(option).map(Some),
        RawValue::Boolean(false) => Ok(None),
        value if value.is_number() || value.as_bool().is_some() => reject(
            5_979_703,
            "'clusteredIndex: true' is only supported on time-series buckets collections",
        ),
        other => Err(arguments.wrong_type("clusteredIndex", other, "[bool, object]")),
    }
}

fn describe(option: RawDoc<'_>) -> Result<DocBuf> {
    let mut option = FieldReader::arguments("create.clusteredIndex", option)?;
    let key = option.doc("key")?;
    let unique = option.optional_flag("unique")?.ok_or_else(|| option.missing("unique"))?;
    let name = option.optional_str("name")?.unwrap_or("_id_");
    let version = option.optional_i64("v")?;
    option.finish()?;
    if name.len() > NAME_BYTES_MAX {
        return Err(invalid(format!(
            "The name of a clustered index must not exceed {NAME_BYTES_MAX} bytes"
        )));
    }

    let mut fields = key.iter();
    let on_id = matches!(
        (fields.next(), fields.next()),
        (Some(field), None) if field.key() == "_id" && number(field.value()) == Some(1.0)
    );
    if !on_id {
        return Err(CommandError::new(
            Code::InvalidIndexSpecificationOption,
            "The clusteredIndex option supports only the key pattern {_id: 1}",
        ));
    }
    let reject = |code, message: &str| Err(CommandError::location(code, message));
    if !unique {
        return reject(
            5_979_700,
            "The clusteredIndex option requires unique: true to be specified",
        );
    }
    if version.is_some_and(|v| v != 2) {
        return reject(5_979_704, "The clusteredIndex option requires v: 2");
    }
    if name.is_empty() {
        return Err(invalid("the name of a clustered index cannot be empty"));
    }
    let mut b = DocBuilder::new();
    b.append_i32("v", 2);
    b.append_doc("key", key);
    b.append_str("name", name);
    b.append_bool("unique", true);
    Ok(b.finish())
}

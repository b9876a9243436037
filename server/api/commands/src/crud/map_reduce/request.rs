//! Parsing of `mapReduce` requests.

use crate::crud::collation;
use quire_bson::{FieldReader, Number, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_query::ValueOrder;
use quire_request::arguments::read_arguments;

/// How results are combined with an existing output collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutputAction {
    Replace,
    Merge,
    Reduce,
}

/// The destination of the results (`out`).
pub(super) enum MapReduceTarget<'a> {
    Reply,
    Collection { database: Option<&'a str>, name: &'a str, action: OutputAction },
}

pub(super) struct MapReduceRequest<'a> {
    pub(super) map: &'a str,
    pub(super) reduce: &'a str,
    pub(super) finalize: Option<&'a str>,
    /// Global variables for the scripts.
    pub(super) scope: RawDoc<'a>,
    pub(super) query: RawDoc<'a>,
    pub(super) sort: RawDoc<'a>,
    pub(super) limit: u64,
    pub(super) target: MapReduceTarget<'a>,
    pub(super) collation: Option<ValueOrder>,
    pub(super) bypass_validation: bool,
}

impl<'a> MapReduceRequest<'a> {
    pub(super) fn read(body: RawDoc<'a>) -> Result<MapReduceRequest<'a>> {
        let mut arguments = read_arguments("mapReduce", body)?;
        let map = script(&mut arguments, "map")?.ok_or_else(|| arguments.missing("map"))?;
        let reduce =
            script(&mut arguments, "reduce")?.ok_or_else(|| arguments.missing("reduce"))?;
        let request = MapReduceRequest {
            map,
            reduce,
            finalize: script(&mut arguments, "finalize")?,
            scope: arguments.optional_doc("scope")?.unwrap_or(RawDoc::EMPTY),
            query: arguments.optional_doc("query")?.unwrap_or(RawDoc::EMPTY),
            sort: arguments.optional_doc("sort")?.unwrap_or(RawDoc::EMPTY),
            limit: arguments.optional_count("limit")?.unwrap_or(0),
            target: target(&mut arguments)?,
            collation: collation::take(&mut arguments)?,
            bypass_validation: arguments
                .optional_bool("bypassDocumentValidation")?
                .unwrap_or(false),
        };
        // Options of MongoDB's legacy map-reduce engine; accepted and ignored.
        arguments.optional_bool("jsMode")?;
        arguments.optional_bool("verbose")?;
        arguments.finish()?;
        Ok(request)
    }
}

/// Parses the source of a JavaScript function. Only `finalize` may be null.
fn script<'a>(arguments: &mut FieldReader<'a>, name: &str) -> Result<Option<&'a str>> {
    match arguments.take(name) {
        None => Ok(None),
        Some(RawValue::Null) if name == "finalize" => Ok(None),
        Some(RawValue::String(source) | RawValue::Code(source)) => Ok(Some(source)),
        Some(_) => reject(format!("'{name}' must be of string or code type")),
    }
}

fn reject<T>(message: impl Into<String>) -> Result<T> {
    Err(CommandError::bad_value(message))
}

fn target<'a>(arguments: &mut FieldReader<'a>) -> Result<MapReduceTarget<'a>> {
    let out = match arguments.take("out").ok_or_else(|| arguments.missing("out"))? {
        RawValue::String(name) => {
            let action = OutputAction::Replace;
            return Ok(MapReduceTarget::Collection { database: None, name, action });
        }
        RawValue::Document(out) => out,
        _ => return reject("'out' must be either a string or an object"),
    };
    if let Some(inline) = out.get("inline") {
        if out.count() > 1 {
            let message = "'inline' must be specified alone";
            return Err(CommandError::invalid_options(message));
        }
        return match Number::from_raw(inline).is_some_and(|it| it.compare(Number::Int32(1)).is_eq())
        {
            true => Ok(MapReduceTarget::Reply),
            false => reject("'inline' takes only numeric '1'"),
        };
    }
    let actions = [
        ("replace", OutputAction::Replace),
        ("merge", OutputAction::Merge),
        ("reduce", OutputAction::Reduce),
    ];
    let chosen = actions.into_iter().find_map(|(field, it)| Some((field, out.get(field)?, it)));
    let Some((field, collection, action)) = chosen else {
        return reject("'out' requires 'replace', 'merge' or 'reduce'");
    };
    let Some(name) = collection.as_str() else {
        return reject(format!("'out.{field}' must be a collection name"));
    };
    let database = match out.get("db") {
        None => None,
        Some(RawValue::String("admin" | "config" | "local")) => {
            let message = "cannot target internal database as output";
            return Err(CommandError::new(Code::CommandNotSupported, message));
        }
        Some(RawValue::String(database)) => Some(database),
        Some(_) => return reject("db field value must be string"),
    };
    for option in out.iter().filter(|option| ![field, "db"].contains(&option.key())) {
        match (option.key(), option.value()) {
            // `sharded` and `nonAtomic` concern MongoDB's sharding and locking, and have no effect
            // in Quire.
            ("sharded" | "nonAtomic", RawValue::Boolean(true)) => {}
            (name @ ("sharded" | "nonAtomic"), _) => {
                return reject(format!("{name} field value must be true"));
            }
            _ => {
                return reject(
                    "'out' accepts only one of 'replace', 'merge' or 'reduce', plus 'db', 'sharded' \
                 and 'nonAtomic'",
                );
            }
        }
    }
    Ok(MapReduceTarget::Collection { database, name, action })
}

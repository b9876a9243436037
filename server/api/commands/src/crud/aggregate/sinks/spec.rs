//! Parsing of `$merge` options.

use super::match_fields::MatchFields;
use super::{SinkContext, reject_special_namespace, target};
use quire_bson::{DocBuf, FieldReader, RawDoc, RawValue, fields};
use quire_documents::Namespace;
use quire_errors::{Code, CommandError, Result};
use quire_query::expression::{Expression, check_variable_name};

pub(super) const STAGE: &str = "$merge";

/// The variable (`$$new`) that holds the pipeline's output document.
const NEW: &str = "new";

#[derive(Debug, PartialEq)]
pub(super) enum WhenMatched {
    Replace,
    KeepExisting,
    Merge,
    Fail,
    /// The `whenMatched` pipeline's array of stages, wrapped in a document.
    Pipeline(DocBuf),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WhenNotMatched {
    Insert,
    Discard,
    Fail,
}

pub(super) struct MergeSpec {
    pub(super) target: Namespace,
    pub(super) on: MatchFields,
    pub(super) when_matched: WhenMatched,
    pub(super) when_not_matched: WhenNotMatched,
    /// The `let` variables of the `whenMatched` pipeline, evaluated for each document.
    pub(super) variables: Vec<(String, Expression)>,
}

impl MergeSpec {
    pub(super) fn parse(
        sink_context: &SinkContext<'_>,
        options: RawValue<'_>,
    ) -> Result<MergeSpec> {
        match options {
            RawValue::String(collection) => {
                let target = target_of(sink_context, (None, collection))?;
                let (when_matched, when_not_matched) = modes(None, None)?;
                let (on, variables) = (MatchFields::id_only(), Vec::new());
                Ok(MergeSpec { target, on, when_matched, when_not_matched, variables })
            }
            RawValue::Document(options) => MergeSpec::read(sink_context, options),
            other => Err(CommandError::location(
                51182,
                format!(
                    "{STAGE} requires a string or object argument, but found {}",
                    other.type_name()
                ),
            )),
        }
    }

    fn read(sink_context: &SinkContext<'_>, options: RawDoc<'_>) -> Result<MergeSpec> {
        let mut arguments = FieldReader::arguments(STAGE, options)?;
        let target = into(sink_context, arguments.take("into").unwrap_or(RawValue::Undefined))?;
        let on = arguments.take("on").map_or(Ok(MatchFields::id_only()), MatchFields::parse)?;
        let variables = arguments.optional_doc("let")?;
        let matched = arguments.take("whenMatched");
        let (when_matched, when_not_matched) = modes(matched, arguments.take("whenNotMatched"))?;
        arguments.finish()?;
        let is_pipeline = matches!(when_matched, WhenMatched::Pipeline(_));
        if variables.is_some() && !is_pipeline {
            let mode = matched.and_then(RawValue::as_str).unwrap_or("merge");
            return Err(CommandError::location(
                51199,
                format!("Cannot use 'let' variables with 'whenMatched: {mode}' mode"),
            ));
        }
        let variables = match is_pipeline {
            true => read_variables(sink_context, variables.unwrap_or(RawDoc::EMPTY))?,
            false => Vec::new(),
        };
        Ok(MergeSpec { target, on, when_matched, when_not_matched, variables })
    }
}

fn into(sink_context: &SinkContext<'_>, into: RawValue<'_>) -> Result<Namespace> {
    let names = match into {
        RawValue::String("") => {
            return Err(CommandError::location(
                5_786_800,
                format!("{STAGE} 'into' field cannot be an empty string"),
            ));
        }
        RawValue::String(collection) => (None, collection),
        RawValue::Document(into) => {
            let mut arguments = FieldReader::arguments("$merge.into", into)?;
            let (db, coll) = (arguments.optional_str("db")?, arguments.optional_str("coll")?);
            arguments.finish()?;
            let Some(coll) = coll else {
                return Err(CommandError::location(
                    5_786_801,
                    format!("{STAGE} 'into' field must specify a 'coll' that is not empty"),
                ));
            };
            (db, coll)
        }
        RawValue::Undefined => {
            return Err(fields::missing("$merge.into"));
        }
        other => {
            return Err(CommandError::location(
                51178,
                format!(
                    "{STAGE} 'into' field must be either a string or an object, but found {}",
                    other.type_name()
                ),
            ));
        }
    };
    target_of(sink_context, names)
}

fn target_of(sink_context: &SinkContext<'_>, names: (Option<&str>, &str)) -> Result<Namespace> {
    let target = target(STAGE, sink_context.context, names)?;
    reject_special_namespace(STAGE, &target, (31319, 31320))?;
    Ok(target)
}

/// Parses `whenMatched` and `whenNotMatched`, rejecting unsupported combinations.
fn modes(
    matched: Option<RawValue<'_>>,
    not_matched: Option<RawValue<'_>>,
) -> Result<(WhenMatched, WhenNotMatched)> {
    let when_matched = match matched {
        None => WhenMatched::Merge,
        Some(RawValue::String("replace")) => WhenMatched::Replace,
        Some(RawValue::String("keepExisting")) => WhenMatched::KeepExisting,
        Some(RawValue::String("merge")) => WhenMatched::Merge,
        Some(RawValue::String("fail")) => WhenMatched::Fail,
        Some(RawValue::String(other)) => return Err(invalid_mode("whenMatched", other)),
        Some(stages @ RawValue::Array(_)) => {
            WhenMatched::Pipeline(DocBuf::of_value(&stages.to_bson()))
        }
        Some(other) => {
            return Err(CommandError::location(
                51191,
                format!(
                    "{STAGE} 'whenMatched' field must be either a string or an array, but found {}",
                    other.type_name()
                ),
            ));
        }
    };
    let when_not_matched = match not_matched {
        None | Some(RawValue::Null | RawValue::String("insert")) => WhenNotMatched::Insert,
        Some(RawValue::String("discard")) => WhenNotMatched::Discard,
        Some(RawValue::String("fail")) => WhenNotMatched::Fail,
        Some(RawValue::String(other)) => return Err(invalid_mode("whenNotMatched", other)),
        Some(other) => {
            return Err(fields::wrong_type("$merge.whenNotMatched", other, "string"));
        }
    };
    let needs_insert = matches!(when_matched, WhenMatched::KeepExisting | WhenMatched::Fail);
    if needs_insert && when_not_matched != WhenNotMatched::Insert {
        return Err(CommandError::location(
            51181,
            format!(
                "Combination of {STAGE} modes 'whenMatched: {}' and 'whenNotMatched: {}' is not \
                 supported",
                matched.and_then(RawValue::as_str).unwrap_or_default(),
                not_matched.and_then(RawValue::as_str).unwrap_or_default()
            ),
        ));
    }
    Ok((when_matched, when_not_matched))
}

fn invalid_mode(field: &str, value: &str) -> CommandError {
    CommandError::bad_value(format!(
        "Enumeration value '{value}' for field '{field}' is not a valid value."
    ))
}

/// Parses the `let` variables, adding `$$new` if it is missing.
fn read_variables(
    sink_context: &SinkContext<'_>,
    let_spec: RawDoc<'_>,
) -> Result<Vec<(String, Expression)>> {
    let whole = RawValue::String("$$ROOT");
    let mut variables = Vec::new();
    for element in let_spec {
        let (name, value) = (element.key(), element.value());
        check_variable_name(name)?;
        if name == NEW && value.as_str() != Some("$$ROOT") {
            return Err(CommandError::location(
                51273,
                "'let' may not define a value for the reserved 'new' variable other than '$$ROOT'",
            ));
        }
        variables.push((name.to_owned(), Expression::parse(value, sink_context.constants)?));
    }
    if !variables.iter().any(|(name, _)| name == NEW) {
        variables.push((NEW.to_owned(), Expression::parse(whole, sink_context.constants)?));
    }
    Ok(variables)
}

impl MergeSpec {
    pub(super) fn stages(&self) -> Option<RawValue<'_>> {
        match &self.when_matched {
            WhenMatched::Pipeline(holder) => holder.as_raw().nth(0).map(|element| element.value()),
            _ => None,
        }
    }

    pub(super) fn no_match_error() -> CommandError {
        CommandError::new(
            Code::MergeStageNoMatchingDocument,
            "$merge could not find a matching document in the target collection for at least one \
             document in the source collection",
        )
    }
}

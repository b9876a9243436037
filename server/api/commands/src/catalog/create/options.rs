//! Parsing, validation and normalisation of the options of `create`.
//!
//! Options are stored in MongoDB's order and with its number types, because `listCollections`
//! returns them and a repeated `create` is compared with them.

use super::super::engine_settings;
use super::super::index_spec::expire_after;
use super::super::view_definition::ViewDefinition;
use super::{clustered, encrypted_fields, id_index};
use quire_bson::fields::is_absent;
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawDoc, RawValue};
use quire_documents::{Collection, Layout, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_query::filter::{Filter, has_encryption_schema};
use quire_query::{Constants, ValueOrder, Vocabulary};
use quire_time_series::options as series_options;
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use std::sync::Arc;

/// Maximum size of a capped collection: 1 PiB.
const CAPPED_BYTES_MAX: i64 = 1 << 50;

#[derive(Debug)]
pub struct CreateOptions {
    /// The normalised collection options, as `listCollections` returns them.
    pub normalised: DocBuf,
    pub view: Option<ViewDefinition>,
    pub is_series: bool,
    pub order: ValueOrder,
}

impl CreateOptions {
    pub fn read(
        namespace: &Namespace,
        mut arguments: FieldReader<'_>,
        constants: &Arc<Constants>,
        in_replica_set: bool,
    ) -> Result<CreateOptions> {
        let mut b = DocBuilder::new();
        let view = read_view(&mut arguments)?;
        let cap = CappedOptions::read(&mut arguments)?;
        let encrypted = encrypted_fields::read(&mut arguments)?;
        let series = arguments.optional_doc("timeseries")?;
        let series =
            series.map(|given| series_options::describe("create.timeseries", given)).transpose()?;
        if series.is_some() {
            if namespace.collection().starts_with(SYSTEM_BUCKETS) {
                ignore_bucket_options(&mut arguments);
            }
            let is_given = |name| arguments.peek(name).is_some_and(|value| !is_absent(value));
            series_options::check_incompatible_options(
                &["autoIndexId", Collection::IMAGES, "clusteredIndex"]
                    .map(|name| (is_given(name), name)),
            )?;
        }
        let clustered = clustered::read(&mut arguments, &cap, view.is_some())?;
        cap.append(&mut b)?;
        let capped = cap.capped;
        if encrypted {
            let is_plain = view.is_none() && series.is_none();
            return Err(encrypted_fields::rejection(&cap, is_plain, in_replica_set));
        }
        read_ignored(&mut arguments)?;
        read_storage(&mut arguments, &mut b)?;
        let records_images = read_images(&mut arguments)? == Some(true);
        if records_images {
            append_images(&mut b);
        }
        let validates = read_validation(namespace, &mut arguments, &mut b, constants)?;
        let collation = read_collation(arguments.optional_doc("collation")?)?;
        if let Some(collation) = collation.collation() {
            b.append_doc("collation", collation.to_document().as_raw());
        }
        let has_id_index = view.is_none() && clustered.is_none() && series.is_none();
        id_index::check(&mut arguments, has_id_index, &collation)?;
        let expires = clustered.is_some() || series.is_some();
        if let Some(seconds) = read_expiry(&mut arguments, expires)? {
            if series.is_some() {
                check_series_expiry(seconds, constants.now_millis)?;
            }
            b.append_i64("expireAfterSeconds", seconds);
        }
        arguments.finish()?;
        if let Some(series) = &series {
            series_options::check_incompatible_options(&[
                (view.is_some(), "viewOn"),
                (capped, "capped"),
                (validates, "validator"),
            ])?;
            b.append_doc("timeseries", series.as_raw());
        }
        if let Some(view) = &view {
            let incompatible = [
                (capped, "capped"),
                (validates, "validator"),
                (records_images, Collection::IMAGES),
            ];
            if let Some((_, option)) = incompatible.into_iter().find(|(given, _)| *given) {
                return Err(invalid(format!("Cannot create a view with the '{option}' option")));
            }
            b.append_str("viewOn", &view.view_on);
            b.append("pipeline", RawValue::Array(view.pipeline.as_raw()));
        }
        if let Some(clustered) = &clustered {
            b.append_doc("clusteredIndex", clustered.as_raw());
        }
        if clustered.is_some() && collation.collation().is_some() {
            return Err(unsupported("clustered collections with a collation"));
        }
        let is_series = series.is_some();
        Ok(CreateOptions { normalised: b.finish(), view, is_series, order: collation })
    }

    pub fn layout(&self) -> Layout {
        match (&self.view, self.normalised.as_raw().get("clusteredIndex")) {
            (Some(_), _) => Layout::View,
            (None, Some(_)) => Layout::ById,
            (None, None) => Layout::ByRecordId,
        }
    }
}

pub(super) fn invalid(message: impl Into<String>) -> CommandError {
    CommandError::invalid_options(message)
}

/// Parses a collection's default collation. An empty collation document is an error here, although
/// a query accepts one.
fn read_collation(spec: Option<RawDoc<'_>>) -> Result<ValueOrder> {
    let collation = spec.map(quire_query::collation).transpose()?;
    Ok(ValueOrder::new(collation.flatten()))
}

pub(super) fn unsupported(what: &str) -> CommandError {
    CommandError::new(Code::CommandNotSupported, format!("{what} are not supported yet"))
}

fn read_view(arguments: &mut FieldReader<'_>) -> Result<Option<ViewDefinition>> {
    let view_on = arguments.optional_str("viewOn")?;
    let pipeline = arguments.optional_array("pipeline")?;
    match (view_on, pipeline) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(invalid("'pipeline' requires 'viewOn' to also be specified")),
        (Some(""), _) => Err(CommandError::bad_value("'viewOn' cannot be empty")),
        (Some(view_on), pipeline) => Ok(Some(ViewDefinition {
            view_on: view_on.to_owned(),
            pipeline: pipeline.unwrap_or(RawDoc::EMPTY).into(),
        })),
    }
}

pub fn read_images(arguments: &mut FieldReader<'_>) -> Result<Option<bool>> {
    let Some(images) = arguments.optional_doc(Collection::IMAGES)? else { return Ok(None) };
    let mut images = FieldReader::arguments(Collection::IMAGES, images)?;
    let enabled = images.optional_bool("enabled")?.ok_or_else(|| images.missing("enabled"))?;
    images.finish()?;
    Ok(Some(enabled))
}

/// Appends `changeStreamPreAndPostImages: {enabled: true}`. When disabled, the option is omitted
/// instead.
pub fn append_images(b: &mut DocBuilder) {
    b.append_with(Collection::IMAGES, |b| _ = b.append_bool("enabled", true));
}

pub(super) struct CappedOptions {
    pub capped: bool,
    pub size: Option<i64>,
    pub max: Option<i64>,
}

impl CappedOptions {
    fn read(arguments: &mut FieldReader<'_>) -> Result<CappedOptions> {
        let capped = arguments.flag("capped")?;
        let size = arguments.optional_i64("size")?.map(capped_size).transpose()?;
        let max = arguments.optional_i64("max")?;
        if let Some(max) = max.filter(|max| *max > i64::from(i32::MAX)) {
            return Err(CommandError::bad_value(format!(
                "max in a capped collection has to be < 2^31 or not set, actual value '{max}'"
            )));
        }
        Ok(CappedOptions { capped, size, max })
    }

    fn append(&self, b: &mut DocBuilder) -> Result<()> {
        match (self.capped, self.size) {
            (true, Some(size)) => {
                b.append_bool("capped", true);
                append_integer(b, "size", size);
                if let Some(max) = self.max.filter(|max| *max > 0) {
                    append_integer(b, "max", max);
                }
                Ok(())
            }
            (true, None) => Err(invalid("the 'size' field is required when 'capped' is true")),
            (false, None) if self.max.is_none() => Ok(()),
            (false, _) => Err(invalid(
                "the 'capped' field needs to be true when either the 'size' or 'max' fields are \
                 present",
            )),
        }
    }
}

pub fn capped_size(size: i64) -> Result<i64> {
    if !(1..=CAPPED_BYTES_MAX).contains(&size) {
        return Err(CommandError::bad_value(format!(
            "BSON field 'size' value must be >= 1 and <= {CAPPED_BYTES_MAX}, actual value '{size}'"
        )));
    }
    Ok(size)
}

/// Appends an integer as int32 if it fits, as MongoDB does.
pub fn append_integer(b: &mut DocBuilder, name: &str, value: i64) {
    match i32::try_from(value) {
        Ok(small) => b.append_i32(name, small),
        Err(_) => b.append_i64(name, value),
    };
}

/// Ignores the options that `listCollections` reports for time series buckets and that restore
/// tools send back.
fn ignore_bucket_options(arguments: &mut FieldReader<'_>) {
    if matches!(arguments.peek("clusteredIndex"), Some(RawValue::Boolean(true))) {
        arguments.ignore("clusteredIndex");
    }
    arguments.ignore("validator");
}

/// Accepts legacy options that have no effect, and rejects `autoIndexId: false`.
fn read_ignored(arguments: &mut FieldReader<'_>) -> Result<()> {
    if arguments.optional_flag("autoIndexId")? == Some(false) {
        return Err(invalid("collections without an index on _id are not supported"));
    }
    arguments.flag("temp")?;
    arguments.ignore("flags");
    Ok(())
}

/// Parses `expireAfterSeconds`, which only time series and clustered collections support.
fn read_expiry(arguments: &mut FieldReader<'_>, expires: bool) -> Result<Option<i64>> {
    let option = arguments.take("expireAfterSeconds").filter(|value| !is_absent(*value));
    let Some(value) = option else { return Ok(None) };
    if !value.is_number() {
        let expected = "[long, int, decimal, double]";
        return Err(arguments.wrong_type("expireAfterSeconds", value, expected));
    }
    let seconds = expire_after(value)?;
    if !expires {
        return Err(invalid(
            "'expireAfterSeconds' is only supported on time-series collections or when the \
             'clusteredIndex' option is specified",
        ));
    }
    Ok(Some(i64::from(seconds)))
}

/// The `expireAfterSeconds` value that means never.
const NEVER: i64 = 0x7FFF_FFFF;

/// Rejects a time series `expireAfterSeconds` that reaches back before the Unix epoch.
pub fn check_series_expiry(seconds: i64, now_millis: i64) -> Result<()> {
    let now = now_millis / 1000;
    if seconds <= now || seconds == NEVER {
        return Ok(());
    }
    Err(invalid(format!(
        "TTL index 'expireAfterSeconds' option must be within an acceptable range of 0 to {now}, try a \
         different number than {seconds}"
    )))
}

/// Parses `expireAfterSeconds`: a number of seconds, or `"off"`, which yields `None`.
pub fn expiry(
    value: RawValue<'_>,
    wrong_type: impl FnOnce() -> CommandError,
) -> Result<Option<i64>> {
    match value {
        RawValue::String("off") => Ok(None),
        RawValue::String(_) => Err(invalid("'expireAfterSeconds' must be a number or 'off'")),
        _ if value.is_number() => expire_after(value).map(|n| Some(i64::from(n))),
        _ => Err(wrong_type()),
    }
}

/// Validates and stores MongoDB storage engine options, which have no effect in Quire.
fn read_storage(arguments: &mut FieldReader<'_>, b: &mut DocBuilder) -> Result<()> {
    let own = arguments.optional_doc("storageEngine")?;
    let of_indexes = arguments.optional_doc("indexOptionDefaults")?;
    if let Some(settings) = own {
        engine_settings::check(settings)?;
    }
    if let Some(defaults) = of_indexes {
        let mut arguments = FieldReader::arguments("create.indexOptionDefaults", defaults)?;
        arguments.optional_doc("storageEngine")?.map_or(Ok(()), engine_settings::check)?;
        arguments.finish()?;
    }
    for (name, settings) in [("storageEngine", own), ("indexOptionDefaults", of_indexes)] {
        // Omit empty storage engine settings, so that a repeated `create` without them still
        // matches the stored options.
        if let Some(settings) = settings.filter(|settings| !settings.is_empty()) {
            b.append_doc(name, settings);
        }
    }
    Ok(())
}

pub const LEVELS: &[&str] = &["off", "strict", "moderate"];

/// Returns the allowed values of `validationAction` in the emulated version.
pub fn actions(vocabulary: Vocabulary) -> &'static [&'static str] {
    match vocabulary {
        Vocabulary::V8_0 => &["error", "warn"],
        _ => &["error", "warn", "errorAndLog"],
    }
}

/// Validates and appends `validator`, `validationLevel` and `validationAction`. Returns whether any
/// of them was given.
fn read_validation(
    namespace: &Namespace,
    arguments: &mut FieldReader<'_>,
    b: &mut DocBuilder,
    constants: &Arc<Constants>,
) -> Result<bool> {
    let validator = arguments.optional_doc("validator")?;
    let level = arguments.optional_str("validationLevel")?;
    let action = arguments.optional_str("validationAction")?;
    if let Some(validator) = validator {
        check_validator(namespace, validator, constants)?;
        if !validator.is_empty() {
            b.append_doc("validator", validator);
        }
    }
    if let Some(level) = level {
        b.append_str("validationLevel", enumeration("create.validationLevel", level, LEVELS)?);
    }
    if let Some(action) = action {
        let known = actions(constants.vocabulary);
        b.append_str("validationAction", enumeration("create.validationAction", action, known)?);
    }
    check_encryption_is_enforced(validator, level, action)?;
    Ok(validator.is_some() || level.is_some() || action.is_some())
}

/// Rejects a validator with encryption keywords if `validationLevel` or `validationAction` would
/// let plaintext be stored or logged.
pub fn check_encryption_is_enforced(
    validator: Option<RawDoc<'_>>,
    level: Option<&str>,
    action: Option<&str>,
) -> Result<()> {
    let is_lenient = level == Some("moderate") || matches!(action, Some("warn" | "errorAndLog"));
    let Some(validator) = validator.filter(|_| is_lenient) else { return Ok(()) };
    if has_encryption_schema(validator) {
        return Err(CommandError::new(
            Code::QueryFeatureNotAllowed,
            "Encryption-related validator keywords are not allowed in this context",
        ));
    }
    Ok(())
}

/// Rejects a validator that does not parse, or that is on a system collection or internal database.
pub fn check_validator(
    namespace: &Namespace,
    validator: RawDoc<'_>,
    constants: &Arc<Constants>,
) -> Result<()> {
    let database = namespace.database();
    if namespace.is_system() || ["admin", "local", "config"].contains(&database) {
        return Err(invalid(format!(
            "Document validators are not allowed on collection {namespace} in the {database} \
             internal database"
        )));
    }
    Filter::parse(validator, &Arc::new(constants.for_catalog()))
        .map(|_| ())
        .map_err(|error| error.context("Parsing of collection validator failed"))
}

pub fn enumeration<'v>(field: &str, value: &'v str, allowed: &[&str]) -> Result<&'v str> {
    if allowed.contains(&value) {
        return Ok(value);
    }
    Err(CommandError::bad_value(format!(
        "Enumeration value '{value}' for field '{field}' is not a valid value."
    )))
}

//! The collection and view options of `collMod`.

use super::super::create::{
    LEVELS, actions, append_images, append_integer, capped_size, check_encryption_is_enforced,
    check_series_expiry, check_validator, enumeration, expiry, read_images,
};
use super::super::view_definition::{self, ViewDefinition};
use super::invalid;
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawDoc, RawValue};
use quire_documents::{Catalog, Collection, Effect, Namespace};
use quire_errors::{CommandError, Result};
use quire_query::Constants;
use quire_server_state::Server;
use quire_time_series::options as series_options;
use std::sync::Arc;

#[derive(Debug, Default)]
pub struct CollectionChange {
    view_on: Option<String>,
    pipeline: Option<DocBuf>,
    validator: Option<DocBuf>,
    level: Option<String>,
    action: Option<String>,
    capped_size: Option<i64>,
    capped_max: Option<i64>,
    /// `expireAfterSeconds` of a clustered or time series collection; `Some(None)` means `"off"`.
    expire_after: Option<Option<i64>>,
    records_images: Option<bool>,
    bucket_span: Option<series_options::RequestedBucketSpan>,
}

impl CollectionChange {
    /// The `collMod` fields that [`CollectionChange::read`] parses.
    pub const OPTIONS: [&str; 10] = [
        "validator",
        "validationLevel",
        "validationAction",
        "viewOn",
        "pipeline",
        Collection::IMAGES,
        "expireAfterSeconds",
        "timeseries",
        "cappedSize",
        "cappedMax",
    ];

    pub fn read(
        namespace: &Namespace,
        arguments: &mut FieldReader<'_>,
        constants: &Arc<Constants>,
    ) -> Result<CollectionChange> {
        let text = |value: Option<&str>| value.map(str::to_owned);
        let change = CollectionChange {
            view_on: match arguments.optional_str("viewOn")? {
                Some("") => return Err(CommandError::bad_value("'viewOn' cannot be empty")),
                named => text(named),
            },
            pipeline: arguments.optional_array("pipeline")?.map(DocBuf::from),
            validator: arguments.optional_doc("validator")?.map(DocBuf::from),
            level: text(arguments.optional_str("validationLevel")?),
            action: text(arguments.optional_str("validationAction")?),
            capped_size: arguments.optional_i64("cappedSize")?.map(capped_size).transpose()?,
            capped_max: arguments.optional_i64("cappedMax")?,
            expire_after: match arguments.take("expireAfterSeconds") {
                None => None,
                Some(value) => Some(expiry(value, || {
                    arguments.wrong_type("expireAfterSeconds", value, "[string, long]")
                })?),
            },
            records_images: read_images(arguments)?,
            bucket_span: arguments.optional_doc("timeseries")?.map(read_span).transpose()?,
        };
        if let Some(validator) = &change.validator {
            check_validator(namespace, validator.as_raw(), constants)?;
        }
        if let Some(level) = &change.level {
            enumeration("collMod.validationLevel", level, LEVELS)?;
        }
        if let Some(action) = &change.action {
            enumeration("collMod.validationAction", action, actions(constants.vocabulary))?;
        }
        Ok(change)
    }

    pub fn is_empty(&self) -> bool {
        !self.has_view_options()
            && !self.has_capped_options()
            && !self.has_validation_options()
            && self.expire_after.is_none()
            && self.records_images.is_none()
            && self.bucket_span.is_none()
    }

    fn has_view_options(&self) -> bool {
        self.view_on.is_some() || self.pipeline.is_some()
    }

    fn has_capped_options(&self) -> bool {
        self.capped_size.is_some() || self.capped_max.is_some()
    }

    fn has_validation_options(&self) -> bool {
        self.validator.is_some() || self.level.is_some() || self.action.is_some()
    }

    /// Runs the expensive validation of a view pipeline before the catalog change starts.
    pub fn check_pipeline(
        &self,
        server: &Server,
        existing: &Collection,
        constants: &Arc<Constants>,
    ) -> Result<()> {
        self.check_kind(existing)?;
        match &self.pipeline {
            Some(pipeline) => {
                let (namespace, stages) = (&existing.namespace, pipeline.as_raw());
                view_definition::check_pipeline(server, namespace, stages, constants)
            }
            None => Ok(()),
        }
    }

    /// Rejects options that do not apply to this type of collection or view.
    fn check_kind(&self, existing: &Collection) -> Result<()> {
        let is_for_rows = self.has_capped_options()
            || self.has_validation_options()
            || self.records_images.is_some();
        if existing.is_view() && is_for_rows {
            return Err(invalid(format!(
                "option not supported on the view {}",
                existing.namespace
            )));
        }
        if !existing.is_view() && self.has_view_options() {
            return Err(invalid("'viewOn' and 'pipeline' are only supported on views"));
        }
        let is_series = existing.time_series().is_some();
        if is_series && is_for_rows {
            return Err(invalid("option not supported on a time-series collection"));
        }
        if !is_series && self.bucket_span.is_some() {
            return Err(invalid("option only supported on a time-series collection: timeseries"));
        }
        Ok(())
    }

    pub fn plan(
        &self,
        catalog: &Catalog,
        existing: &Collection,
        now_millis: i64,
    ) -> Result<Vec<Effect>> {
        self.check_kind(existing)?;
        if existing.is_view() {
            let view_on = existing.option("viewOn").and_then(RawValue::as_str).unwrap_or_default();
            let view_on = self.view_on.as_deref().unwrap_or(view_on).to_owned();
            let stages = existing.option("pipeline").and_then(RawValue::as_array);
            let stages = || stages.map(DocBuf::from).unwrap_or_default();
            let view =
                ViewDefinition { view_on, pipeline: self.pipeline.clone().unwrap_or_else(stages) };
            view_definition::check_base(catalog, &existing.namespace, &view, &existing.order())?;
        }
        if self.has_capped_options() && existing.capped().is_none() {
            return Err(invalid("this option is only supported on a capped collection"));
        }
        let series = existing.time_series();
        match self.expire_after {
            Some(_) if series.is_none() && existing.option("clusteredIndex").is_none() => {
                return Err(invalid(
                    "'expireAfterSeconds' option is only supported on collections clustered by _id",
                ));
            }
            Some(Some(seconds)) if series.is_some() => check_series_expiry(seconds, now_millis)?,
            _ => {}
        }
        if self.is_empty() {
            return Ok(Vec::new());
        }
        let options = self.merged(existing.options.as_raw())?;
        let mut effects = Vec::new();
        if let Some((series, index)) = series.zip(existing.indexes.first()) {
            // Time series expiry is implemented by a TTL on the time index.
            let spec = series.time_index(options.as_raw().get("expireAfterSeconds"));
            if spec != index.spec.document {
                let (collection, index) = (existing.id, index.id);
                effects.push(Effect::ModifyIndex { collection, index, spec });
            }
        }
        effects.push(Effect::ModifyCollection { id: existing.id, options });
        Ok(effects)
    }

    fn merged(&self, before: RawDoc<'_>) -> Result<DocBuf> {
        let mut b = DocBuilder::new();
        for element in before {
            if !self.replaces(element.key()) {
                b.append_element(element);
            }
        }
        if let Some(size) = self.capped_size {
            append_integer(&mut b, "size", size);
        }
        if let Some(max) = self.capped_max.filter(|max| *max > 0) {
            append_integer(&mut b, "max", max);
        }
        if let Some(Some(seconds)) = self.expire_after {
            b.append_i64("expireAfterSeconds", seconds);
        }
        let series = before.get("timeseries").and_then(RawValue::as_document);
        if let Some((span, series)) = self.bucket_span.zip(series) {
            b.append_doc("timeseries", series_options::apply_change(series, span)?.as_raw());
        }
        let validator = self.validator.as_ref().filter(|v| !v.as_raw().is_empty());
        if let Some(validator) = validator {
            b.append_doc("validator", validator.as_raw());
        }
        if self.records_images == Some(true) {
            append_images(&mut b);
        }
        let texts = [
            ("validationLevel", &self.level),
            ("validationAction", &self.action),
            ("viewOn", &self.view_on),
        ];
        for (name, value) in texts {
            if let Some(value) = value {
                b.append_str(name, value);
            }
        }
        // As in MongoDB, setting any validation option also stores the default `validationLevel`
        // and `validationAction` if they are unset.
        for (name, value) in [("validationLevel", "strict"), ("validationAction", "error")] {
            if self.has_validation_options() && before.get(name).is_none() && !self.replaces(name) {
                b.append_str(name, value);
            }
        }
        if let Some(pipeline) = &self.pipeline {
            b.append("pipeline", RawValue::Array(pipeline.as_raw()));
        }
        let options = b.finish();
        let after = options.as_raw();
        let setting = |name| after.get(name).and_then(RawValue::as_str);
        check_encryption_is_enforced(
            after.get("validator").and_then(RawValue::as_document),
            setting("validationLevel"),
            setting("validationAction"),
        )?;
        Ok(options)
    }

    fn replaces(&self, option: &str) -> bool {
        match option {
            "viewOn" => self.view_on.is_some(),
            "pipeline" => self.pipeline.is_some(),
            "validator" => self.validator.is_some(),
            "validationLevel" => self.level.is_some(),
            "validationAction" => self.action.is_some(),
            "size" => self.capped_size.is_some(),
            "max" => self.capped_max.is_some(),
            "expireAfterSeconds" => self.expire_after.is_some(),
            Collection::IMAGES => self.records_images.is_some(),
            "timeseries" => self.bucket_span.is_some(),
            _ => false,
        }
    }
}

fn read_span(options: RawDoc<'_>) -> Result<series_options::RequestedBucketSpan> {
    let mut options = FieldReader::arguments("collMod.timeseries", options)?;
    let span = series_options::RequestedBucketSpan::read("collMod.timeseries", &mut options)?;
    options.finish()?;
    Ok(span)
}

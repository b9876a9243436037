//! Document validation and partial index filters.
//!
//! Both kinds of filter are evaluated before a write is logged. The log entry lists the partial
//! indexes that contain the document, so applying it evaluates no filter.
//!
//! Each evaluation starts with a checkpoint. Its cost depends on the stored filter, so even a short request can
//! be expensive, and a filter with a single predicate has no checkpoint of its own.

use crate::local_failure;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_documents::{
    Collection, Direction, EngineError, IndexId, IndexStorage, Range, ReadView, Row,
};
use quire_errors::{Code, CommandError, Result};
use quire_query::filter::Filter;
use quire_query::interruption::checkpoint;
use quire_query::{Constants, ValueOrder};
use std::ops::ControlFlow;
use std::sync::Arc;

/// A collection's validator and partial index filters.
#[derive(Debug, Default)]
pub struct DocumentRules {
    partial: Vec<(IndexId, Filter)>,
    validator: Option<Validator>,
}

#[derive(Debug)]
struct Validator {
    source: DocBuf,
    filter: Filter,
    /// The validator uses `$$NOW` or `$$CLUSTER_TIME`, so it is parsed again for each command.
    is_time_dependent: bool,
    /// `validationLevel: "moderate"`: updates to already invalid documents are not validated.
    moderate: bool,
    rejects: bool,
    logs: bool,
}

impl Validator {
    /// Reparses a time-dependent validator with the current time. Returns `None` for other
    /// validators.
    fn reparse(&self, collection: &Collection, constants: &Constants) -> Result<Option<Filter>> {
        if !self.is_time_dependent {
            return Ok(None);
        }
        // The validator uses the collection's collation, not the statement's.
        let own = Constants { order: collection.order(), ..constants.for_catalog() };
        Filter::parse_stored(self.source.as_raw(), &Arc::new(own)).map(Some)
    }
}

impl DocumentRules {
    /// Returns the partial indexes that contain the document.
    pub fn partial_of(&self, doc: RawDoc<'_>) -> Result<Vec<IndexId>> {
        let mut members = Vec::new();
        for (index, filter) in &self.partial {
            checkpoint()?;
            if filter.matches(doc)? {
                members.push(*index);
            }
        }
        Ok(members)
    }

    /// Rejects a document that fails the collection's validator. `before` is the old version, for
    /// an update.
    pub fn validate(
        &self,
        collection: &Collection,
        before: Option<RawDoc<'_>>,
        after: RawDoc<'_>,
        constants: &Arc<Constants>,
    ) -> Result<()> {
        let Some(validator) = &self.validator else { return Ok(()) };
        checkpoint()?;

        let reparse = validator.reparse(collection, constants)?;
        let filter = reparse.as_ref().unwrap_or(&validator.filter);
        if filter.matches(after)? {
            return Ok(());
        }
        if let Some(before) = before.filter(|_| validator.moderate)
            && !filter.matches(before)?
        {
            return Ok(());
        }
        let details = filter.failed_details(after)?;
        if validator.logs {
            tracing::warn!(
                target: "STORAGE",
                id = 20294,
                namespace = %collection.namespace,
                errInfo = quire_bson::shell_text(details.as_raw()),
                "Document would fail validation"
            );
        }
        if !validator.rejects {
            return Ok(());
        }
        let mut extra = DocBuilder::new();
        extra.append_doc("errInfo", details.as_raw());
        Err(CommandError::new(Code::DocumentValidationFailure, "Document failed validation")
            .with_extra(extra.finish().into_bytes()))
    }

    /// Counts the documents that fail the validator. They may be older than the validator, or may
    /// have been accepted with a warning. The count stops at a corrupt row, without an error.
    pub fn count_invalid(
        &self,
        view: &ReadView,
        collection: &Collection,
        constants: &Constants,
    ) -> Result<u64> {
        let Some(validator) = &self.validator else { return Ok(0) };
        let reparse = validator.reparse(collection, constants)?;
        let filter = reparse.as_ref().unwrap_or(&validator.filter);
        let mut invalid = 0_u64;
        let until_interrupted = || match checkpoint() {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        };
        let mut count = |_: &[u8], row: Row<'_>| {
            let accepted = filter.matches(row.doc).unwrap_or(false);
            invalid = invalid.saturating_add(u64::from(!accepted));
            until_interrupted()
        };
        let pass = &mut |_: &[u8]| until_interrupted();
        let read = view.scan_rows_yielding(
            collection.id,
            &Range::ALL,
            Direction::Forward,
            &mut count,
            pass,
        );

        checkpoint()?;
        match read {
            Ok(()) | Err(EngineError::Corruption(_)) => Ok(invalid),
            Err(error) => Err(local_failure(error)),
        }
    }

    pub(crate) fn parse(collection: &Collection) -> Result<DocumentRules> {
        let constants = |order: ValueOrder| Arc::new(Constants { order, ..Constants::default() });
        let mut rules = DocumentRules::default();
        for index in &collection.indexes {
            if index.storage == IndexStorage::Entries
                && let Some(filter) = &index.spec.partial_filter
            {
                let constants = constants(index.spec.order.clone());
                rules.partial.push((index.id, Filter::parse_stored(filter.as_raw(), &constants)?));
            }
        }
        rules.validator = validator(collection, &constants(collection.order()))?;
        Ok(rules)
    }
}

fn validator(collection: &Collection, constants: &Arc<Constants>) -> Result<Option<Validator>> {
    let text = |name: &str| collection.option(name).and_then(RawValue::as_str);
    let source = collection.option("validator").and_then(RawValue::as_document);
    let Some(source) = source.filter(|source| !source.is_empty()) else { return Ok(None) };
    if text("validationLevel") == Some("off") {
        return Ok(None);
    }
    let mentions = |name: &[u8]| source.as_bytes().windows(name.len()).any(|bytes| bytes == name);
    Ok(Some(Validator {
        filter: Filter::parse_stored(source, constants)?,
        is_time_dependent: mentions(b"$$NOW") || mentions(b"$$CLUSTER_TIME"),
        moderate: text("validationLevel") == Some("moderate"),
        rejects: text("validationAction") != Some("warn"),
        logs: matches!(text("validationAction"), Some("warn" | "errorAndLog")),
        source: source.into(),
    }))
}

//! Update evaluation: operator, replacement and pipeline updates, and the initial document of an
//! upsert.
//!
//! An update is parsed once and applied to each matched document. Application is deterministic: the
//! time comes from [`Constants`], and the caller generates any missing `_id`.

use crate::Constants;
use crate::expression::Variables;
use crate::filter::{Filter, has_expr};
use crate::limits::interruption::checkpoint;
use crate::pipeline::Pipeline;
use quire_bson::difference::{self, ReplacedPaths};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

mod apply;
mod array_filters;
mod limits;
mod operator;
mod operators;
mod path;
mod plan;
mod replacement;
mod timestamps;
mod tree;
mod upsert;

use apply::UpdateRun;
use array_filters::ArrayFilters;
use operator::Argument;
use plan::{FieldsPlan, UpdateLeaf};
use tree::Tree;

pub use limits::{check_document, check_id};
pub use operators::operator_names;
pub use timestamps::fill_timestamps;

/// The command options that affect how an update is parsed.
#[derive(Clone, Copy, Debug, Default)]
pub struct UpdateOptions<'a> {
    pub array_filters: Option<RawDoc<'a>>,
    /// True if all matching documents are updated, not only the first.
    pub multi: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpdateOutcome {
    NoChange,
    Changed {
        doc: DocBuf,
        /// The paths of the subdocuments and arrays that update operators overwrote entirely.
        /// `None` for replacement and pipeline updates.
        replaced_paths: Option<ReplacedPaths>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateKind {
    Operators,
    Replacement,
    Pipeline,
}

#[derive(Clone, Debug)]
pub struct Update {
    form: Form,
    constants: Arc<Constants>,
    variables: Variables,
}

#[derive(Clone, Debug)]
enum Form {
    Operators {
        plan: FieldsPlan,
        filters: ArrayFilters,
        positional: bool,
    },
    Replacement(DocBuf),
    Pipeline(Pipeline),
    /// A full document from another server's oplog, stored unchanged.
    Exact(DocBuf),
    /// A `$v: 2` diff from another server's oplog.
    Difference(DocBuf),
}

impl Update {
    fn of(form: Form, constants: &Arc<Constants>) -> Update {
        Update { form, constants: Arc::clone(constants), variables: Variables::default() }
    }

    /// Parses an update: a document of operators, a replacement document, or an array of stages.
    pub fn parse(
        update: RawValue<'_>,
        constants: &Arc<Constants>,
        options: UpdateOptions<'_>,
    ) -> Result<Update> {
        let form = match update {
            RawValue::Array(stages) => pipeline(stages, constants, options)?,
            RawValue::Document(doc) if is_operators(doc) => operators(doc, constants, options)?,
            RawValue::Document(doc) => replacement(doc, constants, options)?,
            _ => {
                return Err(CommandError::failed_to_parse(
                    "Update argument must be either an object or an array",
                ));
            }
        };
        Ok(Update::of(form, constants))
    }

    /// Parses the `o` field of an oplog insert or update: a full document, a diff, or pre-5.0
    /// update operators. Full documents and diffs keep `Timestamp(0, 0)` as is.
    pub fn from_oplog(o: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Update> {
        let form = match (o.get("$v"), o.get("diff")) {
            // If the oplog entry's `o` field contains `_id`, it is a full document, even if it also
            // has fields named `$v` or `diff`.
            _ if o.get("_id").is_some() => Form::Exact(o.into()),
            (Some(_), Some(RawValue::Document(difference))) => Form::Difference(difference.into()),
            (None, _) if !is_operators(o) => Form::Exact(o.into()),
            _ => {
                let mut plain = DocBuilder::new();
                for element in o.iter().filter(|element| element.key() != "$v") {
                    plain.append_element(element);
                }
                operators(plain.finish().as_raw(), constants, UpdateOptions::default())?
            }
        };
        Ok(Update::of(form, constants))
    }

    /// Returns a copy of the update with values for the variables that are known only at run time.
    #[must_use]
    pub fn with_variables(&self, variables: Variables) -> Update {
        Update { variables, ..self.clone() }
    }

    pub fn kind(&self) -> UpdateKind {
        match self.form {
            Form::Operators { .. } | Form::Difference(_) => UpdateKind::Operators,
            Form::Replacement(_) | Form::Exact(_) => UpdateKind::Replacement,
            Form::Pipeline(_) => UpdateKind::Pipeline,
        }
    }

    /// Returns whether this is an operator update that touches only `field` or its subfields.
    pub fn changes_only(&self, field: &str) -> bool {
        match &self.form {
            Form::Operators { plan, .. } => plan.children.keys().all(|name| name.0 == field),
            _ => false,
        }
    }

    /// Applies the update to a stored document that `filter` matches.
    pub fn apply_to_match(&self, doc: RawDoc<'_>, filter: &Filter) -> Result<UpdateOutcome> {
        let position = match self.needs_position() {
            true => filter.matched_position(doc)?,
            false => None,
        };
        self.apply(doc, position)
    }

    /// Returns whether the update uses the positional operator `$`.
    fn needs_position(&self) -> bool {
        matches!(self.form, Form::Operators { positional: true, .. })
    }

    /// Applies the update to a stored document. `position` is the array position that the filter
    /// matched.
    pub fn apply(&self, doc: RawDoc<'_>, position: Option<usize>) -> Result<UpdateOutcome> {
        checkpoint()?;
        let Some((after, replaced_paths)) = self.changed(doc, position, false)? else {
            return Ok(UpdateOutcome::NoChange);
        };
        let after = with_id_first(after);
        // As in MongoDB, a replacement or pipeline update counts as a modification even if it only
        // omits or moves `_id`.
        let is_unchanged = match &self.form {
            Form::Replacement(new) => new.as_bytes() == doc.as_bytes(),
            Form::Pipeline(_) => false,
            _ => after.as_bytes() == doc.as_bytes(),
        };
        if is_unchanged {
            return Ok(UpdateOutcome::NoChange);
        }
        check_document(after.as_raw())?;
        Ok(UpdateOutcome::Changed { doc: after, replaced_paths })
    }

    /// Builds the document that an upsert inserts when nothing matches `filter`. If neither the
    /// filter nor the update sets `_id`, the caller must generate one.
    pub fn upsert(&self, filter: &Filter) -> Result<DocBuf> {
        let base = match self.form {
            Form::Replacement(_) | Form::Exact(_) => upsert::base_for_replacement(filter)?,
            Form::Operators { .. } | Form::Pipeline(_) | Form::Difference(_) => {
                upsert::base(filter)?
            }
        };
        let made = self.changed(base.as_raw(), None, true)?.map_or(base, |(made, _)| made);
        let made = with_id_first(made);
        check_document(made.as_raw())?;
        if matches!(self.form, Form::Exact(_) | Form::Difference(_)) {
            return Ok(made);
        }
        Ok(fill_timestamps(made.as_raw(), &self.constants).unwrap_or(made))
    }

    /// Returns the updated document and the paths of overwritten nested values, or `None` for a
    /// known no-op.
    fn changed(
        &self,
        doc: RawDoc<'_>,
        position: Option<usize>,
        insert: bool,
    ) -> Result<Option<(DocBuf, Option<ReplacedPaths>)>> {
        let after = match &self.form {
            Form::Operators { plan, filters, .. } => {
                let mut tree = Tree::of_document(doc);
                let mut run = UpdateRun {
                    document: doc,
                    constants: &self.constants,
                    filters,
                    matched: position,
                    insert,
                    path: String::new(),
                    padding: 0,
                    repeated: None,
                    replaced_paths: ReplacedPaths::default(),
                };
                if !run.document(plan, &mut tree)? {
                    return Ok(None);
                }
                let capacity = doc.as_bytes().len() + 64;
                let mut after = tree.into_document(capacity);
                // Memory limits count a document's length, so it must not keep a much larger buffer.
                if after.as_bytes().len() < doc.as_bytes().len() / 2 {
                    after = after.as_raw().into();
                }
                return Ok(Some((after, Some(run.replaced_paths))));
            }
            Form::Replacement(new) => {
                // Reject `$`-prefixed field names only when replacing an existing document. An
                // upsert may store any name that an insert may.
                if !insert {
                    replacement::reject_dollar_names(new.as_raw())?;
                }
                Some(replacement::replace(doc, new.as_raw(), &self.constants)?)
            }
            Form::Pipeline(pipeline) => {
                let after = pipeline.apply(doc, &self.variables)?;
                let after = after.filter(|after| after.as_bytes() != doc.as_bytes());
                after.map(|after| replacement::keep_id(doc, after.as_raw())).transpose()?
            }
            Form::Exact(new) => Some(self.check_same_id(doc, new.clone())?),
            Form::Difference(difference) => {
                let after = difference::apply(doc, difference.as_raw())
                    .map_err(|unknown| CommandError::failed_to_parse(unknown.to_string()))?;
                Some(self.check_same_id(doc, after)?)
            }
        };
        Ok(after.map(|after| (after, None)))
    }

    /// Checks that a document from an oplog entry keeps the stored document's `_id`. The two values
    /// may differ in type (such as 1 and 1.0), but must compare equal.
    fn check_same_id(&self, before: RawDoc<'_>, after: DocBuf) -> Result<DocBuf> {
        match (before.get("_id"), after.as_raw().get("_id")) {
            (Some(old), Some(new)) if self.constants.order.compare(old, new).is_eq() => Ok(after),
            _ => replacement::keep_id(before, after.as_raw()),
        }
    }
}

/// Rejects `$expr` in the filter of an upsert: the document to insert cannot be derived from it.
pub fn check_upsert_filter(filter: RawDoc<'_>) -> Result<()> {
    if has_expr(filter) {
        return Err(CommandError::new(
            Code::QueryFeatureNotAllowed,
            "$expr is not allowed in the query predicate for an upsert",
        ));
    }
    Ok(())
}

fn is_operators(doc: RawDoc<'_>) -> bool {
    doc.nth(0).is_some_and(|first| first.key_bytes().starts_with(b"$"))
}

fn operators(
    doc: RawDoc<'_>,
    constants: &Arc<Constants>,
    options: UpdateOptions<'_>,
) -> Result<Form> {
    let filters = options.array_filters.unwrap_or(RawDoc::EMPTY);
    let mut filters = ArrayFilters::parse(filters, constants)?;
    let mut plan = FieldsPlan::default();
    let mut positional = false;
    for operator in doc {
        let name = operator.key();
        operators::reject_unknown(name)?;
        let RawValue::Document(arguments) = operator.value() else {
            return Err(CommandError::failed_to_parse(format!(
                "Modifiers operate on fields but we found type {} instead. For example: {{$mod: \
                 {{<field>: ...}}}} not {{{}}}",
                operator.value().type_name(),
                crate::document::render::element(name, operator.value())
            )));
        };
        for element in arguments {
            checkpoint()?;
            let argument = Argument { path: element.key(), element, constants };
            for (path, operator) in operators::parse(name, &argument)? {
                let parts = path::parse(&path, &mut filters)?;
                positional |= parts.contains(&path::PathComponent::Matched);
                let leaf = UpdateLeaf { path: path.as_str().into(), operator };
                plan.add(&parts, leaf)?;
            }
        }
    }
    filters.reject_unused(doc)?;
    Ok(Form::Operators { plan, filters, positional })
}

fn replacement(
    doc: RawDoc<'_>,
    constants: &Arc<Constants>,
    options: UpdateOptions<'_>,
) -> Result<Form> {
    if options.multi {
        return Err(CommandError::failed_to_parse(
            "multi update is not supported for replacement-style update",
        ));
    }
    if let Some(filters) = options.array_filters {
        ArrayFilters::parse(filters, constants)?.reject_unused(doc)?;
    }
    Ok(Form::Replacement(DocBuf::from(doc)))
}

fn pipeline(
    stages: RawDoc<'_>,
    constants: &Arc<Constants>,
    options: UpdateOptions<'_>,
) -> Result<Form> {
    if options.array_filters.is_some_and(|filters| !filters.is_empty()) {
        return Err(CommandError::failed_to_parse(
            "arrayFilters may not be specified for pipeline-syle updates",
        ));
    }
    Pipeline::parse_for_update(stages, constants).map(Form::Pipeline)
}

/// Moves `_id` to the front, where every stored document has it.
fn with_id_first(doc: DocBuf) -> DocBuf {
    let raw = doc.as_raw();
    let is_id = |element: &quire_bson::RawElement<'_>| element.key_bytes() == b"_id";
    if raw.nth(0).is_none_or(|first| is_id(&first)) || !raw.iter().any(|e| is_id(&e)) {
        return doc;
    }
    let mut out = DocBuilder::in_buffer(Vec::with_capacity(doc.as_bytes().len()));
    for element in raw.iter().filter(is_id).chain(raw.iter().filter(|e| !is_id(e))) {
        out.append_element(element);
    }
    out.finish()
}

#[cfg(test)]
mod tests;

//! The evaluation environment of an expression: a document, its metadata and variable values.
//!
//! A command's `let` variables are substituted at parse time. Variables in
//! [`Constants::unbound`](crate::Constants::unbound) get their values on each execution, so a
//! correlated sub-pipeline (as in `$lookup`) is parsed only once.

use super::value::Value;
use crate::document::row::PipelineRow;
use quire_bson::{Bson, FieldName, RawDoc, RawElement, RawValue};
use std::fmt;
use std::sync::Arc;

/// Variable values, indexed by the number that the parser assigned to each variable. Cheap to
/// clone, and allocation-free when empty.
#[derive(Clone, Debug, Default)]
pub struct Variables(Option<Arc<[Value]>>);

static NO_VARIABLES: Variables = Variables(None);

impl Variables {
    pub fn new(values: Vec<Value>) -> Variables {
        Variables(if values.is_empty() { None } else { Some(values.into()) })
    }

    #[must_use]
    pub(crate) fn with(&self, values: Vec<Value>) -> Variables {
        if values.is_empty() {
            return self.clone();
        }
        let known = self.0.as_deref().unwrap_or_default();
        Variables(Some(known.iter().cloned().chain(values).collect()))
    }

    /// Sets the variable at index `slot`, first copying the values if they are shared.
    pub(crate) fn set(&mut self, slot: usize, value: Value) {
        if let Some(entry) = self.0.as_mut().and_then(|values| Arc::make_mut(values).get_mut(slot))
        {
            *entry = value;
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |values| values.len())
    }

    pub(crate) fn get(&self, slot: usize) -> Option<&Bson> {
        self.0.as_ref()?.get(slot)?.as_ref()
    }
}

/// A subdocument that expressions see as the field `name` of the root document. It is stored
/// separately to avoid copying it into the root.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FieldOverlay<'a> {
    pub(crate) name: &'a str,
    pub(crate) document: RawDoc<'a>,
}

/// The document, metadata and variables that an expression is evaluated against.
#[derive(Clone, Copy)]
pub struct Env<'a> {
    pub(crate) root: RawDoc<'a>,
    pub(super) overlay: Option<&'a FieldOverlay<'a>>,
    /// If set, these are all the fields of `root` that the expression can read.
    extracted: Option<&'a [RawElement<'a>]>,
    meta: RawDoc<'a>,
    pub(crate) variables: &'a Variables,
}

impl fmt::Debug for Env<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Env").field("root", &self.root).finish_non_exhaustive()
    }
}

impl<'a> Env<'a> {
    pub fn of(row: impl Into<PipelineRow<'a>>) -> Env<'a> {
        Env::new(row, &NO_VARIABLES)
    }

    pub fn new(row: impl Into<PipelineRow<'a>>, variables: &'a Variables) -> Env<'a> {
        let PipelineRow { doc, meta } = row.into();
        Env { root: doc, overlay: None, extracted: None, meta, variables }
    }

    /// Overrides one field of the root document. Must not be used if the expression reads `$$ROOT`
    /// as a whole.
    pub(crate) fn with_overlay(self, overlay: &'a FieldOverlay<'a>) -> Env<'a> {
        Env { overlay: Some(overlay), ..self }
    }

    /// Supplies every field of the root document that the expression reads, so that a reference
    /// need not search the document.
    pub(crate) fn with_extracted(self, fields: &'a [RawElement<'a>]) -> Env<'a> {
        Env { extracted: Some(fields), ..self }
    }

    /// Returns a field of the root document.
    #[inline]
    pub(super) fn field(&self, name: &FieldName) -> Option<RawElement<'a>> {
        let Some(fields) = self.extracted else { return self.root.find(name.as_str()) };
        fields.iter().find(|field| name.matches(**field)).copied()
    }

    /// Returns the document's metadata with this `$meta` name.
    pub(super) fn meta(&self, name: &str) -> Option<RawValue<'a>> {
        self.meta.get(name)
    }

    pub(super) fn variable(&self, slot: usize) -> Option<&'a Bson> {
        self.variables.get(slot)
    }
}

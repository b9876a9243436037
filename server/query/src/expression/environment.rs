//! What an expression is evaluated in: a row of a pipeline, and the variables that had only names when it
//! was parsed.
//!
//! A command's own variables are known before its expressions are, so those are folded in. The ones of
//! [`Constants::unbound`](crate::Constants::unbound) get their values with each run of a pipeline: the
//! parser turns their names into slots, and [`Variables`] has the values by slot. So what is run for
//! each document of another pipeline is parsed once.

use super::value::Value;
use crate::document::row::PipelineRow;
use quire_bson::{Bson, RawDoc, RawValue};
use std::sync::Arc;

/// The values of variables by their slots. Cheap to clone; none take no memory.
#[derive(Clone, Debug, Default)]
pub struct Variables(Option<Arc<[Value]>>);

static NO_VARIABLES: Variables = Variables(None);

impl Variables {
    /// The values in the order in which the names were given to the parser; one may be missing.
    pub fn new(values: Vec<Value>) -> Variables {
        Variables(if values.is_empty() { None } else { Some(values.into()) })
    }

    /// These values, and behind them others for further names.
    #[must_use]
    pub(crate) fn with(&self, values: Vec<Value>) -> Variables {
        if values.is_empty() {
            return self.clone();
        }
        let known = self.0.as_deref().unwrap_or_default();
        Variables(Some(known.iter().cloned().chain(values).collect()))
    }

    /// Gives the variable in a slot another value: in its place, unless somebody else has these.
    pub(crate) fn set(&mut self, slot: usize, value: Value) {
        if let Some(place) = self.0.as_mut().and_then(|values| Arc::make_mut(values).get_mut(slot))
        {
            *place = value;
        }
    }

    /// How many there are.
    pub(crate) fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |values| values.len())
    }

    pub(crate) fn get(&self, slot: usize) -> Option<&Bson> {
        self.0.as_ref()?.get(slot)?.as_ref()
    }
}

/// A document that stands in a field of another one, where nobody has put it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FieldBeside<'a> {
    pub(crate) name: &'a str,
    pub(crate) document: RawDoc<'a>,
}

/// What an expression sees.
#[derive(Clone, Copy, Debug)]
pub struct Env<'a> {
    pub(crate) root: RawDoc<'a>,
    /// In place of what the root has in that field.
    pub(super) beside: Option<&'a FieldBeside<'a>>,
    meta: RawDoc<'a>,
    pub(crate) variables: &'a Variables,
}

impl<'a> Env<'a> {
    /// A row or a document alone, where all variables were known to the parser.
    pub fn of(row: impl Into<PipelineRow<'a>>) -> Env<'a> {
        Env::new(row, &NO_VARIABLES)
    }

    pub fn new(row: impl Into<PipelineRow<'a>>, variables: &'a Variables) -> Env<'a> {
        let PipelineRow { doc, meta } = row.into();
        Env { root: doc, beside: None, meta, variables }
    }

    /// The same with another document in a field, for expressions that look at no document as a whole.
    pub(crate) fn with_beside(self, beside: &'a FieldBeside<'a>) -> Env<'a> {
        Env { beside: Some(beside), ..self }
    }

    /// What is known of the document by this name.
    pub(super) fn meta(&self, name: &str) -> Option<RawValue<'a>> {
        self.meta.get(name)
    }

    /// The value of the variable in a slot, unless it is missing.
    pub(super) fn variable(&self, slot: usize) -> Option<&'a Bson> {
        self.variables.get(slot)
    }
}

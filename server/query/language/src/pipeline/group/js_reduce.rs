//! The `$_internalJsReduce` accumulator, which implements the reduce step of `mapReduce`.
//!
//! Values are reduced in batches that include earlier partial results, which bounds the memory of
//! each group.

use super::state::{AccumulatorState, Growth};
use crate::Constants;
use crate::context::scripts::Script;
use crate::expression::{Evaluated, Expression, Value, scripts, size_of_value};
use quire_bson::{Bson, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

const NAME: &str = "$_internalJsReduce";

/// A reduce call is triggered when either the value count or the byte size reaches its limit.
const VALUES_MAX: usize = 1_000;
const BYTES_MAX: usize = 1 << 20;

/// Parses the operand into the reduce script and the per-document `data` expression.
pub(super) fn parse(
    operand: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<(Arc<dyn Script>, Expression)> {
    let field = |name: &str| operand.as_document().and_then(|fields| fields.get(name));
    let (Some(RawValue::String(source) | RawValue::Code(source)), Some(data)) =
        (field("eval"), field("data"))
    else {
        return Err(CommandError::location(
            31349,
            format!("{NAME} requires 'eval' to be a script, and 'data'"),
        ));
    };
    let script = scripts(NAME, constants)?.compile(source)?;
    Ok((script, Expression::parse_in_pipeline(data, constants)?))
}

pub(super) struct Reduced {
    script: Arc<dyn Script>,
    key: Bson,
    values: Vec<Bson>,
    held_bytes: usize,
}

impl Reduced {
    pub(super) fn new(script: Arc<dyn Script>, key: Bson) -> Reduced {
        Reduced { script, key, values: Vec::new(), held_bytes: 0 }
    }

    fn reduce(&mut self) -> Result<()> {
        let values = Bson::Array(std::mem::take(&mut self.values));
        let value = self.script.call(&[self.key.clone(), values])?;
        self.held_bytes = size_of_value(&value);
        self.values.push(value);
        Ok(())
    }
}

impl AccumulatorState for Reduced {
    fn add(&mut self, _: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        let before = self.held_bytes;
        let value = value.into_value().unwrap_or(Bson::Null);
        self.held_bytes = self.held_bytes.saturating_add(size_of_value(&value));
        self.values.push(value);
        if self.values.len() >= VALUES_MAX || self.held_bytes >= BYTES_MAX && self.values.len() > 1
        {
            self.reduce()?;
        }
        Ok(Growth::between(before, self.held_bytes))
    }

    fn finish(&mut self) -> Result<Value> {
        // A single value is returned without calling the script.
        if self.values.len() > 1 {
            self.reduce()?;
        }
        Ok(self.values.pop())
    }

    fn save(&mut self) -> Bson {
        Bson::Array(std::mem::take(&mut self.values))
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        let Bson::Array(values) = saved else { return None };
        self.held_bytes = values.iter().map(size_of_value).sum();
        self.values = values;
        Some(Growth(self.held_bytes))
    }
}

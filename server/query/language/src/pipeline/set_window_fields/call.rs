//! An unparsed window function call, such as `{$sum: "$x", window: {documents: [-1, 1]}}`.

use super::bounds::WindowBounds;
use super::function_spec::{WindowAggregate, WindowFunctionSpec};
use crate::Constants;
use crate::document::render;
use crate::expression::{Expression, TimeUnit};
use crate::sort::SortPattern;
use quire_bson::{RawElement, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(super) struct WindowCall<'a> {
    pub(super) function: RawElement<'a>,
    pub(super) window: Option<RawValue<'a>>,
    pub(super) sort: Option<&'a SortPattern>,
    pub(super) constants: &'a Arc<Constants>,
}

pub(super) fn reject<T>(message: impl Into<String>) -> Result<T> {
    Err(CommandError::failed_to_parse(message))
}

impl<'a> WindowCall<'a> {
    pub(super) fn name(&self) -> &'a str {
        self.function.key()
    }

    /// Parses the window bounds, which default to the whole partition.
    pub(super) fn bounds(&self) -> Result<WindowBounds> {
        match self.window {
            Some(window) => WindowBounds::parse(window, self.sort, self.constants),
            None => Ok(WindowBounds::ALL),
        }
    }

    pub(super) fn expression(&self, value: RawValue<'_>) -> Result<Expression> {
        Expression::parse_in_pipeline(value, self.constants)
    }

    /// Builds a function whose operand is a single expression.
    pub(super) fn of_expression(&self, aggregate: WindowAggregate) -> Result<WindowFunctionSpec> {
        let argument = self.expression(self.function.value())?;
        Ok(WindowFunctionSpec { argument, bounds: self.bounds()?, aggregate })
    }

    /// Builds a window function that takes one expression and always uses `bounds`. Fails if the
    /// call specifies a `window`.
    pub(super) fn without_window(
        &self,
        bounds: WindowBounds,
        aggregate: WindowAggregate,
    ) -> Result<WindowFunctionSpec> {
        if self.window.is_some() {
            return reject(format!("'window' field is not allowed in {}", self.name()));
        }
        let argument = self.expression(self.function.value())?;
        Ok(WindowFunctionSpec { argument, bounds, aggregate })
    }

    /// Rejects the call unless `sortBy` has exactly one field.
    pub(super) fn require_single_field(&self, number: i32) -> Result<()> {
        if self.sort.is_some_and(|sort| sort.fields().len() == 1) {
            return Ok(());
        }
        let text = format!(
            "{} must be specified with a top level sortBy expression with exactly one element",
            self.name()
        );
        Err(CommandError::location(number, text))
    }

    /// Parses the operand `{input: …, unit: …}` into the expression and the unit in milliseconds.
    pub(super) fn input_and_unit(&self) -> Result<(Expression, Option<i64>)> {
        let name = self.name();
        match self.sort.map(|sort| sort.fields().len()) {
            Some(1) => {}
            None => return reject(format!("{name} requires a sortBy")),
            Some(_) => return reject(format!("{name} requires a non-compound sortBy")),
        }
        let RawValue::Document(options) = self.function.value() else {
            let found = self.function.value();
            return reject(format!(
                "{name} expects an object, but got a {}: {}",
                found.type_name(),
                render::element(name, found)
            ));
        };
        let (mut input, mut unit) = (None, None);
        for option in options {
            match option.key() {
                "input" => input = Some(self.expression(option.value())?),
                "unit" => unit = Some(read_unit(option.value())?),
                unknown => return reject(format!("{name} got unexpected argument: {unknown}")),
            }
        }
        match input {
            Some(input) => Ok((input, unit)),
            None => reject(format!("{name} requires an 'input' expression")),
        }
    }
}

fn read_unit(value: RawValue<'_>) -> Result<i64> {
    let Some(name) = value.as_str() else {
        return reject(format!("'unit' must be a string, but got {}", value.type_name()));
    };
    TimeUnit::named(name)?
        .millis()
        .ok_or_else(|| CommandError::location(5_490_710, "unit must be 'week' or smaller"))
}

//! The `$replaceRoot` and `$replaceWith` stages.

use super::flow::{Stage, StageStep};
use super::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::row::PipelineRow;
use crate::expression::{Env, Expression, Variables, show, type_name};
use quire_bson::{Bson, RawDoc, RawValue, ScratchBuffer};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Clone, Debug)]
struct Replace {
    /// How error messages refer to the expression.
    label: &'static str,
    root: Arc<Expression>,
    variables: Variables,
    scratch: ScratchBuffer,
}

impl StageDefinition for Replace {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        Box::new(Replace { variables: variables.clone(), ..self.clone() })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::OneToOne
    }

    fn reads(&self) -> FieldSet {
        self.root.reads().clone()
    }
}

impl Stage for Replace {
    fn fork(&self) -> Option<Box<dyn Stage>> {
        Some(Box::new(self.clone()))
    }

    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let env = Env::new(row, &self.variables);
        let holder = self.scratch.try_make(|out| self.root.append_to("", env, out))?;
        match holder.nth(0).map(|root| root.value()) {
            Some(RawValue::Document(root)) => Ok(StageStep::Row(row.with(root))),
            other => {
                Err(not_an_object_error(self.label, other.map(RawValue::to_bson).as_ref(), row.doc))
            }
        }
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}

impl Replace {
    fn by(label: &'static str, root: RawValue<'_>, constants: &Arc<Constants>) -> Result<Replace> {
        let root = Arc::new(Expression::parse_in_pipeline(root, constants)?);
        Ok(Replace {
            label,
            root,
            variables: Variables::default(),
            scratch: ScratchBuffer::default(),
        })
    }
}

fn not_an_object_error(label: &str, value: Option<&Bson>, input: RawDoc<'_>) -> CommandError {
    CommandError::location(
        40228,
        format!(
            "{label} must evaluate to an object, but resulting value was: {}. Type of resulting \
                 value: '{}'. Input document: {}",
            show(value),
            type_name(value),
            show(Some(&Bson::Document(input.to_document())))
        ),
    )
}

pub(super) fn parse_root(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let RawValue::Document(fields) = spec else {
        return Err(CommandError::location(
            40229,
            format!(
                "expected an object as specification for $replaceRoot stage, got {}",
                spec.type_name()
            ),
        ));
    };
    if let Some(unknown) = fields.iter().find(|field| field.key() != "newRoot") {
        return Err(CommandError::location(
            40230,
            format!(
                "unrecognized option to $replaceRoot stage: {}, only valid option is 'newRoot'.",
                unknown.key()
            ),
        ));
    }
    let root = fields.get("newRoot").ok_or_else(|| {
        CommandError::location(40231, "no newRoot specified for the $replaceRoot stage")
    })?;
    let replace = Replace::by("'newRoot' expression ", root, constants)?;
    Ok(vec![StageSpec::new(name, spec, StageKind::other(replace))])
}

pub(super) fn parse_with(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let replace = Replace::by("'replacement document' ", spec, constants)?;
    Ok(vec![StageSpec::new(name, spec, StageKind::other(replace))])
}

//! The `$project` and `$unset` stages.

use super::flow::{Stage, StageStep};
use super::stage::{RenamedField, RowMapping, StageDefinition, StageKind, StageSpec};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::row::PipelineRow;
use crate::expression::{Env, Variables, invalid_stage};
use crate::projection::{Projection, ProjectionMode};
use quire_bson::{DocBuilder, RawDoc, RawValue, ScratchBuffer};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Clone, Debug)]
struct Project {
    projection: Arc<Projection>,
    variables: Variables,
    scratch: ScratchBuffer,
}

impl StageDefinition for Project {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        Box::new(Project { variables: variables.clone(), ..self.clone() })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::OneToOne
    }

    fn writes(&self) -> FieldSet {
        self.projection.writes()
    }

    fn reads(&self) -> FieldSet {
        self.projection.reads()
    }

    fn reads_below(&self, field: &str) -> FieldSet {
        self.projection.reads_below(field)
    }

    fn renames(&self) -> Vec<RenamedField> {
        let computed = self.projection.computed();
        computed.filter_map(|(to, value)| RenamedField::of(value.as_field_path()?, to)).collect()
    }
}

impl Stage for Project {
    fn fork(&self) -> Option<Box<dyn Stage>> {
        Some(Box::new(self.clone()))
    }

    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let (projection, env) = (&self.projection, Env::new(row, &self.variables));
        let scratch = self.scratch.try_make(|scratch| projection.apply_into(env, None, scratch))?;
        Ok(StageStep::Row(row.with(scratch)))
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}

fn stage(
    name: &'static str,
    spec: RawValue<'_>,
    fields: RawDoc<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let projection = Projection::parse(fields, None, constants, ProjectionMode::Aggregate)
        .map_err(|error| invalid_stage(name, error))?;
    let (projection, variables) = (Arc::new(projection), Variables::default());
    let project = Project { projection, variables, scratch: ScratchBuffer::default() };
    Ok(vec![StageSpec::new(name, spec, StageKind::other(project))])
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    match spec {
        RawValue::Document(fields) => stage(name, spec, fields, constants),
        _ => Err(CommandError::location(15969, "$project specification must be an object")),
    }
}

pub(super) fn parse_unset(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let invalid = |number, message: &str| CommandError::location(number, message);
    let mut exclusion = DocBuilder::new();
    let mut exclude = |field: &str| {
        // Reject a null byte in a `$unset` field name: it would truncate the name and remove the
        // wrong field.
        if field.contains('\0') {
            let message = "$unset field names cannot contain an embedded null byte";
            return Err(invalid(9_527_900, message));
        }
        exclusion.append_bool(field, false);
        Ok(())
    };
    match spec {
        RawValue::String(field) => exclude(field)?,
        RawValue::Array(fields) => {
            for field in fields {
                let message = "$unset specification must be a string or an array containing only \
                               string values";
                exclude(field.value().as_str().ok_or_else(|| invalid(31120, message))?)?;
            }
        }
        _ => return Err(invalid(31002, "$unset specification must be a string or an array")),
    }
    if exclusion.is_empty() {
        let message = "$unset specification must be a string or an array with at least one field";
        return Err(invalid(31119, message));
    }
    stage(name, spec, exclusion.finish().as_raw(), constants)
}

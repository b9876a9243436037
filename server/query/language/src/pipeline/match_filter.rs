//! The `$match` stage.

use super::flow::{Stage, StageStep};
use super::stage::{StageKind, StageSpec};
use crate::Constants;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::{Env, Variables};
use crate::filter::Filter;
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(super) struct Match {
    filter: Arc<Filter>,
    variables: Variables,
}

impl Match {
    pub(super) fn new(filter: Arc<Filter>, variables: &Variables) -> Match {
        Match { filter, variables: variables.clone() }
    }
}

impl Stage for Match {
    fn fork(&self) -> Option<Box<dyn Stage>> {
        Some(Box::new(Match::new(Arc::clone(&self.filter), &self.variables)))
    }

    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let env = Env::new(row, &self.variables);
        if self.filter.matches_in(&env)? {
            Ok(StageStep::Row(row))
        } else {
            Ok(StageStep::NoRow(Flow::More))
        }
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let RawValue::Document(filter) = spec else {
        return Err(CommandError::location(
            15959,
            "the match filter must be an expression in an object",
        ));
    };
    let filter = Filter::parse_match(filter, constants)?;
    Ok(vec![StageSpec::new(name, spec, StageKind::Match(Arc::new(filter)))])
}

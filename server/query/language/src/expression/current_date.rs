//! `$currentDate`: the time of evaluation, whereas `$$NOW` is fixed for the command.

use super::node::{EvaluationScope, ExpressionNode, LazyOperator};
use super::syntax::{Family, Syntax};
use super::value::{Value, date};
use crate::context::clock::TickingClock;
use quire_bson::RawDoc;
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[(
    "$currentDate",
    Syntax::Custom(|parser, name, operands| {
        if !operands.as_document().is_some_and(RawDoc::is_empty) {
            return Err(CommandError::failed_to_parse(format!("{name} takes an empty object")));
        }
        parser.mark_volatile();
        let (clock, started) = (parser.constants.clock.clone(), parser.constants.now_millis);
        Ok(ExpressionNode::operator(CurrentDate { clock, started }))
    }),
)];

#[derive(Debug)]
struct CurrentDate {
    clock: Option<TickingClock>,
    started: i64,
}

impl LazyOperator for CurrentDate {
    fn evaluate<'a>(&'a self, _: &mut EvaluationScope<'a>) -> Result<Value> {
        Ok(date(self.clock.as_ref().map_or(self.started, TickingClock::now_millis)))
    }
}

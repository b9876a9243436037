//! The update operators (`$set`, `$inc`, `$push`, ...) and the table of their parsers.

use super::operator::{Argument, ParsedOperator};
use quire_errors::{CommandError, Result};

mod add_to_set;
mod arithmetic;
mod bit;
mod current_date;
mod min_max;
mod pop;
mod pull;
mod push;
mod rename;
mod set;

type Parser = fn(&Argument<'_>) -> Result<ParsedOperator>;

const OPERATORS: &[(&str, Parser)] = &[
    ("$addToSet", add_to_set::parse),
    ("$bit", bit::parse),
    ("$currentDate", current_date::parse),
    ("$inc", arithmetic::parse_inc),
    ("$max", min_max::parse_max),
    ("$min", min_max::parse_min),
    ("$mul", arithmetic::parse_mul),
    ("$pop", pop::parse),
    ("$pull", pull::parse),
    ("$pullAll", pull::parse_all),
    ("$push", push::parse),
    ("$rename", rename::parse),
    ("$set", set::parse_set),
    ("$setOnInsert", set::parse_set_on_insert),
    ("$unset", set::parse_unset),
];

/// Returns the names of all update operators, for query generators.
pub fn operator_names() -> impl Iterator<Item = &'static str> {
    OPERATORS.iter().map(|(name, _)| *name)
}

pub(super) fn parse(name: &str, argument: &Argument<'_>) -> Result<ParsedOperator> {
    parser(name)?(argument)
}

/// Rejects an unknown operator name, even if it has no arguments.
pub(super) fn reject_unknown(name: &str) -> Result<()> {
    parser(name).map(|_| ())
}

fn parser(name: &str) -> Result<Parser> {
    let known = OPERATORS.iter().find(|(known, _)| *known == name);
    known.map(|(_, parser)| *parser).ok_or_else(|| {
        CommandError::failed_to_parse(format!(
            "Unknown modifier: {name}. Expected a valid update modifier or pipeline-style update \
             specified as an array"
        ))
    })
}

//! `$meta`: access to document metadata such as the text score or record id.

use super::node::{EvaluationScope, ExpressionNode, LazyOperator};
use super::parser::Parser;
use super::syntax::{Family, Syntax};
use super::value::Value;
use crate::Constants;
use crate::context::details::{DISTANCE, NEAREST_PLACE, RowDetail, TEXT_SCORE};
use crate::context::vocabulary::Vocabulary;
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[(
    "$meta",
    Syntax::Own(|parser: &mut Parser<'_>, _, operand| {
        parser.reads_all();
        parse(parser.constants, operand)
    }),
)];

/// Metadata that may always be requested, with the flag that asks scans and stages to provide it.
/// It is missing if none does.
const KNOWN: &[(&str, Option<RowDetail>)] = &[
    ("indexKey", Some(RowDetail::IndexKey)),
    ("randVal", Some(RowDetail::RandomValue)),
    ("recordId", Some(RowDetail::RecordId)),
    ("searchHighlights", None),
    ("searchScore", None),
    ("searchScoreDetails", None),
    ("searchSequenceToken", None),
    ("sortKey", Some(RowDetail::SortKey)),
    ("vectorSearchScore", None),
];

/// Metadata that requires a provider in the query: its `$meta` name, its name in errors, and the
/// provider's flag.
const GIVEN: &[(&str, &str, RowDetail)] = &[
    (DISTANCE, "$geoNear distance", RowDetail::Distance),
    (NEAREST_PLACE, "$geoNear point", RowDetail::Distance),
    ("score", "score", RowDetail::Score),
    ("scoreDetails", "scoreDetails", RowDetail::Score),
    (TEXT_SCORE, "text score", RowDetail::TextScore),
];

#[derive(Debug)]
struct Meta(&'static str);

impl LazyOperator for Meta {
    fn evaluate(&self, scope: &mut EvaluationScope<'_>) -> Result<Value> {
        Ok(scope.env().meta(self.0).map(RawValue::to_bson))
    }
}

fn parse(constants: &Constants, operand: RawValue<'_>) -> Result<ExpressionNode> {
    let Some(name) = operand.as_str() else {
        return Err(CommandError::location(17307, "$meta only supports string arguments"));
    };
    if let Some((known, detail)) = KNOWN.iter().find(|(known, _)| *known == name) {
        detail.iter().for_each(|detail| constants.details.add(*detail));
        return Ok(ExpressionNode::operator(Meta(known)));
    }
    let is_score = matches!(name, "score" | "scoreDetails");
    match GIVEN.iter().find(|(known, ..)| *known == name) {
        Some((known, _, giver)) if constants.details.has(*giver) => {
            if !is_score {
                constants.details.add(RowDetail::FilterKnows);
            }
            Ok(ExpressionNode::operator(Meta(known)))
        }
        Some((_, title, _)) if !is_score || constants.vocabulary >= Vocabulary::Of8_1 => {
            Err(CommandError::location(
                40218,
                format!("query requires {title} metadata, but it is not available"),
            ))
        }
        _ => Err(CommandError::location(17308, format!("Unsupported argument to $meta: {name}"))),
    }
}

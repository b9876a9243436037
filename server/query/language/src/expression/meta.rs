//! `$meta`: access to document metadata such as the text score or record id.

use super::field_path::ExpressionPath;
use super::node::{EvaluationScope, ExpressionNode, LazyOperator};
use super::parser::Parser;
use super::syntax::{Family, Syntax};
use super::value::Value;
use crate::Constants;
use crate::context::metadata::{DISTANCE, MetadataKind, NEAREST_POINT, SearchState, TEXT_SCORE};
use crate::context::vocabulary::Vocabulary;
use quire_bson::RawValue;
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

pub(super) const TABLE: Family = &[(
    "$meta",
    Syntax::Custom(|parser: &mut Parser<'_>, _, operand| {
        parser.reads_all();
        parse(parser.constants, operand)
    }),
)];

/// The `$meta` names that any query may use. They evaluate to missing if no scan or stage supplies
/// them.
const OPTIONAL_METADATA: &[(&str, Option<MetadataKind>)] = &[
    ("indexKey", Some(MetadataKind::IndexKey)),
    ("randVal", Some(MetadataKind::RandomValue)),
    ("recordId", Some(MetadataKind::RecordId)),
    ("searchHighlights", None),
    ("searchScore", None),
    ("searchScoreDetails", None),
    ("searchSequenceToken", None),
    ("sortKey", Some(MetadataKind::SortKey)),
    ("vectorSearchScore", None),
];

/// Metadata that only some queries provide, such as `textScore`: (name, name in error messages,
/// kind).
const PROVIDED_METADATA: &[(&str, &str, MetadataKind)] = &[
    (DISTANCE, "$geoNear distance", MetadataKind::Distance),
    (NEAREST_POINT, "$geoNear point", MetadataKind::Distance),
    ("score", "score", MetadataKind::Score),
    ("scoreDetails", "scoreDetails", MetadataKind::Score),
    (TEXT_SCORE, "text score", MetadataKind::TextScore),
];

#[derive(Debug)]
struct Meta(&'static str);

impl LazyOperator for Meta {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        Ok(scope.env().meta(self.0).map(RawValue::to_bson))
    }
}

fn parse(constants: &Constants, operand: RawValue<'_>) -> Result<ExpressionNode> {
    let Some(name) = operand.as_str() else {
        return Err(CommandError::location(17307, "$meta only supports string arguments"));
    };
    if let Some(search) = constants.metadata.search().filter(|_| name == "searchSequenceToken") {
        search.are_tokens_used.store(true, Relaxed);
    }
    if let Some((known, detail)) = OPTIONAL_METADATA.iter().find(|(known, _)| *known == name) {
        detail.iter().for_each(|detail| constants.metadata.add(*detail));
        return Ok(ExpressionNode::operator(Meta(known)));
    }
    let is_score = matches!(name, "score" | "scoreDetails");
    let is_disabled = name == "scoreDetails"
        && constants.metadata.search().is_some_and(|it| it.lacks_score_details.load(Relaxed));
    match PROVIDED_METADATA.iter().find(|(known, ..)| *known == name) {
        Some((known, _, provider)) if !is_disabled && constants.metadata.has(*provider) => {
            if !is_score {
                constants.metadata.add(MetadataKind::FilterMetadata);
            }
            Ok(ExpressionNode::operator(Meta(known)))
        }
        Some((_, title, _))
            if is_disabled || !is_score || constants.vocabulary >= Vocabulary::V8_1 =>
        {
            Err(CommandError::location(
                40218,
                format!("query requires {title} metadata, but it is not available"),
            ))
        }
        _ => Err(CommandError::location(17308, format!("Unsupported argument to $meta: {name}"))),
    }
}

#[derive(Debug)]
struct SearchMeta(Arc<SearchState>, ExpressionPath);

impl LazyOperator for SearchMeta {
    fn evaluate<'a>(&'a self, _: &mut EvaluationScope<'a>) -> Result<Value> {
        self.1.in_value(&self.0.metadata.get().cloned())
    }
}

/// Parses a path in `$$SEARCH_META`.
pub(super) fn search_metadata(
    constants: &Constants,
    path: ExpressionPath,
) -> Result<ExpressionNode> {
    let Some(state) = constants.metadata.search().filter(|it| it.has_metadata.load(Relaxed)) else {
        let message = "Can't access $$SEARCH_META without a $search stage earlier in the pipeline";
        return Err(CommandError::location(6_347_902, message));
    };
    if state.is_hidden.load(Relaxed) {
        let message = "not authorized to read $$SEARCH_META through a view: that requires the find \
                       privilege on the view's source collections";
        return Err(CommandError::new(Code::Unauthorized, message));
    }
    if state.follows_sub_pipeline.load(Relaxed) {
        return Err(CommandError::location(
            6_347_901,
            "Can't access $$SEARCH_META after a stage with a sub-pipeline",
        ));
    }
    state.is_metadata_used.store(true, Relaxed);
    Ok(ExpressionNode::operator(SearchMeta(state.clone(), path)))
}

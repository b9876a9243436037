//! The table of aggregation stages: name, allowed position and parser.

use super::stage::StageSpec;
use super::{
    add_fields, count, densify, facet, fill, fusion, geo_near, graph_lookup, group, limit, lookup,
    match_filter, project, redact, replace_root, sample, set_window_fields, sort, unavailable,
    union_with, unwind,
};
use crate::Constants;
use quire_bson::{RawDoc, RawValue};
use quire_errors::Result;
use std::sync::Arc;

/// Parses a stage, which may desugar to several stages (like `$sortByCount`).
pub(super) type ParseStages =
    fn(&'static str, RawValue<'_>, &Arc<Constants>) -> Result<Vec<StageSpec>>;

pub(super) enum StageParser {
    Stages(ParseStages),
    /// A stage that generates documents, such as `$currentOp`. The command layer implements it.
    Source,
    /// A stage that writes the pipeline's output (`$out` or `$merge`). The command layer implements
    /// it.
    Sink,
    /// `$changeStreamSplitLargeEvent`, implemented by the change stream itself.
    EventSplitter,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StagePosition {
    Any,
    First,
    Last,
}

pub(super) struct StageEntry {
    pub(super) name: &'static str,
    pub(super) position: StagePosition,
    pub(super) parse: StageParser,
    /// True if the stage is part of the Stable API, and so allowed with `apiStrict`.
    pub(super) stable: bool,
}

const fn stage(name: &'static str, parse: ParseStages) -> StageEntry {
    StageEntry {
        name,
        position: StagePosition::Any,
        parse: StageParser::Stages(parse),
        stable: true,
    }
}

const fn source(name: &'static str) -> StageEntry {
    StageEntry {
        position: StagePosition::First,
        parse: StageParser::Source,
        ..stage(name, unavailable::parse)
    }
}

const fn sink(name: &'static str) -> StageEntry {
    StageEntry {
        position: StagePosition::Last,
        parse: StageParser::Sink,
        ..stage(name, unavailable::parse)
    }
}

const fn absent(name: &'static str, position: StagePosition) -> StageEntry {
    StageEntry { position, ..stage(name, unavailable::parse) }
}

const fn unstable(entry: StageEntry) -> StageEntry {
    StageEntry { stable: false, ..entry }
}

/// Declares a stage that determines its own result order and must come first.
const fn ranking(name: &'static str, parse: ParseStages) -> StageEntry {
    StageEntry { position: StagePosition::First, ..stage(name, parse) }
}

const STAGES: &[StageEntry] = &[
    stage("$addFields", add_fields::parse),
    stage("$bucket", group::parse_bucket),
    stage("$bucketAuto", group::parse_bucket_auto),
    stage("$count", count::parse),
    stage("$facet", facet::parse),
    stage("$graphLookup", graph_lookup::parse),
    stage("$densify", densify::parse),
    stage("$fill", fill::parse),
    stage("$group", group::parse),
    stage("$limit", limit::parse_limit),
    stage("$lookup", lookup::parse),
    stage("$match", match_filter::parse),
    stage("$project", project::parse),
    stage("$redact", redact::parse),
    stage("$replaceRoot", replace_root::parse_root),
    stage("$replaceWith", replace_root::parse_with),
    stage("$sample", sample::parse),
    stage("$set", add_fields::parse),
    stage("$setWindowFields", set_window_fields::parse),
    stage("$skip", limit::parse_skip),
    stage("$sort", sort::parse),
    stage("$sortByCount", group::parse_sort_by_count),
    stage("$unionWith", union_with::parse),
    stage("$unset", project::parse_unset),
    stage("$unwind", unwind::parse),
    ranking("$geoNear", geo_near::parse),
    unstable(ranking("$rankFusion", fusion::parse_rank_fusion)),
    unstable(stage("$score", fusion::parse_score)),
    unstable(ranking("$scoreFusion", fusion::parse_score_fusion)),
    source("$changeStream"),
    source("$collStats"),
    unstable(source("$currentOp")),
    source("$documents"),
    unstable(source("$indexStats")),
    unstable(source("$listLocalSessions")),
    unstable(source("$listSessions")),
    unstable(source("$planCacheStats")),
    unstable(source("$querySettings")),
    unstable(source("$queryStats")),
    StageEntry {
        parse: StageParser::EventSplitter,
        ..stage("$changeStreamSplitLargeEvent", unavailable::parse)
    },
    sink("$merge"),
    sink("$out"),
    unstable(source("$listClusterCatalog")),
    unstable(absent("$listSampledQueries", StagePosition::First)),
    unstable(source("$listSearchIndexes")),
    unstable(source("$search")),
    unstable(source("$searchMeta")),
    ranking("$shardedDataDistribution", unavailable::parse_distribution),
    unstable(source("$vectorSearch")),
];

pub(super) fn find(name: &str) -> Option<&'static StageEntry> {
    STAGES.iter().find(|entry| entry.name == name)
}

pub fn stage_names() -> impl Iterator<Item = &'static str> {
    STAGES.iter().map(|entry| entry.name)
}

/// Returns the names of the stages allowed in any position, for query generators.
pub fn movable_stage_names() -> impl Iterator<Item = &'static str> {
    let anywhere = |entry: &&StageEntry| {
        entry.position == StagePosition::Any && matches!(entry.parse, StageParser::Stages(_))
    };
    STAGES.iter().filter(anywhere).map(|entry| entry.name)
}

/// Returns whether a stage is allowed with `apiStrict`. Unknown names return true, since the parser
/// rejects them.
pub fn is_in_stable_api(name: &str) -> bool {
    find(name).is_none_or(|entry| entry.stable)
}

/// Returns whether an unparsed pipeline ends in a sink (`$out` or `$merge`).
pub fn ends_in_sink(stages: RawDoc<'_>) -> bool {
    let last = stages.iter().last().and_then(|last| last.value().as_document());
    let name = last.and_then(|last| last.nth(0)).map(|field| field.key());
    name.and_then(find).is_some_and(|entry| matches!(entry.parse, StageParser::Sink))
}

#[cfg(test)]
mod tests {
    use super::STAGES;

    #[test]
    fn stage_names_are_unique() {
        for (at, entry) in STAGES.iter().enumerate() {
            let again = STAGES.iter().skip(at + 1).any(|other| other.name == entry.name);
            assert!(!again, "{}", entry.name);
        }
    }
}

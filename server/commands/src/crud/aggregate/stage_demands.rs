//! Required privileges of aggregation stages.
//!
//! Every stage is classified by what it reads or writes. Reading a view requires only `find` on the
//! view, since its pipeline was authorised when it was defined.
//!
//! This check precedes execution, so a pipeline is rejected even if it would never reach the stage.
//! Each namespace is checked again when a stage opens it.

use quire_bson::{RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_query::pipeline::check_stage_names;
use quire_request::arguments::is_true;
use quire_request::command::{AccessRequest, AccessTarget, Demands, PrivilegeAction};
use std::collections::HashSet;

/// Stages that access only their input documents.
const PURE: &[&str] = &[
    "$addFields",
    "$bucket",
    "$bucketAuto",
    "$changeStreamSplitLargeEvent",
    "$count",
    "$densify",
    "$documents",
    "$fill",
    "$group",
    "$limit",
    "$match",
    "$project",
    "$redact",
    "$replaceRoot",
    "$replaceWith",
    "$sample",
    "$score",
    "$set",
    "$setWindowFields",
    "$skip",
    "$sort",
    "$sortByCount",
    "$unset",
    "$unwind",
];

/// Sources of collection metadata, with the action that they require instead of `find`.
const ABOUT_COLLECTIONS: &[(&str, PrivilegeAction)] = &[
    ("$collStats", PrivilegeAction::CollStats),
    ("$indexStats", PrivilegeAction::IndexStats),
    ("$listSearchIndexes", PrivilegeAction::ListSearchIndexes),
    ("$planCacheStats", PrivilegeAction::PlanCacheRead),
];

/// Sources of per-user server state, with the action required to see other users' entries.
const ABOUT_SERVER: &[(&str, PrivilegeAction)] = &[
    ("$currentOp", PrivilegeAction::Inprog),
    ("$listLocalSessions", PrivilegeAction::ListSessions),
    ("$listSessions", PrivilegeAction::ListSessions),
];

/// Administrative sources, with the action that they always require.
const OF_OPERATORS: &[(&str, PrivilegeAction)] = &[
    ("$listClusterCatalog", PrivilegeAction::ListDatabases),
    ("$listSampledQueries", PrivilegeAction::ListSampledQueries),
    ("$querySettings", PrivilegeAction::QuerySettings),
    ("$queryStats", PrivilegeAction::QueryStatsRead),
    ("$shardedDataDistribution", PrivilegeAction::ShardedDataDistribution),
];

/// First stages that read the collection's documents through their own access path.
const READING: &[&str] = &["$geoNear", "$search", "$searchMeta", "$vectorSearch"];

/// Adds the privileges required by a pipeline on `source`.
pub fn demand(
    asked: &AccessRequest<'_>,
    source: &AccessTarget,
    stages: RawDoc<'_>,
    demands: &mut Demands,
) -> Result<()> {
    check_stage_names(asked.vocabulary, stages)?;
    let first = stages.nth(0).and_then(|first| first.value().as_document()?.nth(0));
    let first = first.map_or("", |first| first.key());
    if !brings_its_own(first) {
        demands.add(source.clone(), &[PrivilegeAction::Find]);
    }
    for stage in stages.iter().filter_map(|stage| stage.value().as_document()?.nth(0)) {
        demand_stage(asked, source, (stage.key(), stage.value()), demands)?;
    }
    Ok(())
}

/// Returns whether a pipeline with this first stage reads no documents from its collection.
fn brings_its_own(first: &str) -> bool {
    let tables = [ABOUT_COLLECTIONS, ABOUT_SERVER, OF_OPERATORS];
    first == "$documents" || tables.iter().any(|table| table.iter().any(|(name, _)| *name == first))
}

fn demand_stage(
    asked: &AccessRequest<'_>,
    source: &AccessTarget,
    (name, options): (&str, RawValue<'_>),
    demands: &mut Demands,
) -> Result<()> {
    if PURE.contains(&name) || READING.contains(&name) {
        return Ok(());
    }
    refuse_doubles(options)?;
    let find = |table: &[(&str, PrivilegeAction)]| {
        table.iter().find(|(known, _)| *known == name).map(|(_, action)| *action)
    };
    let fields = options.as_document().unwrap_or(RawDoc::EMPTY);
    if let Some(action) = find(ABOUT_COLLECTIONS) {
        demands.add(source.clone(), &[action]);
    } else if let Some(action) = find(ABOUT_SERVER) {
        if fields.get("allUsers").is_some_and(is_true) || fields.get("users").is_some() {
            demands.add(AccessTarget::Cluster, &[action]);
        }
    } else if name == "$listClusterCatalog" && asked.database() != "admin" {
        demands.add(AccessTarget::database(asked.database()), &[PrivilegeAction::ListCollections]);
    } else if let Some(action) = find(OF_OPERATORS) {
        // Output with hashed identifiers requires only the weaker `queryStatsReadTransformed`
        // action.
        let disguise = fields.get("transformIdentifiers").and_then(RawValue::as_document);
        let is_disguised = name == "$queryStats" && disguise.is_some();
        let disguised = PrivilegeAction::QueryStatsReadTransformed;
        demands.add(AccessTarget::Cluster, &[if is_disguised { disguised } else { action }]);
    } else {
        match name {
            "$changeStream" => {
                let all = fields.get("allChangesForCluster").is_some_and(is_true);
                let target = if all { AccessTarget::AnyNormal } else { source.clone() };
                demands.add(target, &[PrivilegeAction::ChangeStream, PrivilegeAction::Find]);
            }
            "$lookup" | "$graphLookup" => {
                demand_foreign(asked, fields.get("from"), fields.get("pipeline"), demands)?;
            }
            "$unionWith" => {
                let other = fields.get("coll").or(options.as_str().map(|_| options));
                demand_foreign(asked, other, fields.get("pipeline"), demands)?;
            }
            "$facet" => {
                for inner in fields {
                    let stages = inner.value().as_array().unwrap_or(RawDoc::EMPTY);
                    demand_inner(asked, source, stages, demands)?;
                }
            }
            "$rankFusion" | "$scoreFusion" => {
                let input = fields.get("input").and_then(RawValue::as_document);
                let pipelines = input.and_then(|input| input.get("pipelines")?.as_document());
                for inner in pipelines.unwrap_or(RawDoc::EMPTY) {
                    let stages = inner.value().as_array().unwrap_or(RawDoc::EMPTY);
                    demand_inner(asked, source, stages, demands)?;
                }
            }
            "$out" | "$merge" => demand_sink(asked, name, options, demands),
            // Fail closed: an unclassified stage requires every privilege.
            _ => demands.add(AccessTarget::Everything, &[PrivilegeAction::AnyAction]),
        }
    }
    Ok(())
}

/// Adds the privileges of a sub-pipeline that runs on the enclosing stage's input.
fn demand_inner(
    asked: &AccessRequest<'_>,
    source: &AccessTarget,
    stages: RawDoc<'_>,
    demands: &mut Demands,
) -> Result<()> {
    check_stage_names(asked.vocabulary, stages)?;
    for stage in stages.iter().filter_map(|stage| stage.value().as_document()?.nth(0)) {
        demand_stage(asked, source, (stage.key(), stage.value()), demands)?;
    }
    Ok(())
}

/// Adds the privileges for reading another collection, directly or through a sub-pipeline. The
/// sub-pipeline is checked even if the collection name is missing or null.
fn demand_foreign(
    asked: &AccessRequest<'_>,
    other: Option<RawValue<'_>>,
    stages: Option<RawValue<'_>>,
    demands: &mut Demands,
) -> Result<()> {
    let stages = stages.and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
    let other = match other {
        Some(RawValue::String(name)) => asked.collection(name),
        Some(RawValue::Document(named)) => {
            refuse_doubles(RawValue::Document(named))?;
            let text = |field: &str| named.get(field).and_then(RawValue::as_str);
            let database = text("db").unwrap_or(asked.database());
            AccessTarget::collection(database, text("coll").unwrap_or_default())
        }
        _ => AccessTarget::database(asked.database()),
    };
    demand(asked, &other, stages, demands)
}

fn demand_sink(
    asked: &AccessRequest<'_>,
    name: &str,
    options: RawValue<'_>,
    demands: &mut Demands,
) {
    use PrivilegeAction::{BypassDocumentValidation, Insert, Remove, Update};
    let fields = options.as_document().unwrap_or(RawDoc::EMPTY);
    let named = if name == "$out" { options } else { fields.get("into").unwrap_or(options) };
    let target = match named {
        RawValue::String(collection) => asked.collection(collection),
        RawValue::Document(named) => {
            let text = |field: &str| named.get(field).and_then(RawValue::as_str);
            let database = text("db").unwrap_or(asked.database());
            AccessTarget::collection(database, text("coll").unwrap_or_default())
        }
        // A malformed target is rejected later, when the stage is parsed.
        _ => AccessTarget::database(asked.database()),
    };
    let mode = |field: &str| fields.get(field).and_then(RawValue::as_str);
    if name == "$out" {
        demands.add(target.clone(), &[Insert, Remove]);
    } else {
        if !matches!(mode("whenNotMatched"), Some("discard" | "fail")) {
            demands.add(target.clone(), &[Insert]);
        }
        if !matches!(mode("whenMatched"), Some("keepExisting" | "fail")) {
            demands.add(target.clone(), &[Update]);
        }
    }
    if asked.asks_for(crate::crud::write_demands::BYPASS) {
        demands.add(target, &[BypassDocumentValidation]);
    }
}

/// Rejects duplicate options, since the stage might use a different occurrence than the one
/// authorised.
fn refuse_doubles(options: RawValue<'_>) -> Result<()> {
    let fields = options.as_document().unwrap_or(RawDoc::EMPTY);
    let mut seen = HashSet::new();
    for element in fields {
        if !seen.insert(element.key()) {
            let message = format!("Duplicate field '{}' in the options of a pipeline stage", element.key());
            return Err(CommandError::location(40413, message));
        }
        if matches!(element.key(), "from" | "input" | "into" | "pipelines") {
            refuse_doubles(element.value())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{ABOUT_COLLECTIONS, ABOUT_SERVER, OF_OPERATORS, PURE, READING};
    use quire_query::pipeline::stage_names;

    #[test]
    fn every_stage_is_classified() {
        const OTHERS: &[&str] = &[
            "$changeStream",
            "$facet",
            "$graphLookup",
            "$lookup",
            "$merge",
            "$out",
            "$rankFusion",
            "$scoreFusion",
            "$unionWith",
        ];
        let tables = [ABOUT_COLLECTIONS, ABOUT_SERVER, OF_OPERATORS];
        for name in stage_names() {
            let lists = [PURE, READING, OTHERS];
            let listed = lists.iter().filter(|list| list.contains(&name)).count();
            let tabled = tables.iter().flat_map(|table| table.iter());
            let tabled = tabled.filter(|(known, _)| *known == name).count();
            assert_eq!(listed + tabled, 1, "{name}");
        }
    }
}

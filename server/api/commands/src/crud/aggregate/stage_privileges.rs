//! Required privileges of aggregation stages.
//!
//! Every stage is classified by what it reads or writes. Reading a view requires only `find` on the
//! view, since its pipeline was authorised when it was defined.
//!
//! This check precedes execution, so a pipeline is rejected even if it would never reach the stage.
//! Each namespace is checked again when a stage opens it.

use crate::crud::write_privileges::BYPASS;
use quire_bson::{RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_query::interruption::checkpoint;
use quire_query::pipeline::check_stage_names;
use quire_request::arguments::is_true;
use quire_request::command::{AccessRequest, AccessTarget, PrivilegeAction, RequiredPrivileges};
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

/// Stages that return collection metadata, each with the privilege action that it requires instead
/// of `find`.
const COLLECTION_SOURCES: &[(&str, PrivilegeAction)] = &[
    ("$collStats", PrivilegeAction::CollStats),
    ("$indexStats", PrivilegeAction::IndexStats),
    ("$listSearchIndexes", PrivilegeAction::ListSearchIndexes),
    ("$planCacheStats", PrivilegeAction::PlanCacheRead),
];

/// Stages that list per-user server state, each with the privilege action required to see other
/// users' entries.
const PER_USER_SOURCES: &[(&str, PrivilegeAction)] = &[
    ("$currentOp", PrivilegeAction::Inprog),
    ("$listLocalSessions", PrivilegeAction::ListSessions),
    ("$listSessions", PrivilegeAction::ListSessions),
];

/// Administrative stages, each with the privilege action that it always requires.
const ADMIN_SOURCES: &[(&str, PrivilegeAction)] = &[
    ("$listClusterCatalog", PrivilegeAction::ListDatabases),
    ("$listSampledQueries", PrivilegeAction::ListSampledQueries),
    ("$querySettings", PrivilegeAction::QuerySettings),
    ("$queryStats", PrivilegeAction::QueryStatsRead),
    ("$shardedDataDistribution", PrivilegeAction::ShardedDataDistribution),
];

/// Search stages, which come first in a pipeline and read the collection's documents through a
/// specialised index.
const SEARCH_STAGES: &[&str] = &["$geoNear", "$search", "$searchMeta", "$vectorSearch"];

/// The arguments of a request that its stages depend on. They are read once, because a lookup can be slow.
struct PipelineRequest<'a> {
    database: &'a str,
    bypasses_validation: bool,
}

/// Adds the privileges required by a pipeline on `source`.
pub fn add_pipeline_privileges(
    access: &AccessRequest<'_>,
    source: &AccessTarget,
    stages: RawDoc<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let request = PipelineRequest {
        database: access.database(),
        bypasses_validation: access.has_flag(BYPASS),
    };
    add_reading_privileges(&request, source, stages, privileges)
}

/// Adds the privileges of a pipeline that reads `source` itself.
fn add_reading_privileges(
    request: &PipelineRequest<'_>,
    source: &AccessTarget,
    stages: RawDoc<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    check_stage_names(stages)?;
    let first = stages.nth(0).and_then(|first| first.value().as_document()?.nth(0));
    let first = first.map_or("", |first| first.key());
    if !is_source_stage(first) {
        privileges.add(source.clone(), &[PrivilegeAction::Find]);
    }
    for stage in stages.iter().filter_map(|stage| stage.value().as_document()?.nth(0)) {
        add_stage_privileges(request, source, (stage.key(), stage.value()), privileges)?;
    }
    Ok(())
}

/// Returns whether a pipeline with this first stage reads no documents from its collection.
fn is_source_stage(first: &str) -> bool {
    let tables = [COLLECTION_SOURCES, PER_USER_SOURCES, ADMIN_SOURCES];
    first == "$documents" || tables.iter().any(|table| table.iter().any(|(name, _)| *name == first))
}

fn add_stage_privileges(
    request: &PipelineRequest<'_>,
    source: &AccessTarget,
    (name, options): (&str, RawValue<'_>),
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    if PURE.contains(&name) || SEARCH_STAGES.contains(&name) {
        return Ok(());
    }
    checkpoint()?;
    reject_duplicate_options(options)?;

    let find = |table: &[(&str, PrivilegeAction)]| {
        table.iter().find(|(known, _)| *known == name).map(|(_, action)| *action)
    };
    let fields = options.as_document().unwrap_or(RawDoc::EMPTY);
    if let Some(action) = find(COLLECTION_SOURCES) {
        privileges.add(source.clone(), &[action]);
    } else if let Some(action) = find(PER_USER_SOURCES) {
        if fields.get("allUsers").is_some_and(is_true) || fields.get("users").is_some() {
            privileges.add(AccessTarget::Cluster, &[action]);
        }
    } else if name == "$listClusterCatalog" && request.database != "admin" {
        privileges
            .add(AccessTarget::database(request.database), &[PrivilegeAction::ListCollections]);
    } else if let Some(action) = find(ADMIN_SOURCES) {
        // Output with hashed identifiers requires only the weaker `queryStatsReadTransformed`
        // action.
        let disguise = fields.get("transformIdentifiers").and_then(RawValue::as_document);
        let is_disguised = name == "$queryStats" && disguise.is_some();
        let disguised = PrivilegeAction::QueryStatsReadTransformed;
        privileges.add(AccessTarget::Cluster, &[if is_disguised { disguised } else { action }]);
    } else {
        match name {
            "$changeStream" => {
                let all = fields.get("allChangesForCluster").is_some_and(is_true);
                let target = if all { AccessTarget::AnyNormal } else { source.clone() };
                privileges.add(target, &[PrivilegeAction::ChangeStream, PrivilegeAction::Find]);
            }
            "$lookup" | "$graphLookup" => {
                add_foreign_privileges(
                    request,
                    fields.get("from"),
                    fields.get("pipeline"),
                    privileges,
                )?;
            }
            "$unionWith" => {
                let other = fields.get("coll").or(options.as_str().map(|_| options));
                add_foreign_privileges(request, other, fields.get("pipeline"), privileges)?;
            }
            "$facet" => {
                for inner in fields {
                    let stages = inner.value().as_array().unwrap_or(RawDoc::EMPTY);
                    add_sub_pipeline_privileges(request, source, stages, privileges)?;
                }
            }
            "$rankFusion" | "$scoreFusion" => {
                let input = fields.get("input").and_then(RawValue::as_document);
                let pipelines = input.and_then(|input| input.get("pipelines")?.as_document());
                for inner in pipelines.unwrap_or(RawDoc::EMPTY) {
                    let stages = inner.value().as_array().unwrap_or(RawDoc::EMPTY);
                    add_sub_pipeline_privileges(request, source, stages, privileges)?;
                }
            }
            "$out" | "$merge" => add_sink_privileges(request, name, options, privileges),
            // Fail closed: an unclassified stage requires every privilege.
            _ => privileges.add(AccessTarget::Everything, &[PrivilegeAction::AnyAction]),
        }
    }
    Ok(())
}

/// Adds the privileges of a sub-pipeline that runs on the enclosing stage's input.
fn add_sub_pipeline_privileges(
    request: &PipelineRequest<'_>,
    source: &AccessTarget,
    stages: RawDoc<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    check_stage_names(stages)?;
    for stage in stages.iter().filter_map(|stage| stage.value().as_document()?.nth(0)) {
        add_stage_privileges(request, source, (stage.key(), stage.value()), privileges)?;
    }
    Ok(())
}

/// Adds the privileges for reading another collection, directly or through a sub-pipeline. The
/// sub-pipeline is checked even if the collection name is missing or null.
fn add_foreign_privileges(
    request: &PipelineRequest<'_>,
    other: Option<RawValue<'_>>,
    stages: Option<RawValue<'_>>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let stages = stages.and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
    let other = match other {
        Some(RawValue::String(name)) => AccessTarget::collection(request.database, name),
        Some(RawValue::Document(named)) => {
            reject_duplicate_options(RawValue::Document(named))?;
            let text = |field: &str| named.get(field).and_then(RawValue::as_str);
            let database = text("db").unwrap_or(request.database);
            AccessTarget::collection(database, text("coll").unwrap_or_default())
        }
        _ => AccessTarget::database(request.database),
    };
    add_reading_privileges(request, &other, stages, privileges)
}

fn add_sink_privileges(
    request: &PipelineRequest<'_>,
    name: &str,
    options: RawValue<'_>,
    privileges: &mut RequiredPrivileges,
) {
    use PrivilegeAction::{BypassDocumentValidation, Insert, Remove, Update};
    let fields = options.as_document().unwrap_or(RawDoc::EMPTY);
    let named = if name == "$out" { options } else { fields.get("into").unwrap_or(options) };
    let target = match named {
        RawValue::String(collection) => AccessTarget::collection(request.database, collection),
        RawValue::Document(named) => {
            let text = |field: &str| named.get(field).and_then(RawValue::as_str);
            let database = text("db").unwrap_or(request.database);
            AccessTarget::collection(database, text("coll").unwrap_or_default())
        }
        // A malformed target is rejected later, when the stage is parsed.
        _ => AccessTarget::database(request.database),
    };
    let mode = |field: &str| fields.get(field).and_then(RawValue::as_str);
    if name == "$out" {
        privileges.add(target.clone(), &[Insert, Remove]);
    } else {
        if !matches!(mode("whenNotMatched"), Some("discard" | "fail")) {
            privileges.add(target.clone(), &[Insert]);
        }
        if !matches!(mode("whenMatched"), Some("keepExisting" | "fail")) {
            privileges.add(target.clone(), &[Update]);
        }
    }
    if request.bypasses_validation {
        privileges.add(target, &[BypassDocumentValidation]);
    }
}

/// Rejects duplicate fields in a stage's options, since execution might use a different occurrence
/// than the one that was checked for privileges.
fn reject_duplicate_options(options: RawValue<'_>) -> Result<()> {
    let fields = options.as_document().unwrap_or(RawDoc::EMPTY);
    let mut seen = HashSet::new();
    for element in fields.iter_interruptibly() {
        if !seen.insert(element.key()) {
            let message =
                format!("Duplicate field '{}' in the options of a pipeline stage", element.key());
            return Err(CommandError::location(40413, message));
        }
        if matches!(element.key(), "from" | "input" | "into" | "pipelines") {
            reject_duplicate_options(element.value())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{ADMIN_SOURCES, COLLECTION_SOURCES, PER_USER_SOURCES, PURE, SEARCH_STAGES};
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
        let tables = [COLLECTION_SOURCES, PER_USER_SOURCES, ADMIN_SOURCES];
        for name in stage_names() {
            let lists = [PURE, SEARCH_STAGES, OTHERS];
            let listed = lists.iter().filter(|list| list.contains(&name)).count();
            let tabled = tables.iter().flat_map(|table| table.iter());
            let tabled = tabled.filter(|(known, _)| *known == name).count();
            assert_eq!(listed + tabled, 1, "{name}");
        }
    }
}

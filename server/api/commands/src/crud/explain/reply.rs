//! Formats the `explain` reply as shells and GUI clients expect it.

use super::pushdown::MEMORY_LIMIT;
use super::trials::TriedPlan;
use super::{ClientResult, ExplainedQuery};
use quire_bson::{DocBuf, DocBuilder};
use quire_execution::{BY_ID, PlanNode, StageRole};
use quire_query::QueryShape;
use quire_server_state::Context;
use std::time::Duration;

/// MongoDB's parameter names for memory limits that Quire also enforces.
const MEMORY_LIMITS: [&str; 7] = [
    "internalQueryFacetBufferSizeBytes",
    "internalQueryFacetMaxOutputDocSizeBytes",
    "internalLookupStageIntermediateDocumentMaxSizeBytes",
    "internalDocumentSourceGroupMaxMemoryBytes",
    "internalQueryMaxBlockingSortMemoryUsageBytes",
    "internalQueryMaxAddToSetBytes",
    "internalDocumentSourceSetWindowFieldsMaxMemoryBytes",
];

pub struct ExplainRunStats {
    pub returned: u64,
    pub modified: u64,
    pub upserts: bool,
    pub used_disk: bool,
    /// The number of documents that the scan matched, before skip, limit and later stages were
    /// applied.
    pub found: u64,
    pub keys: u64,
    pub docs: u64,
    pub millis: i64,
}

pub fn append(
    reply: &mut DocBuilder,
    context: &Context<'_>,
    query: &ExplainedQuery<'_>,
    run_stats: Option<&ExplainRunStats>,
    others: Option<&[TriedPlan]>,
) {
    reply.append_str("explainVersion", "1");
    if let Some(shape) = QueryShape::of(query.command, context.database()) {
        reply.append_str("queryShapeHash", shape.hash());
    }
    let stages = query.prepared.plan.stages();
    // A pipeline that reads from a source such as `$documents` instead of a query plan is always
    // reported as a list of stages.
    let is_given = query.prepared.plan.is_from_source();
    if query.is_pipeline && (is_given || !stages.is_empty()) {
        reply.append_array("stages", |list| {
            list.push_with(|first| {
                match query.prepared.plan.pipeline.search_source() {
                    Some(search) => copy(first, search.to_bson()),
                    None => {
                        _ = first.append_with("$cursor", |cursor| {
                            append_plans(
                                cursor,
                                context,
                                query,
                                run_stats.map(|it| (it, it.found)),
                                others,
                            );
                        })
                    }
                }
                append_stage_stats(
                    first,
                    run_stats.map(|run_stats| (run_stats.found, run_stats.millis)),
                );
            });
            for (n, stage) in stages.iter().enumerate() {
                list.push_with(|shown| {
                    copy(shown, stage);
                    let last = n + 1 == stages.len();
                    let returned = |run_stats: &ExplainRunStats| {
                        if last { run_stats.returned } else { run_stats.found }
                    };
                    append_stage_stats(
                        shown,
                        run_stats.map(|run_stats| (returned(run_stats), run_stats.millis)),
                    );
                });
            }
        });
    } else {
        append_plans(
            reply,
            context,
            query,
            run_stats.map(|run_stats| (run_stats, run_stats.returned)),
            others,
        );
    }
    reply.append_with("command", |shown| {
        for element in query.command {
            shown.append_element(element);
        }
        // A command nested in `explain` has no `$db` of its own.
        if query.command.get("$db").is_none() {
            shown.append_str("$db", context.database());
        }
    });
    let facts = context.server.info();
    reply.append_with("serverInfo", |info| {
        info.append_str("host", &facts.host).append_i32("port", i32::from(facts.port));
        info.append_str("version", &facts.emulated_version.version())
            .append_str("gitVersion", facts.git_revision);
    });
    reply.append_with("serverParameters", |shown| {
        for limit in MEMORY_LIMITS {
            shown.append_i32(limit, MEMORY_LIMIT);
        }
        shown.append_str("internalQueryFrameworkControl", "forceClassicEngine");
        let about_queries = |name: &str| name.starts_with("internalQuery");
        let parameters = context.server.parameters().report_all();
        for parameter in parameters.iter().filter(|parameter| about_queries(&parameter.name)) {
            shown.append_bson(&parameter.name, &parameter.value);
        }
    });
}

fn copy(builder: &mut DocBuilder, doc: &DocBuf) {
    for element in doc.as_raw() {
        builder.append_element(element);
    }
}

fn append_stage_stats(stage: &mut DocBuilder, stats: Option<(u64, i64)>) {
    if let Some((returned, millis)) = stats {
        append_count(stage, "nReturned", returned);
        stage.append_i64("executionTimeMillisEstimate", millis);
    }
}

fn whole_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn append_count(builder: &mut DocBuilder, key: &str, count: u64) {
    match i32::try_from(count) {
        Ok(n) => builder.append_i32(key, n),
        Err(_) => builder.append_i64(key, i64::try_from(count).unwrap_or(i64::MAX)),
    };
}

/// Appends `queryPlanner` and, if the query ran, `executionStats`.
fn append_plans(
    builder: &mut DocBuilder,
    context: &Context<'_>,
    query: &ExplainedQuery<'_>,
    run_stats: Option<(&ExplainRunStats, u64)>,
    others: Option<&[TriedPlan]>,
) {
    let plan = &query.prepared.plan;
    let (tree, settings) = (plan.tree(), context.operation.query_settings.get());
    let result = query.result;
    builder.append_with("queryPlanner", |planner| {
        planner.append_str("namespace", &query.namespace);
        planner.append_doc("parsedQuery", plan.filter.to_bson().as_raw());
        planner.append_bool("indexFilterSet", plan.has_index_filter);
        if let Some(settings) = settings {
            planner.append_doc("querySettings", settings.as_raw());
        }
        if let Some([shape, key]) = plan.hashes() {
            planner.append_str("queryHash", &shape.text());
            planner.append_str("planCacheShapeHash", &shape.text());
            planner.append_str("planCacheKey", &key.text());
        }
        append_count(planner, "optimizationTimeMillis", whole_millis(query.planning));
        planner.append_bool("maxIndexedOrSolutionsReached", false);
        planner.append_bool("maxIndexedAndSolutionsReached", false);
        planner.append_bool("maxScansToExplodeReached", false);
        planner.append_bool("prunedSimilarIndexes", false);
        planner.append_with("winningPlan", |winner| {
            winner.append_bool("isCached", false);
            append_stages(winner, &tree, result, None);
        });
        planner.append_array("rejectedPlans", |list| {
            for rejected in plan.rejected() {
                list.push_with(|shown| {
                    shown.append_bool("isCached", false);
                    append_stages(shown, &rejected.tree, result, None);
                });
            }
        });
    });
    let Some((run_stats, returned)) = run_stats else { return };
    builder.append_with("executionStats", |stats| {
        stats.append_bool("executionSuccess", true);
        append_count(stats, "nReturned", result.count(returned, run_stats.upserts));
        append_count(stats, "executionTimeMillis", u64::try_from(run_stats.millis).unwrap_or(0));
        append_examined(stats, run_stats);
        stats.append_with("executionStages", |stage| {
            stage.append_bool("isCached", false);
            append_stages(stage, &tree, result, Some((run_stats, returned)));
        });
        if let Some(others) = others {
            stats.append_array("allPlansExecution", |list| {
                // `allPlansExecution` is empty if there was only one candidate plan.
                let chosen = (!others.is_empty()).then_some((&tree, run_stats, returned));
                let others = others
                    .iter()
                    .map(|tried| (&tried.tree, &tried.run_stats, tried.run_stats.found));
                for (tree, run_stats, returned) in chosen.into_iter().chain(others) {
                    list.push_with(|plan| {
                        append_count(plan, "nReturned", returned);
                        plan.append_i64("executionTimeMillisEstimate", run_stats.millis);
                        append_examined(plan, run_stats);
                        plan.append_with("executionStages", |stage| {
                            append_stages(stage, tree, result, Some((run_stats, returned)));
                        });
                    });
                }
            });
        }
    });
}

fn append_examined(builder: &mut DocBuilder, run_stats: &ExplainRunStats) {
    append_count(builder, "totalKeysExamined", run_stats.keys);
    append_count(builder, "totalDocsExamined", run_stats.docs);
}

/// Appends the plan tree, with execution statistics if it ran.
fn append_stages(
    builder: &mut DocBuilder,
    tree: &PlanNode,
    result: ClientResult,
    run_stats: Option<(&ExplainRunStats, u64)>,
) {
    tree.append_to(builder, &|node, stage| {
        if let Some((run_stats, found)) = run_stats {
            append_node_stats(stage, node, result, run_stats, found);
        }
    });
}

/// Stages at the root of a plan. Their `nReturned` is the number of documents that the client
/// receives.
const ROOT_STAGES: [&str; 5] =
    ["COUNT", "DELETE", "PROJECTION_DEFAULT", "RECORD_STORE_FAST_COUNT", "UPDATE"];

fn append_node_stats(
    builder: &mut DocBuilder,
    node: &PlanNode,
    result: ClientResult,
    run_stats: &ExplainRunStats,
    found: u64,
) {
    let (passed, works) = match node.role {
        StageRole::Above if matches!(node.stage, "SORT_MERGE" | "AND_SORTED" | "OR") => {
            (run_stats.docs, run_stats.keys)
        }
        StageRole::Keys => (run_stats.keys, run_stats.keys),
        StageRole::Documents => (run_stats.found, run_stats.docs),
        StageRole::Above => (found, run_stats.found),
    };
    let is_last = ROOT_STAGES.contains(&node.stage);
    let returned = if is_last { result.count(passed, run_stats.upserts) } else { passed };
    append_count(builder, "nReturned", returned);
    builder.append_i64("executionTimeMillisEstimate", run_stats.millis);
    append_count(builder, "works", works.saturating_add(1));
    append_count(builder, "advanced", returned);
    append_count(builder, "needTime", works.saturating_sub(returned));
    for zero in ["needYield", "saveState", "restoreState"] {
        builder.append_i32(zero, 0);
    }
    builder.append_i32("isEOF", 1);
    if let ClientResult::Number { skip } = result
        && is_last
    {
        append_count(builder, "nCounted", found);
        append_count(builder, "nSkipped", skip.min(run_stats.found));
        return;
    }
    match node.role {
        StageRole::Keys => append_count(builder, "keysExamined", run_stats.keys),
        StageRole::Documents => {
            if node.stage == BY_ID {
                append_count(builder, "keysExamined", run_stats.keys);
            }
            append_count(builder, "docsExamined", run_stats.docs);
        }
        StageRole::Above => match node.stage {
            "DELETE" => append_count(builder, "nWouldDelete", found),
            "SORT" => _ = builder.append_bool("usedDisk", run_stats.used_disk),
            "UPDATE" => {
                append_count(builder, "nMatched", found);
                append_count(builder, "nWouldModify", run_stats.modified);
                append_count(builder, "nWouldUpsert", u64::from(run_stats.upserts));
            }
            _ => {}
        },
    }
}

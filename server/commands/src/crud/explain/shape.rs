//! Formats the `explain` reply as shells and GUI clients expect it.

use super::trials::TriedPlan;
use super::window::MEMORY_LIMIT;
use super::{Given, Question};
use quire_bson::{DocBuf, DocBuilder};
use quire_context::Context;
use quire_execution::{BY_ID, PlanNode, StageRole};
use quire_query::QueryShape;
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

/// Execution statistics of a query.
pub struct Ran {
    pub returned: u64,
    /// The number of documents that an update would modify.
    pub modified: u64,
    pub upserts: bool,
    pub used_disk: bool,
    /// Documents that the scan matched, before later stages, skip and limit.
    pub found: u64,
    pub keys: u64,
    pub docs: u64,
    pub millis: i64,
}

pub fn append(
    reply: &mut DocBuilder,
    context: &Context<'_>,
    question: &Question<'_>,
    ran: Option<&Ran>,
    others: Option<&[TriedPlan]>,
) {
    reply.append_str("explainVersion", "1");
    if let Some(shape) = QueryShape::of(question.command, context.database()) {
        reply.append_str("queryShapeHash", shape.hash());
    }
    let stages = question.prepared.plan.stages();
    // Documents that do not come from a query plan are reported as a stage of their own.
    let is_given = question.prepared.plan.is_given();
    if question.is_pipeline && (is_given || !stages.is_empty()) {
        reply.append_array("stages", |list| {
            list.push_with(|first| {
                first.append_with("$cursor", |cursor| {
                    plans(cursor, context, question, ran.map(|ran| (ran, ran.found)), others);
                });
                stage_figures(first, ran.map(|ran| (ran.found, ran.millis)));
            });
            for (n, stage) in stages.iter().enumerate() {
                list.push_with(|shown| {
                    copy(shown, stage);
                    let last = n + 1 == stages.len();
                    let returned = |ran: &Ran| if last { ran.returned } else { ran.found };
                    stage_figures(shown, ran.map(|ran| (returned(ran), ran.millis)));
                });
            }
        });
    } else {
        plans(reply, context, question, ran.map(|ran| (ran, ran.returned)), others);
    }
    reply.append_with("command", |shown| {
        for element in question.command {
            shown.append_element(element);
        }
        // A command nested in `explain` has no `$db` of its own.
        if question.command.get("$db").is_none() {
            shown.append_str("$db", context.database());
        }
    });
    let facts = context.server.facts();
    reply.append_with("serverInfo", |info| {
        info.append_str("host", &facts.host).append_i32("port", i32::from(facts.port));
        info.append_str("version", &facts.persona.version())
            .append_str("gitVersion", facts.git_revision);
    });
    reply.append_with("serverParameters", |shown| {
        for limit in MEMORY_LIMITS {
            shown.append_i32(limit, MEMORY_LIMIT);
        }
        shown.append_str("internalQueryFrameworkControl", "forceClassicEngine");
        let about_queries = |name: &str| name.starts_with("internalQuery");
        let parameters = context.server.parameters().show_all();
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

/// Appends the execution statistics common to all pipeline stages.
fn stage_figures(stage: &mut DocBuilder, figures: Option<(u64, i64)>) {
    if let Some((returned, millis)) = figures {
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
fn plans(
    builder: &mut DocBuilder,
    context: &Context<'_>,
    question: &Question<'_>,
    ran: Option<(&Ran, u64)>,
    others: Option<&[TriedPlan]>,
) {
    let plan = &question.prepared.plan;
    let (tree, settings) = (plan.tree(), context.operation.query_settings.get());
    let given = question.given;
    builder.append_with("queryPlanner", |planner| {
        planner.append_str("namespace", &question.namespace);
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
        append_count(planner, "optimizationTimeMillis", whole_millis(question.planning));
        planner.append_bool("maxIndexedOrSolutionsReached", false);
        planner.append_bool("maxIndexedAndSolutionsReached", false);
        planner.append_bool("maxScansToExplodeReached", false);
        planner.append_bool("prunedSimilarIndexes", false);
        planner.append_with("winningPlan", |winner| {
            winner.append_bool("isCached", false);
            append_stages(winner, &tree, given, None);
        });
        planner.append_array("rejectedPlans", |list| {
            for rejected in plan.rejected() {
                list.push_with(|shown| {
                    shown.append_bool("isCached", false);
                    append_stages(shown, &rejected.tree, given, None);
                });
            }
        });
    });
    let Some((ran, returned)) = ran else { return };
    builder.append_with("executionStats", |stats| {
        stats.append_bool("executionSuccess", true);
        append_count(stats, "nReturned", given.count(returned, ran.upserts));
        append_count(stats, "executionTimeMillis", u64::try_from(ran.millis).unwrap_or(0));
        append_examined(stats, ran);
        stats.append_with("executionStages", |stage| {
            stage.append_bool("isCached", false);
            append_stages(stage, &tree, given, Some((ran, returned)));
        });
        if let Some(others) = others {
            stats.append_array("allPlansExecution", |list| {
                // The list is empty if there was only one candidate plan.
                let chosen = (!others.is_empty()).then_some((&tree, ran, returned));
                let others = others.iter().map(|tried| (&tried.tree, &tried.ran, tried.ran.found));
                for (tree, ran, returned) in chosen.into_iter().chain(others) {
                    list.push_with(|plan| {
                        append_count(plan, "nReturned", returned);
                        plan.append_i64("executionTimeMillisEstimate", ran.millis);
                        append_examined(plan, ran);
                        plan.append_with("executionStages", |stage| {
                            append_stages(stage, tree, given, Some((ran, returned)));
                        });
                    });
                }
            });
        }
    });
}

fn append_examined(builder: &mut DocBuilder, ran: &Ran) {
    append_count(builder, "totalKeysExamined", ran.keys);
    append_count(builder, "totalDocsExamined", ran.docs);
}

/// Appends the plan tree, with execution statistics if it ran.
fn append_stages(
    builder: &mut DocBuilder,
    tree: &PlanNode,
    given: Given,
    ran: Option<(&Ran, u64)>,
) {
    tree.append_to(builder, &|node, stage| {
        if let Some((ran, found)) = ran {
            append_figures(stage, node, given, ran, found);
        }
    });
}

/// Root stages, whose `nReturned` is the number of documents that the client receives.
const LAST: [&str; 5] =
    ["COUNT", "DELETE", "PROJECTION_DEFAULT", "RECORD_STORE_FAST_COUNT", "UPDATE"];

fn append_figures(builder: &mut DocBuilder, node: &PlanNode, given: Given, ran: &Ran, found: u64) {
    let (passed, works) = match node.role {
        StageRole::Above if matches!(node.stage, "SORT_MERGE" | "AND_SORTED" | "OR") => {
            (ran.docs, ran.keys)
        }
        StageRole::Keys => (ran.keys, ran.keys),
        StageRole::Documents => (ran.found, ran.docs),
        StageRole::Above => (found, ran.found),
    };
    let is_last = LAST.contains(&node.stage);
    let returned = if is_last { given.count(passed, ran.upserts) } else { passed };
    append_count(builder, "nReturned", returned);
    builder.append_i64("executionTimeMillisEstimate", ran.millis);
    append_count(builder, "works", works.saturating_add(1));
    append_count(builder, "advanced", returned);
    append_count(builder, "needTime", works.saturating_sub(returned));
    for zero in ["needYield", "saveState", "restoreState"] {
        builder.append_i32(zero, 0);
    }
    builder.append_i32("isEOF", 1);
    if let Given::Number { skip } = given
        && is_last
    {
        append_count(builder, "nCounted", found);
        append_count(builder, "nSkipped", skip.min(ran.found));
        return;
    }
    match node.role {
        StageRole::Keys => append_count(builder, "keysExamined", ran.keys),
        StageRole::Documents => {
            if node.stage == BY_ID {
                append_count(builder, "keysExamined", ran.keys);
            }
            append_count(builder, "docsExamined", ran.docs);
        }
        StageRole::Above => match node.stage {
            "DELETE" => append_count(builder, "nWouldDelete", found),
            "SORT" => _ = builder.append_bool("usedDisk", ran.used_disk),
            "UPDATE" => {
                append_count(builder, "nMatched", found);
                append_count(builder, "nWouldModify", ran.modified);
                append_count(builder, "nWouldUpsert", u64::from(ran.upserts));
            }
            _ => {}
        },
    }
}

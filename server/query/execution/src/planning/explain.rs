//! Plan trees for `explain`, using MongoDB's stage names.
//!
//! The tree describes the plan only; the caller that ran the query adds execution statistics. It is
//! built on demand.

use super::rejected::RetainedPlannerInput;
use super::{COLLECTION_SCAN, ChosenPlan, UsableIndexes, entry_use};
use crate::EntryUse;
use quire_bson::validate::USER_BYTES_MAX;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, call_checkpoint_hook};
use quire_documents::{FieldOrder, Index, IndexKind};
use quire_query::TextSearch;
use quire_query::filter::Filter;
use quire_query::plan::{
    AccessPath as Planned, CoveredFields, IndexScan, KeyFilter, MergedScan, QueryPlan,
};
use std::sync::Arc;

/// The role of a plan stage, which determines the execution statistics that `explain` reports for
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StageRole {
    /// The stage returns index keys.
    Keys,
    /// The stage returns matching documents.
    Documents,
    /// The stage does not read the collection: it transforms another stage's output, or has no
    /// input at all.
    Above,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanNode {
    pub stage: &'static str,
    pub role: StageRole,
    pub details: DocBuf,
    pub inputs: Vec<PlanNode>,
}

impl PlanNode {
    pub fn above(
        stage: &'static str,
        input: PlanNode,
        details: impl FnOnce(&mut DocBuilder),
    ) -> PlanNode {
        PlanNode { stage, role: StageRole::Above, details: build(details), inputs: vec![input] }
    }

    /// Appends this stage and its inputs. `stats` adds each stage's execution statistics.
    pub fn append_to(&self, stage: &mut DocBuilder, stats: &dyn Fn(&PlanNode, &mut DocBuilder)) {
        call_checkpoint_hook();
        stage.append_str("stage", self.stage);
        stats(self, stage);
        for detail in self.details.as_raw() {
            stage.append_element(detail);
        }
        match self.inputs.as_slice() {
            [] => {}
            [input] => {
                stage.append_with("inputStage", |stage| input.append_to(stage, stats));
            }
            inputs => {
                stage.append_array("inputStages", |list| {
                    for input in inputs {
                        list.push_with(|stage| input.append_to(stage, stats));
                    }
                });
            }
        }
    }

    /// Returns the plan tree without execution statistics.
    pub fn to_bson(&self) -> DocBuf {
        build(|stage| self.append_to(stage, &|_, _| {}))
    }

    /// Returns the collection scan plan shown for a virtual collection.
    pub fn everything(filter: &Filter, backwards: bool) -> PlanNode {
        collection_scan(backwards, filter.to_bson().as_raw())
    }

    /// Adds the filter that the stage evaluates on index keys.
    fn add_filter(&mut self, filter: RawDoc<'_>) {
        if filter.is_empty() {
            return;
        }
        self.details = build(|details| {
            details.append_doc("filter", filter);
            let others = self.details.as_raw().iter();
            others.for_each(|detail| _ = details.append_element(detail));
        });
    }

    pub fn add_details(&mut self, more: impl FnOnce(&mut DocBuilder)) {
        self.details = build(|details| {
            self.details.as_raw().iter().for_each(|detail| _ = details.append_element(detail));
            more(details);
        });
    }

    /// Replaces the `PROJECTION_COVERED` stage in an `explain` tree with the client's own
    /// projection. Returns false if the plan fetches documents and so has no such stage.
    pub fn show_projection(&mut self, stage: &'static str, projection: RawDoc<'_>) -> bool {
        if self.stage == COVERED {
            self.stage = stage;
            self.details = build(|details| _ = details.append_doc("transformBy", projection));
            return true;
        }
        match self.inputs.as_mut_slice() {
            [input] => input.show_projection(stage, projection),
            _ => false,
        }
    }

    /// Renames the input stage of a text search to `TEXT_OR`, the MongoDB stage that computes text
    /// scores.
    #[must_use]
    pub fn with_scores(mut self) -> PlanNode {
        if self.stage == TEXT_MATCH
            && let Some(found) = self.inputs.first_mut()
        {
            found.stage = "TEXT_OR";
        }
        self
    }

    /// Returns the `EOF` plan for a query known to have no results.
    pub fn nothing(reason: EmptyResultReason) -> PlanNode {
        let reason = match reason {
            EmptyResultReason::NoCollection => "nonExistentNamespace",
            EmptyResultReason::NoMatch => "predicateEvalsToFalse",
        };
        PlanNode {
            stage: NOTHING,
            role: StageRole::Documents,
            details: build(|details| _ = details.append_str("type", reason)),
            inputs: Vec::new(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmptyResultReason {
    NoCollection,
    NoMatch,
}

const FETCH: &str = "FETCH";

pub const NOTHING: &str = "EOF";

/// Name of the `explain` stage that looks up one document by `_id`.
pub const BY_ID: &str = "EXPRESS_IXSCAN";

/// Name of the stage that builds documents from index keys in a covered query.
pub const COVERED: &str = "PROJECTION_COVERED";
const TEXT_MATCH: &str = "TEXT_MATCH";

fn build(fill: impl FnOnce(&mut DocBuilder)) -> DocBuf {
    // Each stage can repeat a long index name or filter.
    call_checkpoint_hook();

    let mut builder = DocBuilder::new();
    fill(&mut builder);
    builder.finish()
}

/// The chosen plan, with the information needed to explain it.
#[derive(Debug)]
pub struct ExplainablePlan {
    pub(super) plan: QueryPlan,
    pub(super) indexes: Arc<UsableIndexes>,
    pub(super) entry_use: EntryUse,
    /// The filter evaluated on index entries before fetching documents.
    pub(super) key_filter: Option<KeyFilter>,
    /// The stage that replaces the planned collection scan, such as a fast count.
    pub(super) replacement: Option<&'static str>,
    pub(super) planner_input: RetainedPlannerInput,
}

impl ExplainablePlan {
    pub(super) fn new(
        plan: QueryPlan,
        indexes: Arc<UsableIndexes>,
        key_filter: Option<KeyFilter>,
        planner_input: RetainedPlannerInput,
    ) -> ExplainablePlan {
        let entry_use = match &plan.access {
            Planned::Index(scan) => entry_use(scan),
            _ => EntryUse::Documents,
        };
        ExplainablePlan { plan, indexes, entry_use, key_filter, replacement: None, planner_input }
    }

    pub(super) fn is_collection_scan(&self) -> bool {
        matches!(self.plan.access, Planned::Rows { .. })
    }

    /// Returns true if the plan reads documents by `_id`.
    pub fn is_on_rows_by_id(&self) -> bool {
        match self.plan.access {
            Planned::Rows { by_id, .. } => by_id,
            Planned::RowLookups { .. } | Planned::RowRanges { .. } => true,
            _ => false,
        }
    }

    /// Returns the key fields of each index that the plan scans.
    pub fn index_fields(&self) -> Vec<Vec<String>> {
        let mut found = Vec::new();
        self.add_index_fields(&self.plan.access, &mut found);
        found
    }

    fn add_index_fields(&self, access: &Planned, found: &mut Vec<Vec<String>>) {
        call_checkpoint_hook();

        let fields = |at: usize| {
            let fields = self.indexes.get(at)?.spec.fields.iter();
            Some(fields.map(|field| field.path.to_string()).collect())
        };
        match access {
            Planned::Nothing | Planned::Rows { by_id: false, .. } => {}
            Planned::Rows { .. } | Planned::RowLookups { .. } | Planned::RowRanges { .. } => {
                found.push(vec!["_id".to_owned()]);
            }
            Planned::Index(scan) => found.extend(fields(scan.index)),
            Planned::Merged(parts) | Planned::Intersection(parts) => {
                found.extend(parts.iter().filter_map(|part| fields(part.scan.index)));
            }
            Planned::Union(branches) => {
                branches.iter().for_each(|branch| self.add_index_fields(branch, found));
            }
        }
    }

    pub fn tree(&self, filter: &Filter) -> PlanNode {
        if let Some(stage) = self.replacement {
            let (role, details) = (StageRole::Documents, DocBuf::new());
            return PlanNode { stage, role, details, inputs: Vec::new() };
        }
        let is_covered = matches!(self.entry_use, EntryUse::Fields(_));
        let explained =
            match is_covered && self.plan.is_exact_index_scan(filter, &self.indexes.descriptions) {
                // Show no filter in `explain`, because the index bounds already express all of it.
                true => DocBuf::new(),
                false => filter.to_bson(),
            };
        let mut tree = node(&self.plan.access, &self.indexes, explained.as_raw(), self.entry_use);
        if let Some(planner_input) = &self.key_filter
            && let Some(keys) = tree.inputs.first_mut()
        {
            keys.add_filter(planner_input.filter.to_bson().as_raw());
        }
        match (filter.text_search(), self.only_index()) {
            (Some(search), Some(index)) => text_match(search, index, tree),
            (None, Some(index)) if filter.is_near() => near(index, tree),
            _ => tree,
        }
    }

    fn only_index(&self) -> Option<&Arc<Index>> {
        match &self.plan.access {
            Planned::Index(scan) => self.indexes.get(scan.index),
            Planned::Merged(parts) => {
                let first = parts.first()?.scan.index;
                let is_only = parts.iter().all(|part| part.scan.index == first);
                is_only.then(|| self.indexes.get(first)).flatten()
            }
            _ => None,
        }
    }
}

/// Builds the `explain` stage tree for a candidate plan.
pub(super) fn explained(planned: &Planned, indexes: &UsableIndexes, filter: &Filter) -> PlanNode {
    node(planned, indexes, filter.to_bson().as_raw(), EntryUse::Documents)
}

/// Adds a blocking `SORT` stage above `tree`.
pub(super) fn sorted_above(tree: PlanNode, sort: &[(String, i32)]) -> PlanNode {
    PlanNode::above("SORT", tree, |details| {
        details.append_with("sortPattern", |pattern| {
            for (path, direction) in sort {
                pattern.append_i32(path, *direction);
            }
        });
        details.append_str("type", "simple");
    })
}

impl ChosenPlan {
    /// Returns the index that the plan uses, if it uses exactly one.
    pub fn only_index(&self) -> Option<&Arc<Index>> {
        self.explainable.only_index()
    }

    pub fn is_on_rows_by_id(&self) -> bool {
        self.explainable.is_on_rows_by_id()
    }
}

fn node(
    planned: &Planned,
    indexes: &UsableIndexes,
    filter: RawDoc<'_>,
    entry_use: EntryUse,
) -> PlanNode {
    match planned {
        Planned::Nothing => PlanNode::nothing(EmptyResultReason::NoMatch),
        Planned::Rows { backwards, by_id: true } => {
            let ends = if *backwards { "[MaxKey, MinKey]" } else { "[MinKey, MaxKey]" };
            let bounds = build(|bounds| {
                bounds.append_array("_id", |all| _ = all.push(RawValue::String(ends)));
            });
            fetch(id_scan(bounds.as_raw(), *backwards), filter)
        }
        Planned::Rows { backwards, by_id: false } => collection_scan(*backwards, filter),
        Planned::RowLookups { keys, .. } if keys.len() == 1 && is_id_alone(filter) => PlanNode {
            stage: BY_ID,
            role: StageRole::Documents,
            details: build(|details| {
                details.append_str("keyPattern", "{ _id: 1 }");
                details.append_str("indexName", "_id_");
            }),
            inputs: Vec::new(),
        },
        Planned::RowLookups { bounds, backwards, .. }
        | Planned::RowRanges { bounds, backwards, .. } => {
            fetch(id_scan(bounds.to_bson().as_raw(), *backwards), filter)
        }
        Planned::Index(scan) => match indexes.get(scan.index) {
            Some(index) => {
                let mut keys = index_scan(scan, index, entry_use);
                match entry_use {
                    EntryUse::Count => keys,
                    EntryUse::Fields(covered_fields) => {
                        keys.add_filter(filter);
                        covered(keys, index, covered_fields)
                    }
                    EntryUse::Distinct { covered: Some(covered_fields), .. } => {
                        covered(keys, index, covered_fields)
                    }
                    EntryUse::Documents | EntryUse::Distinct { covered: None, .. } => {
                        fetch(keys, filter)
                    }
                }
            }
            None => collection_scan(false, filter),
        },
        Planned::Merged(parts) | Planned::Intersection(parts) => {
            let scan = |part: &MergedScan| {
                let index = indexes.get(part.scan.index)?;
                Some(index_scan(&part.scan, index, EntryUse::Documents))
            };
            let inputs = parts.iter().filter_map(scan).collect();
            let stage = match planned {
                Planned::Merged(_) => "SORT_MERGE",
                _ => "AND_SORTED",
            };
            let (role, details) = (StageRole::Above, DocBuf::new());
            fetch(PlanNode { stage, role, details, inputs }, filter)
        }
        Planned::Union(branches) => {
            // In `explain`, each branch of a union shows the whole filter. Omit the filter if that
            // many copies would not fit in a reply.
            let fits = branches.len().saturating_mul(filter.as_bytes().len()) <= USER_BYTES_MAX;
            let repeated = if fits { filter } else { RawDoc::EMPTY };
            union_node(branches.iter().map(|part| node(part, indexes, repeated, entry_use)), filter)
        }
    }
}

/// Builds the `OR` stage for a union. If every branch fetches documents, shows a single `FETCH`
/// above it.
fn union_node(branches: impl Iterator<Item = PlanNode>, filter: RawDoc<'_>) -> PlanNode {
    let mut inputs: Vec<PlanNode> = branches.collect();
    let all_read = inputs.iter().all(|branch| branch.stage == FETCH && branch.inputs.len() == 1);
    if all_read {
        inputs = inputs.into_iter().flat_map(|branch| branch.inputs).collect();
    }
    let (role, details) = (StageRole::Above, DocBuf::new());
    let union = PlanNode { stage: "OR", role, details, inputs };
    if !all_read {
        return union;
    }
    let read = fetch(union, filter);
    match filter.count() == 1 && filter.get("$or").is_some() {
        true => PlanNode::above("SUBPLAN", read, |_| {}),
        false => read,
    }
}

/// Returns whether `_id` is the only field of the filter, as in `{_id: {$eq: …}}`.
fn is_id_alone(filter: RawDoc<'_>) -> bool {
    filter.count() == 1 && filter.nth(0).is_some_and(|element| element.key() == "_id")
}

fn direction(backwards: bool) -> &'static str {
    if backwards { "backward" } else { "forward" }
}

fn collection_scan(backwards: bool, filter: RawDoc<'_>) -> PlanNode {
    let details = build(|details| {
        if !filter.is_empty() {
            details.append_doc("filter", filter);
        }
        details.append_str("direction", direction(backwards));
    });
    PlanNode { stage: COLLECTION_SCAN, role: StageRole::Documents, details, inputs: Vec::new() }
}

fn fetch(keys: PlanNode, filter: RawDoc<'_>) -> PlanNode {
    let details = build(|details| {
        if !filter.is_empty() {
            details.append_doc("filter", filter);
        }
    });
    PlanNode { stage: FETCH, role: StageRole::Documents, details, inputs: vec![keys] }
}

fn covered(keys: PlanNode, index: &Index, covered_fields: CoveredFields) -> PlanNode {
    PlanNode::above(COVERED, keys, |details| {
        details.append_with("transformBy", |explained| {
            for (_, field) in
                index.spec.fields.iter().enumerate().filter(|(n, _)| covered_fields.has(*n))
            {
                explained.append_bool(&field.path, true);
            }
            explained.append_bool("_id", covered_fields.has_id());
        });
    })
}

fn near(index: &Index, input: PlanNode) -> PlanNode {
    let stage = match index.spec.kind {
        IndexKind::Plane(_) => "GEO_NEAR_2D",
        _ => "GEO_NEAR_2DSPHERE",
    };
    PlanNode::above(stage, input, |details| {
        details.append_doc("keyPattern", index.spec.key());
        details.append_str("indexName", &index.spec.name).append_i32("indexVersion", 2);
    })
}

fn text_match(search: &TextSearch, index: &Index, input: PlanNode) -> PlanNode {
    PlanNode::above(TEXT_MATCH, input, |details| {
        details.append_doc("indexPrefix", RawDoc::EMPTY);
        details.append_str("indexName", &index.spec.name);
        details.append_with("parsedTextQuery", |parsed| {
            append_texts(parsed, "terms", search.terms());
            append_texts(parsed, "negatedTerms", search.negated_terms());
            append_texts(parsed, "phrases", search.phrases().iter().map(String::as_str));
            let phrases = search.negated_phrases().iter().map(String::as_str);
            append_texts(parsed, "negatedPhrases", phrases);
        });
        details.append_i32("textIndexVersion", 3);
    })
}

fn append_texts<'t>(to: &mut DocBuilder, name: &str, texts: impl Iterator<Item = &'t str>) {
    to.append_array(name, |list| {
        for text in texts {
            list.push(RawValue::String(text));
        }
    });
}

/// Reports a scan by `_id` as an `IXSCAN` of the `_id_` index.
fn id_scan(bounds: RawDoc<'_>, backwards: bool) -> PlanNode {
    let details = build(|details| {
        details.append_with("keyPattern", |key| {
            key.append_i32("_id", 1);
        });
        details.append_str("indexName", "_id_").append_bool("isMultiKey", false);
        details.append_with("multiKeyPaths", |paths| {
            paths.append_array("_id", |_| {});
        });
        details.append_bool("isUnique", true).append_bool("isSparse", false);
        details.append_bool("isPartial", false).append_i32("indexVersion", 2);
        details.append_str("direction", direction(backwards));
        details.append_doc("indexBounds", bounds);
    });
    PlanNode { stage: "IXSCAN", role: StageRole::Keys, details, inputs: Vec::new() }
}

fn index_scan(scan: &IndexScan, index: &Index, entry_use: EntryUse) -> PlanNode {
    let spec = &index.spec;
    let details = build(|details| {
        match spec.kind {
            IndexKind::Wildcard(_) => details.append_with("keyPattern", |pattern| {
                for field in scan.bounds.fields() {
                    let is_downwards = field.order == FieldOrder::Descending;
                    pattern.append_i32(&field.path, if is_downwards { -1 } else { 1 });
                }
            }),
            _ => details.append_doc("keyPattern", spec.key()),
        };
        details.append_str("indexName", &spec.name);
        if let Some(collation) = spec.document.as_raw().get("collation") {
            details.append("collation", collation);
        }
        details.append_bool("isMultiKey", index.is_multikey());
        details.append_with("multiKeyPaths", |paths| {
            for (n, field) in scan.bounds.fields().iter().enumerate() {
                paths.append_array(&field.path, |components| {
                    if index.is_field_multikey(n) {
                        components.push(RawValue::String(&field.path));
                    }
                });
            }
        });
        details.append_bool("isUnique", spec.unique).append_bool("isSparse", spec.sparse);
        details.append_bool("isPartial", spec.partial_filter.is_some());
        details.append_i32("indexVersion", 2);
        details.append_str("direction", direction(scan.backwards));
        details.append_doc("indexBounds", scan.bounds.to_bson().as_raw());
    });
    PlanNode { stage: entry_use.stage(), role: StageRole::Keys, details, inputs: Vec::new() }
}

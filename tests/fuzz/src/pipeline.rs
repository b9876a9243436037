//! Fuzz target for aggregation pipelines. The output is valid BSON and does not depend on batch
//! size, optimisation, or pushdown of leading stages into a scan.

use crate::collections::{ForeignReadMode, StoredCollections, run};
use crate::inputs::{Choices, OTHER_COLLECTIONS, stages, stored};
use crate::limits::{constants, limited};
use quire_bson::validate::{DocumentLimits, validate};
use quire_bson::{Bson, DocBuf};
use quire_errors::{Code, Result};
use quire_query::Constants;
use quire_query::pipeline::{Pipeline, PushedDown, movable_stage_names};
use std::sync::{Arc, LazyLock};

/// Stages that the optimiser reorders or merges, listed here to generate them more often.
const OPTIMISED_STAGES: &[&str] =
    &["$match", "$match", "$match", "$match", "$sort", "$limit", "$project", "$lookup", "$unwind"];

static STAGES: LazyLock<Vec<&str>> =
    LazyLock::new(|| movable_stage_names().chain(OPTIMISED_STAGES.iter().copied()).collect());

pub(crate) fn check(input: &[u8]) {
    // Use half of the fuzzer input for the pipeline and half for the documents, so that a long
    // pipeline cannot consume it all.
    let (first, second) = input.split_at(input.len() / 2);
    let mut choices = Choices::new(second);
    let documents = collection(&mut choices);
    let others = OTHER_COLLECTIONS[..2].iter().map(|name| (*name, collection(&mut choices)));
    let others: StoredCollections = Arc::new(others.collect());
    let mut choices = Choices::new(first);
    let constants = constants(&mut choices);
    let written = stages(&mut choices, &STAGES);
    limited(&mut choices, || {
        PipelineCase { written: &written, documents: &documents, others: &others }
            .check(&constants);
    });
}

fn collection(choices: &mut Choices<'_>) -> Vec<DocBuf> {
    (0..1 + choices.below(6)).map(|id| DocBuf::from(&stored(choices, id as i32))).collect()
}

struct PipelineCase<'a> {
    written: &'a Bson,
    documents: &'a [DocBuf],
    others: &'a StoredCollections,
}

impl PipelineCase<'_> {
    fn check(&self, constants: &Arc<Constants>) {
        let PipelineCase { written, documents, others } = *self;
        let wrapped = DocBuf::of_value(written);
        let list = wrapped.as_raw().nth(0).and_then(|list| list.value().as_array());
        let Some(Ok(pipeline)) = list.map(|list| Pipeline::parse(list, constants)) else { return };
        let unoptimised = ForeignReadMode::default();
        let Ok(expected) = run(&pipeline, documents, usize::MAX, others, unoptimised) else {
            return;
        };
        for document in &expected {
            let valid = validate(document.as_bytes(), DocumentLimits::default());
            assert!(valid.is_ok(), "{written} produced an invalid document: {valid:?}");
        }
        let text = written.to_string();
        // Skip the comparison for pipelines with `$rand` or `$sample`, whose output differs between
        // runs.
        if text.contains("$rand") || text.contains("$sample") {
            return;
        }
        let in_turns = ForeignReadMode { yielding: true, by_index: true, ..unoptimised };
        let one_by_one = run(&pipeline, documents, 1, others, in_turns);
        self.compare(one_by_one, &expected, false, "batch size 1");

        // Predicate pushdown may raise errors on documents that the predicate would otherwise never
        // see.
        let may_fail = ["$expr", "$where"].iter().any(|name| text.contains(name));
        let optimised = ForeignReadMode { optimised: true, ..unoptimised };
        let Ok((front, rest)) = pipeline.split_pushdown_prefix() else { return };
        let whole = front.remaining(PushedDown::Nothing).then(rest.clone());
        let found = run(&whole, documents, usize::MAX, others, optimised);
        self.compare(found, &expected, may_fail, "optimised");
        let optimised = ForeignReadMode { yielding: true, by_index: true, ..optimised };
        let found = run(&whole, documents, 1, others, optimised);
        self.compare(found, &expected, may_fail, "optimised, batch size 1");

        let matches = |document: &&DocBuf| {
            let filter = front.filter();
            filter.is_none_or(|filter| filter.matches(document.as_raw()).unwrap_or(true))
        };
        let scanned: Vec<DocBuf> = documents.iter().filter(matches).cloned().collect();
        let remaining_stages = front.remaining(PushedDown::Filter).then(rest);
        let found = run(&remaining_stages, &scanned, usize::MAX, others, optimised);
        self.compare(found, &expected, may_fail, "with filter pushdown");
    }

    fn compare(&self, found: Result<Vec<DocBuf>>, expected: &[DocBuf], may_fail: bool, how: &str) {
        let PipelineCase { written, documents, others } = *self;
        match found {
            Ok(found) => {
                assert_eq!(found, expected, "{written}, {how}, over {documents:?} and {others:?}");
            }
            // Tolerate interruptions, memory limits, and errors from a predicate that the optimiser
            // moved earlier.
            Err(error)
                if may_fail
                    || matches!(
                        error.code(),
                        Code::MaxTimeMSExpired | Code::ExceededMemoryLimit
                    ) => {}
            Err(error) => panic!("{written}, {how}, fails: {error:?}"),
        }
    }
}

//! Helpers for table-driven pipeline tests: a pipeline, its input and its expected output.

mod buckets;
mod change_stream;
mod densify;
mod driver;
mod facet;
mod fill;
mod foreign;
mod fusion;
mod graph_lookup;
mod group;
mod metadata;
mod morsels;
mod on_disk;
mod optimise;
mod pushdown;
mod stages;
mod top_k;
mod variables;
mod windows;

use super::{Flow, Input, NoCollections, Output, Pipeline, StageChain, Stopped};
use crate::document::row::PipelineRow;
use crate::expression::Variables;
use crate::{Constants, RandomStream, Vocabulary};
use quire_bson::{Bson, DocBuf, Document, doc};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(super) fn constants() -> Arc<Constants> {
    Arc::new(Constants {
        random: RandomStream::new(7),
        vocabulary: Vocabulary::V8_3,
        ..Constants::default()
    })
}

pub(super) fn parse(stages: impl IntoIterator<Item = Document>) -> Result<Pipeline> {
    parse_by(&constants(), stages)
}

pub(super) fn parse_by(
    constants: &Arc<Constants>,
    stages: impl IntoIterator<Item = Document>,
) -> Result<Pipeline> {
    let stages: Vec<Bson> = stages.into_iter().map(Bson::Document).collect();
    let holder = DocBuf::from(&doc! { "p": stages });
    let stages = holder.as_raw().get("p").unwrap().as_array().unwrap();
    Pipeline::parse(stages, constants)
}

/// An input that yields before each document, as if its time slice had expired.
struct YieldingInput {
    docs: std::vec::IntoIter<Document>,
    yielded: bool,
}

impl Input for YieldingInput {
    fn produce(&mut self, output: &mut dyn Output) -> Result<Stopped> {
        self.yielded = !self.yielded;
        if self.yielded {
            return Ok(Stopped::Yield);
        }
        let Some(doc) = self.docs.next() else { return Ok(Stopped::End) };
        Ok(match output.push(DocBuf::from(&doc).as_raw().into())? {
            Flow::More | Flow::Pause => Stopped::Yield,
            Flow::Full => Stopped::Full,
            Flow::End => Stopped::End,
        })
    }
}

pub(super) fn run_parsed(pipeline: &Pipeline, docs: Vec<Document>) -> Result<Vec<Document>> {
    run_with(pipeline, docs, &Variables::default())
}

pub(super) fn run_with(
    pipeline: &Pipeline,
    docs: Vec<Document>,
    variables: &Variables,
) -> Result<Vec<Document>> {
    run_both(pipeline.start_with(variables), pipeline.start_with(variables), docs)
}

/// Runs two instances of the same pipeline with different batch sizes and checks that their outputs
/// agree.
fn run_both(first: StageChain, second: StageChain, docs: Vec<Document>) -> Result<Vec<Document>> {
    let at_once = run_for(first, docs.clone(), Flow::More)?;
    let one_by_one = run_for(second, docs, Flow::Full)?;
    assert_eq!(at_once, one_by_one, "output must not depend on batch size");
    Ok(at_once)
}

fn run_for(mut chain: StageChain, docs: Vec<Document>, flow: Flow) -> Result<Vec<Document>> {
    let mut source = YieldingInput { docs: docs.into_iter(), yielded: false };
    let mut out = Vec::new();
    let mut keep = |row: PipelineRow<'_>| {
        out.push(row.doc.to_document());
        Ok(flow)
    };
    while chain.run(&mut source, &mut keep, &mut NoCollections)? != Stopped::End {}
    Ok(out)
}

pub(super) fn run(
    stages: impl IntoIterator<Item = Document>,
    docs: impl IntoIterator<Item = Document>,
) -> Result<Vec<Document>> {
    // Parse twice with the same seed, because rerunning one parsed `$sample` would draw new random
    // numbers.
    let stages: Vec<Document> = stages.into_iter().collect();
    let docs: Vec<Document> = docs.into_iter().collect();
    let start = || parse(stages.clone()).map(|pipeline| pipeline.start());
    let found = run_both(start()?, start()?, docs.clone())?;
    let merged = morsels::run_in_morsels(start()?, &docs, 2, None)?;
    assert_eq!(DocBuf::from(&doc! { "r": &found }), DocBuf::from(&doc! { "r": merged }));
    Ok(found)
}

#[track_caller]
pub(super) fn assert_output<const N: usize, const D: usize, const R: usize>(
    stages: [Document; N],
    docs: [Document; D],
    expected: [Document; R],
) {
    match run(stages.clone(), docs) {
        Ok(found) => assert_eq!(found, expected, "{stages:?}"),
        Err(error) => panic!("{stages:?} failed: {error:?}"),
    }
}

#[track_caller]
pub(super) fn parse_error(stages: impl IntoIterator<Item = Document>) -> CommandError {
    match parse(stages) {
        Ok(pipeline) => panic!("{pipeline:?} was accepted"),
        Err(error) => error,
    }
}

/// Asserts that each stage fails to parse with the given code and message.
#[track_caller]
pub(super) fn assert_all_rejected(cases: impl IntoIterator<Item = (Document, i32, &'static str)>) {
    for (stage, code, message) in cases {
        let error = parse_error([stage.clone()]);
        assert_eq!(error.code().number(), code, "{stage}: {error:?}");
        assert_eq!(error.message(), message, "{stage}");
    }
}

//! Generators of `$setWindowFields`, `$fill`, `$densify`, `$bucket` and `$bucketAuto`.

use super::super::Choices;
use super::super::filters::PATHS;
use super::{accumulated, accumulators, computed, sort};
use quire_bson::{Bson, Document, doc};
use std::sync::LazyLock;

static FUNCTIONS: LazyLock<Vec<&str>> =
    LazyLock::new(|| quire_query::pipeline::window_function_names().collect());

const UNITS: &[&str] = &["millisecond", "day", "week", "month"];

fn sort_by(choices: &mut Choices<'_>) -> Document {
    match choices.one_in(4) {
        true => sort(choices),
        false => doc! { choices.pick(&["a", "b", "_id", "a.b"]): 1 },
    }
}

pub(super) fn windows(choices: &mut Choices<'_>) -> Document {
    let mut stage = Document::new();
    if choices.one_in(2) {
        stage.insert("partitionBy", computed(choices));
    }
    if !choices.one_in(8) {
        stage.insert("sortBy", sort_by(choices));
    }
    let output = ["x", "a", "y.z"].into_iter().take(1 + choices.below(3));
    let output: Document =
        output.map(|name| (name.to_owned(), window_function(choices).into())).collect();
    stage.insert("output", output);
    stage
}

fn window_function(choices: &mut Choices<'_>) -> Document {
    let name = choices.pick(&FUNCTIONS);
    let input = computed(choices);
    let operand = match name {
        "$rank" | "$denseRank" | "$documentNumber" => Document::new().into(),
        "$shift" => doc! { "output": input, "by": choices.below(5) as i32 - 2 }.into(),
        "$expMovingAvg" => doc! { "input": input, "N": 1 + choices.below(3) as i32 }.into(),
        "$derivative" | "$integral" => doc! { "input": input }.into(),
        "$covariancePop" | "$covarianceSamp" => vec![input, computed(choices)].into(),
        _ => accumulated(name, choices),
    };
    let mut function = doc! { name: operand };
    if choices.one_in(2) {
        let kind = choices.pick(&["documents", "range"]);
        let mut window = doc! { kind: [window_bound(choices), window_bound(choices)] };
        if choices.one_in(8) {
            window.insert("unit", choices.pick(UNITS));
        }
        function.insert("window", window);
    }
    function
}

fn window_bound(choices: &mut Choices<'_>) -> Bson {
    match choices.below(4) {
        0 => "unbounded".into(),
        1 => "current".into(),
        _ => (choices.below(6) as i32 - 2).into(),
    }
}

pub(super) fn fill(choices: &mut Choices<'_>) -> Document {
    let mut stage = doc! { "sortBy": sort_by(choices) };
    match choices.below(3) {
        0 => {}
        1 => drop(stage.insert("partitionByFields", vec![choices.pick(&["b", "a.b"])])),
        _ => drop(stage.insert("partitionBy", doc! { "b": "$b" })),
    }
    let output = ["a", "c", "a.b"].into_iter().take(1 + choices.below(2)).map(|name| {
        let filling = match choices.below(3) {
            0 => doc! { "method": "locf" },
            1 => doc! { "method": "linear" },
            _ => doc! { "value": computed(choices) },
        };
        (name.to_owned(), filling.into())
    });
    let output: Document = output.collect();
    stage.insert("output", output);
    stage
}

pub(super) fn densify(choices: &mut Choices<'_>) -> Document {
    let bounds: Bson = match choices.below(4) {
        0 => "full".into(),
        1 => "partition".into(),
        _ => vec![choices.below(3) as i32 - 1, choices.below(9) as i32].into(),
    };
    let mut range = doc! { "step": 1 + choices.below(3) as i32, "bounds": bounds };
    if choices.one_in(8) {
        range.insert("unit", choices.pick(UNITS));
    }
    let mut stage = doc! { "field": choices.pick(&["a", "b", "_id", "a.b"]), "range": range };
    if choices.one_in(2) {
        stage.insert("partitionByFields", vec![choices.pick(&PATHS[..PATHS.len() - 1])]);
    }
    stage
}

pub(super) fn bucket(choices: &mut Choices<'_>) -> Document {
    let mut stage = doc! { "groupBy": "$a", "boundaries": [-1, 1, 3] };
    if choices.one_in(2) {
        stage.insert("groupBy", computed(choices));
    }
    if !choices.one_in(4) {
        stage.insert("default", choices.pick(&["other", "a", ""]));
    }
    stage.extend(output(choices));
    stage
}

pub(super) fn bucket_auto(choices: &mut Choices<'_>) -> Document {
    let mut stage = doc! { "groupBy": "$a", "buckets": 1 + choices.below(4) as i32 };
    if choices.one_in(2) {
        stage.insert("groupBy", computed(choices));
    }
    if choices.one_in(4) {
        stage.insert("granularity", choices.pick(&["R5", "E6", "1-2-5", "POWERSOF2", "R80"]));
    }
    stage.extend(output(choices));
    stage
}

fn output(choices: &mut Choices<'_>) -> Document {
    if choices.one_in(2) {
        doc! { "output": accumulators(choices) }
    } else {
        Document::new()
    }
}

//! Generator of aggregation pipeline stages.

mod joins;
mod series;

pub use joins::OTHER_COLLECTIONS;

use super::filters::PATHS;
use super::{Choices, expression, filter, scalar, value};
use quire_bson::{Bson, Document, doc};
use std::sync::LazyLock;

static ACCUMULATORS: LazyLock<Vec<&str>> =
    LazyLock::new(|| quire_query::pipeline::accumulator_names().collect());

const DEPTH: usize = 2;

pub fn stages(choices: &mut Choices<'_>, names: &[&str]) -> Bson {
    StageChoices { names, depth: DEPTH }.list(choices)
}

/// The permitted stage names and the remaining nesting depth.
#[derive(Clone, Copy)]
struct StageChoices<'n> {
    names: &'n [&'n str],
    depth: usize,
}

impl StageChoices<'_> {
    fn nested(self) -> Self {
        StageChoices { depth: self.depth.saturating_sub(1), ..self }
    }

    fn list(self, choices: &mut Choices<'_>) -> Bson {
        if self.depth == 0 {
            return Bson::Array(Vec::new());
        }
        Bson::Array(choices.some(5, |choices| {
            let name = choices.pick(self.names);
            doc! { name: self.operand(name, choices) }.into()
        }))
    }

    fn operand(self, stage: &str, choices: &mut Choices<'_>) -> Bson {
        match stage {
            _ if choices.one_in(32) => value(choices, 2),
            "$lookup" => joins::lookup(self, choices).into(),
            "$graphLookup" => joins::graph_lookup(choices).into(),
            "$unionWith" => joins::union_with(self, choices),
            "$facet" => joins::facet(self, choices).into(),
            "$setWindowFields" => series::windows(choices).into(),
            "$fill" => series::fill(choices).into(),
            "$densify" => series::densify(choices).into(),
            "$bucket" => series::bucket(choices).into(),
            "$bucketAuto" => series::bucket_auto(choices).into(),
            _ => operand(stage, choices),
        }
    }
}

pub fn sort(choices: &mut Choices<'_>) -> Document {
    let fields = (0..1 + choices.below(2)).map(|_| {
        let direction = if choices.one_in(2) { -1 } else { 1 };
        (choices.pick(PATHS).to_owned(), Bson::Int32(direction))
    });
    fields.collect()
}

fn operand(stage: &str, choices: &mut Choices<'_>) -> Bson {
    match stage {
        "$match" if choices.one_in(4) => filter(choices, 2).into(),
        "$match" => selective_filter(choices).into(),
        "$addFields" | "$set" => fields(choices, false).into(),
        "$project" => fields(choices, true).into(),
        "$unset" => choices.pick(PATHS).into(),
        "$group" => group(choices).into(),
        "$sort" => sort(choices).into(),
        "$limit" => (1 + choices.below(5) as i32).into(),
        "$skip" => (choices.below(5) as i32).into(),
        "$sample" => doc! { "size": 1 + choices.below(5) as i32 }.into(),
        "$unwind" if choices.one_in(2) => choices.pick(&["$c", "$a", "$b", "$a.b"]).into(),
        "$unwind" => doc! {
            "includeArrayIndex": choices.pick(&["n", "a", "x.n"]),
            "path": choices.pick(&["$a", "$b", "$a.b", "$c"]),
            "preserveNullAndEmptyArrays": choices.one_in(2),
        }
        .into(),
        "$redact" => doc! { "$cond": [
            expression(choices, 1),
            choices.pick(&["$$DESCEND", "$$KEEP"]),
            choices.pick(&["$$PRUNE", "$$DESCEND"]),
        ] }
        .into(),
        "$replaceRoot" => doc! { "newRoot": object(choices) }.into(),
        "$replaceWith" => object(choices),
        "$count" => choices.pick(&["n", "a"]).into(),
        _ => expression(choices, 2),
    }
}

/// Generates a filter that matches some but not all documents, including those produced by earlier
/// stages.
fn selective_filter(choices: &mut Choices<'_>) -> Document {
    const FIELDS: &[&str] = &["a", "b", "c", "_id", "a.b", "_id.a", "c.a", "c._id", "x", "x.y.a"];
    let conditions = (0..1 + choices.below(3)).map(|_| {
        let number = choices.below(4) as i32 - 1;
        let condition = match choices.below(8) {
            0 => doc! { "$exists": choices.one_in(2) },
            1 => doc! { "$in": [number, Bson::Null, "a"] },
            2 => doc! { "$type": choices.pick(&["number", "array", "object"]) },
            3 => doc! { "$ne": Bson::Null },
            _ => doc! { choices.pick(&["$gt", "$gte", "$lte", "$ne", "$eq"]): number },
        };
        (choices.pick(FIELDS).to_owned(), condition.into())
    });
    conditions.collect()
}

/// Generates an expression that succeeds on most documents. Fully random expressions usually fail.
fn computed(choices: &mut Choices<'_>) -> Bson {
    match choices.below(8) {
        0 => expression(choices, 1),
        1 => doc! { "$type": choices.pick(&["$a", "$b", "$c"]) }.into(),
        2 => doc! { "$ifNull": [choices.pick(&["$a", "$b"]), scalar(choices)] }.into(),
        _ => choices.pick(&["$a", "$b", "$_id", "$a.b", "$c", "$$ROOT"]).into(),
    }
}

fn object(choices: &mut Choices<'_>) -> Bson {
    match choices.below(3) {
        0 => "$a".into(),
        1 => doc! { "$mergeObjects": ["$$ROOT", { "b": computed(choices) }] }.into(),
        _ => doc! { "a": computed(choices), "b": expression(choices, 1) }.into(),
    }
}

fn fields(choices: &mut Choices<'_>, may_select: bool) -> Document {
    let fields = (0..1 + choices.below(3)).map(|_| {
        let value = match choices.below(3) {
            0 if may_select => Bson::Int32(i32::from(!choices.one_in(4))),
            1 => doc! { "b": computed(choices) }.into(),
            _ if choices.one_in(4) => expression(choices, 2),
            _ => computed(choices),
        };
        (choices.pick(&PATHS[..PATHS.len() - 1]).to_owned(), value)
    });
    fields.collect()
}

fn group(choices: &mut Choices<'_>) -> Document {
    let id = match choices.below(4) {
        0 => choices.pick(&["$a", "$b", "$_id"]).into(),
        1 => doc! { "a": "$a", "b": "$b" }.into(),
        _ => computed(choices),
    };
    let mut group = doc! { "_id": id };
    group.extend(accumulators(choices));
    group
}

fn accumulators(choices: &mut Choices<'_>) -> Document {
    let fields = ["x", "y"].into_iter().take(choices.below(3)).map(|name| {
        let accumulator = choices.pick(&ACCUMULATORS);
        (name.to_owned(), doc! { accumulator: accumulated(accumulator, choices) }.into())
    });
    fields.collect()
}

fn accumulated(accumulator: &str, choices: &mut Choices<'_>) -> Bson {
    let n = choices.below(4) as i32;
    match accumulator {
        "$count" => Document::new().into(),
        "$top" | "$bottom" => doc! { "sortBy": sort(choices), "output": computed(choices) }.into(),
        "$topN" | "$bottomN" => {
            doc! { "sortBy": sort(choices), "output": computed(choices), "n": n }.into()
        }
        "$firstN" | "$lastN" | "$maxN" | "$minN" => {
            doc! { "input": computed(choices), "n": n }.into()
        }
        "$median" => doc! { "input": computed(choices), "method": "approximate" }.into(),
        "$percentile" => {
            doc! { "input": computed(choices), "p": [0.5, scalar(choices)], "method": "approximate" }
                .into()
        }
        _ => computed(choices),
    }
}

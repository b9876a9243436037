//! Generators of `$lookup`, `$graphLookup`, `$unionWith` and `$facet`.

use super::super::filters::PATHS;
use super::super::{Choices, filter};
use super::{StageChoices, computed};
use quire_bson::{Bson, Document, doc};

/// Foreign collections that stages may read. The last does not exist.
pub const OTHER_COLLECTIONS: &[&str] = &["f", "g", "none"];

/// Output paths for join results, chosen so that later stages read them.
const OUTPUT_PATHS: &[&str] = &["c", "a", "b", "a.b", "x.y"];

fn path(choices: &mut Choices<'_>) -> &'static str {
    choices.pick(&PATHS[..PATHS.len() - 1])
}

pub(super) fn lookup(stages: StageChoices<'_>, choices: &mut Choices<'_>) -> Document {
    let mut lookup =
        doc! { "from": choices.pick(OTHER_COLLECTIONS), "as": choices.pick(OUTPUT_PATHS) };
    let form = choices.below(4);
    if form != 3 {
        lookup.insert("localField", path(choices));
        lookup.insert("foreignField", path(choices));
    }
    if form >= 2 {
        lookup.insert("let", doc! { "x": computed(choices) });
        let mut inner = stages.nested().list(choices);
        if let (Bson::Array(inner), true) = (&mut inner, choices.one_in(2)) {
            let equal = doc! { "$eq": [format!("${}", path(choices)), "$$x"] };
            inner.insert(0, doc! { "$match": { "$expr": equal } }.into());
        }
        lookup.insert("pipeline", inner);
    }
    lookup
}

pub(super) fn graph_lookup(choices: &mut Choices<'_>) -> Document {
    let mut lookup = doc! {
        "from": choices.pick(OTHER_COLLECTIONS),
        "startWith": computed(choices),
        "connectFromField": path(choices),
        "connectToField": path(choices),
        "as": choices.pick(OUTPUT_PATHS),
    };
    if choices.one_in(3) {
        lookup.insert("maxDepth", choices.below(3) as i32);
    }
    if choices.one_in(3) {
        lookup.insert("depthField", choices.pick(OUTPUT_PATHS));
    }
    if choices.one_in(3) {
        lookup.insert("restrictSearchWithMatch", filter(choices, 1));
    }
    lookup
}

pub(super) fn union_with(stages: StageChoices<'_>, choices: &mut Choices<'_>) -> Bson {
    let from = choices.pick(OTHER_COLLECTIONS);
    match choices.below(3) {
        0 => from.into(),
        1 => {
            let documents = vec![doc! { "_id": 9, "a": computed(choices) }];
            doc! { "pipeline": [{ "$documents": documents }] }.into()
        }
        _ => doc! { "coll": from, "pipeline": stages.nested().list(choices) }.into(),
    }
}

pub(super) fn facet(stages: StageChoices<'_>, choices: &mut Choices<'_>) -> Document {
    let pipelines = ["a", "b", "c"].into_iter().take(1 + choices.below(3));
    pipelines.map(|name| (name.to_owned(), stages.nested().list(choices))).collect()
}

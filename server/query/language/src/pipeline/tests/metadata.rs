//! Tests of how row metadata (`$meta`) flows through the stages.

use super::*;
use crate::projection::{Projection, ProjectionMode};

struct Search(std::ops::RangeInclusive<i32>);

impl Input for Search {
    fn produce(&mut self, output: &mut dyn Output) -> Result<Stopped> {
        for n in self.0.by_ref() {
            let found = DocBuf::from(&doc! { "_id": n, "in": { "_id": n }, "list": [n, n] });
            let meta = DocBuf::from(&doc! { "searchScore": f64::from(n) / 2.0 });
            let row = PipelineRow { doc: found.as_raw(), meta: meta.as_raw() };
            match output.push(row)? {
                Flow::More => {}
                Flow::Full => return Ok(Stopped::Full),
                Flow::Pause => return Ok(Stopped::Yield),
                Flow::End => return Ok(Stopped::End),
            }
        }
        Ok(Stopped::End)
    }
}

#[track_caller]
fn scores(stages: Vec<Document>) -> Vec<Document> {
    let show = doc! { "$project": { "score": { "$meta": "searchScore" } } };
    let pipeline = parse(stages.into_iter().chain([show])).unwrap();
    let (mut search, mut chain, mut found) = (Search(1..=3), pipeline.start(), Vec::new());
    let mut keep = |row: PipelineRow<'_>| {
        found.push(row.doc.to_document());
        Ok(Flow::Full)
    };
    while chain.run(&mut search, &mut keep, &mut NoCollections).unwrap() != Stopped::End {}
    found
}

#[test]
fn metadata_survives_all_stages_except_grouping() {
    let scored = |n: i32| doc! { "_id": n, "score": f64::from(n) / 2.0 };
    let all = || vec![scored(1), scored(2), scored(3)];
    for (stage, expected) in [
        (doc! { "$match": { "_id": { "$gt": 1 } } }, vec![scored(2), scored(3)]),
        (doc! { "$sort": { "_id": -1 } }, vec![scored(3), scored(2), scored(1)]),
        (doc! { "$skip": 1 }, vec![scored(2), scored(3)]),
        (doc! { "$limit": 2 }, vec![scored(1), scored(2)]),
        (doc! { "$set": { "x": 1 } }, all()),
        (doc! { "$project": { "x": 1 } }, all()),
        (doc! { "$replaceRoot": { "newRoot": "$in" } }, all()),
        (doc! { "$redact": "$$DESCEND" }, all()),
        (doc! { "$unwind": "$list" }, [1, 1, 2, 2, 3, 3].map(scored).to_vec()),
        (doc! { "$group": { "_id": "$_id" } }, (1..=3).map(|n| doc! { "_id": n }).collect()),
    ] {
        assert_eq!(scores(vec![stage.clone()]), expected, "{stage}");
    }
    let sample = vec![doc! { "$sample": { "size": 3 } }, doc! { "$sort": { "_id": 1 } }];
    assert_eq!(scores(sample), all());
}

#[test]
fn expressions_read_metadata_in_any_stage() {
    let score = || doc! { "$meta": "searchScore" };
    for (stages, expected) in [
        (
            vec![doc! { "$match": { "$expr": { "$gte": [score(), 1.5] } } }],
            vec![doc! { "_id": 3, "score": 1.5 }],
        ),
        (
            vec![
                doc! { "$group": { "_id": null, "of": { "$sum": score() } } },
                doc! {
                    "$replaceWith": { "_id": "$of" }
                },
            ],
            vec![doc! { "_id": 3.0 }],
        ),
        (
            vec![doc! { "$replaceWith": { "_id": score() } }, doc! { "$limit": 1 }],
            vec![doc! { "_id": 0.5, "score": 0.5 }],
        ),
    ] {
        assert_eq!(scores(stages.clone()), expected, "{stages:?}");
    }
}

#[test]
fn find_projection_reads_metadata() {
    let spec = DocBuf::from(&doc! { "_id": 0, "s": { "$meta": "searchScore" } });
    let spec = Projection::parse(spec.as_raw(), None, &constants(), ProjectionMode::Find).unwrap();
    let (found, meta) =
        (DocBuf::from(&doc! { "_id": 1 }), DocBuf::from(&doc! { "searchScore": 2 }));
    let row = PipelineRow { doc: found.as_raw(), meta: meta.as_raw() };
    let mut shown = quire_bson::DocBuilder::new();
    spec.apply_into(crate::expression::Env::of(row), None, &mut shown).unwrap();
    assert_eq!(shown.finish().as_raw().to_document(), doc! { "s": 2 });
}

#[test]
fn sort_and_sample_expose_keys_as_metadata() {
    let key = doc! { "$project": { "k": { "$meta": "sortKey" } } };
    let docs = || [doc! { "_id": 1, "a": [5, 2], "b": 1 }, doc! { "_id": 2, "a": 3 }];
    let sort = doc! { "$sort": { "a": 1, "b": -1 } };
    let changed = doc! { "$set": { "a": 0 } };
    let found = run([sort, doc! { "$limit": 2 }, changed, key.clone()], docs()).unwrap();
    assert_eq!(
        found,
        [doc! { "_id": 1, "k": [2, 1] }, doc! { "_id": 2, "k": [3, null] }],
        "an array contributes the element that it sorted by"
    );
    assert_eq!(run([key], docs()).unwrap(), [doc! { "_id": 1 }, doc! { "_id": 2 }]);
    let number = doc! { "$project": { "_id": 0, "r": { "$meta": "randVal" } } };
    let sample = doc! { "$sample": { "size": 9 } };
    let found = run([sample, number], docs()).unwrap();
    let numbers: Vec<f64> = found.iter().map(|doc| doc.get_f64("r").unwrap()).collect();
    assert!(numbers.len() == 2 && numbers.iter().all(|x| (0.0..1.0).contains(x)), "{numbers:?}");
}

#[test]
fn unavailable_metadata_is_rejected() {
    let ask = |name: &str| doc! { "$project": { "x": { "$meta": name } } };
    for name in ["textScore", "geoNearDistance", "geoNearPoint", "score", "scoreDetails"] {
        assert_eq!(parse_error([ask(name)]).code().number(), 40218, "{name}");
    }
    assert_eq!(parse_error([ask("nothing")]).code().number(), 17308);
}

//! Tests of extracting the leading `$match`, `$sort`, `$skip` and `$limit` stages that the query
//! planner can execute.

use super::*;
use crate::pipeline::{PushdownPrefix, PushedDown};

fn split(stages: impl IntoIterator<Item = Document>) -> (PushdownPrefix, Pipeline) {
    parse(stages).unwrap().split_pushdown_prefix().unwrap()
}

fn names(pipeline: &Pipeline) -> Vec<&'static str> {
    pipeline.stages().iter().map(|stage| stage.name()).collect()
}

#[test]
fn prefix_takes_filters_sort_skip_and_limit() {
    let (front, rest) = split([
        doc! { "$match": { "a": 1 } },
        doc! { "$match": { "b": 2 } },
        doc! { "$sort": { "c": 1 } },
        doc! { "$skip": 3 },
        doc! { "$limit": 4 },
        doc! { "$project": { "a": 1 } },
    ]);
    let filter = front.filter().unwrap();
    let both = doc! { "$and": [{ "a": { "$eq": 1 } }, { "b": { "$eq": 2 } }] };
    assert_eq!(filter.to_bson().as_raw().to_document(), both);
    assert!(filter.matches(DocBuf::from(&doc! { "a": 1, "b": 2 }).as_raw()).unwrap());
    assert_eq!(front.sort().unwrap().fields(), [("c".to_owned(), 1)]);
    assert_eq!((front.skip(), front.limit()), (3, Some(4)));
    assert_eq!(names(&rest), ["$project"]);
    for (provided, remaining) in [
        (PushedDown::Nothing, vec!["$match", "$sort", "$skip", "$limit"]),
        (PushedDown::Filter, vec!["$sort", "$skip", "$limit"]),
        (PushedDown::Sort, vec!["$skip", "$limit"]),
        (PushedDown::Window, vec![]),
    ] {
        assert_eq!(names(&front.remaining(provided)), remaining);
    }
}

#[test]
fn prefix_parts_are_optional() {
    let (front, rest) =
        split([doc! { "$project": { "a": "$b.c" } }, doc! { "$match": { "a": 1 } }]);
    assert!(front.filter().is_none() && front.sort().is_none());
    assert_eq!((front.skip(), front.limit(), rest.stages().len()), (0, None, 2));
    let (front, rest) = split([doc! { "$limit": 2 }, doc! { "$skip": 1 }]);
    assert_eq!((front.skip(), front.limit()), (0, Some(2)));
    assert_eq!(names(&rest), ["$skip"]);
}

#[test]
fn filter_after_sort_joins_prefix() {
    let stages = [
        doc! { "$sort": { "a": 1 } },
        doc! { "$match": { "a": { "$gt": 1 } } },
        doc! { "$limit": 1 },
    ];
    let (front, rest) = split(stages);
    assert!(front.filter().is_some() && rest.is_empty());
    let whole = front.remaining(PushedDown::Nothing).then(rest);
    let docs = vec![doc! { "a": 3 }, doc! { "a": 1 }, doc! { "a": 2 }];
    assert_eq!(run_parsed(&whole, docs).unwrap(), [doc! { "a": 2 }]);
}

#[test]
fn split_pipeline_matches_original() {
    let stages = || {
        vec![
            doc! { "$match": { "n": { "$gte": 3 } } },
            doc! { "$sort": { "n": -1 } },
            doc! { "$skip": 1 },
            doc! { "$limit": 3 },
            doc! { "$group": { "_id": null, "sum": { "$sum": "$n" } } },
        ]
    };
    let docs = || (0..10).map(|n| doc! { "n": n }).collect::<Vec<_>>();
    let (front, rest) = split(stages());
    let split = front.remaining(PushedDown::Nothing).then(rest);
    assert_eq!(run(stages(), docs()).unwrap(), run_parsed(&split, docs()).unwrap());
    assert_eq!(run(stages(), docs()).unwrap(), [doc! { "_id": null, "sum": 21 }]);
}

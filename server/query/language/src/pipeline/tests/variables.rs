//! Tests of pipelines that are parsed once and run with different variable bindings, as `$lookup`
//! sub-pipelines are.

use super::*;

#[track_caller]
fn runs<const N: usize>(stages: Vec<Document>, values: [i32; N]) -> [Vec<Document>; N] {
    let constants = Constants { unbound: [("x", 0)].into(), ..Constants::clone(&constants()) };
    let pipeline = parse_by(&Arc::new(constants), stages).unwrap();
    let docs: Vec<Document> = (1..=3).map(|n| doc! { "_id": n, "in": { "n": n } }).collect();
    values.map(|x| {
        let variables = Variables::new(vec![Some(Bson::Int32(x))]);
        run_with(&pipeline, docs.clone(), &variables).unwrap()
    })
}

#[test]
fn stages_see_variables_of_each_run() {
    let over = doc! { "$cond": [{ "$gt": ["$n", "$$x"] }, "$$PRUNE", "$$DESCEND"] };
    let first = doc! { "$firstN": { "input": "$_id", "n": "$$x" } };
    for (stage, expected) in [
        (
            doc! { "$match": { "$expr": { "$eq": ["$_id", "$$x"] } } },
            [vec![doc! { "_id": 1, "in": { "n": 1 } }], vec![doc! { "_id": 2, "in": { "n": 2 } }]],
        ),
        (
            doc! { "$project": { "_id": { "$add": ["$_id", "$$x"] } } },
            [
                vec![doc! { "_id": 2 }, doc! { "_id": 3 }, doc! { "_id": 4 }],
                vec![doc! { "_id": 3 }, doc! { "_id": 4 }, doc! { "_id": 5 }],
            ],
        ),
        (
            doc! { "$replaceWith": { "x": "$$x" } },
            [vec![doc! { "x": 1 }; 3], vec![doc! { "x": 2 }; 3]],
        ),
        (
            doc! { "$redact": over },
            [
                vec![doc! { "_id": 1, "in": { "n": 1 } }, doc! { "_id": 2 }, doc! { "_id": 3 }],
                vec![
                    doc! { "_id": 1, "in": { "n": 1 } },
                    doc! { "_id": 2, "in": { "n": 2 } },
                    doc! { "_id": 3 },
                ],
            ],
        ),
        (
            doc! { "$group": { "_id": "$$x", "n": { "$sum": "$$x" }, "first": first } },
            [
                vec![doc! { "_id": 1, "n": 3, "first": [1] }],
                vec![doc! { "_id": 2, "n": 6, "first": [1, 2] }],
            ],
        ),
    ] {
        assert_eq!(runs(vec![stage.clone()], [1, 2]), expected, "{stage}");
    }
    let set = doc! { "$set": { "in": { "x": "$$x" } } };
    let unset = doc! { "$unset": ["_id", "in.n"] };
    assert_eq!(runs(vec![set, unset, doc! { "$limit": 1 }], [5]), [[doc! { "in": { "x": 5 } }]]);
}

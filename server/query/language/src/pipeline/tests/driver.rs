//! Tests of the loop that runs pipeline stages: constant stack depth, resuming earlier stages and
//! early termination.

use super::{assert_output, parse, run_both};
use crate::pipeline::parse::STAGES_MAX;
use quire_bson::{Document, doc};

/// About 130 bytes per pipeline stage, so recursion between stages would overflow the stack.
const STACK_BYTES: usize = 128 << 10;

/// Runs a pipeline of the greatest permitted length, made by repeating `stages`, on a small stack.
fn run_longest(stages: &[Document], docs: Vec<Document>) -> Vec<Document> {
    let pipeline = parse(stages.iter().cycle().take(STAGES_MAX).cloned()).unwrap();
    let (first, second) = (pipeline.start(), pipeline.start());
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread.spawn(|| run_both(first, second, docs)).unwrap().join().unwrap().unwrap()
}

#[test]
fn longest_pipeline_runs_on_a_small_stack() {
    let increment = doc! { "$set": { "n": { "$add": ["$n", 1] } } };
    assert_eq!(run_longest(&[increment], vec![doc! { "n": 0 }]), [doc! { "n": 1000 }]);
}

#[test]
fn suspended_and_blocking_stages_run_on_a_small_stack() {
    let unwinding = [
        doc! { "$set": { "a": [1, 2, 3] } },
        doc! { "$unwind": "$a" },
        doc! { "$match": { "a": 1 } },
        doc! { "$limit": 2 },
    ];
    let docs = || (0..3).map(|n| doc! { "_id": n }).collect::<Vec<_>>();
    let expected = [doc! { "_id": 0, "a": 1 }, doc! { "_id": 1, "a": 1 }];
    assert_eq!(run_longest(&unwinding, docs()), expected);
    let blocking = [doc! { "$group": { "_id": "$_id" } }, doc! { "$sort": { "_id": 1 } }];
    assert_eq!(run_longest(&blocking, docs()), docs());
}

#[test]
fn nested_unwinds_backtrack_in_order() {
    let row = |a: i32, i: i64| doc! { "a": a, "i": i };
    assert_output(
        [doc! { "$unwind": "$a" }, doc! { "$unwind": { "path": "$a", "includeArrayIndex": "i" } }],
        [doc! { "a": [[1, 2], [], [3]] }, doc! { "a": [[4, 5]] }],
        [row(1, 0), row(2, 1), row(3, 0), row(4, 0), row(5, 1)],
    );
}

#[test]
fn no_row_is_evaluated_beyond_a_limit() {
    let unwind = || doc! { "$unwind": "$a" };
    let divide = || doc! { "$set": { "a": { "$divide": [1, "$a"] } } };
    let docs = || [doc! { "a": [1, 0] }, doc! { "a": 0 }];
    assert_output([unwind(), divide(), doc! { "$limit": 1 }], docs(), [doc! { "a": 1.0 }]);
    let facet = doc! { "$facet": { "f": [{ "$limit": 1 }] } };
    assert_output([unwind(), divide(), facet], docs(), [doc! { "f": [{ "a": 1.0 }] }]);
}

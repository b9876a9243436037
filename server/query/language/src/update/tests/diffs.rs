//! Tests of the diffs that operator updates produce for the oplog and `updateDescription`.

use super::parse;
use crate::update::UpdateOutcome;
use quire_bson::{Bson, DocBuf, Document, difference, doc};

fn difference_of(before: &Document, change: &Document) -> Document {
    let before = DocBuf::from(before);
    let update = parse(change.clone(), &[]).unwrap();
    let UpdateOutcome::Changed { doc, replaced_paths } =
        update.apply(before.as_raw(), None).unwrap()
    else {
        panic!("{change} changes nothing");
    };
    let whole = replaced_paths.expect("an operator update");
    difference::by_operators(before.as_raw(), doc.as_raw(), &whole).as_raw().to_document()
}

#[test]
fn diff_reports_change_at_operator_path() {
    let nested = || doc! { "a": { "b": 1, "c": { "d": 1, "e": 1 } } };
    let list = || doc! { "a": [1, 2, 3] };
    for (before, change, expected) in [
        (nested(), doc! { "$set": { "a.b": 2 } }, doc! { "sa": { "u": { "b": 2 } } }),
        (
            nested(),
            doc! { "$set": { "a.c": { "d": 2, "e": 1 } } },
            doc! { "sa": { "u": { "c": { "d": 2, "e": 1 } } } },
        ),
        (
            doc! { "a": { "b": 1 } },
            doc! { "$unset": { "a.b": 1 }, "$set": { "a.c": 1 } },
            doc! { "sa": { "d": { "b": false }, "i": { "c": 1 } } },
        ),
        (doc! {}, doc! { "$set": { "a.b": 1 } }, doc! { "i": { "a": { "b": 1 } } }),
        (
            doc! { "a": { "x": 1, "y": 1 }, "b": { "x": 2, "y": 1 } },
            doc! { "$rename": { "a": "b" } },
            doc! { "d": { "a": false }, "u": { "b": { "x": 1, "y": 1 } } },
        ),
        (list(), doc! { "$set": { "a": [1, 2] } }, doc! { "u": { "a": [1, 2] } }),
        (list(), doc! { "$set": { "a.1": 5 } }, doc! { "sa": { "a": true, "u1": 5 } }),
        (list(), doc! { "$unset": { "a.1": 1 } }, doc! { "sa": { "a": true, "u1": Bson::Null } }),
        (list(), doc! { "$pop": { "a": 1 } }, doc! { "u": { "a": [1, 2] } }),
        (list(), doc! { "$pull": { "a": 3 } }, doc! { "u": { "a": [1, 2] } }),
        (list(), doc! { "$addToSet": { "a": 4 } }, doc! { "sa": { "a": true, "u3": 4 } }),
    ] {
        assert_eq!(difference_of(&before, &change), expected, "{before} {change}");
    }
}

#[test]
fn push_diff_reports_only_appended_elements() {
    let each = |more: Document| {
        let mut push = doc! { "$each": [9] };
        push.extend(more);
        doc! { "$push": { "a": push } }
    };
    let appended = doc! { "sa": { "a": true, "u2": 9 } };
    for (items, change, expected) in [
        (vec![1, 2], doc! { "$push": { "a": 9 } }, appended.clone()),
        (vec![1, 2], each(doc! { "$slice": -3 }), appended),
        (vec![1, 2], each(doc! { "$slice": -2 }), doc! { "u": { "a": [2, 9] } }),
        (vec![1, 2], each(doc! { "$position": 0 }), doc! { "u": { "a": [9, 1, 2] } }),
        (vec![1, 2], each(doc! { "$sort": 1 }), doc! { "u": { "a": [1, 2, 9] } }),
        (vec![], doc! { "$push": { "a": 9 } }, doc! { "u": { "a": [9] } }),
    ] {
        let before = doc! { "a": items };
        assert_eq!(difference_of(&before, &change), expected, "{before} {change}");
    }
}

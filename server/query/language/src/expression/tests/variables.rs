//! Tests of variables whose values are supplied at evaluation rather than at parse time, such as
//! those of `$lookup`'s `let`.

use crate::Constants;
use crate::expression::{Env, Expression, Value, Variables};
use quire_bson::{Bson, DocBuf, bson, doc};
use std::sync::Arc;

fn values(expression: Bson, rows: &[[Value; 2]]) -> Vec<Value> {
    let constants = Constants {
        variables: [("x", Some(bson!("hidden"))), ("z", Some(bson!(7)))].into(),
        unbound: [("x", 0), ("y", 1)].into(),
        ..Constants::default()
    };
    let holder = DocBuf::of_value(&expression);
    let operand = holder.as_raw().nth(0).unwrap().value();
    let parsed = Expression::parse(operand, &Arc::new(constants)).unwrap();
    let document = DocBuf::from(&doc! { "a": 100 });
    let value = |row: &[Value; 2]| {
        parsed.evaluate(Env::new(document.as_raw(), &Variables::new(row.to_vec()))).unwrap()
    };
    rows.iter().map(value).collect()
}

#[test]
fn variables_are_bound_per_evaluation() {
    let rows = [
        [Some(bson!(1)), Some(bson!({"b": [{"c": 2}, {"c": 3}]}))],
        [Some(bson!(10)), Some(bson!({"b": {"c": 20}}))],
        [None, None],
    ];
    for (expression, expected) in [
        (bson!("$$x"), [Some(bson!(1)), Some(bson!(10)), None]),
        (bson!("$$y.b.c"), [Some(bson!([2, 3])), Some(bson!(20)), None]),
        (
            bson!({"$add": ["$$x", "$a", "$$z"]}),
            [Some(bson!(108)), Some(bson!(117)), Some(Bson::Null)],
        ),
        (bson!({"$type": "$$x"}), [bson!("int"), bson!("int"), bson!("missing")].map(Some)),
        (
            bson!({"$let": {"vars": {"x": 5, "w": "$$x"}, "in": ["$$x", "$$w", "$$y.b.c"]}}),
            [bson!([5, 1, [2, 3]]), bson!([5, 10, 20]), bson!([5, null, null])].map(Some),
        ),
    ] {
        assert_eq!(values(expression.clone(), &rows), expected, "{expression}");
    }
}

#[test]
fn late_bound_variables_prevent_folding() {
    let constants = Arc::new(Constants { unbound: [("x", 0)].into(), ..Constants::default() });
    for (expression, constant) in [
        (bson!({"$add": [1, 2]}), Some(Some(bson!(3)))),
        (bson!({"$add": [1, "$$x"]}), None),
        (bson!(["$$x"]), None),
    ] {
        let holder = DocBuf::of_value(&expression);
        let operand = holder.as_raw().nth(0).unwrap().value();
        let parsed = Expression::parse(operand, &constants).unwrap();
        assert_eq!(parsed.as_constant(), constant.as_ref(), "{expression}");
    }
}

#[test]
fn field_paths_follow_rebound_current() {
    let constants = Constants { unbound: [("CURRENT", 0)].into(), ..Constants::default() };
    let holder = DocBuf::of_value(&bson!(["$a", "$$CURRENT.a", "$$ROOT.a"]));
    let operand = holder.as_raw().nth(0).unwrap().value();
    let parsed = Expression::parse(operand, &Arc::new(constants)).unwrap();
    let variables = Variables::new(vec![Some(bson!({"a": 1}))]);
    let document = DocBuf::from(&doc! { "a": 2 });
    let value = parsed.evaluate(Env::new(document.as_raw(), &variables)).unwrap();
    assert_eq!(value, Some(bson!([1, 1, 2])));
}

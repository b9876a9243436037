//! Comparison operators `$cmp`, `$eq`, `$ne`, `$gt`, `$gte`, `$lt` and `$lte`, using BSON order
//! across types.

use super::datum::Datum;
use super::node::Operands;
use super::syntax::{Family, Syntax};
use quire_bson::RawValue;
use std::cmp::Ordering;

pub(super) const TABLE: Family = &[
    ("$cmp", Syntax::Function(2..=2, |it| Ok(Datum::Raw(RawValue::Int32(order(it) as i32))))),
    ("$eq", Syntax::Function(2..=2, |it| Ok(Datum::boolean(order(it).is_eq())))),
    ("$gt", Syntax::Function(2..=2, |it| Ok(Datum::boolean(order(it).is_gt())))),
    ("$gte", Syntax::Function(2..=2, |it| Ok(Datum::boolean(order(it).is_ge())))),
    ("$lt", Syntax::Function(2..=2, |it| Ok(Datum::boolean(order(it).is_lt())))),
    ("$lte", Syntax::Function(2..=2, |it| Ok(Datum::boolean(order(it).is_le())))),
    ("$ne", Syntax::Function(2..=2, |it| Ok(Datum::boolean(order(it).is_ne())))),
];

fn order(operands: Operands<'_, '_>) -> Ordering {
    let [a, b] = operands.first();
    a.compare(b, operands.order)
}

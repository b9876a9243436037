//! `$sum`, `$avg`, `$min`, `$max`, `$stdDevPop` and `$stdDevSamp` as expressions, aggregating their
//! operands within one document.

use super::accumulator::{Accumulator, Average, Deviation, Extreme, Sum};
use super::container::Items;
use super::datum::Datum;
use super::evaluated::Evaluated;
use super::syntax::{ANY, Family, Syntax};
use super::value::Value;
use quire_errors::Result;

pub(super) const TABLE: Family = &[
    ("$avg", Syntax::Function(ANY, |it| summarise(Average::default(), it.all))),
    ("$max", Syntax::Function(ANY, |it| summarise(Extreme::max(it.order), it.all))),
    ("$min", Syntax::Function(ANY, |it| summarise(Extreme::min(it.order), it.all))),
    ("$stdDevPop", Syntax::Function(ANY, |it| summarise(Deviation::of_population(), it.all))),
    ("$stdDevSamp", Syntax::Function(ANY, |it| summarise(Deviation::of_sample(), it.all))),
    ("$sum", Syntax::Function(ANY, |it| summarise(Sum::default(), it.all))),
];

fn summarise<'a>(accumulator: impl Accumulator, operands: &[Datum<'a>]) -> Result<Datum<'a>> {
    Datum::from_value(gather(accumulator, operands)?)
}

pub(super) fn gather(mut accumulator: impl Accumulator, operands: &[Datum<'_>]) -> Result<Value> {
    for value in Items::of_operands(operands) {
        accumulator.add(Evaluated::of(value)?)?;
    }
    Ok(accumulator.finish())
}

//! The `$median` and `$percentile` accumulators.

use super::state::{AccumulatorState, Growth};
use crate::Constants;
use crate::expression::accumulator::{Accumulator, PercentileRanks, Percentiles};
use crate::expression::{Evaluated, Expression, Value, WrittenPercentile};
use quire_bson::{Bson, RawDoc, RawValue};
use quire_errors::Result;
use std::sync::Arc;

/// Parses `{input: …, p: […], method: …}` into the argument and the requested percentiles.
pub(super) fn parse(
    name: &str,
    operand: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<(Expression, PercentileRanks)> {
    let not_an_object = if name == "$median" { 7_436_100 } else { 7_429_703 };
    let written = WrittenPercentile::read(name, operand, not_an_object)?;
    let argument = Expression::parse_in_pipeline(written.input, constants)?;
    let shares = match written.ranks {
        None => PercentileRanks::Median,
        Some(shares) => {
            PercentileRanks::read(Expression::parse_in_pipeline(shares, constants)?.as_constant())?
        }
    };
    Ok((argument, shares))
}

pub(super) struct PercentileAccumulator(pub(super) Percentiles);

impl AccumulatorState for PercentileAccumulator {
    fn add(&mut self, _: RawDoc<'_>, value: Evaluated<'_>) -> Result<Growth> {
        self.0.add(value).map(|()| Growth(size_of::<f64>()))
    }

    fn save(&mut self) -> Bson {
        self.0.save()
    }

    fn load(&mut self, saved: Bson) -> Option<Growth> {
        let before = self.0.count();
        self.0.load(saved)?;
        Some(Growth(self.0.count().saturating_sub(before).saturating_mul(size_of::<f64>())))
    }

    fn finish(&mut self) -> Result<Value> {
        Ok(self.0.finish())
    }
}

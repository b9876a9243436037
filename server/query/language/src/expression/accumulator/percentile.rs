//! `$median` and `$percentile`.

use super::{Accumulator, save_bytes};
use crate::expression::evaluated::Evaluated;
use crate::expression::value::Value;
use quire_bson::{Bson, Number};
use quire_errors::Result;

/// The requested percentiles, each between 0 and 1.
#[derive(Clone, Debug)]
pub enum PercentileRanks {
    Median,
    Each(Vec<f64>),
}

/// Computes exact percentiles. MongoDB approximates them for large groups.
#[derive(Debug)]
pub struct Percentiles {
    ranks: PercentileRanks,
    numbers: Vec<f64>,
}

impl Percentiles {
    pub fn of(ranks: PercentileRanks) -> Percentiles {
        Percentiles { ranks, numbers: Vec::new() }
    }

    /// Creates an accumulator holding one number. Unlike `add`, this accepts NaN.
    pub fn of_one(ranks: PercentileRanks, number: f64) -> Percentiles {
        Percentiles { ranks, numbers: vec![number] }
    }

    pub fn count(&self) -> usize {
        self.numbers.len()
    }

    /// Returns a percentile by the nearest-rank method.
    fn at(&self, fraction: f64) -> Bson {
        let rank = (fraction * self.numbers.len() as f64).ceil() as usize;
        self.numbers.get(rank.saturating_sub(1)).map_or(Bson::Null, |number| Bson::Double(*number))
    }
}

impl Accumulator for Percentiles {
    fn add(&mut self, value: Evaluated<'_>) -> Result<()> {
        let number = value.number().map(Number::to_f64);
        self.numbers.extend(number.filter(|number| !number.is_nan()));
        Ok(())
    }

    fn finish(&mut self) -> Value {
        self.numbers.sort_by(|a, b| Number::Double(*a).compare(Number::Double(*b)));
        Some(match &self.ranks {
            PercentileRanks::Median => self.at(0.5),
            PercentileRanks::Each(ranks) => {
                Bson::Array(ranks.iter().map(|fraction| self.at(*fraction)).collect())
            }
        })
    }

    fn save(&mut self) -> Bson {
        let numbers = std::mem::take(&mut self.numbers);
        save_bytes(numbers.into_iter().flat_map(f64::to_le_bytes).collect())
    }

    fn load(&mut self, saved: Bson) -> Option<()> {
        let Bson::Binary(saved) = saved else { return None };
        let (numbers, []) = saved.bytes.as_chunks() else { return None };
        self.numbers.extend(numbers.iter().map(|number| f64::from_le_bytes(*number)));
        Some(())
    }
}

//! `$stdDevPop` and `$stdDevSamp`.

use super::{Accumulator, RunningResult};
use crate::expression::evaluated::Evaluated;
use crate::expression::value::{NULL, Value};
use quire_bson::{Bson, Number};
use quire_errors::Result;

/// Computes the standard deviation in one pass with Welford's numerically stable algorithm.
#[derive(Debug)]
pub struct Deviation {
    /// Delta degrees of freedom: 0 for a population, 1 for a sample.
    lost_degrees: u64,
    count: u64,
    mean: f64,
    squares: f64,
}

impl Deviation {
    pub fn of_population() -> Deviation {
        Deviation { lost_degrees: 0, count: 0, mean: 0.0, squares: 0.0 }
    }

    pub fn of_sample() -> Deviation {
        Deviation { lost_degrees: 1, ..Deviation::of_population() }
    }
}

impl Accumulator for Deviation {
    fn add(&mut self, value: Evaluated<'_>) -> Result<()> {
        let Some(x) = value.number().map(Number::to_f64) else { return Ok(()) };
        self.count = self.count.saturating_add(1);
        let delta = x - self.mean;
        self.mean += delta / self.count as f64;
        self.squares += delta * (x - self.mean);
        Ok(())
    }

    fn finish(&mut self) -> Value {
        self.so_far()
    }

    fn save(&mut self) -> Bson {
        let count = i64::try_from(self.count).unwrap_or(i64::MAX);
        Bson::Array(vec![count.into(), self.mean.into(), self.squares.into()])
    }

    fn load(&mut self, saved: Bson) -> Option<()> {
        let [Bson::Int64(count), Bson::Double(mean), Bson::Double(squares)] =
            saved.as_array()?.as_slice()
        else {
            return None;
        };
        // Merging would round differently from one pass, so only an empty state accepts another.
        if self.count > 0 {
            return None;
        }
        (self.count, self.mean, self.squares) = (u64::try_from(*count).ok()?, *mean, *squares);
        Some(())
    }
}

impl RunningResult for Deviation {
    fn so_far(&self) -> Value {
        match self.count.checked_sub(self.lost_degrees) {
            Some(degrees @ 1..) => Some(Bson::Double((self.squares / degrees as f64).sqrt())),
            _ => NULL,
        }
    }
}

//! Accumulator state for `$sum`, `$avg`, `$min`, `$max`, standard deviations and percentiles.
//! Shared by `$group` and the expressions with the same names.

mod deviation;
mod extreme;
mod moving_sum;
mod percentile;
mod sum;

pub use deviation::Deviation;
pub use extreme::Extreme;
pub use moving_sum::MovingSum;
pub use percentile::{PercentileRanks, Percentiles};
pub(crate) use sum::Compensated;
pub use sum::{Average, Sum};

use super::evaluated::Evaluated;
use super::value::Value;
use quire_bson::{Binary, BinarySubtype, Bson};
use quire_errors::Result;

/// The state of one accumulator.
pub trait Accumulator: std::fmt::Debug + Send {
    fn add(&mut self, value: Evaluated<'_>) -> Result<()>;

    /// Returns the result, consuming the state.
    fn finish(&mut self) -> Value;

    /// Serialises the state for spilling to disk, consuming it.
    fn save(&mut self) -> Bson;

    /// Merges a state that `save` produced from later input. Returns `None` if it is malformed.
    fn load(&mut self, saved: Bson) -> Option<()>;
}

/// Serialises a possibly missing value for spilling.
pub(crate) fn save_value(value: Value) -> Bson {
    Bson::Array(value.into_iter().collect())
}

pub(crate) fn load_value(saved: Bson) -> Option<Value> {
    match saved {
        Bson::Array(value) => Some(value.into_iter().next()),
        _ => None,
    }
}

fn save_bytes(bytes: Vec<u8>) -> Bson {
    Bson::Binary(Binary { subtype: BinarySubtype::Generic, bytes })
}

/// An accumulator that can report its result without being consumed.
pub trait RunningResult: Accumulator {
    fn so_far(&self) -> Value;
}

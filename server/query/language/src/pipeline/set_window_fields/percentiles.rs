//! The `$median` and `$percentile` window functions, which keep the window's values sorted.

use super::sums::Removable;
use crate::expression::Value;
use crate::expression::accumulator::PercentileRanks;
use quire_bson::{Bson, Number};

/// Maximum length of each block of a window's sorted values, small enough to make insertion cheap.
const BLOCK_MAX: usize = 1024;

pub(super) struct MovingPercentiles {
    shares: PercentileRanks,
    /// The values in sorted order, split into non-empty blocks.
    blocks: Vec<Vec<f64>>,
    count: usize,
}

impl MovingPercentiles {
    pub(super) fn of(shares: PercentileRanks) -> MovingPercentiles {
        MovingPercentiles { shares, blocks: Vec::new(), count: 0 }
    }

    /// Returns the index of the block that contains or should contain `x`.
    fn block_of(&self, x: f64) -> usize {
        let before = |block: &Vec<f64>| block.last().is_some_and(|last| *last < x);
        self.blocks.partition_point(before).min(self.blocks.len().saturating_sub(1))
    }

    /// Returns the value at a percentile, given as a fraction, by the nearest-rank method.
    fn at(&self, share: f64) -> Bson {
        let mut rank = ((share * self.count as f64).ceil() as usize).saturating_sub(1);
        for block in &self.blocks {
            match block.get(rank) {
                Some(number) => return Bson::Double(*number),
                None => rank -= block.len(),
            }
        }
        Bson::Null
    }
}

impl Removable for MovingPercentiles {
    type Part = f64;

    fn part_of(value: &Value) -> Option<f64> {
        let number = value.as_ref().and_then(Number::from_bson).map(Number::to_f64);
        number.filter(|number| !number.is_nan())
    }

    fn add(&mut self, x: f64) {
        self.count += 1;
        let at = self.block_of(x);
        let Some(block) = self.blocks.get_mut(at) else {
            self.blocks.push(vec![x]);
            return;
        };
        block.insert(block.partition_point(|other| *other < x), x);
        if block.len() > BLOCK_MAX {
            let upper_half = block.split_off(BLOCK_MAX / 2);
            self.blocks.insert(at + 1, upper_half);
        }
    }

    fn remove(&mut self, x: f64) {
        let at = self.block_of(x);
        let Some(block) = self.blocks.get_mut(at) else { return };
        let index = block.partition_point(|other| *other < x);
        if block.get(index).is_some_and(|found| *found == x) {
            block.remove(index);
            self.count = self.count.saturating_sub(1);
        }
        if block.is_empty() {
            self.blocks.remove(at);
        }
    }

    fn result(&self) -> Bson {
        match &self.shares {
            PercentileRanks::Median => self.at(0.5),
            PercentileRanks::Each(shares) => {
                Bson::Array(shares.iter().map(|share| self.at(*share)).collect())
            }
        }
    }

    fn bytes(&self) -> usize {
        self.count.saturating_mul(size_of::<f64>())
    }
}

//! Limits the CPU time and memory spent on validating and covering shapes.
//!
//! The S2 library cannot be interrupted, and some of its algorithms are quadratic, so their work is
//! estimated from the input first. The estimates are deterministic: they decide whether a document
//! can be indexed.

use crate::edge_density::EdgeDensity;
use crate::{FlatPoint, GeometryError, Result};
use quire_bson::call_long_step_hook;
use std::cell::Cell;

/// The default budget: a few seconds of CPU time, enough to validate a polygon with 7,000 square
/// holes.
const COMPARISONS_MAX: usize = 1 << 28;

/// The cost of adding one vertex to an S2 shape index, in comparisons.
const VERTEX_COMPARISONS: usize = 256;

/// The cost of covering one line or polygon with cells, in comparisons.
const COVERING_COMPARISONS: usize = 16_384;

/// The cost of testing two nearby polygon edges for a crossing, in comparisons.
const CROSSING_COMPARISONS: usize = 4;

/// The cost of listing an edge in one more cell of a shape index. The default budget allows about 100 MB of them.
const INDEX_ENTRY_COMPARISONS: usize = 16;

/// Nearby edge pairs cost this many times less in a line, which needs no self-intersection test.
const LINE_DISCOUNT: usize = 32;

/// About ten milliseconds of work.
const LONG_STEP_COMPARISONS: usize = 1 << 19;

/// The remaining budget for geometry computations, in edge comparisons.
#[derive(Debug)]
pub struct GeometryBudget {
    initial: usize,
    remaining: Cell<usize>,
    is_interruptible: bool,
}

impl Default for GeometryBudget {
    fn default() -> GeometryBudget {
        GeometryBudget::new(COMPARISONS_MAX, true)
    }
}

impl GeometryBudget {
    /// Only an interruptible computation calls [`call_long_step_hook`].
    pub fn new(comparisons: usize, is_interruptible: bool) -> GeometryBudget {
        GeometryBudget { initial: comparisons, remaining: Cell::new(comparisons), is_interruptible }
    }

    /// Returns the number of comparisons left in the budget.
    pub fn remaining(&self) -> usize {
        self.remaining.get()
    }

    pub(crate) fn charge_line(&self, line: &[FlatPoint]) -> Result<()> {
        self.charge(line.len().saturating_mul(VERTEX_COMPARISONS), "too many vertices")?;

        let density = EdgeDensity::of(&[line]);
        self.charge_overlaps(&density, density.nearby_pairs() / LINE_DISCOUNT)
    }

    pub(crate) fn charge_polygon(&self, rings: &[Vec<FlatPoint>]) -> Result<()> {
        let vertices: usize = rings.iter().map(Vec::len).sum();
        self.charge(rings.len().saturating_sub(1).saturating_mul(vertices), "too many holes")?;
        self.charge(vertices.saturating_mul(VERTEX_COMPARISONS), "too many vertices")?;

        let density = EdgeDensity::of(rings);
        self.charge_overlaps(&density, density.nearby_pairs().saturating_mul(CROSSING_COMPARISONS))
    }

    fn charge_overlaps(&self, density: &EdgeDensity, pair_comparisons: usize) -> Result<()> {
        const EXCESS: &str = "too many overlapping edges";
        self.charge(pair_comparisons, EXCESS)?;
        self.charge(density.index_entries().saturating_mul(INDEX_ENTRY_COMPARISONS), EXCESS)
    }

    pub(crate) fn charge_coverings(&self, parts: usize) -> Result<()> {
        self.charge(parts.saturating_mul(COVERING_COMPARISONS), "too many parts")
    }

    fn charge(&self, comparisons: usize, excess: &str) -> Result<()> {
        let before = self.remaining();
        self.remaining.set(before.saturating_sub(comparisons));
        if comparisons > before {
            return Err(GeometryError::new(format!("the shape has {excess}")));
        }

        if self.initial - self.remaining() >= LONG_STEP_COMPARISONS {
            self.announce_long_step();
        }
        Ok(())
    }

    pub(crate) fn announce_long_step(&self) {
        if self.is_interruptible {
            call_long_step_hook();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::GeometryBudget;
    use crate::FlatPoint;

    #[test]
    fn overlapping_edges_are_rejected_and_a_detailed_border_is_not() {
        let ring = |point: fn(f64) -> FlatPoint| [(0..50_000).map(f64::from).map(point).collect()];
        let circle = ring(|n| FlatPoint { x: (n / 8e3).cos(), y: (n / 8e3).sin() });
        let comb = ring(|n| FlatPoint { x: n / 1e5, y: n % 2.0 * 10.0 });
        assert!(GeometryBudget::default().charge_polygon(&circle).is_ok());
        assert!(GeometryBudget::default().charge_polygon(&comb).is_err());
    }

    #[test]
    fn long_edges_beside_short_ones_are_rejected() {
        let point = |y: f64| FlatPoint { x: 10.123, y };
        let long = || (0..10_000).map(|n| point(20.0 + f64::from(n % 2)));
        let evenly_spaced = (0..50_000).map(|n| point(20.0 + f64::from(n) / 5e4));
        let clustered =
            (0..6_000).map(|n| point(20.0 + f64::from(n / 12) / 500.0 + f64::from(n % 12) * 1e-7));

        let accepts = |line: Vec<FlatPoint>| GeometryBudget::default().charge_line(&line).is_ok();
        assert!(accepts(long().collect()));
        assert!(accepts(evenly_spaced.clone().collect()));
        assert!(!accepts(long().chain(evenly_spaced).collect()));
        assert!(!accepts(long().chain(clustered).collect()));
    }

    #[test]
    fn noisy_tracks_are_accepted() {
        let noise =
            |n: u32, seed: f64| (f64::from(n) * seed).sin().mul_add(1e4, 1e4).fract() * 5e-5;
        let track = |count: u32, radius: f64| {
            let point = |n| {
                let angle = f64::from(n) / 20.0;
                let x = 8.0 + radius * angle.cos() + noise(n, 1.7);
                FlatPoint { x, y: 47.0 + radius * angle.sin() + noise(n, 2.3) }
            };
            Vec::from_iter((0..count).map(point))
        };

        // A parked vehicle, and 800 laps of a stadium.
        for line in [track(50_000, 0.0), track(100_000, 6e-4)] {
            GeometryBudget::default().charge_line(&line).unwrap();
        }
    }
}

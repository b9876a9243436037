//! Limits the CPU time and memory spent on validating and covering shapes.
//!
//! The S2 library cannot be interrupted, and some of its algorithms are quadratic, so their work is
//! estimated from the input first. The estimates are deterministic: they decide whether a document
//! can be indexed.

use crate::{FlatPoint, GeometryError, Result};
use quire_bson::call_long_step_hook;
use std::cell::Cell;
use std::collections::{BTreeSet, HashMap};

/// The default budget: a few seconds of CPU time, enough to validate a polygon with 7,000 square
/// holes.
const COMPARISONS_MAX: usize = 1 << 28;

/// The cost of adding one vertex to an S2 shape index, in comparisons.
const VERTEX_COMPARISONS: usize = 256;

/// The cost of covering one line or polygon with cells, in comparisons.
const COVERING_COMPARISONS: usize = 16_384;

/// The cost of testing two nearby polygon edges for a crossing, in comparisons.
const CROSSING_COMPARISONS: usize = 4;

/// Up to this many edges, quadratic work is negligible.
pub(crate) const FEW_EDGES: usize = 256;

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

    /// A line is processed in short pieces, so its cost is linear whatever its shape.
    pub(crate) fn charge_line(&self, line: &[FlatPoint]) -> Result<()> {
        self.charge(line.len().saturating_mul(VERTEX_COMPARISONS), "too many vertices")
    }

    pub(crate) fn charge_polygon(&self, rings: &[Vec<FlatPoint>]) -> Result<()> {
        let vertices: usize = rings.iter().map(Vec::len).sum();
        self.charge(rings.len().saturating_sub(1).saturating_mul(vertices), "too many holes")?;
        self.charge(vertices.saturating_mul(VERTEX_COMPARISONS), "too many vertices")?;
        self.charge(
            nearby_edge_pairs(rings).saturating_mul(CROSSING_COMPARISONS),
            "too many overlapping edges",
        )
    }

    pub(crate) fn charge_coverings(&self, parts: usize) -> Result<()> {
        self.charge(parts.saturating_mul(COVERING_COMPARISONS), "too many parts")
    }

    fn charge(&self, comparisons: usize, excess: &'static str) -> Result<()> {
        let before = self.remaining();
        self.remaining.set(before.saturating_sub(comparisons));
        if comparisons > before {
            return Err(GeometryError::TooComplex(excess));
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

/// Estimates, in linear time, how many pairs of edges share a cell of an S2 shape index.
///
/// It uses several 3D grids with different cube sizes. Each edge is counted in the cubes around it,
/// in the grid whose cube size matches the edge's length. Each vertex then looks up the count for
/// its own cube in every grid.
fn nearby_edge_pairs(rings: &[Vec<FlatPoint>]) -> usize {
    let points = || rings.iter().flatten();
    if points().count() <= FEW_EDGES {
        return 0;
    }
    let cube =
        |level: u32, coordinate: f64| (coordinate * f64::from(1_u32 << level)).floor() as i32;
    let (mut edges, mut levels) = (HashMap::<(u32, [i32; 3]), u32>::new(), BTreeSet::new());
    for edge in rings.iter().flat_map(|ring| ring.windows(2)) {
        let (a, b) = (unit_vector(edge[0]), unit_vector(edge[1]));
        let length = (0..3).map(|axis| (a[axis] - b[axis]).abs()).fold(0.0, f64::max);
        if length == 0.0 {
            continue;
        }
        let level = ((1.0 / length) as u32).clamp(1, 1 << 30).ilog2();
        levels.insert(level);
        // Widen the bounding box: the edge is curved, and a nearby vertex may lie in an adjacent
        // grid cube.
        let (low, high) = (|n: usize| a[n].min(b[n]), |n: usize| a[n].max(b[n]));
        let span = |n| cube(level, low(n) - length / 4.0)..=cube(level, high(n) + length / 4.0);
        for x in span(0) {
            for y in span(1) {
                for z in span(2) {
                    *edges.entry((level, [x, y, z])).or_insert(0) += 1;
                }
            }
        }
    }
    let nearby = |point: &FlatPoint| -> usize {
        let vertex = unit_vector(*point);
        let count = |level: &u32| edges.get(&(*level, vertex.map(|at| cube(*level, at))));
        levels.iter().filter_map(count).map(|count| *count as usize).sum()
    };
    points().map(nearby).fold(0, usize::saturating_add)
}

fn unit_vector(degrees: FlatPoint) -> [f64; 3] {
    let point = s2rst::s2::LatLng::from_degrees(degrees.y, degrees.x).to_point().0;
    [point.x, point.y, point.z]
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
}

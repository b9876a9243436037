//! The cell grid of a `2d` index: a quadtree over a square, numbered in Z-order (geohash).

use super::area::ROUNDING;
use super::{FlatArea, FlatBounds};
use crate::cells::merge_ranges;
use crate::{CellRange, FlatPoint};
use quire_bson::{Number, RawDoc};
use std::collections::VecDeque;

/// Soft limit on the number of cell ranges in a covering.
const RANGES_MAX: usize = 32;

/// Maps points to `2d` index cells along a Z-order curve, so that nearby points are usually close
/// in the index.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PlaneGrid {
    bits: u32,
    low: f64,
    high: f64,
}

/// `Eq` is valid because the grid's coordinate bounds are never NaN.
impl Eq for PlaneGrid {}

/// A planar query region in grid coordinates, for testing index cells.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GridRegion {
    grid: PlaneGrid,
    /// Inclusive range of the finest grid columns that the region touches.
    columns: (u64, u64),
    rows: (u64, u64),
    circle: Option<FlatRing>,
}

/// A circle or annulus on the plane.
#[derive(Clone, Copy, Debug)]
struct FlatRing {
    center: FlatPoint,
    min_distance: f64,
    max_distance: f64,
}

/// A quadtree node, identified by its depth, column and row.
#[derive(Clone, Copy)]
struct Quadrant {
    depth: u32,
    column: u64,
    row: u64,
}

impl PlaneGrid {
    pub const BITS: u32 = 26;
    pub const BITS_MAX: u32 = 32;
    pub const LOW: f64 = -180.0;
    pub const HIGH: f64 = 180.0;

    /// Reads `bits`, `min` and `max` from a stored index specification.
    pub fn of_index(spec: RawDoc<'_>) -> PlaneGrid {
        let number = |name: &str| spec.get(name).and_then(Number::from_raw);
        let bits = number("bits").and_then(Number::to_exact_i64);
        let bits = bits.and_then(|bits| u32::try_from(bits).ok());
        let bits = bits.unwrap_or(PlaneGrid::BITS).clamp(1, PlaneGrid::BITS_MAX);
        let low = number("min").map_or(PlaneGrid::LOW, Number::to_f64);
        let high = number("max").map_or(PlaneGrid::HIGH, Number::to_f64);
        match low < high && low.is_finite() && high.is_finite() {
            true => PlaneGrid { bits, low, high },
            false => PlaneGrid { bits, low: PlaneGrid::LOW, high: PlaneGrid::HIGH },
        }
    }

    pub fn has(&self, point: FlatPoint) -> bool {
        let is_between = |at: f64| self.low <= at && at <= self.high;
        is_between(point.x) && is_between(point.y)
    }

    pub fn coordinate_range(&self) -> (f64, f64) {
        (self.low, self.high)
    }

    /// Returns the cell id of a point, or `None` if it is out of bounds.
    pub fn cell(&self, point: FlatPoint) -> Option<i64> {
        if !self.has(point) {
            return None;
        }
        let (column, row) = (self.grid_index(point.x), self.grid_index(point.y));
        Some(Quadrant { depth: self.bits, column, row }.cells().first)
    }

    /// Returns the cell ranges that cover a rectangle.
    pub fn ranges(&self, bounds: FlatBounds) -> Vec<CellRange> {
        self.ranges_of(&FlatArea::Box(bounds))
    }

    /// Returns the cell ranges that cover a shape.
    pub(crate) fn ranges_of(&self, area: &FlatArea) -> Vec<CellRange> {
        let region = self.region(area);
        let whole = Quadrant { depth: 0, column: 0, row: 0 };
        let (mut open, mut found) = (VecDeque::from([whole]), Vec::new());
        while let Some(quadrant) = open.pop_front() {
            let columns = quadrant.leaf_span(quadrant.column, self.bits);
            let rows = quadrant.leaf_span(quadrant.row, self.bits);
            let Some(is_within) = region.has(columns, rows) else { continue };
            let are_enough = open.len().saturating_add(found.len()) >= RANGES_MAX;
            if is_within || are_enough || quadrant.depth == self.bits {
                found.push(quadrant.cells());
            } else {
                open.extend(quadrant.quarters());
            }
        }
        found.sort_unstable();
        merge_ranges(found, 1)
    }

    /// Converts a query shape to grid coordinates, so that individual `2d` index cells can be
    /// tested against it.
    pub(crate) fn region(&self, area: &FlatArea) -> GridRegion {
        match area {
            FlatArea::Circle { center, radius } => self.ring(*center, 0.0, *radius),
            FlatArea::Box(_) | FlatArea::Polygon(_) => self.region_in(area.bounds(), None),
        }
    }

    /// Returns the region between two distances from `center`, for testing individual cells.
    pub(crate) fn ring(
        &self,
        center: FlatPoint,
        min_distance: f64,
        max_distance: f64,
    ) -> GridRegion {
        let ring = FlatRing { center, min_distance, max_distance };
        self.region_in(FlatBounds::around(center, max_distance), Some(ring))
    }

    fn region_in(&self, bounds: FlatBounds, circle: Option<FlatRing>) -> GridRegion {
        let columns = (self.grid_index(bounds.low.x), self.grid_index(bounds.high.x));
        let rows = (self.grid_index(bounds.low.y), self.grid_index(bounds.high.y));
        GridRegion { grid: *self, columns, rows, circle }
    }

    /// Returns lower and upper bounds on the distance from `center` to a block of cells. The block
    /// is enlarged by one leaf cell plus the rounding error, so that boundary points are never
    /// missed.
    fn distances(
        &self,
        (columns, rows): ((u64, u64), (u64, u64)),
        center: FlatPoint,
        radius: f64,
    ) -> (f64, f64) {
        let cell = (self.high - self.low) / (1_u64 << self.bits) as f64;
        let numbers = [self.low, self.high, center.x, center.y, radius];
        let margin = cell + numbers.iter().map(|number| number.abs()).sum::<f64>() * ROUNDING;
        let along = |(first, last): (u64, u64), at: f64| {
            let low = self.low + first as f64 * cell - margin;
            let high = self.low + (last + 1) as f64 * cell + margin;
            ((low - at).max(at - high).max(0.0), (at - low).max(high - at))
        };
        let (x, y) = (along(columns, center.x), along(rows, center.y));
        (x.0.hypot(y.0), x.1.hypot(y.1))
    }

    /// Returns the leaf column or row of a coordinate, clamped to the grid.
    fn grid_index(&self, at: f64) -> u64 {
        let count = 1_u64 << self.bits;
        let grid_index = ((at - self.low) / (self.high - self.low) * count as f64) as u64;
        grid_index.min(count - 1)
    }
}

impl GridRegion {
    /// Returns whether a point in `cell` may lie in the region.
    pub(crate) fn may_contain(&self, cell: i64) -> bool {
        let morton = (cell.cast_unsigned() ^ (1 << 63)) >> (64 - 2 * self.grid.bits);
        let (column, row) = (compact_bits(morton >> 1), compact_bits(morton));
        self.has((column, column), (row, row)).is_some()
    }

    /// Tests a block of cells against the region: `Some(true)` if contained, `Some(false)` if
    /// overlapping, `None` if disjoint.
    fn has(&self, columns: (u64, u64), rows: (u64, u64)) -> Option<bool> {
        let is_disjoint =
            |(first, last): (u64, u64), own: (u64, u64)| last < own.0 || own.1 < first;
        let is_between =
            |(first, last): (u64, u64), own: (u64, u64)| own.0 <= first && last <= own.1;
        if is_disjoint(columns, self.columns) || is_disjoint(rows, self.rows) {
            return None;
        }
        let Some(FlatRing { center, min_distance, max_distance }) = self.circle else {
            return Some(is_between(columns, self.columns) && is_between(rows, self.rows));
        };
        // A fifth of a circle's bounding box lies outside the circle, so test distances too.
        let (nearest, farthest) = self.grid.distances((columns, rows), center, max_distance);
        (nearest <= max_distance && min_distance <= farthest)
            .then_some(min_distance <= nearest && farthest <= max_distance)
    }
}

impl Quadrant {
    /// Returns the inclusive range of leaf columns or rows that this node spans.
    fn leaf_span(self, grid_index: u64, bits: u32) -> (u64, u64) {
        let finer = bits - self.depth;
        let first = grid_index << finer;
        (first, first + ((1_u64 << finer) - 1))
    }

    fn quarters(self) -> [Quadrant; 4] {
        let (column, row) = (self.column << 1, self.row << 1);
        [(0, 0), (0, 1), (1, 0), (1, 1)].map(|(right, up)| Quadrant {
            depth: self.depth + 1,
            column: column | right,
            row: row | up,
        })
    }

    /// Returns the range of cell ids inside this quadrant: all ids that start with its interleaved
    /// column and row bits.
    fn cells(self) -> CellRange {
        let morton = (spread(self.column) << 1) | spread(self.row);
        let finer = 64 - 2 * self.depth;
        let first = morton.checked_shl(finer).unwrap_or(0);
        let last = first | u64::MAX.checked_shr(2 * self.depth).unwrap_or(0);
        // Flipping the top bit preserves the order when cast to a signed integer.
        let number = |cell: u64| (cell ^ (1 << 63)).cast_signed();
        CellRange { first: number(first), last: number(last) }
    }
}

/// Extracts the even bits of a Morton code; the inverse of [`spread`].
fn compact_bits(bits: u64) -> u64 {
    let steps = [
        (1, 0x3333_3333_3333_3333),
        (2, 0x0F0F_0F0F_0F0F_0F0F),
        (4, 0x00FF_00FF_00FF_00FF),
        (8, 0x0000_FFFF_0000_FFFF),
        (16, 0x0000_0000_FFFF_FFFF),
    ];
    steps.iter().fold(bits & 0x5555_5555_5555_5555, |bits, (by, mask)| (bits | (bits >> by)) & mask)
}

/// Spreads the lower 32 bits over the even bit positions, for Morton encoding.
fn spread(bits: u64) -> u64 {
    let steps = [
        (16, 0x0000_FFFF_0000_FFFF),
        (8, 0x00FF_00FF_00FF_00FF),
        (4, 0x0F0F_0F0F_0F0F_0F0F),
        (2, 0x3333_3333_3333_3333),
        (1, 0x5555_5555_5555_5555),
    ];
    steps.iter().fold(bits & 0xFFFF_FFFF, |bits, (by, mask)| (bits | (bits << by)) & mask)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use quire_bson::{DocBuf, doc};

    #[test]
    fn grid_bounds_follow_index_spec() {
        let usual = PlaneGrid::of_index(RawDoc::EMPTY);
        assert!(usual.has(FlatPoint { x: 180.0, y: -180.0 }));
        assert_eq!(usual.cell(FlatPoint { x: 181.0, y: 0.0 }), None);
        let wide = doc! { "min": -1e9, "max": 1_000_000_000, "bits": 32 };
        let wide = PlaneGrid::of_index(DocBuf::from(&wide).as_raw());
        assert!(wide.cell(FlatPoint { x: 5e8, y: -1e9 }).is_some());
        let corner = |x, y| wide.cell(FlatPoint { x, y });
        assert_eq!(corner(-1e9, -1e9), Some(i64::MIN));
        assert_eq!(corner(1e9, 1e9), Some(i64::MAX));
    }

    #[test]
    fn covering_includes_circle_boundary() {
        let grid = PlaneGrid { bits: 26, low: 0.0, high: 1024.0 };
        let center = FlatPoint { x: -502.089_275_636_699_8, y: 5.0 };
        let on_border = FlatPoint { x: 11.0, y: 5.0 };
        let ranges = grid.ranges(FlatBounds::around(center, center.distance(on_border)));
        let cell = grid.cell(on_border).unwrap();
        assert!(ranges.iter().any(|range| range.contains(cell)));
    }

    #[test]
    fn circle_covering_excludes_bounding_box_corners() {
        let grid = PlaneGrid::of_index(RawDoc::EMPTY);
        let center = FlatPoint { x: 0.0, y: 0.0 };
        let corner = grid.cell(FlatPoint { x: 99.0, y: 99.0 }).unwrap();
        let has_corner = |ranges: Vec<CellRange>| ranges.iter().any(|range| range.contains(corner));
        assert!(has_corner(grid.ranges(FlatBounds::around(center, 100.0))));
        assert!(!has_corner(grid.ranges_of(&FlatArea::Circle { center, radius: 100.0 })));
    }

    /// The cell filter must have far fewer false positives than the index key ranges.
    #[test]
    fn cell_filter_is_nearly_exact() {
        let grid = PlaneGrid::of_index(RawDoc::EMPTY);
        let circle = FlatArea::Circle { center: FlatPoint { x: 1.0, y: 2.0 }, radius: 0.1 };
        let (region, ranges) = (grid.region(&circle), grid.ranges_of(&circle));
        let steps = || (-150..=150_i32).map(|step| f64::from(step) / 1000.0 + 0.0003);
        let points =
            steps().flat_map(|x| steps().map(move |y| FlatPoint { x: 1.0 + x, y: 2.0 + y }));
        let (mut found, mut let_pass, mut in_ranges) = (0, 0, 0);
        for point in points {
            let cell = grid.cell(point).unwrap();
            found += i32::from(circle.contains(point));
            let_pass += i32::from(region.may_contain(cell));
            in_ranges += i32::from(ranges.iter().any(|range| range.contains(cell)));
        }
        assert!((31_000..32_000).contains(&found), "{found}");
        assert!((found..found + 50).contains(&let_pass), "{found}, {let_pass}");
        assert!(in_ranges > found + 3000, "{found}, {in_ranges}");
    }

    proptest! {
        #[test]
        fn circle_covering_includes_all_points(
            bits in 1..=32_u32,
            center in (-200.0..200.0_f64, -200.0..200.0_f64),
            radius in 0.0..100.0_f64,
            turn in 0.0..std::f64::consts::TAU,
            part in prop_oneof![0.0..=1.0_f64, Just(1.0)],
        ) {
            let grid = PlaneGrid { bits, low: -180.0, high: 180.0 };
            let center = FlatPoint { x: center.0, y: center.1 };
            let (x, y) = (turn.cos() * radius * part, turn.sin() * radius * part);
            let point = FlatPoint { x: center.x + x, y: center.y + y };
            let circle = FlatArea::Circle { center, radius };
            if let Some(cell) = grid.cell(point).filter(|_| circle.contains(point)) {
                let ranges = grid.ranges_of(&circle);
                prop_assert!(ranges.iter().any(|range| range.contains(cell)));
                prop_assert!(grid.region(&circle).may_contain(cell));
                let distance = center.distance(point);
                prop_assert!(grid.ring(center, distance, radius).may_contain(cell));
                let cell_size = 1440.0 / (1_u64 << bits) as f64;
                let is_far = distance + cell_size < radius;
                prop_assert!(!is_far || !grid.ring(center, radius, 300.0).may_contain(cell));
                prop_assert!(ranges.len() <= RANGES_MAX + 4);
            }
        }

        #[test]
        fn box_covering_includes_all_points(
            bits in 1..=32_u32,
            low in (-200.0..200.0_f64, -200.0..200.0_f64),
            size in (0.0..100.0_f64, 0.0..100.0_f64),
            inside in (0.0..=1.0_f64, 0.0..=1.0_f64),
        ) {
            let grid = PlaneGrid { bits, low: -180.0, high: 180.0 };
            let low = FlatPoint { x: low.0, y: low.1 };
            let high = FlatPoint { x: low.x + size.0, y: low.y + size.1 };
            let x = (low.x + size.0 * inside.0).min(high.x);
            let y = (low.y + size.1 * inside.1).min(high.y);
            if let Some(cell) = grid.cell(FlatPoint { x, y }) {
                let bounds = FlatBounds { low, high };
                let ranges = grid.ranges(bounds);
                prop_assert!(ranges.iter().any(|range| range.contains(cell)));
                prop_assert!(grid.region(&FlatArea::Box(bounds)).may_contain(cell));
                prop_assert!(ranges.len() <= RANGES_MAX + 4);
            }
        }
    }
}

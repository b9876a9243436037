//! S2 cell coverings for `2dsphere` index entries and query ranges.
//!
//! A point is indexed under its leaf cell; other shapes under a small covering. A geometry that
//! intersects a query cell is indexed under that cell, a descendant or an ancestor, so a query
//! scans each cell's range plus its ancestors.

use super::edge_tree::EdgeTree;
use super::polygon::Polygon;
use super::{SpherePart, SpherePoint, SphereShape};
use crate::budget::continue_unless_aborted;
use crate::cells::merge_ranges;
use crate::{CellRange, FlatBounds, FlatPoint, GeometryBudget, GeometryError, Result, catch_panic};
use s2rst::s1::Angle;
use s2rst::s2::region_coverer::RegionCoverer;
use s2rst::s2::{Cap, Cell, CellId, Level, Point, Rect, Region};
use std::collections::BTreeSet;

/// Maximum number of S2 cells that cover each part of an indexed shape. Each cell is one index
/// entry.
const INDEXED_CELLS: usize = 24;

/// The cost of merging a part's cells with those of the other parts.
const MERGE_COST: usize = 64;

/// Maximum covering size per part of a query shape. Each cell yields several index ranges.
const SEARCHED_CELLS: usize = 20;

/// Maximum total covering size of a query shape. Larger coverings are coarsened.
const SEARCHED_CELLS_MAX: usize = 256;

/// Difference between consecutive S2 leaf cell ids, which are the odd numbers.
const LEAF_ID_STEP: i64 = 2;

/// Finest covering level, about one metre. Smaller cells would add ranges without excluding much.
const FINEST: Level = Level::new(23);

/// Margin added to a circle's radius so that rounding cannot exclude boundary points. In radians; a
/// few centimetres.
const MARGIN: f64 = 1e-8;

impl SphereShape {
    /// Returns the cell ids under which the shape is stored in a `2dsphere` index.
    pub(crate) fn cells(&self, budget: &GeometryBudget) -> Result<Vec<i64>> {
        if self.is_strict {
            return Err(GeometryError::new("can't index geometry with strict winding order"));
        }
        self.covering(INDEXED_CELLS, budget).map(|cells| cells.into_iter().map(number).collect())
    }

    /// Returns the index ranges containing every geometry that may intersect the shape.
    pub(crate) fn ranges(&self) -> Result<Vec<CellRange>> {
        let budget = GeometryBudget::unlimited(continue_unless_aborted);
        let mut ranges = BTreeSet::new();
        for cell in coarsened(self.covering(SEARCHED_CELLS, &budget)?, &budget)? {
            let (first, last) = (number(cell.range_min()), number(cell.range_max()));
            ranges.insert(CellRange { first, last });
            let mut around = cell;
            while !around.is_face() {
                around = around.parent();
                ranges.insert(CellRange::single(number(around)));
            }
        }
        Ok(merge_ranges(ranges, LEAF_ID_STEP))
    }

    /// If the shape is a circle, enlarges it to contain the S2 leaf cell of each of its points.
    /// Returns `None` for circles larger than a hemisphere, where distances are imprecise and
    /// filtering gains little.
    pub(crate) fn widened_circle(&self) -> Option<Cap> {
        let [SpherePart::Cap(cap)] = self.parts.as_slice() else { return None };
        (cap.height() <= 1.0).then(|| cap.expanded(Angle::from_radians(MARGIN)))
    }

    /// Returns a circle slightly smaller than the given radius (in radians), so that it excludes
    /// the S2 leaf cells of all points at or beyond that radius. Returns `None` if precision is
    /// insufficient.
    pub(crate) fn narrowed_circle(center: SpherePoint, radius: f64) -> Option<Cap> {
        let is_exact = MARGIN < radius && radius <= std::f64::consts::FRAC_PI_2;
        is_exact.then(|| Cap::from_center_angle(center.at, Angle::from_radians(radius - MARGIN)))
    }

    /// Returns the longitude/latitude bounding box if the shape is a circle.
    pub(crate) fn degree_bounds(&self) -> Option<FlatBounds> {
        let [SpherePart::Cap(cap)] = self.parts.as_slice() else { return None };
        let around = catch_panic(|| Ok(cap.rect_bound())).ok()?;
        let degree_bounds = |radians: f64, margin: f64| (radians + margin).to_degrees();
        let (west, east) =
            (degree_bounds(around.lng.lo, -MARGIN), degree_bounds(around.lng.hi, MARGIN));
        // A circle that touches the antimeridian may wrap around, so use all longitudes.
        let is_around = around.lng.is_inverted() || west <= -180.0 || east >= 180.0;
        let (west, east) = if is_around { (-180.0, 180.0) } else { (west, east) };
        let (south, north) =
            (degree_bounds(around.lat.lo, -MARGIN), degree_bounds(around.lat.hi, MARGIN));
        Some(FlatBounds {
            low: FlatPoint { x: west, y: south },
            high: FlatPoint { x: east, y: north },
        })
    }

    fn covering(&self, max_cells: usize, budget: &GeometryBudget) -> Result<BTreeSet<CellId>> {
        let coverer = RegionCoverer::new().max_level(FINEST).max_cells(max_cells);
        let cover =
            |region: &dyn Region| catch_panic(|| Ok(coverer.covering(region).cell_ids().to_vec()));

        let merge_cost = if self.parts.len() > 1 { MERGE_COST } else { 0 };
        let mut cells = BTreeSet::new();
        for part in &self.parts {
            match part {
                SpherePart::Point(point) => cells.extend([CellId::from_point(&point.at)]),
                SpherePart::Line(edges) => {
                    cells.extend(cover(&EdgeRegion { edges, interior: None, budget })?)
                }
                SpherePart::Polygon(polygon) => {
                    let region =
                        EdgeRegion { edges: polygon.boundary(), interior: Some(polygon), budget };
                    cells.extend(cover(&region)?);
                }
                SpherePart::Cap(cap) if cap.is_full() => cells.extend(cover(cap)?),
                SpherePart::Cap(cap) => {
                    cells.extend(cover(&cap.expanded(Angle::from_radians(MARGIN)))?);
                }
            }
            // This also reports a failure of the budget within an `EdgeRegion`.
            budget.charge(merge_cost)?;
        }
        Ok(cells)
    }
}

/// Presents a line or a polygon to S2's coverer, which has no way to fail. Once the budget fails, the region is empty, so
/// the coverer ends at once. The caller must then discard the covering.
#[derive(Debug)]
struct EdgeRegion<'a> {
    edges: &'a EdgeTree,
    interior: Option<&'a Polygon>,
    budget: &'a GeometryBudget,
}

impl Region for EdgeRegion<'_> {
    fn cap_bound(&self) -> Cap {
        self.interior.map_or(self.edges.cap(), Polygon::cap)
    }

    fn rect_bound(&self) -> Rect {
        self.cap_bound().rect_bound()
    }

    fn cell_union_bound(&self) -> Vec<CellId> {
        self.cap_bound().cell_union_bound()
    }

    fn contains_cell(&self, cell: &Cell) -> bool {
        self.interior.is_some()
            && self.edges.meets_cell(cell, self.budget) == Ok(false)
            && self.contains_point(&cell.center())
    }

    fn intersects_cell(&self, cell: &Cell) -> bool {
        self.edges.meets_cell(cell, self.budget) == Ok(true) || self.contains_point(&cell.center())
    }

    fn contains_point(&self, point: &Point) -> bool {
        self.interior.is_some_and(|polygon| polygon.contains(*point, self.budget) == Ok(true))
    }
}

/// Replaces cells by their ancestors until the covering is within the size limit.
fn coarsened(mut cells: BTreeSet<CellId>, budget: &GeometryBudget) -> Result<BTreeSet<CellId>> {
    let mut level = Level::MAX;
    while cells.len() > SEARCHED_CELLS_MAX && level > Level::MIN {
        budget.charge(cells.len())?;
        level = level - 1_u8;
        let larger =
            |cell: CellId| if cell.level() > level { cell.parent_at_level(level) } else { cell };
        cells = cells.into_iter().map(larger).collect();
    }
    Ok(cells)
}

/// Converts an S2 cell id to a signed index key. The cast preserves order within a cube face, and
/// thus among a cell's ancestors and descendants.
fn number(cell: CellId) -> i64 {
    cell.id().cast_signed()
}

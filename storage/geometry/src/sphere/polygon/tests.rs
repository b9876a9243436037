//! Compares polygons with those of the S2 library. Their vertices lie on a coarse grid, so that many are collinear,
//! coincident or antipodal.

use crate::sphere::{SpherePart, SpherePoint, SphereShape};
use crate::{FlatPoint, GeometryBudget};
use proptest::prelude::*;
use s2rst::s2::shape_util::find_self_intersection;
use s2rst::s2::{self, CellId, Loop, Point, Region};

const GRID_SIZE: u8 = 7;

/// Maps grid positions to coordinates.
#[derive(Clone, Copy, Debug)]
struct Grid {
    west: f64,
    south: f64,
    /// The distance between two columns, in degrees. Rows are half as far apart.
    step: f64,
}

impl Grid {
    fn degrees(self, (column, row): (u8, u8)) -> FlatPoint {
        let longitude = self.west + f64::from(column) * self.step;
        let x = if longitude > 180.0 { longitude - 360.0 } else { longitude };
        FlatPoint { x, y: self.south + f64::from(row) * self.step / 2.0 }
    }

    fn point(self, position: (u8, u8)) -> Point {
        SpherePoint::new(self.degrees(position)).unwrap().at
    }
}

fn grid() -> impl Strategy<Value = Grid> {
    let grids = [
        (-3.0, -1.5, 1.0),
        (8.0, 47.0, 1e-7),
        (177.0, -30.0, 1.0),
        (0.0, 60.0, 10.0),
        (-180.0, -82.5, 55.0),
        (-135.0, -67.5, 45.0),
    ];
    prop::sample::select(grids.map(|(west, south, step)| Grid { west, south, step }).to_vec())
}

/// Generates an exterior ring that is often valid and large, and small rings that may be its holes.
fn rings() -> impl Strategy<Value = Vec<Vec<(u8, u8)>>> {
    let border = [(0, 0), (3, 0), (6, 0), (6, 3), (6, 6), (3, 6), (0, 6), (0, 3)];
    let exterior = prop_oneof![
        prop::sample::subsequence(border.to_vec(), 4..=8),
        prop::collection::vec((0..GRID_SIZE, 0..GRID_SIZE), 3..7),
    ];
    let hole = (0..4_u8, 0..4_u8).prop_flat_map(|(column, row)| {
        prop::collection::vec((column..column + 4, row..row + 4), 3..5)
    });
    (exterior, prop::collection::vec(hole, 0..3))
        .prop_map(|(exterior, holes)| [vec![exterior], holes].concat())
}

/// Returns S2's polygon if it is valid, and all further rings are holes of the first.
fn oracle(rings: &[Vec<Point>]) -> Option<s2::Polygon> {
    let mut loops = Vec::new();
    for ring in rings {
        let mut vertices = [&ring[..], &ring[..1]].concat();
        vertices.dedup();
        if vertices.len() < 4 || vertices.windows(2).any(|ends| ends[0] == Point(-ends[1].0)) {
            return None;
        }
        vertices.pop();

        let mut ring = Loop::new(vertices);
        ring.normalize();
        loops.push(ring);
    }

    let has_holes = loops[1..].iter().all(|hole| loops[0].contains_nested(hole));
    let polygon = s2::Polygon::from_loops(loops);
    let is_flat = polygon.loops().iter().all(|ring| ring.depth() <= 1);
    let is_valid = has_holes && is_flat && find_self_intersection(polygon.shape_index()).is_none();
    is_valid.then_some(polygon)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    #[test]
    fn validity_containment_and_covering_agree_with_s2(grid in grid(), rings in rings()) {
        let budget = GeometryBudget::unlimited(|| true);
        let closed = |ring: &Vec<_>| ring.iter().chain(&ring[..1]).map(|at| grid.degrees(*at)).collect();
        let part = SpherePart::polygon(&Vec::from_iter(rings.iter().map(closed)), &budget);

        let vertices = |ring: &Vec<_>| ring.iter().map(|at| grid.point(*at)).collect();
        let expected = oracle(&Vec::from_iter(rings.iter().map(vertices)));
        prop_assert_eq!(part.is_ok(), expected.is_some(), "{:?}", part.err());
        let (Ok(part), Some(expected)) = (part, expected) else { return Ok(()) };

        let shape = SphereShape::of(vec![part]);
        let cells = shape.cells(&budget).unwrap();
        let [SpherePart::Polygon(polygon)] = &shape.parts[..] else { panic!("not a polygon") };
        let positions = (0..GRID_SIZE).flat_map(|column| (0..GRID_SIZE).map(move |row| (column, row)));
        let points = positions.map(|at| grid.point(at)).chain([polygon.reference]);
        for point in points.flat_map(|point| [point, Point(-point.0)]) {
            let is_inside = expected.contains_point(&point);
            prop_assert_eq!(polygon.contains(point, &budget), Ok(is_inside), "{:?}", point);

            let covers = |cell: &i64| CellId(cell.cast_unsigned()).contains(CellId::from_point(&point));
            prop_assert!(!is_inside || cells.iter().any(covers), "{:?}", point);
        }
    }
}

use crate::{
    CellRange, GeoPredicate, GeoRelation, GeometryBudget, GeometryError, Location, NearQuery,
};
use proptest::prelude::*;
use quire_bson::{Bson, DocBuf, Document, RawValue, doc};
use std::cell::Cell;
use std::collections::BTreeSet;

fn with<T>(value: &Bson, use_value: impl FnOnce(RawValue<'_>) -> T) -> T {
    let holder = DocBuf::from(&doc! { "": value.clone() });
    use_value(holder.as_raw().get("").unwrap())
}

fn predicate(relation: GeoRelation, operand: &Document) -> GeoPredicate {
    GeoPredicate::parse(relation, DocBuf::from(operand).as_raw()).unwrap()
}

fn pairs(points: &[(f64, f64)]) -> Bson {
    let pairs = points.iter().map(|(x, y)| Bson::Array(vec![(*x).into(), (*y).into()]));
    Bson::Array(pairs.collect())
}

fn geojson(kind: &str, coordinates: Bson) -> Bson {
    Bson::Document(doc! { "type": kind, "coordinates": coordinates })
}

fn point(x: f64, y: f64) -> Bson {
    geojson("Point", Bson::Array(vec![x.into(), y.into()]))
}

fn square(x: f64, y: f64, half: f64) -> Bson {
    let (left, right, low, high) = (x - half, x + half, y - half, y + half);
    let ring = [(left, low), (right, low), (right, high), (left, high), (left, low)];
    geojson("Polygon", Bson::Array(vec![pairs(&ring)]))
}

fn is_rejected(value: &Bson) -> bool {
    with(value, |value| Location::parse(value).and_then(Location::on_sphere).is_err())
}

#[test]
fn invalid_shapes_are_rejected() {
    let ring = |points: &[(f64, f64)]| geojson("Polygon", Bson::Array(vec![pairs(points)]));
    let around = [(-10.0, -10.0), (10.0, -10.0), (10.0, 10.0), (-10.0, 10.0), (-10.0, -10.0)];
    let apart = [(20.0, 20.0), (30.0, 20.0), (30.0, 30.0), (20.0, 20.0)];
    let invalid = [
        point(181.0, 0.0),
        point(0.0, -91.0),
        point(f64::NAN, 0.0),
        geojson("point", pairs(&[])),
        geojson("Point", Bson::Array(vec![0.into()])),
        geojson("LineString", pairs(&[(0.0, 0.0), (0.0, 0.0)])),
        geojson("MultiPoint", pairs(&[])),
        ring(&[(0.0, 0.0), (1.0, 0.0), (0.0, 0.0)]),
        ring(&[(0.0, 0.0), (1.0, 0.0), (1.0, 1.0), (0.0, 1.0)]),
        ring(&[(0.0, 0.0), (10.0, 10.0), (10.0, 0.0), (0.0, 10.0), (0.0, 0.0)]),
        geojson("Polygon", Bson::Array(vec![pairs(&around), pairs(&apart)])),
        Bson::Document(doc! { "type": "GeometryCollection", "geometries": [] }),
        Bson::Array(vec![point(0.0, 0.0)]),
        Bson::Boolean(true),
    ];
    for value in invalid {
        assert!(is_rejected(&value), "{value}");
    }
    let valid = [
        point(180.0, 90.0),
        Bson::Array(vec![1.into(), 2.into(), "up".into()]),
        Bson::Document(doc! { "lng": 1, "lat": 2 }),
        geojson("LineString", pairs(&[(0.0, 0.0), (0.0, 0.0), (1.0, 1.0)])),
        // The two points are not exactly antipodal in floating point, so the line between them is
        // valid.
        geojson("LineString", pairs(&[(0.0, 0.0), (180.0, 0.0)])),
        ring(&[(0.0, 0.0), (1.0, 0.0), (1.0, 0.0), (1.0, 1.0), (0.0, 1.0), (0.0, 0.0)]),
        Bson::Document(doc! { "type": "GeometryCollection", "geometries": [point(0.0, 0.0)] }),
    ];
    for value in valid {
        assert!(!is_rejected(&value), "{value}");
    }
}

#[test]
fn holes_must_be_in_the_remaining_interior() {
    let ring = |x: f64, y: f64, half: f64| {
        let (left, right, low, high) = (x - half, x + half, y - half, y + half);
        pairs(&[(left, low), (right, low), (right, high), (left, high), (left, low)])
    };
    let hole = |n: i32| ring(f64::from(n % 100) / 10.0, f64::from(n / 100) / 10.0, 0.01);
    let with_last_hole = |last: Bson| {
        let rings = [ring(5.0, 5.0, 20.0), last].into_iter().chain((0..10_000).map(hole));
        geojson("Polygon", Bson::Array(rings.collect()))
    };

    assert!(!is_rejected(&with_last_hole(ring(5.05, 5.05, 0.01))));
    let (nested, enclosing) = (ring(5.0, 5.0, 0.005), ring(5.0, 5.0, 0.02));
    for last in [nested, enclosing, ring(40.0, 5.0, 1.0), ring(5.0, 5.0, 40.0)] {
        assert!(is_rejected(&with_last_hole(last.clone())), "{last}");
    }
}

#[test]
fn strict_winding_selects_left_side() {
    let points = [(-10.0, -10.0), (-10.0, 10.0), (10.0, 10.0), (10.0, -10.0), (-10.0, -10.0)];
    let found = |system: Option<&str>, geometry: Bson| {
        let mut area = doc! { "type": "Polygon", "coordinates": [pairs(&points)] };
        if let Some(name) = system {
            area.insert("crs", doc! { "type": "name", "properties": { "name": name } });
        }
        let predicate = predicate(GeoRelation::Intersects, &doc! { "$geometry": area });
        with(&geometry, |geometry| predicate.matches(geometry, || true).unwrap())
    };
    let strict = Some("urn:x-mongodb:crs:strictwinding:EPSG:4326");
    assert!(found(None, point(0.0, 0.0)) && !found(None, point(50.0, 50.0)));
    assert!(!found(strict, point(0.0, 0.0)) && found(strict, point(50.0, 50.0)));
}

#[test]
fn within_requires_full_containment() {
    let line = |to: f64| geojson("LineString", pairs(&[(0.0, 0.0), (to, to)]));
    let area = square(0.0, 0.0, 10.0);
    let circle = Bson::Array(vec![Bson::Array(vec![0.into(), 0.into()]), 0.2.into()]);
    for operand in [doc! { "$geometry": area }, doc! { "$centerSphere": circle }] {
        let within = predicate(GeoRelation::Within, &operand);
        let holds =
            |geometry: Bson| with(&geometry, |geometry| within.matches(geometry, || true).unwrap());
        assert!(holds(point(5.0, 5.0)) && !holds(point(15.0, 15.0)), "{operand}");
        assert!(holds(line(5.0)) && !holds(line(20.0)), "{operand}");
        assert!(holds(square(1.0, 1.0, 2.0)) && !holds(square(9.0, 9.0, 5.0)), "{operand}");
        let both = |x| geojson("MultiPoint", pairs(&[(0.0, 0.0), (x, x)]));
        assert!(holds(both(1.0)) && !holds(both(40.0)), "{operand}");
    }
}

fn distance(from: &NearQuery, to: &Bson) -> Option<f64> {
    with(to, |to| from.distance(to)).filter(|distance| from.is_in_range(*distance))
}

#[test]
fn distances_use_metres_radians_or_plane_units() {
    let center = DocBuf::from(&doc! { "type": "Point", "coordinates": [0, 0] });
    let metres = NearQuery::around_geojson(center.as_raw()).unwrap();
    let pair = DocBuf::from(&doc! { "x": 0, "y": 0 });
    let radians = NearQuery::around_pair(pair.as_raw(), true).unwrap();
    let plane = NearQuery::around_pair(pair.as_raw(), false).unwrap();
    let distance = |from: &NearQuery, to: Bson| distance(from, &to);
    assert_eq!(distance(&metres, point(1.0, 0.0)), Some(111_318.845_021_450_34));
    assert_eq!(distance(&radians, point(1.0, 0.0)), Some(1_f64.to_radians()));
    assert_eq!(distance(&plane, Bson::Array(vec![3.into(), 4.into()])), Some(5.0));
    assert_eq!(distance(&metres, square(0.0, 0.0, 1.0)), Some(0.0));
    assert_eq!(distance(&metres, Bson::Null), None);
    assert_eq!(distance(&metres.between(1.0, 1e5).unwrap(), point(1.0, 0.0)), None);
    assert!(metres.between(f64::NAN, 1.0).is_err() && metres.between(0.0, -1.0).is_err());
}

#[test]
fn search_rings_partition_distance_range() {
    let pair = DocBuf::from(&doc! { "x": 0, "y": 0 });
    for on_sphere in [true, false] {
        let far = [(1e15, f64::INFINITY), (1e300, f64::INFINITY), (f64::MAX, f64::INFINITY)];
        let near = [(0.0, f64::INFINITY), (0.5, 0.7), (0.0, 0.0), (2.0, 1.0)];
        for (min, max) in near.into_iter().chain(far) {
            let whole = NearQuery::around_pair(pair.as_raw(), on_sphere).unwrap();
            let whole = whole.between(min, max).unwrap();
            let mut rings = vec![whole.first_ring()];
            while let Some(next) = whole.next_ring(rings.last().unwrap(), rings.len() % 2 == 0) {
                rings.push(next);
            }
            assert!(rings.len() < 50, "{whole:?}: {}", rings.len());
            for x in [0.0, 0.01, 0.6, 1.0, 40.0, 180.0] {
                let geometry = Bson::Array(vec![x.into(), 0.into()]);
                let distance = |ring: &NearQuery| distance(ring, &geometry);
                let found: Vec<f64> = rings.iter().filter_map(distance).collect();
                assert_eq!(found, Vec::from_iter(distance(&whole)), "{whole:?}");
            }
        }
    }
}

fn geometry() -> impl Strategy<Value = Bson> {
    let at = (-179.0..179.0_f64, -85.0..85.0_f64);
    let near = (-2.0..2.0_f64, -2.0..2.0_f64);
    (at, near, 0.001..2.0_f64, 0..4).prop_map(|((x, y), (right, up), size, kind)| match kind {
        0 => point(x, y),
        1 => geojson("LineString", pairs(&[(x, y), (x + right / 4.0, y + up + 2.5)])),
        2 => square(x.clamp(-177.0, 177.0), y, size),
        _ => Bson::Array(vec![x.into(), y.into()]),
    })
}

fn cells(value: &Bson) -> Vec<i64> {
    with(value, |value| Location::index_cells(value, &GeometryBudget::unlimited(|| true)).unwrap())
}

fn has(ranges: &[CellRange], value: &Bson) -> bool {
    cells(value).iter().any(|cell| ranges.iter().any(|range| range.contains(*cell)))
}

/// Existing data may contain points written as documents, so they must stay indexable.
#[test]
fn object_points_allowed_in_documents_not_queries() {
    let named = |x: f64, y: f64| Bson::Document(doc! { "lng": x, "lat": y });
    let corners = [(0.0, 0.0), (4.0, 0.0), (4.0, 4.0), (0.0, 0.0)];
    let ring = |corner: &dyn Fn(f64, f64) -> Bson| {
        Bson::Array(corners.iter().map(|(x, y)| corner(*x, *y)).collect())
    };
    let pair = |x: f64, y: f64| Bson::Array(vec![x.into(), y.into()]);
    for (kind, is_polygon) in [("LineString", false), ("MultiPoint", false), ("Polygon", true)] {
        let shape = |points: Bson| {
            geojson(kind, if is_polygon { Bson::Array(vec![points]) } else { points })
        };
        let (by_name, by_position) = (shape(ring(&named)), shape(ring(&pair)));
        assert_eq!(cells(&by_name), cells(&by_position), "{kind}");
        let in_collection =
            |shape: &Bson| doc! { "type": "GeometryCollection", "geometries": [shape.clone()] };
        for (geometry, is_valid_query) in [(by_name, false), (by_position, true)] {
            for query in [geometry.clone(), Bson::Document(in_collection(&geometry))] {
                let query = DocBuf::from(&doc! { "$geometry": query });
                let predicate = GeoPredicate::parse(GeoRelation::Intersects, query.as_raw());
                assert_eq!(predicate.is_ok(), is_valid_query, "{kind}");
            }
        }
    }
}

/// The filter on a geospatial index's cell ids must be exact enough that documents outside the
/// query circle are not fetched.
#[test]
fn cell_filter_matches_circle_containment() {
    let circle = Bson::Array(vec![Bson::Array(vec![10.into(), 50.into()]), 0.01.into()]);
    let circle = predicate(GeoRelation::Within, &doc! { "$centerSphere": circle });
    let check = circle.cell_filter().unwrap();
    let mut found = 0;
    for step in 0..4000_i32 {
        let (x, y) = (f64::from(step % 80) / 40.0, f64::from(step / 80) / 40.0);
        let geometry = point(9.0 + x, 49.3 + y);
        let holds = with(&geometry, |geometry| circle.matches(geometry, || true).unwrap());
        let [cell] = cells(&geometry)[..] else { panic!("a point has one cell") };
        assert_eq!(check.may_match(cell), holds, "{geometry}");
        found += i32::from(holds);
    }
    assert!((1..4000).contains(&found), "{found}");
    let center = DocBuf::from(&doc! { "x": 10, "y": 50 });
    let near = NearQuery::around_pair(center.as_raw(), true).unwrap();
    let ring = near.between(0.01, 0.02).unwrap().cell_filter().unwrap();
    let passes = |x: f64| ring.may_match(cells(&point(x, 50.0))[0]);
    assert_eq!([10.0, 10.8, 11.0, 11.7, 11.9].map(passes), [false, false, true, true, false]);
    // A circle that covers a hemisphere or more has no cell filter.
    let max = Bson::Array(vec![Bson::Array(vec![10.into(), 50.into()]), 2.into()]);
    assert!(predicate(GeoRelation::Within, &doc! { "$centerSphere": max }).cell_filter().is_none());
}

proptest! {
    #[test]
    fn query_ranges_cover_all_matches(
        geometries in proptest::collection::vec(geometry(), 1..20),
        x in -170.0..170.0_f64,
        y in -70.0..70.0_f64,
        size in 0.1..15.0_f64,
    ) {
        let area = doc! { "$geometry": square(x.clamp(-160.0, 160.0), y, size) };
        let center = Bson::Array(vec![x.into(), y.into()]);
        let circle = Bson::Array(vec![center.clone(), size.to_radians().into()]);
        let circle = doc! { "$centerSphere": circle };
        let query = [
            predicate(GeoRelation::Within, &area),
            predicate(GeoRelation::Intersects, &area),
            predicate(GeoRelation::Within, &circle),
        ];
        for predicate in query {
            let ranges = predicate.cells().unwrap();
            for geometry in &geometries {
                if with(geometry, |geometry| predicate.matches(geometry, || true).unwrap()) {
                    prop_assert!(has(&ranges, geometry), "{:?} misses {}", predicate, geometry);
                    let check = predicate.cell_filter();
                    let passes = |cell: &i64| check.is_none_or(|check| check.may_match(*cell));
                    prop_assert!(cells(geometry).iter().any(passes), "{:?} misses {}", predicate, geometry);
                }
            }
        }
        let center = DocBuf::from(&doc! { "x": x, "y": y });
        let near = NearQuery::around_pair(center.as_raw(), true).unwrap();
        let near = near.between(0.0, size.to_radians()).unwrap();
        let ranges = near.cells().unwrap();
        for geometry in &geometries {
            let Some(distance) = distance(&near, geometry) else { continue };
            prop_assert!(has(&ranges, geometry), "{:?} misses {}", near, geometry);
            for (min, max) in [(0.0, distance), (distance, size), (distance, distance)] {
                let check = near.between(min, max).unwrap().cell_filter().unwrap();
                let has_passed = cells(geometry).iter().any(|cell| check.may_match(*cell));
                prop_assert!(has_passed, "{:?} from {} to {} misses {}", near, min, max, geometry);
            }
        }
    }
}

/// Allows a few polls on each thread, and then none.
fn stops_soon() -> bool {
    thread_local!(static POLLS: Cell<u32> = const { Cell::new(0) });
    POLLS.replace(POLLS.get() + 1) < 20
}

#[test]
fn multi_part_evaluation_is_interruptible() {
    let points = |x: f64| -> Bson {
        let points: Vec<_> = (0..100).map(|n| (x, f64::from(n) / 10.0)).collect();
        geojson("MultiPoint", pairs(&points))
    };
    let meets = predicate(GeoRelation::Intersects, &doc! { "$geometry": points(1.0) });
    let outcome = with(&points(2.0), |geometry| meets.matches(geometry, stops_soon));
    assert_eq!(outcome, Err(GeometryError::Interrupted));
}

#[test]
fn collinear_vertices_are_charged_for_exact_arithmetic() {
    let cost = |bend: f64| {
        let side = (0..5_000).map(|n| f64::from(n) / 1000.0).map(|x| (x, bend * x * x));
        let ring = Vec::from_iter(side.chain([(0.0, 10.0), (0.0, 0.0)]));
        let polygon = geojson("Polygon", Bson::Array(vec![pairs(&ring)]));

        let budget = GeometryBudget::unlimited(|| true);
        with(&polygon, |polygon| Location::index_cells(polygon, &budget)).unwrap();
        budget.spent()
    };
    assert!(2 * cost(0.0) > 3 * cost(0.01));
}

/// Stored index entries are deleted by generating them again, within the same budget. A failure of this test therefore
/// means that the storage format has changed.
#[test]
fn index_cells_and_their_cost_are_stable() {
    let track = Vec::from_iter(
        (0..100).map(|n| (8.1 + f64::from(n) / 97.0, 47.3 + f64::from(n * n % 7) / 53.0)),
    );
    let with_hole = Bson::Array(vec![grid_ring((0, 0), (9, 7)), grid_ring((2, 2), (7, 5))]);
    let shapes =
        [point(8.5, 47.3), geojson("LineString", pairs(&track)), geojson("Polygon", with_hole)];

    let summaries = shapes.map(|shape| {
        let budget = GeometryBudget::unlimited(|| true);
        let cells = with(&shape, |shape| Location::index_cells(shape, &budget)).unwrap();
        let checksum =
            cells.iter().fold(0_i64, |sum, cell| sum.wrapping_mul(31).wrapping_add(*cell));
        (checksum, budget.spent())
    });
    let expected = [
        (5_156_630_427_688_589_679, 0),
        (9_015_411_204_629_200_896, 31_589),
        (6_448_614_496_036_454_400, 40_409),
    ];
    assert_eq!(summaries, expected);
}

#[test]
fn covering_is_complete_or_fails() {
    let shape = square(8.0, 47.0, 0.01);
    let budget = GeometryBudget::unlimited(|| true);
    let complete = with(&shape, |shape| Location::index_cells(shape, &budget));

    for limit in (0..budget.spent()).step_by(97).chain([budget.spent() - 1, budget.spent()]) {
        let found = with(&shape, |shape| {
            Location::index_cells(shape, &GeometryBudget::new(limit, || true))
        });
        let expected =
            if limit == budget.spent() { &complete } else { &Err(GeometryError::TooComplex) };
        assert_eq!(&found, expected, "{limit}");
    }

    let interrupted = GeometryBudget::unlimited(stops_soon);
    let found = with(&shape, |shape| Location::index_cells(shape, &interrupted));
    assert_eq!(found, Err(GeometryError::Interrupted));
}

#[test]
fn too_complex_geometry_is_an_error_and_an_invalid_one_does_not_match() {
    let within = predicate(GeoRelation::Within, &doc! { "$geometry": square(0.0, 0.0, 50.0) });
    let matches = |ring: &[(f64, f64)]| {
        let polygon = geojson("Polygon", Bson::Array(vec![pairs(ring)]));
        with(&polygon, |polygon| within.matches(polygon, || true))
    };

    let teeth = (0..50_000).map(|n| (f64::from(n) / 1e5, f64::from(n % 2) * 10.0));
    let comb = Vec::from_iter(teeth.chain([(1.0, -1.0), (0.0, 0.0)]));
    assert_eq!(matches(&comb), Err(GeometryError::TooComplex));
    assert_eq!(matches(&[(0.0, 0.0), (1.0, 0.0), (0.0, 0.0)]), Ok(false));
}

/// The oracle is the same track, as a separate line for each edge.
#[test]
fn long_line_matches_like_its_edges() {
    const POINTS: u32 = 771;
    let area = doc! { "$geometry": square(0.0, 0.0, 1.0) };
    let spiral = |n: u32, center: f64| {
        let (angle, radius) = (f64::from(n) / 7.0, f64::from(n + 1) / 1000.0);
        (center + radius * angle.cos(), radius * angle.sin())
    };

    // One vertex leaves the area, or enters it.
    for (center, detour) in [(0.0, (3.0, 0.1)), (3.0, (0.2, 0.1))] {
        for detour_at in [0, 1, 63, 64, 65, 256, 768, POINTS - 1, POINTS] {
            let vertex = |n| if n == detour_at { detour } else { spiral(n, center) };
            let track = Vec::from_iter((0..POINTS).map(vertex));
            let line = geojson("LineString", pairs(&track));
            let edges =
                geojson("MultiLineString", Bson::Array(track.windows(2).map(pairs).collect()));

            for relation in [GeoRelation::Within, GeoRelation::Intersects] {
                let query = predicate(relation, &area);
                let matches = |shape| with(shape, |shape| query.matches(shape, || true));
                assert_eq!(matches(&line), matches(&edges), "{relation:?}, detour at {detour_at}");
            }
            for (x, y) in [track[0], track[256], track[770], vertex(detour_at.min(POINTS - 1))] {
                let query = predicate(GeoRelation::Intersects, &doc! { "$geometry": point(x, y) });
                assert!(has(&query.cells().unwrap(), &line), "the covering misses {x}, {y}");
            }
        }
    }
}

/// Returns the boundary of the cells `from..to` of a small grid, with a vertex at each grid point.
fn grid_ring(from: (u8, u8), to: (u8, u8)) -> Bson {
    let bottom = (from.0..to.0).map(|x| (x, from.1));
    let right = (from.1..to.1).map(|y| (to.0, y));
    let top = (from.0 + 1..=to.0).rev().map(|x| (x, to.1));
    let left = (from.1..=to.1).rev().map(|y| (from.0, y));
    let degrees = |(x, y)| (8.0 + f64::from(x) / 100.0, 47.0 + f64::from(y) / 100.0);
    pairs(&Vec::from_iter(bottom.chain(right).chain(top).chain(left).map(degrees)))
}

/// Generates a rectangle of grid cells, perhaps with a hole, and the set of those cells.
fn grid_polygon() -> impl Strategy<Value = (Bson, BTreeSet<(u8, u8)>)> {
    let cells = |from: (u8, u8), to: (u8, u8)| {
        BTreeSet::from_iter((from.0..to.0).flat_map(|x| (from.1..to.1).map(move |y| (x, y))))
    };
    (0..4_u8, 0..4_u8, 1..12_u8, 1..12_u8, 1..4_u8).prop_map(move |(x, y, width, height, wall)| {
        let (from, to) = ((x, y), (x + width, y + height));
        let mut rings = vec![grid_ring(from, to)];
        let mut area = cells(from, to);
        if width.min(height) > 2 * wall {
            let (hole_from, hole_to) = ((x + wall, y + wall), (to.0 - wall, to.1 - wall));
            rings.push(grid_ring(hole_from, hole_to));
            area = &area - &cells(hole_from, hole_to);
        }
        (geojson("Polygon", Bson::Array(rings)), area)
    })
}

fn is_related(relation: GeoRelation, stored: &Bson, query: &Bson) -> bool {
    let query = predicate(relation, &doc! { "$geometry": query.clone() });
    with(stored, |stored| query.matches(stored, || true).unwrap())
}

proptest! {
    #[test]
    fn polygons_with_common_edges_relate_like_their_cells(
        (stored, stored_cells) in grid_polygon(),
        (query, query_cells) in grid_polygon(),
    ) {
        prop_assert_eq!(is_related(GeoRelation::Within, &stored, &query), stored_cells.is_subset(&query_cells));
        prop_assert_eq!(is_related(GeoRelation::Intersects, &stored, &query), !stored_cells.is_disjoint(&query_cells));
        prop_assert!(is_related(GeoRelation::Within, &stored, &stored));
    }

    #[test]
    fn small_box_around_a_vertex_meets_the_shape_and_leaves_it(
        radii in prop::collection::vec(0.005..0.01_f64, 12..200),
        chosen in any::<prop::sample::Index>(),
    ) {
        let vertex = |(number, radius): (usize, &f64)| {
            let angle = std::f64::consts::TAU * number as f64 / radii.len() as f64;
            (8.5 + radius * angle.cos(), 47.3 + radius * angle.sin())
        };
        let mut ring = Vec::from_iter(radii.iter().enumerate().map(vertex));
        ring.push(ring[0]);
        let star = geojson("Polygon", Bson::Array(vec![pairs(&ring)]));
        let (x, y) = *chosen.get(&ring);
        let small = square(x, y, 1e-4);

        prop_assert!(is_related(GeoRelation::Intersects, &geojson("LineString", pairs(&ring)), &small));
        prop_assert!(is_related(GeoRelation::Intersects, &star, &small));
        prop_assert!(is_related(GeoRelation::Within, &geojson("LineString", pairs(&ring)), &star));
        prop_assert!(!is_related(GeoRelation::Within, &small, &star));
    }
}

#[test]
fn negligible_coordinates_count_as_zero() {
    let line = |latitude: f64| geojson("LineString", pairs(&[(1.0, 0.0), (1.0, latitude)]));
    assert!(is_rejected(&line(1e-300)));
    assert!(!is_rejected(&line(1e-12)));
}

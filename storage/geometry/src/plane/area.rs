//! The planar `$geoWithin` shapes `$box`, `$center` and `$polygon`, which match only points.

use crate::{FlatPoint, GeometryError, Result};
use quire_bson::{Number, RawDoc, RawValue};

pub(super) const ROUNDING: f64 = 4.0 * f64::EPSILON;

#[derive(Clone, Debug, PartialEq)]
pub enum FlatArea {
    Box(FlatBounds),
    Circle { center: FlatPoint, radius: f64 },
    Polygon(Vec<FlatPoint>),
}

/// An axis-aligned rectangle, including its boundary.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FlatBounds {
    pub low: FlatPoint,
    pub high: FlatPoint,
}

impl FlatBounds {
    /// Returns the bounding box of a circle, enlarged to allow for rounding errors.
    pub(crate) fn around(center: FlatPoint, radius: f64) -> FlatBounds {
        let reach = |at: f64| radius + (at.abs() + radius) * ROUNDING;
        let (x, y) = (reach(center.x), reach(center.y));
        FlatBounds {
            low: FlatPoint { x: center.x - x, y: center.y - y },
            high: FlatPoint { x: center.x + x, y: center.y + y },
        }
    }

    fn of(points: &[FlatPoint]) -> FlatBounds {
        let (least, most) = (f64::NEG_INFINITY, f64::INFINITY);
        let (mut low, mut high) =
            (FlatPoint { x: most, y: most }, FlatPoint { x: least, y: least });
        for point in points {
            low = FlatPoint { x: low.x.min(point.x), y: low.y.min(point.y) };
            high = FlatPoint { x: high.x.max(point.x), y: high.y.max(point.y) };
        }
        FlatBounds { low, high }
    }

    fn contains(self, point: FlatPoint) -> bool {
        self.low.x <= point.x
            && point.x <= self.high.x
            && self.low.y <= point.y
            && point.y <= self.high.y
    }
}

impl FlatArea {
    /// Parses `$box`: two opposite corners.
    pub(crate) fn parse_box(value: RawValue<'_>) -> Result<FlatArea> {
        // Elements of `$box` after the second corner are ignored.
        let mut corners =
            listed(value, "$box")?.iter().map(|corner| FlatPoint::exact(corner.value()));
        match (corners.next(), corners.next()) {
            (Some(one), Some(another)) => Ok(FlatArea::Box(FlatBounds::of(&[one?, another?]))),
            _ => Err(GeometryError::new("$box needs two corners")),
        }
    }

    /// Parses `$center`: a point and a radius.
    pub(crate) fn parse_circle(value: RawValue<'_>) -> Result<FlatArea> {
        let (center, radius) = center_and_radius(value)?;
        Ok(FlatArea::Circle { center, radius })
    }

    /// Parses `$polygon`: a list of vertices, implicitly closed.
    pub(crate) fn parse_polygon(value: RawValue<'_>) -> Result<FlatArea> {
        let corners = points(value, "$polygon")?;
        match corners.len() {
            0..3 => Err(GeometryError::new("Polygon must have at least 3 points")),
            _ => Ok(FlatArea::Polygon(corners)),
        }
    }

    pub(crate) fn contains(&self, point: FlatPoint) -> bool {
        match self {
            FlatArea::Box(bounds) => bounds.contains(point),
            FlatArea::Circle { center, radius } => is_in_circle(*center, *radius, point),
            FlatArea::Polygon(corners) => is_in_polygon(corners, point),
        }
    }

    pub(crate) fn bounds(&self) -> FlatBounds {
        match self {
            FlatArea::Box(bounds) => *bounds,
            FlatArea::Circle { center, radius } => FlatBounds::around(*center, *radius),
            FlatArea::Polygon(corners) => FlatBounds::of(corners),
        }
    }
}

/// Parses the operand of `$center` or `$centerSphere`.
pub(crate) fn center_and_radius(value: RawValue<'_>) -> Result<(FlatPoint, f64)> {
    let mut elements = listed(value, "a circle")?.iter().map(|element| element.value());
    let (center, radius) = (elements.next(), elements.next());
    let (Some(center), Some(radius)) = (center, radius.and_then(Number::from_raw)) else {
        return Err(GeometryError::new("a circle requires a centre point and a numeric radius"));
    };
    if elements.next().is_some() {
        return Err(GeometryError::new("Only 2 fields allowed for circular region"));
    }
    let radius = radius.to_f64();
    if radius.is_nan() || radius < 0.0 {
        return Err(GeometryError::new("radius must be a non-negative number"));
    }
    Ok((FlatPoint::exact(center)?, radius))
}

fn points(value: RawValue<'_>, name: &str) -> Result<Vec<FlatPoint>> {
    listed(value, name)?.iter().map(|element| FlatPoint::exact(element.value())).collect()
}

fn listed<'a>(value: RawValue<'a>, name: &str) -> Result<RawDoc<'a>> {
    match value {
        RawValue::Array(items) | RawValue::Document(items) => Ok(items),
        _ => Err(GeometryError::new(format!("{name} must be an array of points"))),
    }
}

/// As in MongoDB, a point that shares a coordinate with the centre is tested by adding the radius,
/// not by distance. The two round differently on the boundary.
fn is_in_circle(center: FlatPoint, radius: f64, point: FlatPoint) -> bool {
    let reaches = |a: f64, b: f64| a.min(b) + radius >= a.max(b);
    match (center.x == point.x, center.y == point.y) {
        (true, _) => reaches(center.y, point.y),
        (_, true) => reaches(center.x, point.x),
        _ => center.distance(point) <= radius,
    }
}

/// Point-in-polygon test by ray casting. Vertices and axis-parallel edges count as inside; points
/// on other edges are decided by the crossing count.
fn is_in_polygon(corners: &[FlatPoint], point: FlatPoint) -> bool {
    let mut crossings = 0_usize;
    let ends = corners.iter().skip(1).chain(corners.first());
    for (from, to) in corners.iter().zip(ends) {
        if *from == point || is_on_horizontal_edge(*from, *to, point) {
            return true;
        }
        let spans_y = point.y > from.y.min(to.y) && point.y <= from.y.max(to.y);
        if !spans_y || point.x > from.x.max(to.x) {
            continue;
        }
        if from.x == to.x {
            if point.x == from.x {
                return true;
            }
            crossings += 1;
            continue;
        }
        let crossed_at = (point.y - from.y) * (to.x - from.x) / (to.y - from.y) + from.x;
        crossings += usize::from(point.x <= crossed_at);
    }
    crossings % 2 == 1
}

fn is_on_horizontal_edge(from: FlatPoint, to: FlatPoint, point: FlatPoint) -> bool {
    from.y == to.y
        && point.y == from.y
        && point.x >= from.x.min(to.x)
        && point.x <= from.x.max(to.x)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{Bson, DocBuf, doc};

    fn area(read: fn(RawValue<'_>) -> Result<FlatArea>, operand: Bson) -> Result<FlatArea> {
        let holder = DocBuf::from(&doc! { "": operand });
        read(holder.as_raw().get("").unwrap())
    }

    fn numbers(points: &[(f64, f64)]) -> Bson {
        let pairs = points.iter().map(|(x, y)| Bson::Array(vec![(*x).into(), (*y).into()]));
        Bson::Array(pairs.collect())
    }

    #[test]
    fn polygon_includes_axis_parallel_edges() {
        type Case = (&'static [(f64, f64)], &'static [(f64, f64)], &'static [(f64, f64)]);
        let cases: &[Case] = &[
            (&[(0.0, 0.0), (10.0, 10.0), (10.0, 0.0)], &[(5.0, 1.0)], &[(5.0, 5.0), (15.0, 15.0)]),
            (
                &[(0.0, 0.0), (0.0, 10.0), (10.0, 10.0), (10.0, 0.0)],
                &[(5.0, 0.0), (0.0, 0.0), (5.0, 5.0), (10.0, 5.0)],
                &[(15.0, 15.0), (-1.0, 5.0)],
            ),
            (
                &[(0.0, 0.0), (10.0, 10.0), (10.0, 0.0), (0.0, 10.0)],
                &[(2.0, 2.0), (5.0, 5.0)],
                &[(8.0, 8.0)],
            ),
            (&[(0.0, 0.0), (5.0, 5.0), (0.0, 0.0)], &[(0.0, 0.0), (5.0, 5.0)], &[(10.0, 10.0)]),
            (&[(1.0, 1.0), (1.0, 1.0), (1.0, 1.0)], &[(1.0, 1.0)], &[(2.0, 2.0)]),
        ];
        for (corners, within, outside) in cases {
            let polygon = area(FlatArea::parse_polygon, numbers(corners)).unwrap();
            let contains = |(x, y): &(f64, f64)| polygon.contains(FlatPoint { x: *x, y: *y });
            assert!(within.iter().all(contains), "{corners:?}");
            assert!(!outside.iter().any(contains), "{corners:?}");
        }
    }

    #[test]
    fn circle_validates_center_and_radius() {
        let pair = |x: f64, y: f64| Bson::Array(vec![x.into(), y.into()]);
        let circle = |center: Bson, radius: Bson| {
            area(FlatArea::parse_circle, Bson::Array(vec![center, radius]))
        };
        assert!(circle(pair(0.0, 0.0), f64::INFINITY.into()).is_ok());
        for radius in [Bson::from(-1), f64::NAN.into(), f64::NEG_INFINITY.into(), "1".into()] {
            assert!(circle(pair(0.0, 0.0), radius.clone()).is_err(), "{radius}");
        }
        let triple = Bson::Array(vec![0.into(), 0.into(), 0.into()]);
        for center in
            [pair(f64::NAN, 0.0), pair(0.0, f64::INFINITY), triple, doc! { "x": 0 }.into()]
        {
            assert!(circle(center.clone(), 1.into()).is_err(), "{center}");
        }
    }
}

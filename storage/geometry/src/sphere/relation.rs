//! Containment, intersection and distance between spherical shapes.

use super::edge_position::{contains_line, contains_polygon, intersects_line, intersects_polygon};
use super::edge_tree::EdgeTree;
use super::{SpherePart, SpherePoint, SphereShape};
use crate::{GeometryBudget, Result, catch_panic};
use s2rst::s2::{Cap, Cell, CellId, Point};

/// The cost of starting to compare two parts.
const PAIR_COST: usize = 16;

impl SphereShape {
    /// Returns whether every part of `other` lies within some part of this shape.
    pub(crate) fn contains(&self, other: &SphereShape, budget: &GeometryBudget) -> Result<bool> {
        for inner in &other.parts {
            if !self.any_part(budget, |outer| outer.contains(inner, budget))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(crate) fn intersects(&self, other: &SphereShape, budget: &GeometryBudget) -> Result<bool> {
        self.any_part(budget, |one| {
            other.any_part(budget, |another| one.intersects(another, budget))
        })
    }

    /// Returns the angular distance from a point to the nearest part of the shape, in radians.
    pub(crate) fn distance(&self, from: SpherePoint, budget: &GeometryBudget) -> Result<f64> {
        let mut least = f64::INFINITY;
        for part in &self.parts {
            budget.charge(PAIR_COST)?;
            least = least.min(catch_panic(|| part.distance(from.at, budget))?);
        }
        Ok(least)
    }

    fn any_part(
        &self,
        budget: &GeometryBudget,
        test: impl Fn(&SpherePart) -> Result<bool>,
    ) -> Result<bool> {
        for part in &self.parts {
            budget.charge(PAIR_COST)?;
            if catch_panic(|| test(part))? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl SpherePart {
    fn contains(&self, inner: &SpherePart, budget: &GeometryBudget) -> Result<bool> {
        match (self, inner) {
            // A point on the boundary counts as contained.
            (SpherePart::Cap(_) | SpherePart::Polygon(_), SpherePart::Point(point)) => {
                self.meets(point.at, budget)
            }
            (SpherePart::Cap(cap), inner) => is_in_cap(*cap, inner, budget),
            (SpherePart::Polygon(outer), SpherePart::Polygon(inner)) => {
                contains_polygon(outer, inner, budget)
            }
            (SpherePart::Polygon(polygon), SpherePart::Line(line)) => {
                contains_line(polygon, line, budget)
            }
            (SpherePart::Polygon(_), SpherePart::Cap(_))
            | (SpherePart::Point(_) | SpherePart::Line(_), _) => Ok(false),
        }
    }

    fn intersects(&self, other: &SpherePart, budget: &GeometryBudget) -> Result<bool> {
        match (self, other) {
            (part, SpherePart::Point(point)) | (SpherePart::Point(point), part) => {
                part.meets(point.at, budget)
            }
            (SpherePart::Line(one), SpherePart::Line(another)) => one.meets(another, budget),
            (SpherePart::Polygon(one), SpherePart::Polygon(another)) => {
                intersects_polygon(one, another, budget)
            }
            (SpherePart::Polygon(polygon), SpherePart::Line(line))
            | (SpherePart::Line(line), SpherePart::Polygon(polygon)) => {
                intersects_line(polygon, line, budget)
            }
            (SpherePart::Cap(_), _) | (_, SpherePart::Cap(_)) => Ok(false),
        }
    }

    /// Returns whether the shape touches the point's leaf cell (about 1 cm wide). This tolerance is
    /// needed because a point is rarely exactly on a line.
    fn meets(&self, point: Point, budget: &GeometryBudget) -> Result<bool> {
        let is_on = |edges: &EdgeTree| {
            Ok(edges.cap().contains_point(point)
                && edges.meets_cell(&Cell::from_point(point), budget)?)
        };
        match self {
            SpherePart::Point(other) => {
                Ok(CellId::from_point(&other.at) == CellId::from_point(&point))
            }
            SpherePart::Line(line) => is_on(line),
            SpherePart::Polygon(polygon) => {
                Ok(polygon.contains(point, budget)? || is_on(polygon.boundary())?)
            }
            SpherePart::Cap(cap) => Ok(cap.contains_point(point)),
        }
    }

    /// Returns the distance in radians.
    fn distance(&self, from: Point, budget: &GeometryBudget) -> Result<f64> {
        let nearest = match self {
            SpherePart::Point(point) => point.at,
            SpherePart::Line(line) => line.nearest_point(from, budget)?,
            SpherePart::Polygon(polygon) if polygon.contains(from, budget)? => from,
            SpherePart::Polygon(polygon) => polygon.boundary().nearest_point(from, budget)?,
            SpherePart::Cap(cap) => {
                return Ok((from.distance(cap.center()) - cap.angle_radius()).radians().max(0.0));
            }
        };
        Ok(from.distance(nearest).radians())
    }
}

/// Returns whether `inner` lies within the cap, by checking that it does not enter the cap's
/// complement.
fn is_in_cap(cap: Cap, inner: &SpherePart, budget: &GeometryBudget) -> Result<bool> {
    if cap.is_full() {
        return Ok(true);
    }
    let beyond = cap.complement();
    Ok(inner.distance(beyond.center(), budget)? >= beyond.angle_radius().radians())
}

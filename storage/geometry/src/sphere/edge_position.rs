//! Compares a polygon with a line or another polygon, one edge at a time.
//!
//! S2's boolean operations cannot be interrupted, and keep all crossings in memory. In `s2rst` 0.5.1 they also miss
//! crossings if a cell of one shape index contains several cells of the other.

use s2rst::s2::crossing_edge_query::{CrossingEdgeQuery, CrossingType};
use s2rst::s2::edge_crossings::{Crossing, crossing_sign, vertex_crossing};
use s2rst::s2::polyline::Polyline;
use s2rst::s2::shape::{Edge, Shape};
use s2rst::s2::{Polygon, Region};

/// Where an edge lies relative to a polygon.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EdgePosition {
    /// In the interior, except perhaps for its ends.
    Inside,
    Outside,
    /// Outside, except for an end that is a vertex of the polygon.
    Touching,
    /// Partly inside, and partly outside.
    Crossing,
    /// It is one of the polygon's edges, which have the interior on their left.
    Shared,
    Reversed,
}

use EdgePosition::{Inside, Outside, Reversed, Shared, Touching};

/// The line may run along the polygon's boundary.
pub(super) fn contains_line(
    polygon: &Polygon,
    line: &Polyline,
    is_stopped: &mut dyn FnMut() -> bool,
) -> bool {
    are_all_edges(line, &[Inside, Shared, Reversed], polygon, is_stopped)
}

/// A common vertex is an intersection.
pub(super) fn intersects_line(
    polygon: &Polygon,
    line: &Polyline,
    is_stopped: &mut dyn FnMut() -> bool,
) -> bool {
    !are_all_edges(line, &[Outside], polygon, is_stopped)
}

pub(super) fn contains_polygon(
    outer: &Polygon,
    inner: &Polygon,
    is_stopped: &mut dyn FnMut() -> bool,
) -> bool {
    // The second test finds a hole of `outer` within `inner`.
    are_all_edges(inner, &[Inside, Shared], outer, is_stopped)
        && are_all_edges(outer, &[Outside, Touching, Shared], inner, is_stopped)
}

/// Polygons that have only boundary points in common do not intersect.
pub(super) fn intersects_polygon(
    one: &Polygon,
    another: &Polygon,
    is_stopped: &mut dyn FnMut() -> bool,
) -> bool {
    let apart = [Outside, Touching, Reversed];
    !(are_all_edges(one, &apart, another, is_stopped)
        && are_all_edges(another, &apart, one, is_stopped))
}

/// Returns whether each edge of `shape` has one of the `allowed` positions relative to `polygon`.
fn are_all_edges(
    shape: &dyn Shape,
    allowed: &[EdgePosition],
    polygon: &Polygon,
    is_stopped: &mut dyn FnMut() -> bool,
) -> bool {
    let mut query = CrossingEdgeQuery::new(polygon.shape_index());
    // The end of the previous edge, if that edge was allowed and met none of the polygon's.
    let mut clear_end = None;

    (0..shape.num_edges()).all(|number| {
        let edge = shape.edge(number);
        let met = query.crossings(edge.v0, edge.v1, polygon, 0, CrossingType::All);
        let has_same_position = met.is_empty() && clear_end == Some(edge.v0);
        clear_end = met.is_empty().then_some(edge.v1);

        !is_stopped() && (has_same_position || allowed.contains(&position(edge, &met, polygon)))
    })
}

/// `met` has the ids of the polygon's edges that cross `edge` or share a vertex with it.
fn position(edge: Edge, met: &[i32], polygon: &Polygon) -> EdgePosition {
    // S2 assigns each vertex of a polygon to one side of its boundary. The edge leaves that side if it "crosses" an
    // odd number of the edges at this vertex.
    let mut is_inside = polygon.contains_point(&edge.v0);
    for other in met.iter().map(|id| polygon.edge(*id as usize)) {
        if other == edge {
            return Shared;
        }
        if other == Edge::new(edge.v1, edge.v0) {
            return Reversed;
        }
        if crossing_sign(edge.v0, edge.v1, other.v0, other.v1) == Crossing::Cross {
            return EdgePosition::Crossing;
        }
        if other.v0 == edge.v0 || other.v1 == edge.v0 {
            is_inside ^= vertex_crossing(edge.v0, edge.v1, other.v0, other.v1);
        }
    }

    match (is_inside, met.is_empty()) {
        (true, _) => Inside,
        (false, true) => Outside,
        (false, false) => Touching,
    }
}

//! A bounding volume hierarchy over the edges of a line or a polygon.
//!
//! Consecutive edges are close together, so each box simply encloses a run of them. Building the tree takes linear time
//! for any shape. A search takes logarithmic time unless many boxes overlap, and it charges each step to the budget.
//! Design record 0022 explains why S2's shape index is not used.

use super::bounds::Bounds;
use super::predicates::{crossing, meets_cell};
use crate::{GeometryBudget, Result};
use s2rst::s1::Angle;
use s2rst::s2::edge_crossings::Crossing;
use s2rst::s2::edge_distances::{distance_from_segment, project};
use s2rst::s2::shape::Edge;
use s2rst::s2::{Cap, Cell, Point};

/// The number of children of a node.
const FAN_OUT: usize = 4;

/// The cost of computing the bounding box of an edge, and comparing it.
const EDGE_COST: usize = 2;

/// The cost of computing the bounding box of a cell.
const CELL_COST: usize = 32;

/// The cost of computing the distance from a point to an edge.
const DISTANCE_COST: usize = 16;

/// In radians. It exceeds the diagonal of a leaf cell, which is the tolerance for a point on an edge.
const CAP_MARGIN: f64 = 1e-8;

/// Receives an edge and its number, and returns whether to end the search.
pub(super) trait EdgeTest: FnMut(usize, Edge) -> Result<bool> {}

impl<Test: FnMut(usize, Edge) -> Result<bool>> EdgeTest for Test {}

#[derive(Debug)]
pub(crate) struct EdgeTree {
    edges: Vec<Edge>,
    /// The boxes of the nodes, from the parents of the edges up to the root. The children of node `n` start at
    /// `n * FAN_OUT` in the level below.
    levels: Vec<Vec<Bounds>>,
    cap: Cap,
}

impl EdgeTree {
    /// Requires at least one edge.
    pub(super) fn new(edges: Vec<Edge>) -> EdgeTree {
        assert!(!edges.is_empty(), "a shape has no edges");

        let mut levels = Vec::new();
        let mut level = parents(&edges, Bounds::of_edge);
        while level.len() > 1 {
            let above = parents(&level, |bounds| bounds);
            levels.push(level);
            level = above;
        }
        let cap = level[0].cap().expanded(Angle::from_radians(CAP_MARGIN));
        levels.push(level);

        EdgeTree { edges, levels, cap }
    }

    pub(super) fn edges(&self) -> &[Edge] {
        &self.edges
    }

    /// Returns a cap that contains all edges, and the leaf cells that they meet.
    pub(super) fn cap(&self) -> Cap {
        self.cap
    }

    /// Returns whether `test` holds for an edge that may be in `area`. Edges are tested in their order.
    pub(super) fn any_within(
        &self,
        area: Cap,
        budget: &GeometryBudget,
        mut test: impl EdgeTest,
    ) -> Result<bool> {
        let area = Bounds::of_cap(area);
        self.search(self.levels.len() - 1, 0, &|bounds| bounds.intersects(&area), budget, &mut test)
    }

    /// Returns whether `test` holds for an edge that may touch `path`.
    pub(super) fn any_along(
        &self,
        path: Edge,
        budget: &GeometryBudget,
        mut test: impl EdgeTest,
    ) -> Result<bool> {
        let area = Bounds::of_edge(path);
        let normal = path.v0.0.cross(path.v1.0);
        let is_near = |bounds: &Bounds| bounds.intersects(&area) && bounds.touches_plane(normal);
        self.search(self.levels.len() - 1, 0, &is_near, budget, &mut test)
    }

    fn search(
        &self,
        level: usize,
        node: usize,
        is_near: &impl Fn(&Bounds) -> bool,
        budget: &GeometryBudget,
        test: &mut impl EdgeTest,
    ) -> Result<bool> {
        budget.charge(1)?;
        if !is_near(&self.levels[level][node]) {
            return Ok(false);
        }

        let children = |count: usize| node * FAN_OUT..count.min((node + 1) * FAN_OUT);
        if level > 0 {
            for child in children(self.levels[level - 1].len()) {
                if self.search(level - 1, child, is_near, budget, test)? {
                    return Ok(true);
                }
            }
            return Ok(false);
        }

        budget.charge(FAN_OUT * EDGE_COST)?;
        for number in children(self.edges.len()) {
            let edge = self.edges[number];
            if is_near(&Bounds::of_edge(edge)) && test(number, edge)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) fn meets_cell(&self, cell: &Cell, budget: &GeometryBudget) -> Result<bool> {
        budget.charge(CELL_COST)?;
        let area = cell.cap_bound();
        let bounds = Bounds::of_cap(area);
        self.any_within(area, budget, |_, edge| {
            Ok(bounds.touches_plane(edge.v0.0.cross(edge.v1.0)) && meets_cell(edge, cell, budget)?)
        })
    }

    /// Returns whether two edges, one from each tree, cross or have a common vertex.
    pub(super) fn meets(&self, other: &EdgeTree, budget: &GeometryBudget) -> Result<bool> {
        self.any_within(other.cap, budget, |_, path| {
            other.any_along(path, budget, |_, edge| {
                Ok(crossing(path, edge, budget)? != Crossing::DoNotCross)
            })
        })
    }

    /// Returns the point on the edges that is nearest to `from`.
    pub(super) fn nearest_point(&self, from: Point, budget: &GeometryBudget) -> Result<Point> {
        let mut nearest = self.edges[0];
        let mut least_distance = f64::INFINITY;
        for edge in &self.edges {
            budget.charge(DISTANCE_COST)?;
            let distance = distance_from_segment(from, edge.v0, edge.v1).radians();
            if distance < least_distance {
                (nearest, least_distance) = (*edge, distance);
            }
        }
        Ok(project(from, nearest.v0, nearest.v1))
    }
}

/// Returns the box around each run of `FAN_OUT` children.
fn parents<Child: Copy>(children: &[Child], bounds_of: impl Fn(Child) -> Bounds) -> Vec<Bounds> {
    let enclose = |run: &[Child]| run.iter().copied().map(&bounds_of).reduce(Bounds::union);
    children.chunks(FAN_OUT).filter_map(enclose).collect()
}

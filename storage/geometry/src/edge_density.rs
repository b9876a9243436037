//! Estimates the size of an S2 shape index, and the work on it, without building it.
//!
//! It uses several 3D grids with different cube sizes. Each edge is counted in the cubes around it,
//! in the grid whose cube size matches the edge's length. The cubes of grid *n* are about as large as S2's cells of level *n*.

use crate::FlatPoint;
use s2rst::s2::{CellId, LatLng, Level, Point};
use std::collections::{BTreeSet, HashMap};

/// Up to this many edges, quadratic work is negligible.
pub(crate) const FEW_EDGES: usize = 256;

/// S2 divides a cell that has more edges than this which are shorter than the cell.
const SHORT_EDGES_PER_CELL: usize = 10;

/// How many edges lie near each vertex of a shape.
#[derive(Default)]
pub(crate) struct EdgeDensity {
    /// The number of edges by level and cube.
    counts: HashMap<(u8, [i32; 3]), u32>,
    levels: BTreeSet<u8>,
    /// The first vertex of each edge, ordered by cell.
    vertices: Vec<Vertex>,
}

struct Vertex {
    at: Point,
    cell: CellId,
    /// The level that matches the length of the edge.
    level: u8,
}

impl EdgeDensity {
    /// Measures lines or rings. A small shape counts as empty.
    pub(crate) fn of(chains: &[impl AsRef<[FlatPoint]>]) -> EdgeDensity {
        let mut density = EdgeDensity::default();
        if chains.iter().map(|chain| chain.as_ref().len()).sum::<usize>() <= FEW_EDGES {
            return density;
        }

        let point = |degrees: FlatPoint| LatLng::from_degrees(degrees.y, degrees.x).to_point();
        for edge in chains.iter().flat_map(|chain| chain.as_ref().windows(2)) {
            density.add_edge(point(edge[0]), point(edge[1]));
        }
        density.vertices.sort_by_key(|vertex| vertex.cell);
        density
    }

    fn add_edge(&mut self, from: Point, to: Point) {
        let (a, b) = (coordinates(from), coordinates(to));
        let length = (0..3).map(|axis| (a[axis] - b[axis]).abs()).fold(0.0, f64::max);
        if length == 0.0 {
            return;
        }

        let level = ((1.0 / length) as u32).clamp(1, 1 << 30).ilog2() as u8;
        self.levels.insert(level);
        self.vertices.push(Vertex { at: from, cell: CellId::from_point(&from), level });

        // Widen the bounding box: the edge is curved, and a nearby vertex may lie in an adjacent
        // grid cube.
        let (low, high) = (|n: usize| a[n].min(b[n]), |n: usize| a[n].max(b[n]));
        let span = |n| cube(level, low(n) - length / 4.0)..=cube(level, high(n) + length / 4.0);
        for x in span(0) {
            for y in span(1) {
                for z in span(2) {
                    *self.counts.entry((level, [x, y, z])).or_insert(0) += 1;
                }
            }
        }
    }

    /// Returns about how many pairs of edges share a cell of the index.
    pub(crate) fn nearby_pairs(&self) -> usize {
        let nearby = self.vertices.iter().map(|vertex| self.edges_near(vertex.at, u8::MAX));
        nearby.fold(0, usize::saturating_add)
    }

    /// Returns about how many times the index repeats an edge. Whenever short edges make S2 divide a cell, the
    /// long edges that cross it are listed once more.
    pub(crate) fn index_entries(&self) -> usize {
        let mut entries = 0_usize;
        let mut short = Vec::from_iter(&self.vertices);
        for level in 0..Level::MAX.as_u8() {
            short.retain(|vertex| vertex.level > level);

            let cell = |vertex: &Vertex| vertex.cell.parent_at_level(Level::new(level));
            let cells = short.chunk_by(|one, next| cell(one) == cell(next));
            for divided in cells.filter(|vertices| vertices.len() > SHORT_EDGES_PER_CELL) {
                let long_edges = self.edges_near(divided[divided.len() / 2].at, level);
                entries = entries.saturating_add(long_edges);
            }
        }
        entries
    }

    fn edges_near(&self, point: Point, level_max: u8) -> usize {
        let count =
            |level: &u8| self.counts.get(&(*level, coordinates(point).map(|at| cube(*level, at))));
        self.levels.range(..=level_max).filter_map(count).map(|count| *count as usize).sum()
    }
}

fn cube(level: u8, coordinate: f64) -> i32 {
    (coordinate * f64::from(1_u32 << level)).floor() as i32
}

fn coordinates(point: Point) -> [f64; 3] {
    [point.0.x, point.0.y, point.0.z]
}

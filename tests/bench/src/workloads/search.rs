//! Full-text search and geospatial query workloads.

use super::{BenchWorkload, Beside, Counted, throughput};
use crate::action::{Actions, BenchAction, GeoSurface};
use crate::dataset::Dataset;
use crate::places;
use crate::stream::Stream;

pub(super) static WORDS: BenchWorkload = BenchWorkload {
    name: "text-search",
    summary: "$text search for either of two terms, about 100 documents of 8 terms, in one batch, vs. \
         a GIN index; read committed",
    connections: &[1, 8],
    members: 1,
    encrypts: false,
    dataset: Some(Dataset::Articles),
    actions: |stream| {
        let mut random = stream.random();
        Box::new(move || BenchAction::SearchWords(random.next()))
    },
    counted: Counted::Request,
    durable_bytes: 0,
    beside: &[Beside::Wire, Beside::Postgres],
    goals: &[throughput(1, "postgresql", 1.0), throughput(8, "postgresql", 1.0)],
};

pub(super) static CIRCLE: BenchWorkload = BenchWorkload {
    name: "geo-circle",
    summary: "$geoWithin a circle with a 2d index, about 100 points, in one batch, vs. a GiST index; \
         read committed",
    connections: &[1, 8],
    members: 1,
    encrypts: false,
    dataset: Some(Dataset::Places),
    actions: |stream| circles(stream, GeoSurface::Plane),
    counted: Counted::Request,
    durable_bytes: 0,
    beside: &[Beside::Wire, Beside::Postgres],
    goals: &[throughput(1, "postgresql", 1.0), throughput(8, "postgresql", 1.0)],
};

pub(super) static CIRCLE_ON_SPHERE: BenchWorkload = BenchWorkload {
    name: "geo-circle-sphere",
    summary: "$geoWithin a circle with a 2dsphere index, about 100 points; PostgreSQL uses planar \
         distance",
    connections: &[1, 8],
    members: 1,
    encrypts: false,
    dataset: Some(Dataset::PlacesOnSphere),
    actions: |stream| circles(stream, GeoSurface::Sphere),
    counted: Counted::Request,
    durable_bytes: 0,
    beside: &[Beside::Postgres],
    goals: &[throughput(1, "postgresql", 1.0), throughput(8, "postgresql", 1.0)],
};

fn circles(stream: Stream, surface: GeoSurface) -> Box<dyn Actions> {
    let mut random = stream.random();
    let records = stream.store.records;
    Box::new(move || BenchAction::SearchCircle(places::any_circle(&mut random, records), surface))
}

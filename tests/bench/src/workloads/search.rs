//! Full-text search and geospatial query workloads.

use super::BenchWorkload;
use crate::action::{Actions, BenchAction, GeoSurface};
use crate::dataset::Dataset;
use crate::geo_points;
use crate::stream::Stream;

pub(super) static TEXT: BenchWorkload = BenchWorkload {
    name: "text-search",
    summary: "$text search for either of two terms, about 100 documents of 8 terms, in one batch; \
              read committed",
    connections: &[1, 8],
    dataset: Some(Dataset::Articles),
    actions: |stream| {
        let mut random = stream.random();
        Box::new(move || BenchAction::TextSearch(random.number()))
    },
    ..BenchWorkload::DEFAULT
};

pub(super) static CIRCLE: BenchWorkload = BenchWorkload {
    name: "geo-circle",
    summary: "$geoWithin a circle with a 2d index, about 100 points, in one batch; read committed",
    connections: &[1, 8],
    dataset: Some(Dataset::Points2d),
    actions: |stream| circles(stream, GeoSurface::Plane),
    ..BenchWorkload::DEFAULT
};

pub(super) static CIRCLE_ON_SPHERE: BenchWorkload = BenchWorkload {
    name: "geo-circle-sphere",
    summary: "$geoWithin a circle with a 2dsphere index, about 100 points; read committed",
    connections: &[1, 8],
    dataset: Some(Dataset::Points2dSphere),
    actions: |stream| circles(stream, GeoSurface::Sphere),
    ..BenchWorkload::DEFAULT
};

fn circles(stream: Stream, surface: GeoSurface) -> Box<dyn Actions> {
    let mut random = stream.random();
    let records = stream.store.records;
    Box::new(move || {
        BenchAction::SearchCircle(geo_points::random_circle(&mut random, records), surface)
    })
}

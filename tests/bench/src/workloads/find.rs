//! Read workloads: a point lookup by `_id`, a range of 100 documents, and 100 documents through a
//! secondary index.

use super::BenchWorkload;
use crate::action::{BenchAction, GROUP_DOCUMENTS};
use crate::dataset::{Dataset, groups};

pub(super) static BY_ID: BenchWorkload = BenchWorkload {
    name: "find-by-id",
    summary: "findOne by _id, uniform keys, 1 KiB; read committed",
    connections: &[1, 8, 64],
    dataset: Some(Dataset::Numbered),
    actions: |stream| {
        let mut random = stream.random();
        Box::new(move || BenchAction::Find(stream.store.uniform(&mut random)))
    },
    ..BenchWorkload::DEFAULT
};

pub(super) static BY_ID_ENCRYPTED: BenchWorkload = BenchWorkload {
    name: "find-by-id-tls",
    summary: "findOne by _id over TLS, uniform keys, 1 KiB; read committed",
    connections: &[1, 64],
    uses_tls: true,
    dataset: Some(Dataset::Numbered),
    actions: |stream| (BY_ID.actions)(stream),
    ..BenchWorkload::DEFAULT
};

pub(super) static RANGE: BenchWorkload = BenchWorkload {
    name: "find-range",
    summary: "range of 100 documents of 1 KiB in _id order, in one batch; read committed",
    connections: &[1, 8],
    dataset: Some(Dataset::Numbered),
    actions: |stream| {
        let mut random = stream.random();
        let count = GROUP_DOCUMENTS as u16;
        Box::new(move || BenchAction::Range { from: stream.store.uniform(&mut random), count })
    },
    ..BenchWorkload::DEFAULT
};

pub(super) static BY_INDEX: BenchWorkload = BenchWorkload {
    name: "find-by-index",
    summary: "100 documents of 1 KiB by a secondary index, in one batch; read committed",
    connections: &[1, 8],
    dataset: Some(Dataset::Indexed),
    actions: |stream| {
        let mut random = stream.random();
        let groups = groups(stream.store.records);
        Box::new(move || BenchAction::Group(random.below_u64(groups).cast_signed()))
    },
    ..BenchWorkload::DEFAULT
};

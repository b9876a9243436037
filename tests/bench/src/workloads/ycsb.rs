//! The six core YCSB workloads, on 1 KiB documents with ten text fields.
//!
//! A read-modify-write (workload F) counts as two requests.

use super::BenchWorkload;
use crate::action::{Actions, BenchAction, Ids};
use crate::dataset::Dataset;
use crate::documents::DOCUMENT_BYTES;
use crate::stream::Stream;
use quire_harness::Random;

const CONNECTIONS: &[u16] = &[8, 64];
const RANGE_MAX: u64 = 100;

const fn mix(
    name: &'static str,
    summary: &'static str,
    actions: fn(Stream) -> Box<dyn Actions>,
    durable_bytes: usize,
) -> BenchWorkload {
    BenchWorkload {
        name,
        summary,
        connections: CONNECTIONS,
        dataset: Some(Dataset::Numbered),
        actions,
        durable_bytes,
        ..BenchWorkload::DEFAULT
    }
}

pub(super) static A: BenchWorkload = mix(
    "ycsb-a",
    "50 % reads, 50 % single-field updates, zipfian; w: 1, j: true",
    |stream| popular(stream, 50, set_text),
    DOCUMENT_BYTES / 2,
);

pub(super) static B: BenchWorkload = mix(
    "ycsb-b",
    "95 % reads, 5 % single-field updates, zipfian; w: 1, j: true",
    |stream| popular(stream, 95, set_text),
    DOCUMENT_BYTES / 20,
);

pub(super) static C: BenchWorkload = mix(
    "ycsb-c",
    "100 % reads, zipfian; read committed",
    |stream| popular(stream, 100, set_text),
    0,
);

pub(super) static D: BenchWorkload = mix(
    "ycsb-d",
    "95 % reads of recent documents, 5 % inserts; w: 1, j: true",
    |stream| {
        let mut random = stream.random();
        Box::new(move || match random.chance(95) {
            true => BenchAction::Find(stream.store.recent(&mut random)),
            false => BenchAction::Insert { ids: Ids::Numbers, count: 1 },
        })
    },
    DOCUMENT_BYTES / 20,
);

pub(super) static E: BenchWorkload = mix(
    "ycsb-e",
    "95 % ranges of up to 100 documents, zipfian, 5 % inserts; w: 1, j: true",
    |stream| {
        let mut random = stream.random();
        Box::new(move || match random.chance(95) {
            true => {
                let from = stream.store.popular(&mut random);
                BenchAction::Range { from, count: 1 + random.below_u64(RANGE_MAX) as u16 }
            }
            false => BenchAction::Insert { ids: Ids::Numbers, count: 1 },
        })
    },
    DOCUMENT_BYTES / 20,
);

pub(super) static F: BenchWorkload = mix(
    "ycsb-f",
    "50 % reads, 50 % read-modify-writes, zipfian; w: 1, j: true",
    |stream| {
        let mut random = stream.random();
        let mut to_change: Option<i64> = None;
        Box::new(move || {
            if let Some(id) = to_change.take() {
                return set_text(id, &mut random);
            }
            let id = stream.store.popular(&mut random);
            to_change = random.chance(50).then_some(id);
            BenchAction::Find(id)
        })
    },
    DOCUMENT_BYTES / 3,
);

fn popular(
    stream: Stream,
    reads: usize,
    otherwise: fn(i64, &mut Random) -> BenchAction,
) -> Box<dyn Actions> {
    let mut random = stream.random();
    Box::new(move || {
        let id = stream.store.popular(&mut random);
        if random.chance(reads) { BenchAction::Find(id) } else { otherwise(id, &mut random) }
    })
}

fn set_text(id: i64, random: &mut Random) -> BenchAction {
    BenchAction::SetText { id, field: random.below_u64(9) as u8 }
}

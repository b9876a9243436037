//! Randomised crash recovery tests of the write path.
//!
//! A seed determines the concurrent writes, when the log or data store fails, the effect of the
//! failing write, and how much unsynced data survives. After each simulated power cut, the
//! restarted node must be in a state consistent with the acknowledged writes. Set `CRASH_SEED` to
//! replay one seed.

use crate::history::{BatchHistory, BatchOutcome, BatchStep, CAPPED_MAX, DocumentsModel};
use crate::natural_order::{equal_keys_come_in_natural_order, natural_order};
use crate::node::{
    AwaitedBatch, CrashRemains, SequencingNode, block_on, block_on_unless, insert, poll, replace,
};
use quire_bson::{Document, doc};
use quire_consensus::ReplicaOptions;
use quire_documents::Direction;
use quire_engine::{EngineCall, EngineError, EngineFault, FailedCallEffect};
use quire_errors::{Code, CommandError};
use quire_execution::{BatchRejection, ChangeVerdict, RowChange};
use quire_log::{FileEffect, FileFault, LogStore, StateMachine};
use std::io::ErrorKind;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

const SEEDS: u64 = 250;
const LIVES: u64 = 3;
const ACTIONS: u64 = 40;
const ACCOUNTS: i32 = 4;

/// A seeded random number generator (SplitMix64).
struct SeededRng(u64);

impl SeededRng {
    fn roll(&mut self, sides: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) % sides
    }

    fn effect(&mut self) -> FailedCallEffect {
        [FailedCallEffect::Nothing, FailedCallEffect::Unsynced, FailedCallEffect::Complete]
            [self.roll(3) as usize]
    }

    fn file_fault(&mut self, nth: u64, error: ErrorKind) -> FileFault {
        let effect = [FileEffect::Nothing, FileEffect::Complete][self.roll(2) as usize];
        FileFault { effect, ..FileFault::once(2 * nth - self.roll(2), error) }
    }

    fn id(&mut self) -> i32 {
        ACCOUNTS + self.roll(12) as i32
    }
}

struct NodeRun<'d> {
    node: SequencingNode,
    rng: &'d mut SeededRng,
    history: BatchHistory,
    waiting: Vec<(usize, AwaitedBatch)>,
    log_faults: usize,
    /// The number of writes after which the data store fails permanently.
    data_ends: u64,
}

#[test]
fn power_cut_preserves_acknowledged_writes() {
    let chosen = std::env::var("CRASH_SEED").ok().and_then(|seed| seed.parse().ok());
    let seeds = chosen.map_or(0..SEEDS, |seed: u64| seed..seed + 1);
    let threads = 4;
    std::thread::scope(|scope| {
        for n in 0..threads {
            let mine = seeds.clone().filter(move |seed| seed % threads == n);
            scope.spawn(move || {
                for seed in mine {
                    let mismatch = std::panic::catch_unwind(|| run_and_crash(seed));
                    assert!(mismatch.is_ok(), "replay with CRASH_SEED={seed}");
                }
            });
        }
    });
}

fn run_and_crash(seed: u64) {
    let mut rng = SeededRng(seed);
    let mut remains = CrashRemains::nothing();
    let mut possible = vec![DocumentsModel::default()];
    for life in 0..LIVES {
        let options = ReplicaOptions {
            group_bytes_max: 1 + rng.roll(2000) as usize,
            retention: quire_consensus::Retention::Entries(rng.roll(10)),
            ..ReplicaOptions::default()
        };
        let node = SequencingNode::start(remains, options);
        let initial = check(&node, &possible);
        if life == 0 {
            set_up(&node);
        }
        let history = BatchHistory { initial, batches: Vec::new() };
        let mut life = NodeRun {
            node,
            rng: &mut rng,
            history,
            waiting: Vec::new(),
            log_faults: 0,
            data_ends: 0,
        };
        if life.history.initial.rows.is_empty() {
            life.open_accounts();
        }
        life.plan_faults();
        life.run();
        (remains, possible) = life.end();
    }
    check(&SequencingNode::start(remains, ReplicaOptions::default()), &possible);
}

fn set_up(node: &SequencingNode) {
    node.create("c", doc! {});
    node.create("capped", doc! {"capped": true, "size": 100_000, "max": CAPPED_MAX as i32});
    let unique = doc! {"v": 2, "name": "u_1", "key": {"u": 1}, "unique": true};
    node.index("c", &unique).unwrap();
    node.index("c", &doc! {"v": 2, "name": "a_1", "key": {"a": 1}}).unwrap();
    node.index("capped", &doc! {"v": 2, "name": "a_1", "key": {"a": 1}}).unwrap();
}

/// Checks all invariants after a start, and returns the recovered state.
fn check(node: &SequencingNode, possible: &[DocumentsModel]) -> DocumentsModel {
    let rows = node.rows("c").into_iter().map(|doc| (doc.get_i32("_id").unwrap(), doc)).collect();
    let order = natural_order(node, "c", Direction::Forward);
    let found = DocumentsModel { rows, order, capped: node.rows("capped") };
    assert!(possible.contains(&found), "{}", mismatch(&found, possible));
    let view = node.documents.view();
    for collection in view.catalog().collections() {
        let report = view.validate(collection, None).unwrap();
        assert!(report.is_valid(), "{}: {report:?}", collection.namespace);
        equal_keys_come_in_natural_order(&view, collection);
    }
    let (first, last) = (node.log.first_index(), node.log.last_index());
    let entries = node.log.read(first.0..=last.0, usize::MAX).unwrap();
    assert!(entries.windows(2).all(|pair| pair[0].timestamp < pair[1].timestamp));
    assert_eq!(node.documents.applied().index, last);
    found
}

fn mismatch(found: &DocumentsModel, possible: &[DocumentsModel]) -> String {
    let mut text = String::from("the recovered state matches no allowed state:");
    for model in possible {
        text += "\n-";
        let ids =
            found.rows.keys().chain(model.rows.keys().filter(|id| !found.rows.contains_key(id)));
        for id in ids.filter(|id| found.rows.get(id) != model.rows.get(id)) {
            let shown =
                |doc: Option<&Document>| doc.map_or("nothing".to_owned(), |d| d.to_string());
            let (here, there) = (shown(found.rows.get(id)), shown(model.rows.get(id)));
            text += &format!(" {here} instead of {there};");
        }
        if found.order != model.order {
            text += &format!(" in the order {:?} instead of {:?};", found.order, model.order);
        }
        if found.capped != model.capped {
            text += &format!(" {:?} instead of {:?}", found.capped, model.capped);
        }
    }
    text
}

impl NodeRun<'_> {
    fn open_accounts(&mut self) {
        let docs = (0..ACCOUNTS).map(|id| doc! {"_id": id, "u": id, "balance": 0});
        let steps: Vec<_> =
            (0..).zip(docs.clone()).map(|(id, doc)| BatchStep::Put(id, doc)).collect();
        self.node.write("c", docs.map(|doc| insert(&doc)).collect());
        self.history.batches.push((steps, BatchOutcome::Acknowledged));
    }

    fn plan_faults(&mut self) {
        let NodeRun { node, rng, .. } = self;
        self.data_ends = u64::MAX;
        let nth = 1 + rng.roll(ACTIONS);
        match rng.roll(5) {
            0 => {}
            1 => {
                let cut =
                    EngineFault::once(EngineCall::Write, nth, EngineError::Io("cut".to_owned()));
                let effect = rng.effect();
                node.data_faults.fail(EngineFault { persistent: true, effect, ..cut });
                self.data_ends = node.data_faults.calls(EngineCall::Write) + nth;
            }
            _ => {
                let cut = rng.file_fault(nth, ErrorKind::Other);
                node.log_files.add_fault(FileFault { times: u64::MAX, ..cut });
            }
        }
        for _ in 0..rng.roll(3) {
            let nth = 1 + rng.roll(ACTIONS);
            node.log_files.add_fault(rng.file_fault(nth, ErrorKind::StorageFull));
        }
        self.log_faults = node.log_files.pending_faults();
    }

    fn is_cut(&self) -> bool {
        self.node.log_files.is_failing()
            || self.node.data_faults.calls(EngineCall::Write) >= self.data_ends
    }

    fn run(&mut self) {
        for _ in 0..ACTIONS {
            if self.is_cut() {
                return;
            }
            match self.rng.roll(16) {
                0 => self.drain(),
                1..=3 => self.poll_some(),
                4 => self.checkpoint(),
                5 => self.change_indexes(),
                6 => {
                    let jump = self.rng.roll(200_000) as i64 - 100_000;
                    self.node.clock.0.fetch_add(jump, Ordering::Relaxed);
                }
                7..=9 => self.transfer(),
                10 => self.push(),
                _ => self.write_one(),
            }
        }
    }

    /// Waits for all batches, oldest first, because the oldest may be leading the group commit.
    fn drain(&mut self) {
        let begun = Instant::now();
        while let Some((position, waiting)) = self.waiting.first_mut() {
            let position = *position;
            if let Some(outcome) = poll(waiting) {
                drop(self.waiting.remove(0));
                self.settle(position, outcome);
            } else if self.is_cut() {
                return;
            } else {
                assert!(
                    begun.elapsed() < Duration::from_secs(20),
                    "a commit ticket never resolved"
                );
                std::thread::sleep(Duration::from_micros(20));
            }
        }
    }

    fn poll_some(&mut self) {
        if let Some(count @ 1..) = Some(self.waiting.len()) {
            let n = self.rng.roll(count as u64) as usize;
            if let Some(outcome) = poll(&mut self.waiting[n].1) {
                let (position, _) = self.waiting.remove(n);
                self.settle(position, outcome);
            }
        }
    }

    fn settle(
        &mut self,
        position: usize,
        outcome: Result<Option<Vec<ChangeVerdict>>, CommandError>,
    ) {
        let fate = match outcome {
            Ok(_) => BatchOutcome::Acknowledged,
            Err(error) if error.code() == Code::OutOfDiskSpace => BatchOutcome::Lost,
            Err(_) => BatchOutcome::Unknown,
        };
        self.history.batches[position].1 = fate;
    }

    fn checkpoint(&mut self) {
        self.drain();
        if self.waiting.is_empty() && !self.is_cut() {
            let _ = self.node.replica.checkpoint();
        }
    }

    fn change_indexes(&mut self) {
        self.drain();
        if !self.waiting.is_empty() || self.is_cut() {
            return;
        }
        let collection = self.node.collection("c");
        if self.data_ends != u64::MAX {
            // The data store is set to fail permanently, so an index change would never be applied
            // and waiting for it would hang.
            return;
        }
        // Stop waiting if the disk fails permanently, since the index change would never complete.
        let is_cut = || self.is_cut();
        match collection.index_by_name("b_1").map(|index| index.id) {
            None => {
                let spec = doc! {"v": 2, "name": "b_1", "key": {"b": 1}};
                let _ = block_on_unless(is_cut, self.node.indexing("c", &spec));
            }
            Some(index) => {
                let dropping = self.node.sequencer.change_catalog(|_| {
                    let collection = collection.id;
                    Ok((vec![quire_documents::Effect::DropIndex { collection, index }], ()))
                });
                let _ = block_on_unless(is_cut, dropping);
            }
        }
    }

    /// Atomically transfers an amount between two accounts.
    fn transfer(&mut self) {
        let from = self.rng.roll(ACCOUNTS as u64) as i32;
        let to = (from + 1) % ACCOUNTS;
        let amount = self.rng.roll(100) as i32;
        let mut changes = Vec::new();
        let mut steps = Vec::new();
        for (id, amount) in [(from, -amount), (to, amount)] {
            let Some(seen) = self.node.current("c", id) else { return };
            let mut doc = seen.doc.as_raw().to_document();
            doc.insert("balance", doc.get_i32("balance").unwrap() + amount);
            changes.push(replace(id, seen, &doc));
            steps.push(BatchStep::Put(id, doc));
        }
        self.submit("c", changes, steps, true);
    }

    fn push(&mut self) {
        let docs: Vec<_> = (0..1 + self.rng.roll(6))
            .map(|_| doc! {"_id": self.rng.roll(u64::MAX) as i64, "a": self.rng.roll(5) as i32})
            .collect();
        let changes = docs.iter().map(insert).collect();
        self.submit("capped", changes, docs.into_iter().map(BatchStep::Push).collect(), true);
    }

    fn write_one(&mut self) {
        let id = self.rng.id();
        let unique = self.rng.roll(20) as i32;
        let mut doc = doc! {"_id": id, "u": unique, "a": self.rng.roll(9) as i32, "b": id % 3};
        if self.rng.roll(6) == 0 {
            doc.insert("a", vec![1, self.rng.roll(9) as i32]);
        }
        let epoch = self.node.replica.epoch();
        let latest = self.history.latest();
        let seen = self.node.current("c", id);
        if self.node.replica.epoch() == epoch && self.all_are_known() {
            let seen = seen.as_ref().map(|row| row.doc.as_raw().to_document());
            assert_eq!(seen.as_ref(), latest.rows.get(&id), "the newest version of {id}");
        }
        let free = |row: &Document| {
            row.get_i32("_id").unwrap() == id || row.get_i32("u").unwrap() != unique
        };
        let unique_holds = latest.rows.values().all(free);
        match seen {
            Some(seen) if self.rng.roll(3) == 0 => {
                let change = crate::node::delete(seen);
                self.submit("c", vec![change], vec![BatchStep::Delete(id)], true);
            }
            Some(seen) if self.rng.roll(4) > 0 => {
                let change = replace(id, seen, &doc);
                self.submit("c", vec![change], vec![BatchStep::Put(id, doc)], unique_holds);
            }
            seen => {
                let expect_accepted = unique_holds && seen.is_none();
                self.submit(
                    "c",
                    vec![insert(&doc)],
                    vec![BatchStep::Put(id, doc)],
                    expect_accepted,
                );
            }
        }
    }

    fn all_are_known(&self) -> bool {
        let lost =
            self.history.batches.iter().filter(|(_, fate)| *fate == BatchOutcome::Lost).count();
        lost == 0 && self.node.replica.epoch() == 0
    }

    fn submit(
        &mut self,
        name: &str,
        changes: Vec<RowChange>,
        mut steps: Vec<BatchStep>,
        expect_accepted: bool,
    ) {
        let sequenced = match self.node.sequence(name, changes) {
            Ok(sequenced) => sequenced,
            // Another write made an index multikey after this batch was prepared.
            Err(BatchRejection::CatalogChanged) => return,
            Err(BatchRejection::CatalogBusy { .. }) => return self.drain(),
            Err(BatchRejection::Locked { .. }) => unreachable!("there are no transactions"),
            Err(BatchRejection::Error(error)) => {
                // The node reports lost writes only after it has reopened the failed log, so also
                // check whether an injected log fault has fired.
                let has_failed = self.node.log_files.pending_faults() < self.log_faults;
                let known_full = !self.all_are_known() || has_failed;
                let is_full = error.code() == Code::OutOfDiskSpace;
                assert!(known_full || !is_full, "rejected as disk full without a preceding fault");
                return;
            }
        };
        let accepted =
            sequenced.verdicts.iter().filter(|v| matches!(v, ChangeVerdict::Accepted)).count();
        let duplicates =
            sequenced.verdicts.iter().filter(|v| matches!(v, ChangeVerdict::Duplicate(_))).count();
        if self.all_are_known() {
            assert_eq!(
                accepted == steps.len(),
                expect_accepted,
                "{:?} of {steps:?}",
                sequenced.verdicts
            );
            assert_eq!(duplicates > 0, !expect_accepted, "{:?} of {steps:?}", sequenced.verdicts);
        }
        let waiting = self.node.wait_for(sequenced);
        if accepted < steps.len() && accepted > 0 {
            // A batch is partly accepted only if it read an uncommitted write that was then lost.
            assert_ne!(
                self.node.replica.epoch(),
                0,
                "batch was partially accepted without a lost write"
            );
            steps.truncate(accepted);
        }
        if accepted > 0 {
            self.waiting.push((self.history.batches.len(), waiting));
            self.history.batches.push((steps, BatchOutcome::Waiting));
        }
    }

    /// Simulates a power cut. Returns the files that survive it, and the states in which the
    /// documents may be after recovery.
    fn end(mut self) -> (CrashRemains, Vec<DocumentsModel>) {
        let cut = EngineFault::once(EngineCall::Flush, 1, EngineError::Io("cut".to_owned()));
        self.node.data_faults.fail(EngineFault { persistent: true, ..cut });
        // Poll each pending batch once, so that the group commit's leader makes progress.
        for n in (0..self.waiting.len()).rev() {
            let first = poll(&mut self.waiting[n].1);
            if let Some(outcome) = first {
                let (position, _) = self.waiting.remove(n);
                self.settle(position, outcome);
            }
        }
        let _ = self.node.replica.shut_down();
        for (position, waiting) in std::mem::take(&mut self.waiting) {
            let outcome = block_on(waiting);
            self.settle(position, outcome);
        }
        let log = self.node.log_files.after_crash(self.rng.roll(u64::MAX));
        let outcomes = self.node.data_memory.unsynced_batches() as u64 + 1;
        let data = self.node.data_memory.after_crash(self.rng.roll(outcomes) as usize);
        (CrashRemains { data, log }, self.history.possible())
    }
}

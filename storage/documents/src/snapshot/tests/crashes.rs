//! Tests that a failure or crash during snapshot installation leaves the old state, the new state,
//! or a store marked incomplete.

use super::*;
use quire_engine::FailedCallEffect as Done;

/// The progress of a snapshot installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Old,
    Started,
    Finished,
    InUse,
}

struct States {
    old: StateHash,
    new: StateHash,
    applied: AppliedPosition,
}

impl States {
    /// Opens the crashed store and returns its installation stage, which must be at least the given
    /// one.
    fn check(&self, engine: MemoryEngine, stage: Stage) -> Stage {
        let engine = Arc::new(engine);
        let found = open(&engine);
        let stage_found = match found.completeness() {
            Completeness::Partial => {
                assert_eq!(found.applied(), AppliedPosition::default());
                assert_eq!(found.configuration(), None);
                assert!(names(&found).is_empty());
                Stage::Started
            }
            Completeness::Installed => {
                assert_eq!((hash(&found), found.applied()), (self.new, self.applied));
                Stage::Finished
            }
            Completeness::Complete if hash(&found) == self.old => Stage::Old,
            Completeness::Complete => {
                assert_eq!((hash(&found), found.applied()), (self.new, self.applied));
                Stage::InUse
            }
        };
        assert!(stage_found >= stage, "found {stage_found:?} after reaching {stage:?}");
        stage_found
    }
}

/// Drives an installation, retrying each call until it succeeds and simulating crashes after each.
struct Receiver<'a> {
    memory: &'a Arc<MemoryEngine>,
    documents: &'a Documents,
    states: &'a States,
    stage: Stage,
    found: Vec<Stage>,
}

impl Receiver<'_> {
    fn check_all_crashes(&mut self) {
        for kept in 0..=self.memory.unsynced_batches() {
            self.found.push(self.states.check(self.memory.after_crash(kept), self.stage));
        }
    }

    fn call(&mut self, reached: Stage, call: impl Fn(&Documents) -> Result<(), Fatal>) {
        for attempt in 0.. {
            let answer = call(self.documents);
            if answer.is_ok() {
                self.stage = reached;
            }
            self.check_all_crashes();
            if answer.is_ok() {
                return;
            }
            assert!(attempt < 3, "{answer:?}");
        }
    }

    fn receive(&mut self, chunks: &[Vec<u8>]) {
        self.call(Stage::Started, StateMachine::begin_install);
        for chunk in chunks {
            self.call(Stage::Started, |documents| documents.install_chunk(chunk));
        }
        self.call(Stage::Finished, |documents| documents.finish_install().map(|_| ()));
        self.call(Stage::InUse, StateMachine::log_restarted);
    }
}

#[test]
fn installation_is_crash_safe_at_every_call() {
    let (_, source) = state("new", 6);
    let chunks = chunks(&source, SMALL);
    let mut found = Vec::new();
    for call in [EngineCall::Read, EngineCall::Write, EngineCall::Flush] {
        for effect in [Done::Nothing, Done::Unsynced, Done::Complete] {
            for nth in 1.. {
                let (memory, old) = state("old", 4);
                old.flush().unwrap();
                let states =
                    States { old: hash(&old), new: hash(&source), applied: source.applied() };
                let (faults, documents) = failing(&memory);
                let error = EngineError::NoSpace("planned".into());
                let before = faults.calls(call);
                faults.fail(EngineFault { effect, ..EngineFault::once(call, nth, error) });
                let (stage, seen) = (Stage::Old, Vec::new());
                let (memory, documents, states) = (&memory, &documents, &states);
                let mut receiver = Receiver { memory, documents, states, stage, found: seen };
                receiver.receive(&chunks);
                found.extend(receiver.found);
                let made = faults.calls(call) - before;
                faults.heal();
                assert_eq!(hash(documents), states.new, "{call:?} {effect:?} {nth}");
                assert_eq!(documents.completeness(), Completeness::Complete);
                if made < nth {
                    break;
                }
            }
        }
    }
    for stage in [Stage::Old, Stage::Started, Stage::Finished, Stage::InUse] {
        assert!(found.contains(&stage), "{stage:?} was never found");
    }
}

#[test]
fn failed_start_keeps_old_state() {
    let (memory, _) = state("old", 4);
    let (faults, documents) = failing(&memory);
    let before = hash(&documents);
    faults.fail(EngineFault::once(EngineCall::Write, 1, EngineError::NoSpace("planned".into())));
    let error = documents.begin_install().unwrap_err();
    assert_eq!(error.kind, quire_log::FatalKind::NoSpace);
    assert_eq!((documents.completeness(), hash(&documents)), (Completeness::Complete, before));
    let next = effects(documents.applied().index.0 + 1, vec![]);
    documents.apply(&[next]).unwrap();
}

#[test]
fn unknown_write_outcome_marks_store_partial() {
    let (memory, _) = state("old", 4);
    let (faults, documents) = failing(&memory);
    let error = || EngineError::Io("planned".into());
    faults.fail(EngineFault {
        effect: Done::Unsynced,
        ..EngineFault::once(EngineCall::Write, 1, error())
    });
    // Fail the fifth read, which reloads the state after the failed write. The first four reads
    // find the ends of the key spaces.
    faults
        .fail(EngineFault { persistent: true, ..EngineFault::once(EngineCall::Read, 5, error()) });
    assert!(documents.begin_install().is_err());
    assert_eq!(documents.completeness(), Completeness::Partial);
    assert_eq!(documents.applied(), AppliedPosition::default());
    faults.heal();
    let (_, source) = state("new", 6);
    receive(&documents, &chunks(&source, SMALL)).unwrap();
    assert_eq!(hash(&documents), hash(&source));
}

#[test]
fn interrupted_installation_restarts_from_scratch() {
    let (_, source) = state("new", 20);
    let chunks = chunks(&source, SMALL);
    for taken in 0..=chunks.len() {
        let (mut engine, _) = state("old", 4);
        for kept in [0, taken / 2, taken] {
            let target = open(&engine);
            target.begin_install().unwrap();
            for chunk in &chunks[..taken] {
                target.install_chunk(chunk).unwrap();
            }
            engine = Arc::new(engine.after_crash(kept));
        }
        let target = open(&engine);
        assert_eq!(target.completeness(), Completeness::Partial);
        assert!(
            target.finish_install().is_err(),
            "installation progress must not survive a restart"
        );
        assert!(chunks.get(taken).is_none_or(|next| target.install_chunk(next).is_err()));
        receive(&target, &chunks).unwrap();
        let target = open(&Arc::new(engine.after_crash(0)));
        assert_eq!(target.completeness(), Completeness::Installed);
        assert_eq!((target.applied(), hash(&target)), (source.applied(), hash(&source)));
        target.log_restarted().unwrap();
        assert_eq!(target.completeness(), Completeness::Complete);
    }
}

#[test]
fn inactive_snapshot_can_be_replaced() {
    let (_, first) = state("first", 9);
    let (_, second) = state("second", 2);
    let target = open(&memory());
    receive(&target, &chunks(&first, SMALL)).unwrap();
    receive(&target, &chunks(&second, SMALL)).unwrap();
    assert_eq!((target.applied(), hash(&target)), (second.applied(), hash(&second)));
}

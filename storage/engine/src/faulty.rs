//! Fault injection: an engine wrapper whose calls fail on demand.
//!
//! A [`FaultSource`] decides which calls fail. It is a [`FaultPlan`] in unit tests and the
//! simulator, and a fail point in the server. As with a real disk, a failed write may or may not
//! have taken effect. Crashes are simulated by the wrapped [`crate::MemoryEngine`], not by this
//! wrapper.

use crate::{
    Batch, CompactionBacklog, Direction, Durability, Engine, EngineError, EngineResult,
    EngineStats, EntryVisitor, KeyRange, Prefetcher, Read, Space,
};
use parking_lot::Mutex;
use std::sync::Arc;

/// The kinds of calls that are counted and can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EngineCall {
    /// Any read call on the engine or its snapshots, including `compact` and `verify_checksums`.
    Read,
    Write,
    Flush,
}

/// The effect of a failed write or flush on the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailedCallEffect {
    Nothing,
    /// The batch is visible but not durable, as after a failed fsync.
    Unsynced,
    /// The call succeeded completely but still returns an error.
    Complete,
}

#[derive(Clone, Debug)]
pub struct EngineFault {
    pub call: EngineCall,
    /// Which call fails: 1 means the next call of this kind, 2 the one after it, and so on.
    pub nth: u64,
    /// If true, all later calls of this kind also fail until [`FaultyEngine::heal`] is called.
    pub persistent: bool,
    pub error: EngineError,
    pub effect: FailedCallEffect,
}

impl EngineFault {
    /// Returns a fault that fails only the `nth` call of its kind, with no effect on the data.
    pub fn once(call: EngineCall, nth: u64, error: EngineError) -> EngineFault {
        EngineFault { call, nth, persistent: false, error, effect: FailedCallEffect::Nothing }
    }
}

/// Decides which calls of a [`Faulty`] engine fail.
pub trait FaultSource: Send + Sync + 'static {
    /// Whether reads can fail. If false, snapshots are not wrapped and keep the inner engine's
    /// optimised scans.
    const FAILS_READS: bool;

    /// If the engine call must fail, returns the error and whether the call still takes effect.
    fn next_fault(&self, call: EngineCall) -> Option<(EngineError, FailedCallEffect)>;
}

/// Counts calls and fails those that were scheduled with [`Faulty::fail`].
#[derive(Default)]
pub struct FaultPlan(Mutex<PlanState>);

impl FaultSource for FaultPlan {
    const FAILS_READS: bool = true;

    fn next_fault(&self, call: EngineCall) -> Option<(EngineError, FailedCallEffect)> {
        self.0.lock().call(call).map(|fault| (fault.error, fault.effect))
    }
}

#[derive(Default)]
struct PlanState {
    faults: Vec<EngineFault>,
    reads: u64,
    writes: u64,
    flushes: u64,
}

impl PlanState {
    /// Counts a call and returns the fault to inject into it, if any.
    fn call(&mut self, call: EngineCall) -> Option<EngineFault> {
        *self.count(call) += 1;
        for fault in self.faults.iter_mut().filter(|fault| fault.call == call) {
            fault.nth = fault.nth.saturating_sub(1);
        }
        let due = self.faults.iter().position(|fault| fault.call == call && fault.nth == 0)?;
        match self.faults.get(due) {
            Some(fault) if fault.persistent => Some(fault.clone()),
            _ => Some(self.faults.remove(due)),
        }
    }

    fn count(&mut self, call: EngineCall) -> &mut u64 {
        match call {
            EngineCall::Read => &mut self.reads,
            EngineCall::Write => &mut self.writes,
            EngineCall::Flush => &mut self.flushes,
        }
    }
}

/// An engine or snapshot wrapper that injects scheduled faults.
pub struct Faulty<T: ?Sized, S = FaultPlan> {
    inner: Arc<T>,
    source: Arc<S>,
}

pub type FaultyEngine = Faulty<dyn Engine>;

impl<T: ?Sized> Faulty<T> {
    pub fn new(inner: Arc<T>) -> Faulty<T> {
        Faulty { inner, source: Arc::default() }
    }

    pub fn fail(&self, fault: EngineFault) {
        self.source.0.lock().faults.push(fault);
    }

    pub fn heal(&self) {
        self.source.0.lock().faults.clear();
    }

    /// Returns the number of calls of this kind so far, including failed ones.
    pub fn calls(&self, call: EngineCall) -> u64 {
        *self.source.0.lock().count(call)
    }
}

impl<T: ?Sized, S: FaultSource> Faulty<T, S> {
    pub fn with_source(inner: Arc<T>, source: S) -> Faulty<T, S> {
        Faulty { inner, source: Arc::new(source) }
    }

    fn read(&self) -> EngineResult<&T> {
        match self.source.next_fault(EngineCall::Read) {
            Some((error, _)) => Err(error),
            None => Ok(&self.inner),
        }
    }

    /// Executes a write or flush, injecting any scheduled fault.
    fn change(
        &self,
        call: EngineCall,
        wanted: Durability,
        work: impl FnOnce(&T, Durability) -> EngineResult<()>,
    ) -> EngineResult<()> {
        let Some((error, effect)) = self.source.next_fault(call) else {
            return work(&self.inner, wanted);
        };
        match effect {
            FailedCallEffect::Nothing => {}
            FailedCallEffect::Unsynced => work(&self.inner, Durability::Unsynced)?,
            FailedCallEffect::Complete => work(&self.inner, wanted)?,
        }
        Err(error)
    }
}

impl<T: Read + ?Sized, S: FaultSource> Read for Faulty<T, S> {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        self.read()?.get_with(space, key, visit)
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        self.read()?.get_many(space, keys, visit)
    }

    fn prefetcher(&self) -> Option<&dyn Prefetcher> {
        self.inner.prefetcher()
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        self.read()?.scan(space, range, direction, visit)
    }
}

impl<S: FaultSource> Engine for Faulty<dyn Engine, S> {
    fn snapshot(&self) -> Arc<dyn Read> {
        let inner = self.inner.snapshot();
        if S::FAILS_READS {
            Arc::new(Faulty { inner, source: Arc::clone(&self.source) })
        } else {
            inner
        }
    }

    fn write(&self, batch: &Batch, durability: Durability) -> EngineResult<()> {
        self.change(EngineCall::Write, durability, |inner, durability| {
            inner.write(batch, durability)
        })
    }

    fn flush(&self) -> EngineResult<()> {
        self.change(EngineCall::Flush, Durability::Synced, |inner, durability| match durability {
            Durability::Synced => inner.flush(),
            Durability::Unsynced => Ok(()),
        })
    }

    fn reset(&self, content: &Batch) -> EngineResult<bool> {
        self.inner.reset(content)
    }

    fn get_durable(&self, space: Space, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        self.read()?.get_durable(space, key)
    }

    fn approximate_bytes(&self, space: Space, range: KeyRange<'_>) -> u64 {
        self.inner.approximate_bytes(space, range)
    }

    fn compact(&self, space: Space, range: KeyRange<'_>) -> EngineResult<()> {
        self.read()?.compact(space, range)
    }

    fn verify_checksums(&self) -> EngineResult<()> {
        self.read()?.verify_checksums()
    }

    fn limit_caches(&self, bytes: usize) {
        self.inner.limit_caches(bytes);
    }

    fn compaction_backlog(&self) -> Option<CompactionBacklog> {
        self.inner.compaction_backlog()
    }

    fn stats(&self) -> EngineStats {
        self.inner.stats()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemoryEngine;

    const SPACE: Space = Space(0);

    fn no_space() -> EngineError {
        EngineError::NoSpace("planned".into())
    }

    fn engine() -> (Arc<MemoryEngine>, FaultyEngine) {
        let memory = Arc::new(MemoryEngine::new(1));
        (Arc::clone(&memory), Faulty::new(memory as Arc<dyn Engine>))
    }

    fn put(engine: &dyn Engine, value: u8) -> EngineResult<()> {
        let mut batch = Batch::new();
        batch.put(SPACE, b"key", &[value]);
        engine.write(&batch, Durability::Synced)
    }

    #[test]
    fn only_scheduled_call_fails() {
        let (_, engine) = engine();
        engine.fail(EngineFault::once(EngineCall::Write, 2, no_space()));
        put(&engine, 1).unwrap();
        engine.flush().unwrap();
        assert!(matches!(put(&engine, 2), Err(EngineError::NoSpace(_))));
        assert_eq!(engine.get(SPACE, b"key").unwrap(), Some(vec![1]));
        put(&engine, 3).unwrap();
        assert_eq!(engine.get(SPACE, b"key").unwrap(), Some(vec![3]));
        assert_eq!(engine.calls(EngineCall::Write), 3);
        assert_eq!(engine.calls(EngineCall::Flush), 1);
    }

    #[test]
    fn persistent_fault_lasts_until_healed() {
        let (_, engine) = engine();
        let once = EngineFault::once(EngineCall::Flush, 1, no_space());
        engine.fail(EngineFault { persistent: true, ..once });
        for _ in 0..3 {
            assert!(engine.flush().is_err());
        }
        engine.heal();
        engine.flush().unwrap();
    }

    #[test]
    fn failed_write_has_configured_effect() {
        let cases = [
            (FailedCallEffect::Nothing, None, None),
            (FailedCallEffect::Unsynced, Some(vec![1]), None),
            (FailedCallEffect::Complete, Some(vec![1]), Some(vec![1])),
        ];
        for (effect, visible, durable) in cases {
            let (memory, engine) = engine();
            engine.fail(EngineFault {
                effect,
                ..EngineFault::once(EngineCall::Write, 1, no_space())
            });
            assert!(put(&engine, 1).is_err());
            assert_eq!(engine.get(SPACE, b"key").unwrap(), visible, "{effect:?}");
            assert_eq!(memory.after_crash(0).get(SPACE, b"key").unwrap(), durable, "{effect:?}");
        }
    }

    #[test]
    fn snapshot_reads_share_fault_schedule() {
        let (_, engine) = engine();
        put(&engine, 1).unwrap();
        let snapshot = engine.snapshot();
        engine.fail(EngineFault::once(
            EngineCall::Read,
            2,
            EngineError::Corruption("planned".into()),
        ));
        assert!(engine.get(SPACE, b"key").is_ok());
        assert!(matches!(snapshot.get(SPACE, b"key"), Err(EngineError::Corruption(_))));
        assert!(snapshot.get(SPACE, b"key").is_ok());
    }
}

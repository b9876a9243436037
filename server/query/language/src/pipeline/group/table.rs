//! The in-memory hash table of `$group`, keyed by encoded `_id`.
//!
//! With many groups, cache misses dominate, so short keys are stored inline and all accumulator
//! states are contiguous.
//!
//! At the memory limit the table stops creating groups: documents of new groups are spilled, while
//! existing groups continue to accumulate. If those keep growing, they are all spilled too.

use super::key_cache::{CompoundKeyBuffer, GroupKeyCache, StoredKey};
use super::records::argument;
use super::spill::GroupSpill;
use super::state::{AccumulatorSlot, AccumulatorState, Growth, heap_bytes};
use super::{GroupKey, GroupSpec};
use crate::context::workspace::{DiskUse, Workspace};
use crate::document::row::PipelineRow;
use crate::expression::value_key::append_evaluated_key;
use crate::expression::{Env, Evaluated, Variables};
use crate::limits::interruption::checkpoint;
use crate::pipeline::memory::{MemoryLimitHit, STAGE_BYTES_MAX, StageMemory};
use crate::spill::{PartitionWriter, SpilledPartitions};
use hashbrown::HashMap;
use quire_bson::{Bson, RawDoc};
use quire_errors::{CommandError, Result};
use quire_memory::SpillingStage;
use smallvec::SmallVec;

/// The in-memory groups, in order of first appearance.
pub(super) struct GroupTable {
    by_key: HashMap<Key, usize>,
    recent: GroupKeyCache,
    key: Vec<u8>,
    ids: Vec<Bson>,
    /// The accumulator states of all groups, stored group by group.
    states: Vec<AccumulatorSlot>,
    memory: StageMemory,
    /// Spill files for documents of new groups, once the memory limit is reached.
    spill: Option<GroupSpill>,
    spills: u64,
    may_spill: bool,
}

/// The group to which a document belongs.
pub(super) enum Located<'d> {
    Existing(usize),
    /// A group that is not in the table, with its `_id`.
    New(Evaluated<'d>),
}

/// An encoded group key. Numbers, dates, ObjectIds and short strings fit inline.
type Key = SmallVec<u8, 24>;

/// Estimated memory overhead per group, excluding its key and states.
const GROUP_BYTES: usize = 256;

impl GroupTable {
    pub(super) fn new(workspace: &Workspace) -> GroupTable {
        GroupTable {
            by_key: HashMap::new(),
            recent: GroupKeyCache::default(),
            key: Vec::new(),
            ids: Vec::new(),
            states: Vec::new(),
            memory: StageMemory::new(workspace),
            spill: None,
            spills: 0,
            may_spill: true,
        }
    }

    /// Creates a table that fails at the memory limit instead of spilling.
    pub(super) fn in_memory(workspace: &Workspace) -> GroupTable {
        GroupTable { may_spill: false, ..GroupTable::new(workspace) }
    }

    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.memory.used()
    }

    pub(super) fn add(&mut self, spec: &GroupSpec, env: Env<'_>) -> Result<()> {
        let located = self.locate(spec, env)?;
        self.add_located(spec, env, located)
    }

    /// Finds the group of a document.
    #[inline]
    pub(super) fn locate<'d>(&mut self, spec: &'d GroupSpec, env: Env<'d>) -> Result<Located<'d>> {
        if self.ids.len() == 1 && spec.id.is_constant() {
            return Ok(Located::Existing(0));
        }
        let field = spec.id.field_in(env);
        let mut buffer = CompoundKeyBuffer::new();
        let stored = match (field, &spec.id) {
            (Some(field), _) => Some(StoredKey::of(field)),
            (None, GroupKey::Value(id)) => id
                .fields_in(env)
                .and_then(|fields| StoredKey::of_all(fields, self.ids.len(), &mut buffer)),
            (None, _) => None,
        };
        if let Some(at) = stored.and_then(|stored| self.recent.find(stored, self.ids.len())) {
            return Ok(Located::Existing(at));
        }
        let id = match field {
            Some(field) => Evaluated::of_stored(field.value())?,
            None => spec.id.look_up(env)?,
        };
        self.key.clear();
        append_evaluated_key(&mut self.key, &id, &spec.order);
        let Some(at) = self.by_key.get(self.key.as_slice()).copied() else {
            return Ok(Located::New(id));
        };
        if let Some(stored) = stored {
            self.recent.insert(stored, at, self.ids.len());
        }
        Ok(Located::Existing(at))
    }

    /// Returns the encoded key of the new group that `locate` has just reported.
    pub(super) fn located_key(&self) -> &[u8] {
        &self.key
    }

    /// Adds the document that `locate` has just received.
    #[inline]
    pub(super) fn add_located(
        &mut self,
        spec: &GroupSpec,
        env: Env<'_>,
        located: Located<'_>,
    ) -> Result<()> {
        match located {
            Located::Existing(at) => self.add_to(spec, env, at),
            Located::New(id) => {
                self.add_new(spec, env.variables, env.root, id, spec.arguments(env))
            }
        }
    }

    /// Hot path: adds a document to an existing group, passing each argument directly to its
    /// accumulator.
    fn add_to(&mut self, spec: &GroupSpec, env: Env<'_>, at: usize) -> Result<()> {
        let mut held = 0_usize;
        let first = at.saturating_mul(spec.fields.len());
        let states = self.states.get_mut(first..).unwrap_or_default();
        for (state, (_, field)) in states.iter_mut().zip(&spec.fields) {
            if state.try_add_inline(&field.argument, env) {
                continue;
            }
            let Growth(bytes) = state.add(env.root, field.argument.look_up(env)?)?;
            held = held.saturating_add(bytes);
            if held > STAGE_BYTES_MAX {
                return Err(self.memory_error(spec, MemoryLimitHit::Stage));
            }
        }
        if held == 0 { Ok(()) } else { self.charge(spec, held) }
    }

    /// Adds the first document of the group whose key is in `self.key`.
    fn add_new<'a>(
        &mut self,
        spec: &GroupSpec,
        variables: &Variables,
        doc: RawDoc<'_>,
        id: Evaluated<'_>,
        arguments: impl Iterator<Item = Result<Evaluated<'a>>>,
    ) -> Result<()> {
        if let Some(spill) = &mut self.spill {
            return spill.put_document(&self.key, doc, &id, arguments);
        }
        let held = self.create_group(spec, variables, spec.id.output(id))?;
        self.accumulate(spec, doc, self.ids.len().saturating_sub(1), held, arguments)
    }

    /// Feeds the arguments to the accumulators of group `at`. `held` is extra memory to charge
    /// along with their growth.
    fn accumulate<'a>(
        &mut self,
        spec: &GroupSpec,
        doc: RawDoc<'_>,
        at: usize,
        mut held: usize,
        arguments: impl Iterator<Item = Result<Evaluated<'a>>>,
    ) -> Result<()> {
        let states = self.states.iter_mut().skip(at.saturating_mul(spec.fields.len()));
        for (argument, state) in arguments.zip(states) {
            let Growth(bytes) = state.add(doc, argument?)?;
            held = held.saturating_add(bytes);
            // Check the memory limit after each accumulator: a single group must fit in memory, and
            // one document can grow any number of its accumulators.
            if held > STAGE_BYTES_MAX {
                return Err(self.memory_error(spec, MemoryLimitHit::Stage));
            }
        }
        if held == 0 { Ok(()) } else { self.charge(spec, held) }
    }

    /// Creates the group whose key is in `self.key`. Returns its memory size.
    fn create_group(&mut self, spec: &GroupSpec, variables: &Variables, id: Bson) -> Result<usize> {
        let first = self.states.len();
        let started = spec.fields.iter().map(|(_, field)| field.start(&id, variables, &spec.order));
        for state in started {
            self.states.push(state?);
        }
        let states = self.states.iter().skip(first).map(AccumulatorSlot::bytes);
        // Count the decoded `_id` too: an array or document takes many times the memory of its
        // encoded key.
        let id_bytes = heap_bytes(Some(&id)).max(self.key.len());
        let bytes = states.fold(GROUP_BYTES + self.key.len() + id_bytes, usize::saturating_add);
        self.by_key.insert(Key::from(self.key.as_slice()), self.ids.len());
        self.ids.push(id);
        Ok(bytes)
    }

    /// Adds an input record. Its group key is computed unless the caller has it.
    pub(super) fn add_input(
        &mut self,
        spec: &GroupSpec,
        variables: &Variables,
        key: Option<&[u8]>,
        record: PipelineRow<'_>,
    ) -> Result<()> {
        let mut values = record.doc.iter();
        let id = values.next().ok_or_else(corrupt_record_error)?;
        let arguments = values.map(|value| Ok(argument(value)));
        self.key.clear();
        match key {
            Some(key) => self.key.extend_from_slice(key),
            None => append_evaluated_key(&mut self.key, &argument(id), &spec.order),
        }
        match self.by_key.get(self.key.as_slice()).copied() {
            Some(at) => self.accumulate(spec, record.meta, at, 0, arguments),
            None => self.add_new(spec, variables, record.meta, argument(id), arguments),
        }
    }

    /// Merges a state record into the group with this key.
    pub(super) fn add_states(
        &mut self,
        spec: &GroupSpec,
        variables: &Variables,
        key: &[u8],
        record: PipelineRow<'_>,
    ) -> Result<()> {
        let mut values = record.doc.iter();
        let id = values.next().ok_or_else(corrupt_record_error)?;
        let (at, mut held) = match (self.by_key.get(key).copied(), &mut self.spill) {
            (Some(at), _) => (at, 0),
            (None, Some(spill)) => return spill.put_group_record(key, record),
            (None, None) => {
                self.key.clear();
                self.key.extend_from_slice(key);
                (self.ids.len(), self.create_group(spec, variables, id.value().to_bson())?)
            }
        };
        let states = self.states.iter_mut().skip(at.saturating_mul(spec.fields.len()));
        for (saved, state) in values.zip(states) {
            let Growth(bytes) =
                state.load(saved.value().to_bson()).ok_or_else(corrupt_record_error)?;
            held = held.saturating_add(bytes);
        }
        if held == 0 { Ok(()) } else { self.charge(spec, held) }
    }

    fn charge(&mut self, spec: &GroupSpec, bytes: usize) -> Result<()> {
        let taken = match self.can_spill() {
            true => self.memory.take_spillable(bytes),
            false => self.memory.take(bytes),
        };
        taken.or_else(|full| self.spill_or_fail(spec, full))
    }

    /// Spilling does not help if there is only one group, because a single group must fit in memory.
    fn can_spill(&self) -> bool {
        self.may_spill && self.ids.len() > 1
    }

    #[cold]
    fn spill_or_fail(&mut self, spec: &GroupSpec, full: MemoryLimitHit) -> Result<()> {
        let is_worth_spilling = full == MemoryLimitHit::Stage || self.memory.is_worth_spilling();
        let store = match &spec.workspace.disk {
            DiskUse::Allowed(store) if self.can_spill() && is_worth_spilling => store,
            _ => return Err(self.memory_error(spec, full)),
        };
        let Some(mut spill) = self.spill.take() else {
            self.spill = Some(GroupSpill::new(store.as_ref(), spec, self.spills)?);
            self.spills = self.spills.saturating_add(1);
            self.memory.set_used(self.memory.used().saturating_add(PartitionWriter::BYTES));
            return Ok(());
        };
        let drained = self.drain(spec, |key, id, states| spill.put_group(key, id, states));
        self.spill = Some(spill);
        self.memory.set_used(PartitionWriter::BYTES);
        drained
    }

    /// Removes all groups, and visits their keys, `_id`s and states in order of first appearance.
    pub(super) fn drain(
        &mut self,
        spec: &GroupSpec,
        mut visit: impl FnMut(&[u8], &Bson, &mut dyn Iterator<Item = AccumulatorSlot>) -> Result<()>,
    ) -> Result<()> {
        self.recent.clear();
        let mut keys: Vec<_> = std::mem::take(&mut self.by_key).into_iter().collect();
        keys.sort_unstable_by_key(|(_, at)| *at);
        let mut states = std::mem::take(&mut self.states).into_iter();
        for ((key, _), id) in keys.into_iter().zip(std::mem::take(&mut self.ids)) {
            checkpoint()?;
            visit(&key, &id, &mut states.by_ref().take(spec.fields.len()))?;
        }
        Ok(())
    }

    fn memory_error(&self, spec: &GroupSpec, full: MemoryLimitHit) -> CommandError {
        self.memory.limit_error(full, "$group", &spec.workspace.disk, || {
            "Exceeded memory limit for $group, but didn't allow external sort. Pass \
             allowDiskUse:true to opt in."
                .to_owned()
        })
    }

    /// Removes and returns the `_id`s and states of all groups at the end of input.
    pub(super) fn take_groups(&mut self) -> (Vec<Bson>, Vec<AccumulatorSlot>) {
        self.by_key = HashMap::new();
        self.recent.clear();
        (std::mem::take(&mut self.ids), std::mem::take(&mut self.states))
    }

    pub(super) fn take_spilled(&mut self) -> Result<Option<SpilledPartitions>> {
        let Some(spill) = self.spill.take() else { return Ok(None) };
        let spilled = spill.finish()?;
        self.memory.note_spill(SpillingStage::Group, spilled.records, spilled.bytes);
        Ok(Some(spilled))
    }

    /// Releases the memory reserved for the groups that `take_groups` returned.
    pub(super) fn release_memory(&mut self) {
        self.memory.set_used(0);
    }

    /// Releases unused memory reservations and returns the bytes still held.
    pub(super) fn on_idle(&mut self) -> usize {
        let held = self.memory.used();
        self.memory.set_used(held);
        held
    }
}

fn corrupt_record_error() -> CommandError {
    CommandError::internal("corrupt accumulator state in a $group record")
}

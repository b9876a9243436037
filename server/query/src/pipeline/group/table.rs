//! The groups that are in memory, by the keys of their `_id`s.
//!
//! Where there are many groups, a document costs what the processor has to fetch for it: short keys
//! stand in the table itself, and the states of all groups lie side by side.
//!
//! When they are too much, no more groups are made: documents of others go to files, and those that are here go
//! on as before. If that was not enough, because what they hold grows, all of them go to files.

use super::GroupSpec;
use super::recent::RecentGroups;
use super::spilled::{self, GroupSpill};
use super::state::bytes_beside;
use super::state::{AccumulatorState, Growth, Kept};
use crate::context::workspace::{DiskUse, Workspace};
use crate::document::row::PipelineRow;
use crate::expression::value_key::append_evaluated_key;
use crate::expression::{Env, Evaluated, Variables};
use crate::limits::interruption::checkpoint;
use crate::pipeline::memory::{Full, STAGE_BYTES_MAX, StageMemory};
use crate::spill::{PartitionWriter, SpilledPartitions};
use hashbrown::HashMap;
use quire_bson::{Bson, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_memory::SpillingStage;
use smallvec::SmallVec;

/// The groups so far, in the order of their first documents.
pub(super) struct GroupTable {
    by_key: HashMap<Key, usize>,
    recent: RecentGroups,
    /// The key of the document at hand.
    key: Vec<u8>,
    ids: Vec<Bson>,
    /// As many for each group as there are fields.
    states: Vec<Kept>,
    memory: StageMemory,
    /// Where all goes that belongs to none of them, once they were too much.
    spill: Option<GroupSpill>,
    /// How many files there were for that.
    spills: u64,
}

/// Of numbers, dates, object ids and short texts none is longer.
type Key = SmallVec<[u8; 24]>;

/// What a group takes in memory beside its key and its states.
const GROUP_BYTES: usize = 256;

/// Groups that take less are not worth a file. Whoever cannot have as much is refused.
const SPILLED_BYTES_MIN: usize = 1 << 20;

impl GroupTable {
    pub(super) fn new(workspace: &Workspace) -> GroupTable {
        GroupTable {
            by_key: HashMap::new(),
            recent: RecentGroups::default(),
            key: Vec::new(),
            ids: Vec::new(),
            states: Vec::new(),
            memory: StageMemory::new(workspace),
            spill: None,
            spills: 0,
        }
    }

    /// Takes in a document.
    pub(super) fn add(&mut self, spec: &GroupSpec, env: Env<'_>) -> Result<()> {
        if self.ids.len() == 1 && spec.id.is_constant() {
            return self.add_to(spec, env, 0);
        }
        let field = spec.id.field_in(env);
        if let Some(at) = field.and_then(|field| self.recent.find(field, self.ids.len())) {
            return self.add_to(spec, env, at);
        }
        let id = match field {
            Some(field) => Evaluated::Stored(field.value()),
            None => spec.id.look_up(env)?,
        };
        self.key.clear();
        append_evaluated_key(&mut self.key, &id, &spec.order);
        let Some(at) = self.by_key.get(self.key.as_slice()).copied() else {
            let arguments = spec.fields.iter().map(|(_, field)| field.argument.look_up(env));
            return self.add_new(spec, env.variables, env.root, id, arguments);
        };
        if let Some(field) = field {
            self.recent.note(field, at, self.ids.len());
        }
        self.add_to(spec, env, at)
    }

    /// Takes in a document of a group that is there. Most come by here: each value goes from the document to its
    /// state at once.
    fn add_to(&mut self, spec: &GroupSpec, env: Env<'_>, at: usize) -> Result<()> {
        let mut held = 0_usize;
        let first = at.saturating_mul(spec.fields.len());
        let states = self.states.get_mut(first..).unwrap_or_default();
        for (state, (_, field)) in states.iter_mut().zip(&spec.fields) {
            if state.add_at_hand(&field.argument, env) {
                continue;
            }
            let Growth(bytes) = state.add(env.root, field.argument.look_up(env)?)?;
            held = held.saturating_add(bytes);
            if held > STAGE_BYTES_MAX {
                return Err(self.refusal(spec, Full::Stage));
            }
        }
        if held == 0 { Ok(()) } else { self.hold(spec, held) }
    }

    /// Takes in the first document of a group, whose key is at hand.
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
        let held = self.make(spec, variables, spec.id.shown(id))?;
        self.gather(spec, doc, self.ids.len().saturating_sub(1), held, arguments)
    }

    /// Gives the states of a group what there is of another document. So much it takes in memory besides.
    fn gather<'a>(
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
            // One group must fit into memory, and one document can feed any number of accumulators.
            if held > STAGE_BYTES_MAX {
                return Err(self.refusal(spec, Full::Stage));
            }
        }
        if held == 0 { Ok(()) } else { self.hold(spec, held) }
    }

    /// Makes the group of the key at hand. Gives what it takes in memory.
    fn make(&mut self, spec: &GroupSpec, variables: &Variables, id: Bson) -> Result<usize> {
        let first = self.states.len();
        let started = spec.fields.iter().map(|(_, field)| field.start(&id, variables, &spec.order));
        for state in started {
            self.states.push(state?);
        }
        let states = self.states.iter().skip(first).map(Kept::bytes);
        // A decoded array or document is many times larger than its key.
        let id_bytes = bytes_beside(Some(&id)).max(self.key.len());
        let bytes = states.fold(GROUP_BYTES + self.key.len() + id_bytes, usize::saturating_add);
        self.by_key.insert(Key::from_slice(&self.key), self.ids.len());
        self.ids.push(id);
        Ok(bytes)
    }

    /// Takes in what another table put into a file.
    pub(super) fn add_spilled(
        &mut self,
        spec: &GroupSpec,
        variables: &Variables,
        key: &[u8],
        row: PipelineRow<'_>,
    ) -> Result<()> {
        let mut values = row.doc.iter();
        let id = values.next().map_or(RawValue::Null, |id| id.value());
        if key.is_empty() {
            let arguments = values.map(|value| Ok(spilled::argument(value)));
            let id = Evaluated::Stored(id);
            self.key.clear();
            append_evaluated_key(&mut self.key, &id, &spec.order);
            return match self.by_key.get(self.key.as_slice()).copied() {
                Some(at) => self.gather(spec, row.meta, at, 0, arguments),
                None => self.add_new(spec, variables, row.meta, id, arguments),
            };
        }
        if let Some(spill) = &mut self.spill {
            return spill.pass_on(key, row);
        }
        self.key.clear();
        self.key.extend_from_slice(key);
        let first = self.states.len();
        let mut held = self.make(spec, variables, id.to_bson())?;
        for (state, saved) in self.states.iter_mut().skip(first).zip(values) {
            let Growth(bytes) = state.load(saved.value().to_bson()).ok_or_else(not_saved)?;
            held = held.saturating_add(bytes);
        }
        self.hold(spec, held)
    }

    fn hold(&mut self, spec: &GroupSpec, bytes: usize) -> Result<()> {
        self.memory.take(bytes).or_else(|full| self.make_room(spec, full))
    }

    #[cold]
    fn make_room(&mut self, spec: &GroupSpec, full: Full) -> Result<()> {
        let is_worth_a_file = full == Full::Stage || self.memory.used() >= SPILLED_BYTES_MIN;
        let store = match &spec.workspace.disk {
            // One group alone is needed as a whole.
            DiskUse::Allowed(store) if is_worth_a_file && self.ids.len() > 1 => store,
            _ => return Err(self.refusal(spec, full)),
        };
        let Some(spill) = &mut self.spill else {
            self.spill = Some(GroupSpill::new(store.as_ref(), spec, self.spills)?);
            self.spills = self.spills.saturating_add(1);
            self.memory.settle(self.memory.used().saturating_add(PartitionWriter::BYTES));
            return Ok(());
        };
        self.recent.forget();
        let mut keys: Vec<_> = std::mem::take(&mut self.by_key).into_iter().collect();
        keys.sort_unstable_by_key(|(_, at)| *at);
        let mut states = std::mem::take(&mut self.states).into_iter();
        for ((key, _), id) in keys.into_iter().zip(std::mem::take(&mut self.ids)) {
            checkpoint()?;
            spill.put_group(&key, &id, states.by_ref().take(spec.fields.len()))?;
        }
        self.memory.settle(PartitionWriter::BYTES);
        Ok(())
    }

    fn refusal(&self, spec: &GroupSpec, full: Full) -> CommandError {
        self.memory.refusal(full, "$group", &spec.workspace.disk, || {
            "Exceeded memory limit for $group, but didn't allow external sort. Pass \
             allowDiskUse:true to opt in."
                .to_owned()
        })
    }

    /// No more come: gives the `_id`s and the states of all groups.
    pub(super) fn take_groups(&mut self) -> (Vec<Bson>, Vec<Kept>) {
        self.by_key = HashMap::new();
        self.recent.forget();
        (std::mem::take(&mut self.ids), std::mem::take(&mut self.states))
    }

    /// What did not fit into memory.
    pub(super) fn take_spilled(&mut self) -> Result<Option<SpilledPartitions>> {
        let Some(spill) = self.spill.take() else { return Ok(None) };
        let spilled = spill.finish()?;
        self.memory.note_spill(SpillingStage::Group, spilled.records, spilled.bytes);
        Ok(Some(spilled))
    }

    /// The groups that it gave are gone.
    pub(super) fn forget(&mut self) {
        self.memory.settle(0);
    }

    /// What it holds. It takes nothing ahead for a while.
    pub(super) fn rest(&mut self) -> usize {
        let held = self.memory.used();
        self.memory.settle(held);
        held
    }
}

fn not_saved() -> CommandError {
    CommandError::internal("a temporary file of a query has other values than were put into it")
}

//! `$group`, and `$sortByCount` and `$bucket`, which are one with a `$sort` behind it.
//!
//! Groups are told apart by the key bytes of their `_id`, so that 1 and 1.0 are one group, which
//! shows the value seen first. They come out in the order of their first documents.
//!
//! Those that do not fit into memory come last, one part of them after the other:
//!
//! ```text
//! documents ─► groups in memory ─────────────────────────────────► given first
//!                     └─ of groups that have no place there ─► 32 partitions in a file, each again from the left
//! ```
//!
//! One group alone has to fit into memory, for what it gathers comes out as one document. MongoDB refuses an
//! accumulator that holds more than 100 MiB too, with or without a disk, and so with the same code.
//!
//! MongoDB 8.2 shows the smallest and the largest key that an accumulator gives as `{"": …}`, which
//! nobody stored. Here they come out as they went in.

mod accumulators;
mod bucket;
mod bucket_auto;
mod elements;
mod integer_sum;
mod parse;
mod percentile;
mod picked;
mod ranges;
mod ranked;
mod recent;
mod reduced;
mod scripted;
mod set;
mod spilled;
mod state;
mod table;

pub(super) use accumulators::{AccumulatorOptions, accumulator_options};
pub(super) use bucket::parse_bucket;
pub(super) use bucket_auto::parse_bucket_auto;
pub(super) use parse::{parse, parse_sort_by_count};
pub(super) use ranked::End;

use super::flow::{EVERYTHING, Output, Stage, StageStep};
use super::foreign::ForeignCollections;
use super::joined_row::JoinedRow;
use super::stage::{Definition, RenamedField, Rows};
use crate::context::workspace::Workspace;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::{Env, Evaluated, Expression, Variables};
use crate::spill::SpilledPartitions;
use accumulators::Accumulation;
pub use accumulators::accumulator_names;
use quire_bson::{Bson, DocBuilder, Document, RawElement, ScratchBuffer};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use ranges::ValueRanges;
use state::{AccumulatorState, Kept};
use std::sync::Arc;
use table::GroupTable;

/// A parsed `$group`.
#[derive(Debug)]
pub(super) struct GroupSpec {
    id: Id,
    order: ValueOrder,
    fields: Vec<(String, Accumulation)>,
    workspace: Workspace,
}

/// What documents are gathered by.
#[derive(Debug)]
enum Id {
    Value(Expression),
    /// An object of this one field. Documents are told apart by the field's value, so that a missing
    /// one is null, as it is in the object that shows the group.
    Field(String, Expression),
    /// Where the range begins in which a value lies.
    Range(ValueRanges),
}

impl Id {
    fn look_up<'d>(&'d self, env: Env<'d>) -> Result<Evaluated<'d>> {
        match self {
            Id::Value(expression) | Id::Field(_, expression) => expression.look_up(env),
            Id::Range(ranges) => ranges.look_up(env),
        }
    }

    /// Whether all documents are one group.
    fn is_constant(&self) -> bool {
        match self {
            Id::Value(expression) | Id::Field(_, expression) => expression.as_constant().is_some(),
            Id::Range(_) => false,
        }
    }

    /// The field whose value it is, where it is one that stands in the document.
    fn field_in<'d>(&self, env: Env<'d>) -> Option<RawElement<'d>> {
        match self {
            Id::Value(expression) | Id::Field(_, expression) => expression.field_in(env),
            Id::Range(_) => None,
        }
    }

    fn reads(&self) -> FieldSet {
        match self {
            Id::Value(expression) | Id::Field(_, expression) => expression.reads().clone(),
            Id::Range(ranges) => ranges.by.reads().clone(),
        }
    }

    fn reads_below(&self, field: &str) -> FieldSet {
        match self {
            Id::Value(expression) | Id::Field(_, expression) => expression.reads_below(field),
            Id::Range(ranges) => ranges.by.reads_below(field),
        }
    }

    /// Where the fields come out that it is made of.
    fn renames(&self) -> Vec<RenamedField> {
        let within = |name: &str| format!("_id.{name}");
        let renamed: Vec<(String, String)> = match self {
            Id::Value(expression) => {
                let whole = expression.as_field_path().map(|path| (path, "_id".to_owned()));
                let fields = expression.field_paths().map(|(name, path)| (path, within(name)));
                whole.into_iter().chain(fields).collect()
            }
            Id::Field(name, field) => {
                field.as_field_path().map(|path| (path, within(name))).into_iter().collect()
            }
            Id::Range(_) => Vec::new(),
        };
        renamed.into_iter().filter_map(|(from, to)| RenamedField::of(from, &to)).collect()
    }

    /// The `_id` of a group whose first document has this value.
    fn shown(&self, value: Evaluated<'_>) -> Bson {
        let value = value.into_value().unwrap_or(Bson::Null);
        match self {
            Id::Value(_) | Id::Range(_) => value,
            Id::Field(name, _) => Bson::Document(Document::from_iter([(name.clone(), value)])),
        }
    }
}

#[derive(Debug)]
struct Group {
    spec: Arc<GroupSpec>,
}

impl Definition for Group {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        let has_ranking = self.spec.fields.iter().any(|(_, field)| field.ranking().is_some());
        Box::new(Running {
            spec: Arc::clone(&self.spec),
            needs_whole: has_ranking || matches!(self.reads(), FieldSet::AllBut(_)),
            variables: variables.clone(),
            groups: GroupTable::new(&self.spec.workspace),
            giving: None,
            spilled: Vec::new(),
            shown: ScratchBuffer::default(),
        })
    }

    fn rows(&self) -> Rows {
        Rows::OfSeveral
    }

    fn reads(&self) -> FieldSet {
        let mut reads = self.spec.id.reads();
        self.spec.fields.iter().for_each(|(_, field)| field.add_reads(&mut reads));
        reads
    }

    fn reads_below(&self, field: &str) -> FieldSet {
        let mut reads = self.spec.id.reads_below(field);
        for (_, gathered) in &self.spec.fields {
            gathered.add_reads_below(field, &mut reads);
        }
        reads
    }

    fn renames(&self) -> Vec<RenamedField> {
        self.spec.id.renames()
    }

    fn only_looks_up(&self) -> bool {
        true
    }
}

struct Running {
    spec: Arc<GroupSpec>,
    /// Documents are looked at as they are, and not only by expressions that look values up.
    needs_whole: bool,
    variables: Variables,
    groups: GroupTable,
    /// The groups in memory, once they are complete.
    giving: Option<(std::vec::IntoIter<Bson>, std::vec::IntoIter<Kept>)>,
    /// What did not fit into memory; the last file is part of a partition of the one before.
    spilled: Vec<SpilledPartitions>,
    shown: ScratchBuffer,
}

impl Stage for Running {
    fn take<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        self.groups
            .add(&self.spec, Env::new(row, &self.variables))
            .map(|()| StageStep::NoRow(Flow::More))
            .map_err(renumbered)
    }

    fn take_joined<'a>(&'a mut self, joined: JoinedRow<'a>) -> Result<StageStep<'a>> {
        let Some(beside) = joined.beside().filter(|_| !self.needs_whole) else {
            return self.take(joined.made());
        };
        let env = Env::new(joined.row, &self.variables).with_beside(&beside);
        self.groups.add(&self.spec, env).map(|()| StageStep::NoRow(Flow::More)).map_err(renumbered)
    }

    fn finish(&mut self, output: &mut dyn Output, _: &mut dyn ForeignCollections) -> Result<Flow> {
        loop {
            let flow = self.give(output)?;
            if flow != Flow::More || !self.read_spilled().map_err(renumbered)? {
                return Ok(flow);
            }
        }
    }

    fn rest(&mut self) -> usize {
        self.groups.rest()
    }

    fn needs(&self, _: u64) -> u64 {
        EVERYTHING
    }
}

impl Running {
    /// Gives the groups that are in memory.
    fn give(&mut self, output: &mut dyn Output) -> Result<Flow> {
        let (ids, states) = self.giving.get_or_insert_with(|| {
            let (ids, states) = self.groups.take_groups();
            (ids.into_iter(), states.into_iter())
        });
        for id in ids {
            let shown = self.shown.try_make(|shown| self.spec.show(&id, states, shown))?;
            let flow = output.take(shown.into())?;
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        self.groups.forget();
        Ok(Flow::More)
    }

    /// Gathers the next part of the groups that did not fit into memory; false when there are no more.
    fn read_spilled(&mut self) -> Result<bool> {
        self.spilled.extend(self.groups.take_spilled()?);
        let Running { spec, variables, groups, spilled, giving, .. } = self;
        while let Some(file) = spilled.last_mut() {
            let mut add =
                |key: &[u8], row: PipelineRow<'_>| groups.add_spilled(spec, variables, key, row);
            if file.read_next(&mut add)? {
                *giving = None;
                return Ok(true);
            }
            spilled.pop();
        }
        Ok(false)
    }
}

/// MongoDB computes groups in another engine than the other stages, where the same refusals have other
/// numbers.
fn renumbered(error: CommandError) -> CommandError {
    let number = match error.code().number() {
        2 if error.message() == "can't $divide by zero" => 4_848_401,
        16610 => 4_848_403,
        40066 => 7_158_303,
        40400 => 5_911_200,
        _ => return error,
    };
    CommandError::location(number, error.message())
}

impl GroupSpec {
    /// Shows a group, whose states come next.
    fn show(
        &self,
        id: &Bson,
        states: &mut impl Iterator<Item = Kept>,
        out: &mut DocBuilder,
    ) -> Result<()> {
        out.append_bson("_id", id);
        show_fields(&self.fields, states, out)
    }
}

/// Shows what was gathered in the states that come next.
fn show_fields(
    fields: &[(String, Accumulation)],
    states: &mut impl Iterator<Item = Kept>,
    out: &mut DocBuilder,
) -> Result<()> {
    for ((name, _), mut state) in fields.iter().zip(states) {
        // Every group has every field: what is missing shows as null.
        out.append_bson(name, &state.finish()?.unwrap_or(Bson::Null));
    }
    Ok(())
}

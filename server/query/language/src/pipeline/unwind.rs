//! The `$unwind` stage, which outputs one document per array element.

use super::flow::{Stage, StageStep};
use super::nested_field::{find, set};
use super::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use crate::Constants;
use crate::document::field_path;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, OwnedPipelineRow, PipelineRow};
use crate::expression::Variables;
use quire_bson::{Elements, RawDoc, RawValue, ScratchBuffer};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(super) struct Unwind {
    pub(super) path: Vec<String>,
    pub(super) index: Option<Vec<String>>,
    pub(super) preserve: bool,
}

impl StageDefinition for Unwind {
    fn start(&self, _: &Variables) -> Box<dyn Stage> {
        Box::new(Running {
            unwind: self.clone(),
            scratch: ScratchBuffer::default(),
            with_index: ScratchBuffer::default(),
            row: OwnedPipelineRow::default(),
            next: None,
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::OneToMany
    }

    fn writes(&self) -> FieldSet {
        let index = self.index.as_ref().and_then(|path| path.first());
        FieldSet::of(self.path.first().into_iter().chain(index).map(String::as_str))
    }

    fn reads(&self) -> FieldSet {
        self.writes()
    }
}

struct Running {
    unwind: Unwind,
    scratch: ScratchBuffer,
    with_index: ScratchBuffer,
    /// A copy of the input document, kept while elements of its array remain to be output.
    row: OwnedPipelineRow,
    next: Option<ArrayPosition>,
}

/// The position of an element in the array that is being unwound.
#[derive(Clone, Copy)]
struct ArrayPosition {
    index: usize,
    bytes_left: usize,
}

impl Stage for Running {
    fn fork(&self) -> Option<Box<dyn Stage>> {
        Some(self.unwind.start(&Variables::default()))
    }

    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        self.next = None;
        let Running { unwind, scratch, with_index, .. } = self;
        match find(row.doc, &unwind.path) {
            Some(RawValue::Array(array)) if array.is_empty() => {
                if !unwind.preserve {
                    return Ok(StageStep::NoRow(Flow::More));
                }
                let without = row.with(set(scratch, row.doc, &unwind.path, None));
                Ok(StageStep::Row(unwind.indexed(with_index, without, None)))
            }
            Some(RawValue::Array(array)) => {
                let step =
                    unwind.element(row, array.iter(), 0, &mut self.next, scratch, with_index);
                if self.next.is_some() {
                    self.row.replace(row);
                }
                Ok(step)
            }
            None | Some(RawValue::Null | RawValue::Undefined) if !unwind.preserve => {
                Ok(StageStep::NoRow(Flow::More))
            }
            // A non-array value is treated as a single-element array.
            _ => Ok(StageStep::Row(unwind.indexed(with_index, row, None))),
        }
    }

    fn resume(&mut self) -> Result<StageStep<'_>> {
        let Running { unwind, scratch, with_index, row, next } = self;
        let Some(at) = next.take() else { return Ok(StageStep::NoRow(Flow::More)) };
        let row = row.as_row();
        let array = find(row.doc, &unwind.path).and_then(RawValue::as_array);
        let array = array.ok_or_else(|| {
            CommandError::internal(
                "$unwind cannot resume: the field being unwound is missing or is not an array",
            )
        })?;
        let elements = array.iter().resumed_at(at.bytes_left);
        Ok(unwind.element(row, elements, at.index, next, scratch, with_index))
    }

    fn on_idle(&mut self) -> usize {
        if self.next.is_none() {
            self.row = OwnedPipelineRow::default();
        }
        0
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted.min(1)
    }
}

impl Unwind {
    /// Emits the row for the next array element, and saves the position to resume from.
    fn element<'a>(
        &self,
        row: PipelineRow<'a>,
        mut elements: Elements<'_>,
        index: usize,
        next: &mut Option<ArrayPosition>,
        scratch: &'a mut ScratchBuffer,
        with_index: &'a mut ScratchBuffer,
    ) -> StageStep<'a> {
        let Some(element) = elements.next() else { return StageStep::NoRow(Flow::More) };
        let value = (element.tag(), element.value_bytes());
        let single = row.with(set(scratch, row.doc, &self.path, Some(value)));
        let single = self.indexed(with_index, single, Some(index));
        let bytes_left = elements.bytes_left();
        *next = (bytes_left > 0).then_some(ArrayPosition { index: index + 1, bytes_left });
        if next.is_some() { StageStep::RowThenResume(single) } else { StageStep::Row(single) }
    }

    /// Adds the position of the element to a row, if `includeArrayIndex` asks for it.
    pub(super) fn indexed<'a>(
        &self,
        with_index: &'a mut ScratchBuffer,
        row: PipelineRow<'a>,
        index: Option<usize>,
    ) -> PipelineRow<'a> {
        let Some(path) = &self.index else { return row };
        let index = index.map(|index| i64::try_from(index).unwrap_or(i64::MAX).to_le_bytes());
        let value = index.as_ref().map_or((0x0A, &[][..]), |index| (0x12, &index[..]));
        row.with(set(with_index, row.doc, path, Some(value)))
    }
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    _: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    Ok(vec![StageSpec::new(name, spec, StageKind::other(Unwind::read(spec)?))])
}

impl Unwind {
    pub(super) fn read(spec: RawValue<'_>) -> Result<Unwind> {
        match spec {
            RawValue::String(path) => {
                Ok(Unwind { path: read_path(path)?, index: None, preserve: false })
            }
            RawValue::Document(options) => read_options(options),
            other => Err(CommandError::location(
                15981,
                format!(
                    "expected either a string or an object as specification for $unwind stage, \
                     got {}",
                    other.type_name()
                ),
            )),
        }
    }
}

fn read_path(path: &str) -> Result<Vec<String>> {
    if path.is_empty() {
        return Err(CommandError::location(28812, "no path specified to $unwind stage"));
    }
    let Some(path) = path.strip_prefix('$') else {
        return Err(CommandError::location(
            28818,
            format!("path option to $unwind stage should be prefixed with a '$': {path}"),
        ));
    };
    if path.contains('\0') {
        return Err(CommandError::location(
            16419,
            "field path must not contain embedded null characters",
        ));
    }
    field_path::names(path)
}

fn read_options(options: RawDoc<'_>) -> Result<Unwind> {
    let mut path = None;
    let mut unwind = Unwind { path: Vec::new(), index: None, preserve: false };
    for option in options {
        let value = option.value();
        let reject = |number, what: &str| {
            Err(CommandError::location(
                number,
                format!("expected {what} $unwind stage, got {}", value.type_name()),
            ))
        };
        match (option.key(), value) {
            ("path", RawValue::String(text)) => path = Some(text),
            ("path", _) => return reject(28808, "a string as the path for"),
            ("preserveNullAndEmptyArrays", RawValue::Boolean(flag)) => unwind.preserve = flag,
            ("preserveNullAndEmptyArrays", _) => {
                return reject(28809, "a boolean for the preserveNullAndEmptyArrays option to");
            }
            ("includeArrayIndex", RawValue::String(text)) if !text.is_empty() => {
                unwind.index = Some(read_index(text)?);
            }
            ("includeArrayIndex", _) => {
                return reject(28810, "a non-empty string for the includeArrayIndex option to");
            }
            (unknown, _) => {
                return Err(CommandError::location(
                    28811,
                    format!("unrecognized option to $unwind stage: {unknown}"),
                ));
            }
        }
    }
    let path =
        path.ok_or_else(|| CommandError::location(28812, "no path specified to $unwind stage"))?;
    unwind.path = read_path(path)?;
    Ok(unwind)
}

fn read_index(text: &str) -> Result<Vec<String>> {
    if text.starts_with('$') {
        return Err(CommandError::location(
            28822,
            format!(
                "includeArrayIndex option to $unwind stage should not be prefixed with a '$': \
                 {text}"
            ),
        ));
    }
    field_path::names(text)
}

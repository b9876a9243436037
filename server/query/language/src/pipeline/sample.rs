//! The `$sample` stage, which selects random documents in random order, using the command's seed.

use super::flow::{ALL_ROWS, Output, Stage, StageStep};
use super::foreign::ForeignCollections;
use super::sorter::Sorter;
use super::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use crate::context::metadata::{MetadataKind, RANDOM_VALUE};
use crate::context::vocabulary::Vocabulary;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::Variables;
use crate::{Constants, RandomStream};
use quire_bson::{Number, RawValue, ScratchBuffer};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Clone, Debug)]
struct Sample {
    size: u64,
    random: RandomStream,
    constants: Arc<Constants>,
}

impl StageDefinition for Sample {
    fn start(&self, _: &Variables) -> Box<dyn Stage> {
        Box::new(Running {
            random: self.random.clone(),
            sorter: Sorter::new("$sample", Some(self.size), &self.constants.workspace),
            exposes_keys: self.constants.metadata.has(MetadataKind::RandomValue),
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::Blocking
    }

    fn sample(&self) -> Option<(u64, RandomStream)> {
        (!self.constants.is_seeded).then(|| (self.size, self.random.clone()))
    }

    fn writes(&self) -> FieldSet {
        FieldSet::NONE
    }

    fn reads(&self) -> FieldSet {
        FieldSet::NONE
    }
}

/// Assigns each document a random key and keeps those with the smallest keys.
struct Running {
    random: RandomStream,
    sorter: Sorter,
    /// True if an expression reads a document's random sort key with `{$meta: "randVal"}`.
    exposes_keys: bool,
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let key = self.random.next_u64().to_be_bytes();
        self.sorter.add(&key, row).map(|()| StageStep::NoRow(Flow::More))
    }

    fn finish(&mut self, output: &mut dyn Output, _: &mut dyn ForeignCollections) -> Result<Flow> {
        if !self.exposes_keys {
            return self.sorter.finish(output);
        }
        let mut metadata = ScratchBuffer::default();
        self.sorter.finish_keyed(&mut |key: &[u8], row: PipelineRow<'_>| {
            let key = key.first_chunk().map_or(0, |key| u64::from_be_bytes(*key));
            output.push(row.with_metadata(&[RANDOM_VALUE], &mut metadata, |metadata| {
                metadata.append_f64(RANDOM_VALUE, RandomStream::fraction(key));
            }))
        })
    }

    fn on_idle(&mut self) -> usize {
        self.sorter.on_idle()
    }

    fn input_needed(&self, _: u64) -> u64 {
        ALL_ROWS
    }
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let reject = |number, message: String| Err(CommandError::location(number, message));
    let RawValue::Document(fields) = spec else {
        return reject(28745, "the $sample stage specification must be an object".to_owned());
    };
    let mut size = None;
    for field in fields {
        if field.key() != "size" {
            return reject(28748, format!("unrecognized option to $sample: {}", field.key()));
        }
        size = Number::from_raw(field.value());
        if size.is_none() {
            return reject(28746, "size argument to $sample must be a number".to_owned());
        }
    }
    let Some(size) = size else {
        return reject(28749, "$sample stage must specify a size".to_owned());
    };
    let (least, rule) = match constants.vocabulary {
        Vocabulary::V8_0 => (0, "must not be negative"),
        _ => (1, "must be a positive integer"),
    };
    let Some(size) = u64::try_from(size.to_i64_clamped()).ok().filter(|size| *size >= least) else {
        return reject(28747, format!("size argument to $sample {rule}"));
    };
    let sample = Sample { size, random: constants.random_stream(), constants: constants.clone() };
    Ok(vec![StageSpec::new(name, spec, StageKind::other(sample))])
}

//! Parsing of the `$densify` stage.

use super::range::{DenseBounds, DenseRange};
use super::{Densify, Spec};
use crate::Constants;
use crate::document::field_path;
use crate::pipeline::parse::stage_options;
use crate::pipeline::stage::{StageKind, StageSpec};
use crate::sort::SortPattern;
use quire_bson::{DocBuilder, RawValue, fields};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(in crate::pipeline) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let mut options = stage_options(name, spec)?;
    let field = options.optional_str("field")?;
    let partition_by = options.optional_array("partitionByFields")?;
    let range = options.optional_doc("range")?;
    options.finish()?;
    let field = field.ok_or_else(|| fields::missing(&format!("{name}.field")))?;
    let range = range.ok_or_else(|| fields::missing(&format!("{name}.range")))?;
    let partition_by = partition_by.into_iter().flatten().map(|path| match path.value() {
        RawValue::String(text) => Ok(text),
        other => Err(fields::wrong_type(
            &format!("{name}.partitionByFields.{}", path.key()),
            other,
            "string",
        )),
    });
    let partition_by: Vec<&str> = partition_by.collect::<Result<_>>()?;
    let range = DenseRange::parse(range)?;
    let partition_by = partition_by.into_iter().map(|path| partition_path(path, field));
    let partition_by: Vec<_> = partition_by.collect::<Result<_>>()?;
    let path = field_path::names(field)?;
    if matches!(range.bounds, DenseBounds::Partition) && partition_by.is_empty() {
        return Err(CommandError::location(
            5_733_408,
            "One cannot specify the bounds as 'partition' without specifying a non-empty array of \
             partitionByFields. You may have meant to specify 'full' bounds.",
        ));
    }
    let mut sort = DocBuilder::new();
    sort.append_i32(field, 1);
    let sort = SortPattern::parse(sort.finish().as_raw(), &constants.order)?;
    let workspace = constants.workspace.clone();
    let densify = Spec { field: path, sort, partition_by, range, workspace };
    Ok(vec![StageSpec::new(name, spec, StageKind::other(Densify(Arc::new(densify))))])
}

/// Parses a partition field path and rejects overlap with the densified field. Like MongoDB, this
/// compares string prefixes, so `ab` conflicts with `a`.
fn partition_path(path: &str, dense: &str) -> Result<Vec<String>> {
    let reject = |code, why| {
        let message =
            format!("partitionByFields '{path}' {why} field '{dense}' that is being densified");
        Err(CommandError::location(code, message))
    };
    match (path.starts_with(dense), dense.starts_with(path)) {
        (true, _) => reject(8_993_000, "cannot include"),
        (_, true) => reject(9_554_500, "cannot be included in"),
        _ => field_path::names(path),
    }
}

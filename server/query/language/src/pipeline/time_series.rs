//! Recognises pipelines whose result depends on only a few measurements of each time series, such
//! as the last point or the maximum per series.

use super::parsed::Pipeline;
use super::pushdown::PushdownPrefix;
use crate::plan::{SeriesFields, SeriesReduction};
use quire_bson::{RawElement, RawValue, as_exact_i64};

impl PushdownPrefix {
    /// Returns the measurements that this prefix and the stages in `rest` need, if a scan can find
    /// them without decoding the others.
    pub fn series_reduction(
        &self,
        rest: &Pipeline,
        fields: SeriesFields<'_>,
    ) -> Option<SeriesReduction> {
        let sort = self.sort().map(|sort| sort.fields());
        if let Some(limit) = self.limit() {
            return SeriesReduction::of_top(fields, sort?, limit.saturating_add(self.skip()));
        }
        let group = rest.stages.first().filter(|it| it.name() == "$group" && self.skip() == 0)?;
        let group = group.operand().as_document()?;
        let sorted = sort.and_then(|sort| fields.latest_first(sort));
        let (mut end, mut count, mut extremes) = (None, 1, Vec::new());
        for field in group {
            if field.key() == "_id" {
                is_constant_per_series(field.value(), fields).then_some(())?;
                continue;
            }
            match need(field.value().as_document()?.nth(0)?, sorted, fields)? {
                Need::Any => {}
                Need::Extreme(path, is_max) => extremes.push((path, is_max)),
                Need::End(latest, n) => {
                    (*end.get_or_insert(latest) == latest).then_some(())?;
                    count = count.max(n);
                }
            }
        }
        let latest = end.or(extremes.first().map(|(_, is_max)| *is_max)).unwrap_or(false);
        if extremes.iter().all(|extreme| *extreme == (fields.time, latest)) {
            return Some(SeriesReduction::Ends { count, latest, per_meta: true });
        }
        let paths = extremes.into_iter().map(|(path, _)| path.to_owned()).collect();
        self.only_filters().then_some(SeriesReduction::Extremes(paths)).filter(|_| end.is_none())
    }
}

/// The measurements of a series that an accumulator needs.
enum Need<'a> {
    /// Any one measurement.
    Any,
    /// This many of the latest (if true) or earliest measurements.
    End(bool, u64),
    /// The maximum (if true) or minimum of a path.
    Extreme(&'a str, bool),
}

/// `sorted` is set if the input of the group is sorted by time, and true if the latest comes first.
fn need<'a>(
    accumulator: RawElement<'a>,
    sorted: Option<bool>,
    fields: SeriesFields<'_>,
) -> Option<Need<'a>> {
    let operand = accumulator.value();
    let option = |name| operand.as_document()?.get(name);
    let n = || u64::try_from(as_exact_i64(option("n")?)?).ok();
    let ranked = || {
        let direction = |field: RawElement<'_>| {
            Some((field.key().to_owned(), i32::try_from(as_exact_i64(field.value())?).ok()?))
        };
        let sort = option("sortBy")?.as_document()?.iter().map(direction);
        fields.latest_first(&sort.collect::<Option<Vec<_>>>()?)
    };
    Some(match accumulator.key() {
        "$min" | "$max" if is_constant_per_series(operand, fields) => Need::Any,
        name @ ("$min" | "$max") => Need::Extreme(field_path(operand)?, name == "$max"),
        "$first" => Need::End(sorted?, 1),
        "$last" => Need::End(!sorted?, 1),
        "$firstN" => Need::End(sorted?, n()?),
        "$lastN" => Need::End(!sorted?, n()?),
        "$top" => Need::End(ranked()?, 1),
        "$bottom" => Need::End(!ranked()?, 1),
        "$topN" => Need::End(ranked()?, n()?),
        "$bottomN" => Need::End(!ranked()?, n()?),
        _ => return None,
    })
}

fn field_path(expression: RawValue<'_>) -> Option<&str> {
    expression.as_str()?.strip_prefix('$').filter(|path| !path.starts_with('$'))
}

/// Returns whether an expression consists only of literals and paths within the meta field.
fn is_constant_per_series(expression: RawValue<'_>, fields: SeriesFields<'_>) -> bool {
    match expression {
        RawValue::String(text) if text.starts_with('$') => {
            field_path(expression).is_some_and(|path| fields.is_meta(path))
        }
        RawValue::Document(parts) | RawValue::Array(parts) => parts.iter().all(|part| {
            !part.key().starts_with('$') && is_constant_per_series(part.value(), fields)
        }),
        _ => true,
    }
}

//! Facets: counts of the matching documents by string value or by range.

use super::columns::{self, each_document, each_term};
use super::hits::{DocSet, Hits};
use crate::terms::TermKind;
use quire_analysis::options::{OptionValue, Options, as_number};
use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_errors::Result;
use quire_inverted_index::IndexSegment;
use quire_query::interruption::checkpoint;
use std::cmp::Reverse;
use std::collections::HashMap;

const FACETS_MAX: usize = 100;
const BUCKETS_MAX: u32 = 1000;

pub(super) struct Facet {
    pub name: String,
    pub path: String,
    pub kind: TermKind,
    buckets: Buckets,
}

enum Buckets {
    Strings {
        limit: usize,
        counts: HashMap<String, i64>,
    },
    /// The last count is that of the values outside the boundaries.
    Ranges {
        labels: DocBuf,
        boundaries: Vec<f64>,
        default: Option<String>,
        counts: Vec<i64>,
    },
}

impl Facet {
    pub fn parse_all(value: OptionValue<'_>) -> Result<Vec<Facet>> {
        value.ensure(
            (1..=FACETS_MAX).contains(&value.fields()?.count()),
            format_args!("must have 1 to {FACETS_MAX} facets"),
        )?;
        value.fields()?.map(|it| it.options(Facet::parse)).collect()
    }

    fn parse(options: &mut Options<'_>) -> Result<Facet> {
        let kind = match options.required("type")?.choice(&["string", "number", "date"])? {
            "string" => TermKind::Token,
            "number" => TermKind::Number,
            _ => TermKind::Date,
        };
        let buckets = match kind {
            TermKind::Token => Buckets::Strings {
                limit: options.integer("numBuckets", 1..=BUCKETS_MAX, 10)? as usize,
                counts: HashMap::new(),
            },
            _ => ranges(options, kind)?,
        };
        Ok(Facet {
            name: options.value.name.to_owned(),
            path: options.required("path")?.string()?.to_owned(),
            kind,
            buckets,
        })
    }

    pub fn count(&mut self, segment: &IndexSegment, hits: &Hits) -> Result<()> {
        let prefix = self.kind.prefix(&self.path);
        match &mut self.buckets {
            _ if hits.is_empty() => Ok(()),
            Buckets::Strings { counts, .. } => {
                let matching = DocSet::of(segment.documents(), hits);
                each_term(segment, &prefix, |text, term| {
                    let mut count = 0;
                    each_document(&term, |doc| count += i64::from(matching.contains(doc)))?;
                    if count > 0 && !text.is_empty() {
                        *counts.entry(text.to_owned()).or_default() += count;
                    }
                    Ok(())
                })
            }
            Buckets::Ranges { boundaries, counts, .. } => {
                let numbers = columns::numbers(segment, &prefix)?;
                for number in hits.iter().map(|it| numbers[it.0 as usize]).filter(|it| !it.is_nan())
                {
                    counts[boundaries
                        .partition_point(|it| *it <= number)
                        .checked_sub(1)
                        .unwrap_or(boundaries.len() - 1)] += 1;
                }
                checkpoint()
            }
        }
    }

    pub fn write(&self, out: &mut DocBuilder) {
        let buckets: Vec<(RawValue<'_>, &i64)> = match &self.buckets {
            Buckets::Strings { limit, counts } => {
                let mut counts: Vec<_> = counts.iter().collect();
                counts.sort_unstable_by_key(|&(text, count)| (Reverse(count), text));
                counts
                    .into_iter()
                    .take(*limit)
                    .map(|(text, count)| (RawValue::String(text), count))
                    .collect()
            }
            Buckets::Ranges { labels, default, counts, .. } => {
                let labels = labels.as_raw().iter().take(counts.len() - 1).map(|it| it.value());
                labels.chain(default.as_deref().map(RawValue::String)).zip(counts).collect()
            }
        };
        out.append_with(&self.name, |out| {
            out.append_array("buckets", |out| {
                for (label, count) in buckets {
                    out.push_with(|out| {
                        out.append("_id", label).append_i64("count", *count);
                    });
                }
            });
        });
    }
}

fn ranges(options: &mut Options<'_>, kind: TermKind) -> Result<Buckets> {
    let value = options.required("boundaries")?;
    let labels = value.raw.as_array().ok_or_else(|| value.expected("an array"))?;
    value.ensure(
        (2..=BUCKETS_MAX as usize).contains(&labels.count()),
        format_args!("must have 2 to {BUCKETS_MAX} elements"),
    )?;
    let boundaries = value.list(|it| match (kind, it.raw) {
        (TermKind::Date, RawValue::DateTime(millis)) => Ok(millis as f64),
        (TermKind::Date, _) => Err(it.expected("dates")),
        _ => as_number(it.raw).ok_or_else(|| it.expected("numbers")),
    })?;
    value
        .ensure(boundaries.is_sorted_by(|a, b| a < b), "must be distinct and in ascending order")?;
    let default = options.optional("default", OptionValue::string)?.map(str::to_owned);
    Ok(Buckets::Ranges {
        labels: labels.into(),
        counts: vec![0; boundaries.len()],
        boundaries,
        default,
    })
}

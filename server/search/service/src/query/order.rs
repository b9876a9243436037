//! Result order, top-k selection and pagination tokens.
//!
//! Ties are broken by row key, so a token means the same on every member and after any merge.

use super::columns::SortColumn;
use super::hits::{Hits, SearchHit};
use super::scope;
use base64::prelude::{BASE64_STANDARD, Engine};
use quire_analysis::options::{OptionValue, as_number};
use quire_errors::Result;
use quire_inverted_index::LiveSegment;
use quire_query::interruption::{checkpoint, yield_point};
use std::cmp::Ordering;
use std::ops::Deref;
use std::sync::Arc;

const SORT_KEYS_MAX: usize = 32;
/// Hits kept beyond the limit, in case their rows are deleted before they are read.
const SPARE_HITS: usize = 16;
const FIRST_BATCH: usize = 128;

enum Source {
    Score,
    Field {
        path: String,
        missing: &'static [u8],
        columns: Vec<Arc<SortColumn>>,
    },
    RowKey,
    /// The distance of an embedded document from its row.
    Offset,
}

struct Key {
    source: Source,
    is_descending: bool,
}

impl Key {
    const RELEVANCE: Key = Key { source: Source::Score, is_descending: true };

    fn parse(value: OptionValue<'_>) -> Result<Key> {
        let direction = |value: OptionValue<'_>| match as_number(value.raw) {
            Some(order) if order.abs() == 1.0 => Ok(order < 0.0),
            _ => Err(value.error("must be 1 or -1")),
        };
        let field = |missing: &'static [u8]| Source::Field {
            path: value.name.to_owned(),
            missing,
            columns: Vec::new(),
        };
        if value.raw.as_document().is_none() {
            return Ok(Key { source: field(&[]), is_descending: direction(value)? });
        }
        value.options(|it| {
            if it.optional("$meta", |it| it.choice(&["searchScore"]))?.is_some() {
                return Ok(Key {
                    source: Source::Score,
                    is_descending: it.optional("order", direction)?.unwrap_or(true),
                });
            }
            let source = field(if it.choice("noData", &["lowest", "highest"])? == "lowest" {
                &[]
            } else {
                &[u8::MAX]
            });
            Ok(Key { source, is_descending: direction(it.required("order")?)? })
        })
    }
}

/// The value of a key. Values compare as bytes.
enum Part<'a> {
    Word([u8; 4]),
    Bytes(&'a [u8]),
}

impl Deref for Part<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Part::Word(it) => it,
            Part::Bytes(it) => it,
        }
    }
}

pub(super) struct HitOrder {
    keys: Vec<Key>,
    /// The key values of the result after which the page starts.
    start: Option<Vec<Vec<u8>>>,
    segments: Arc<[LiveSegment]>,
    /// The rows of each segment, if the results are embedded documents.
    roots: Vec<Arc<Vec<u32>>>,
}

impl HitOrder {
    /// `token` is `searchAfter` or `searchBefore`; the latter reverses the order.
    pub fn parse(
        sort: Option<OptionValue<'_>>,
        token: Option<OptionValue<'_>>,
    ) -> Result<HitOrder> {
        let mut keys = vec![Key::RELEVANCE];
        if let Some(sort) = sort {
            sort.ensure(
                (1..=SORT_KEYS_MAX).contains(&sort.fields()?.count()),
                format_args!("must have 1 to {SORT_KEYS_MAX} fields"),
            )?;
            keys = sort.fields()?.map(Key::parse).collect::<Result<_>>()?;
        }
        keys.extend([
            Key { source: Source::RowKey, is_descending: false },
            Key { source: Source::Offset, is_descending: true },
        ]);
        let mut start = None;
        if let Some(token) = token {
            start = decode_token(token.string()?, keys.len());
            token.ensure(
                start.is_some(),
                "must be a searchSequenceToken from a query with the same sort",
            )?;
            keys.iter_mut().for_each(|it| it.is_descending ^= token.name == "searchBefore");
        }
        Ok(HitOrder { keys, start, segments: Arc::new([]), roots: Vec::new() })
    }

    /// Loads the values to sort by.
    pub fn bind(&mut self, segments: &Arc<[LiveSegment]>, scope: &str) -> Result<()> {
        self.segments = segments.clone();
        for part in segments.iter() {
            if !scope.is_empty() {
                self.roots.push(scope::members(&part.segment, "")?);
            }
            // The row key is descending exactly if the order is reversed.
            let is_reversed =
                self.keys.iter().any(|it| matches!(it.source, Source::RowKey) && it.is_descending);
            for key in &mut self.keys {
                if let Source::Field { path, columns, .. } = &mut key.source {
                    let column =
                        SortColumn::of(&part.segment, path, key.is_descending != is_reversed)?;
                    checkpoint()?;
                    columns.push(column);
                }
            }
        }
        Ok(())
    }

    fn part<'a>(&'a self, key: &'a Key, hit: &SearchHit) -> Part<'a> {
        let segment = hit.segment as usize;
        let row = || {
            self.roots.get(segment).and_then(|it| scope::ancestor(it, hit.doc)).unwrap_or(hit.doc)
        };
        match &key.source {
            Source::Score => {
                let bits = hit.score.to_bits();
                Part::Word(if hit.score < 0.0 { !bits } else { bits | (1 << 31) }.to_be_bytes())
            }
            Source::Field { missing, columns, .. } => {
                Part::Bytes(columns[segment].key(hit.doc).unwrap_or(missing))
            }
            Source::RowKey => Part::Bytes(self.segments[segment].segment.row_key(row())),
            Source::Offset => Part::Word((row() - hit.doc).to_be_bytes()),
        }
    }

    fn compare_to<'a>(&self, hit: &SearchHit, other: impl Iterator<Item = Part<'a>>) -> Ordering {
        for (key, other) in self.keys.iter().zip(other) {
            let ordering = self.part(key, hit)[..].cmp(&other);
            if ordering.is_ne() {
                return if key.is_descending { ordering.reverse() } else { ordering };
            }
        }
        Ordering::Equal
    }

    fn compare(&self, a: &SearchHit, b: &SearchHit) -> Ordering {
        yield_point();
        self.compare_to(a, self.keys.iter().map(|key| self.part(key, b)))
    }

    fn is_on_page(&self, hit: &SearchHit) -> bool {
        self.start.as_ref().is_none_or(|start| {
            self.compare_to(hit, start.iter().map(|it| Part::Bytes(it))).is_gt()
        })
    }

    pub fn token(&self, hit: &SearchHit) -> String {
        let mut bytes = Vec::new();
        for part in self.keys.iter().map(|key| self.part(key, hit)) {
            bytes.extend((part.len() as u32).to_le_bytes());
            bytes.extend_from_slice(&part);
        }
        BASE64_STANDARD.encode(bytes)
    }
}

fn decode_token(token: &str, keys: usize) -> Option<Vec<Vec<u8>>> {
    let bytes = BASE64_STANDARD.decode(token).ok()?;
    let (mut rest, mut parts) = (&bytes[..], Vec::new());
    for _ in 0..keys {
        let (length, tail) = rest.split_first_chunk()?;
        let (part, tail) = tail.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        parts.push(part.to_vec());
        rest = tail;
    }
    rest.is_empty().then_some(parts)
}

/// Collects hits, and sorts them in growing batches as they are read.
pub(super) struct HitRanking {
    pub order: HitOrder,
    hits: Vec<SearchHit>,
    capacity: usize,
    /// The best hit that was discarded.
    cutoff: Option<SearchHit>,
    sorted: usize,
    returned: usize,
}

impl HitRanking {
    pub fn new(order: HitOrder, limit: Option<u64>) -> HitRanking {
        let capacity = limit.map_or(usize::MAX, |it| (it as usize).saturating_add(SPARE_HITS));
        HitRanking { order, hits: Vec::new(), capacity, cutoff: None, sorted: 0, returned: 0 }
    }

    pub fn collect(&mut self, segment: u32, hits: &Hits) -> Result<()> {
        let by_relevance =
            matches!(self.order.keys[0], Key { source: Source::Score, is_descending: true });
        for &(doc, score) in hits {
            checkpoint()?;
            let hit = SearchHit { segment, doc, score };
            let is_cut = |cutoff: &SearchHit| {
                (by_relevance && score < cutoff.score) || self.order.compare(&hit, cutoff).is_gt()
            };
            if self.cutoff.as_ref().is_some_and(is_cut) || !self.order.is_on_page(&hit) {
                continue;
            }
            self.hits.push(hit);
            if self.hits.len() / 2 > self.capacity {
                self.cutoff = Some(
                    *self
                        .hits
                        .select_nth_unstable_by(self.capacity, |a, b| self.order.compare(a, b))
                        .1,
                );
                self.hits.truncate(self.capacity);
            }
        }
        Ok(())
    }

    pub fn pop(&mut self) -> Option<SearchHit> {
        if self.returned == self.sorted {
            let rest = &mut self.hits[self.sorted..];
            let batch = (self.sorted * 7).max(FIRST_BATCH).min(rest.len());
            if batch < rest.len() {
                rest.select_nth_unstable_by(batch, |a, b| self.order.compare(a, b));
            }
            rest[..batch].sort_unstable_by(|a, b| self.order.compare(a, b));
            self.sorted += batch;
        }
        let hit = *self.hits.get(self.returned)?;
        self.returned += 1;
        Some(hit)
    }
}

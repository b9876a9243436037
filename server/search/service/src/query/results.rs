//! The results of a stage: ranked hits whose rows are read on demand.

use super::evaluator::Trace;
use super::highlight::Highlighter;
use super::hits::SearchHit;
use super::order::HitRanking;
use super::{IndexSnapshot, Rows, scope};
use crate::definition::StoredSource;
use quire_bson::{DocBuf, DocBuilder, RawDoc, doc};
use quire_errors::Result;
use quire_query::interruption::checkpoint;

pub struct SearchResults {
    pub(super) metadata: DocBuf,
    pub(super) output: ResultSource,
}

pub(super) enum ResultSource {
    Nothing,
    Metadata,
    Matches(Box<Matches>),
    Neighbors(IndexSnapshot, std::vec::IntoIter<SearchHit>),
}

pub(super) struct Matches {
    pub index: IndexSnapshot,
    pub ranking: HitRanking,
    pub scope: String,
    pub projection: Option<StoredSource>,
    pub highlighter: Option<Highlighter>,
    /// By segment. Empty without `scoreDetails`.
    pub traces: Vec<Vec<Trace>>,
    pub has_tokens: bool,
}

impl SearchResults {
    pub(super) fn without_index(returns_metadata: bool) -> SearchResults {
        let output = if returns_metadata { ResultSource::Metadata } else { ResultSource::Nothing };
        SearchResults { metadata: DocBuf::from(&doc! {"count": {"total": 0_i64}}), output }
    }

    /// Returns `$$SEARCH_META`.
    pub fn metadata(&self) -> DocBuf {
        self.metadata.clone()
    }

    /// Returns the next document and its `$meta` fields.
    pub fn next(&mut self, rows: &dyn Rows) -> Result<Option<(DocBuf, DocBuf)>> {
        match &mut self.output {
            ResultSource::Nothing => Ok(None),
            ResultSource::Metadata => {
                self.output = ResultSource::Nothing;
                Ok(Some((self.metadata(), DocBuf::new())))
            }
            ResultSource::Matches(matches) => {
                let hits = std::iter::from_fn(|| matches.ranking.pop());
                let Some((hit, doc)) = next_row(hits, &matches.index, &matches.scope, rows)? else {
                    return Ok(None);
                };
                let meta = matches.meta(hit, doc.as_raw())?;
                Ok(Some((
                    matches
                        .projection
                        .as_ref()
                        .map(|it| it.project(doc.as_raw()))
                        .transpose()?
                        .unwrap_or(doc),
                    meta,
                )))
            }
            ResultSource::Neighbors(index, hits) => Ok(next_row(hits, index, "", rows)?
                .map(|(hit, doc)| (doc, scores(hit, "vectorSearchScore").finish()))),
        }
    }
}

fn next_row(
    hits: impl Iterator<Item = SearchHit>,
    index: &IndexSnapshot,
    scope: &str,
    rows: &dyn Rows,
) -> Result<Option<(SearchHit, DocBuf)>> {
    for hit in hits {
        checkpoint()?;
        if let Some(doc) =
            scope::fetch(&index.segments[hit.segment as usize].segment, scope, hit.doc, rows)?
        {
            return Ok(Some((hit, doc)));
        }
    }
    Ok(None)
}

fn scores(hit: SearchHit, name: &str) -> DocBuilder {
    let mut meta = DocBuilder::new();
    meta.append_f64("score", hit.score.into()).append_f64(name, hit.score.into());
    meta
}

impl Matches {
    fn meta(&self, hit: SearchHit, doc: RawDoc<'_>) -> Result<DocBuf> {
        let mut meta = scores(hit, "searchScore");
        if self.has_tokens {
            meta.append_str("searchSequenceToken", &self.ranking.order.token(&hit));
        }
        if let Some(highlighter) = &self.highlighter {
            highlighter.write(&self.index.definition, &self.scope, doc, &mut meta)?;
        }
        if let Some(traces) = self.traces.get(hit.segment as usize) {
            for name in ["searchScoreDetails", "scoreDetails"] {
                meta.append_with(name, |out| {
                    out.append_f64("value", hit.score.into())
                        .append_str("description", "result of:");
                    Trace::write_details(traces, hit.doc, out);
                });
            }
        }
        Ok(meta.finish())
    }
}

//! BM25 with Lucene's arithmetic. As in Lucene, statistics include deleted documents until a merge.

use super::columns;
use crate::definition::TextField;
use crate::terms::length_of_norm;
use quire_errors::Result;
use quire_inverted_index::{IndexSegment, LiveSegment};
use std::rc::Rc;

const K1: f32 = 1.2;
const B: f32 = 0.75;

/// The statistics of an analysed field over all segments.
pub(super) struct Statistics {
    pub prefix: String,
    documents: u64,
    inverse_norms: [f32; 256],
    has_frequencies: bool,
    is_boolean: bool,
}

impl Statistics {
    pub fn gather(
        segments: &[LiveSegment],
        prefix: String,
        field: &TextField,
    ) -> Result<Statistics> {
        let (mut documents, mut tokens) = (0, 0);
        for part in segments {
            let lengths = columns::lengths(&part.segment, &prefix)?;
            documents += lengths.documents;
            tokens += lengths.tokens;
        }
        let average = (tokens.max(1) as f64 / documents.max(1) as f64) as f32;
        let inverse_norms = std::array::from_fn(|norm| {
            let length = if field.has_norms { length_of_norm(norm as u32) as f32 } else { 1.0 };
            1.0 / (K1 * ((1.0 - B) + B * length / average))
        });
        Ok(Statistics {
            prefix,
            documents,
            inverse_norms,
            has_frequencies: field.has_frequencies,
            is_boolean: field.is_boolean,
        })
    }

    pub fn idf(&self, containing: u64) -> f32 {
        (1.0 + (self.documents.saturating_sub(containing) as f64 + 0.5) / (containing as f64 + 0.5))
            .ln() as f32
    }
}

pub(super) fn document_frequency(segments: &[LiveSegment], term: &str) -> Result<u64> {
    segments
        .iter()
        .map(|it| Ok(it.segment.term(term)?.map_or(0, |it| u64::from(it.document_count()))))
        .sum()
}

pub(super) struct Scorer {
    pub field: Rc<Statistics>,
    pub idf: f32,
    pub boost: f32,
}

impl Scorer {
    /// Replaces each frequency with its score.
    pub fn apply(&self, segment: &IndexSegment, hits: &mut [(u32, f32)]) -> Result<()> {
        let field = &*self.field;
        if field.is_boolean || hits.is_empty() {
            hits.iter_mut().for_each(|it| it.1 = self.boost);
            return Ok(());
        }
        let (lengths, weight) = (columns::lengths(segment, &field.prefix)?, self.boost * self.idf);
        for (doc, value) in hits {
            let norm = lengths.norms.get(*doc as usize).copied().unwrap_or(1);
            let frequency = if field.has_frequencies { *value } else { 1.0 };
            *value = weight - weight / (1.0 + frequency * field.inverse_norms[usize::from(norm)]);
        }
        Ok(())
    }
}

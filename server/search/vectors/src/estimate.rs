//! Estimated scores and their upper bounds.

use crate::codec::{Codec, Record};
use crate::options::Similarity;

/// Relative allowance for rounding in double precision.
const ROUNDING: f64 = 1e-10;

#[derive(Clone, Copy, Debug)]
pub struct Estimate {
    pub doc: u32,
    /// On the scale of [`crate::Vector::score`], and comparable across columns.
    pub score: f32,
    /// Never less than the exact score.
    pub upper_bound: f32,
}

impl Estimate {
    pub(crate) fn new(doc: u32, codec: &Codec, query: Record<'_>, record: Record<'_>) -> Self {
        let dot = codec.dot(query, record);
        let distance = codec.distance_from_dot(dot, query.squared_norm + record.squared_norm);
        let score = |distance| codec.kind.score(distance, codec.similarity, codec.dimensions);
        Self {
            doc,
            score: score(distance),
            upper_bound: score(min_distance(codec, query, record, dot)),
        }
    }
}

fn min_distance(codec: &Codec, query: Record<'_>, record: Record<'_>, dot: f64) -> f64 {
    let squared_norm = if codec.binary {
        codec.code_squared_norm(record.scale, record.code)
    } else {
        record.squared_norm
    };
    if codec.similarity == Similarity::DotProduct {
        // Cauchy-Schwarz inequality. `max` replaces the NaN of zero times an infinite error.
        let (query_norm, norm) = (query.squared_norm.sqrt(), squared_norm.sqrt());
        let error = query_norm * record.error + query.error * (norm + record.error);
        return (-dot - error - ROUNDING * (query_norm * norm + error)).max(f64::MIN);
    }
    // Triangle inequality.
    let squares = (query.squared_norm + squared_norm) * (1.0 - ROUNDING) - 2.0 * dot;
    let length = (squares.max(0.0).sqrt() - query.error - record.error).max(0.0);
    length * length - ROUNDING
}

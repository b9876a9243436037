//! Unquantised vectors and their exact scores.

use crate::kernels::{hamming, sum_pairs};
use crate::options::Similarity;

#[derive(Clone, Debug, PartialEq)]
pub enum Vector {
    Float(Vec<f32>),
    Int8(Vec<i8>),
    /// Eight dimensions per byte.
    Bits(Vec<u8>),
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum VectorKind {
    Float = 0,
    Int8 = 1,
    Bits = 2,
}

impl Vector {
    pub fn dimensions(&self) -> usize {
        match self {
            Self::Float(values) => values.len(),
            Self::Int8(values) => values.len(),
            Self::Bits(bytes) => bytes.len() * 8,
        }
    }

    /// Returns MongoDB's `vectorSearchScore`, or `None` if the kinds or lengths differ.
    /// Bit vectors ignore `similarity`. The cosine of a zero vector is 0.
    pub fn score(&self, other: &Vector, similarity: Similarity) -> Option<f32> {
        if self.dimensions() != other.dimensions() {
            return None;
        }
        let distance = match (self, other) {
            (Self::Float(a), Self::Float(b)) => distance(a, b, similarity),
            (Self::Int8(a), Self::Int8(b)) => distance(a, b, similarity),
            (Self::Bits(a), Self::Bits(b)) => 4.0 * f64::from(hamming(a, b)),
            _ => return None,
        };
        Some(self.kind().score(distance, similarity, self.dimensions()))
    }

    pub(crate) fn kind(&self) -> VectorKind {
        match self {
            Self::Float(_) => VectorKind::Float,
            Self::Int8(_) => VectorKind::Int8,
            Self::Bits(_) => VectorKind::Bits,
        }
    }
}

/// Throughout the crate, a distance is the negated dot product or the squared Euclidean distance.
/// Cosine uses the latter on unit vectors, and bits count as -1 and 1.
fn distance<T: Copy + Into<f64>>(a: &[T], b: &[T], similarity: Similarity) -> f64 {
    let dot = |a, b| sum_pairs(a, b, |x, y| x * y);
    match similarity {
        Similarity::Euclidean => sum_pairs(a, b, |x, y| (x - y) * (x - y)),
        Similarity::DotProduct => -dot(a, b),
        Similarity::Cosine => {
            2.0 - 2.0 * dot(a, b) / (dot(a, a) * dot(b, b)).sqrt().max(f64::MIN_POSITIVE)
        }
    }
}

impl VectorKind {
    /// Lucene's score formulas, in single precision. A greater distance never scores higher.
    pub fn score(self, distance: f64, similarity: Similarity, dimensions: usize) -> f32 {
        let dimensions = dimensions.max(1) as f32;
        match (self, similarity) {
            (Self::Bits, _) => (dimensions - distance as f32 / 4.0) / dimensions,
            (_, Similarity::Euclidean) => 1.0 / (1.0 + distance.max(0.0) as f32),
            (_, Similarity::Cosine) => {
                ((1.0 + (1.0 - distance / 2.0) as f32) / 2.0).clamp(0.0, 1.0)
            }
            (Self::Int8, Similarity::DotProduct) => 0.5 - distance as f32 / (dimensions * 32768.0),
            (_, Similarity::DotProduct) => ((1.0 - distance as f32) / 2.0).clamp(0.0, f32::MAX),
        }
    }
}

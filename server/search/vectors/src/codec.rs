//! Quantisation. A record approximates a vector as `center + scale * code`.
//!
//! Binary codes use the estimator of [RaBitQ](https://arxiv.org/abs/2405.12497), without rotation.

use crate::kernels::{dot_i8, hamming, squared_distance, squared_norm, sum_pairs};
use crate::options::{ColumnOptions, Quantization, Similarity};
use crate::vector::{Vector, VectorKind};

/// Smaller columns keep scalar codes: their center is unreliable, and moving it damages bit codes.
const MIN_BINARY_COUNT: usize = 1024;
/// A query against binary codes has this many bits per dimension.
const QUERY_PLANES: usize = 5;

#[derive(Clone, Copy, Default)]
pub struct Record<'a> {
    /// An upper bound on the Euclidean distance between the vector and its approximation.
    pub error: f64,
    pub scale: f64,
    /// The estimated squared distance of the vector from the center.
    pub squared_norm: f64,
    pub code: &'a [u8],
}

impl<'a> Record<'a> {
    const HEADER: usize = 16;

    #[inline]
    pub fn read(bytes: &'a [u8]) -> Option<Self> {
        let (error, bytes) = bytes.split_first_chunk()?;
        let (scale, bytes) = bytes.split_first_chunk()?;
        let (squared_norm, code) = bytes.split_first_chunk()?;
        Some(Self {
            error: f32::from_le_bytes(*error).into(),
            scale: f32::from_le_bytes(*scale).into(),
            squared_norm: f64::from_le_bytes(*squared_norm),
            code,
        })
    }

    fn write(self, out: &mut Vec<u8>) {
        out.extend((self.error as f32).next_up().to_le_bytes());
        out.extend((self.scale as f32).to_le_bytes());
        out.extend(self.squared_norm.to_le_bytes());
        out.extend(self.code);
    }
}

/// A float vector to encode: an original, or one decoded from another column.
pub struct Point {
    pub values: Vec<f64>,
    error: f64,
    /// Added to the squared norm, and so to every estimated distance.
    correction: f64,
}

impl Point {
    pub fn new(values: &[f32], similarity: Similarity) -> Self {
        let mut values: Vec<f64> = values.iter().map(|&value| value.into()).collect();
        let (factor, correction) = normalization(squared_norm(&values), similarity);
        values.iter_mut().for_each(|value| *value *= factor);
        Self { values, error: 0.0, correction }
    }
}

/// Returns the factor and the norm correction that give a vector unit length under cosine.
/// The correction makes a zero vector orthogonal to all others.
fn normalization(squared_norm: f64, similarity: Similarity) -> (f64, f64) {
    match similarity {
        Similarity::Cosine if squared_norm == 0.0 => (1.0, 1.0),
        Similarity::Cosine => (squared_norm.sqrt().recip(), 0.0),
        _ => (1.0, 0.0),
    }
}

#[derive(Clone, PartialEq)]
pub struct Codec {
    pub kind: VectorKind,
    pub dimensions: usize,
    pub similarity: Similarity,
    pub binary: bool,
    /// Empty for the origin.
    pub center: Vec<f64>,
}

impl Codec {
    pub fn new(options: ColumnOptions, kind: VectorKind, count: usize) -> Self {
        let ColumnOptions { dimensions, similarity, quantization, .. } = options;
        let (binary, similarity) = match kind {
            VectorKind::Float => {
                (quantization == Quantization::Binary && count >= MIN_BINARY_COUNT, similarity)
            }
            VectorKind::Int8 => (false, similarity),
            VectorKind::Bits => (true, Similarity::Euclidean),
        };
        Self { kind, dimensions, similarity, binary, center: Vec::new() }
    }

    pub fn record_size(&self) -> usize {
        Record::HEADER + if self.binary { self.dimensions.div_ceil(8) } else { self.dimensions }
    }

    pub fn encode(&self, vector: &Vector, out: &mut Vec<u8>) {
        match vector {
            Vector::Float(values) => self.encode_point(Point::new(values, self.similarity), out),
            Vector::Int8(values) => {
                let code: Vec<u8> = values.iter().map(|&value| value as u8).collect();
                let squares = f64::from(dot_i8(&code, &code));
                let (factor, correction) = normalization(squares, self.similarity);
                let scale = storable(factor);
                let error = (scale - factor).abs() * squares.sqrt();
                let squared_norm = scale * scale * squares + correction;
                Record { error, scale, squared_norm, code: &code }.write(out);
            }
            Vector::Bits(code) => {
                Record { error: 0.0, scale: 1.0, squared_norm: self.dimensions as f64, code }
                    .write(out);
            }
        }
    }

    pub fn encode_point(&self, point: Point, out: &mut Vec<u8>) {
        let residual = self.residual(point.values);
        let (scale, code, squares) = if self.binary {
            let squares = squared_norm(&residual);
            let scale = storable(squares / sum_pairs(&residual, &residual, |x, _| x.abs()));
            (scale, signs(&residual).collect(), squares)
        } else {
            let scale = storable(max_magnitude(&residual) / 127.0);
            let inverse = scale.recip();
            let round = |value: &f64| (value * inverse + 0.5f64.copysign(*value)) as i8 as u8;
            let code: Vec<u8> = residual.iter().map(round).collect();
            let squares = self.code_squared_norm(scale, &code);
            (scale, code, squares)
        };
        let error = point.error + squared_distance(&residual, &self.expand(scale, &code)).sqrt();
        Record { error, scale, squared_norm: squares + point.correction, code: &code }.write(out);
    }

    /// Returns a record for the left side of `dot`. Against binary codes, it has several bit planes,
    /// each with half the weight of the previous one.
    pub fn encode_query(&self, vector: &Vector) -> Vec<u8> {
        let mut out = Vec::new();
        let (Vector::Float(values), true) = (vector, self.binary) else {
            self.encode(vector, &mut out);
            return out;
        };
        let residual = self.residual(Point::new(values, self.similarity).values);
        let scale = storable(max_magnitude(&residual) / f64::from(1 << QUERY_PLANES));
        let (mut remainder, mut code) = (residual.clone(), Vec::new());
        for plane in (0..QUERY_PLANES).rev() {
            code.extend(signs(&remainder));
            let weight = scale * f64::from(1 << plane);
            remainder.iter_mut().for_each(|value| *value -= weight.copysign(*value));
        }
        let error = squared_norm(&remainder).sqrt();
        let squared_norm = squared_distance(&residual, &remainder);
        Record { error, scale, squared_norm, code: &code }.write(&mut out);
        out
    }

    pub fn decode(&self, record: Record<'_>) -> Point {
        let mut values = self.expand(record.scale, record.code);
        values.iter_mut().zip(&self.center).for_each(|(value, center)| *value += center);
        let error = record.error + squared_norm(&values).sqrt() * f64::EPSILON;
        let correction = record.squared_norm - self.code_squared_norm(record.scale, record.code);
        Point { values, error, correction }
    }

    #[inline]
    pub fn dot(&self, query: Record<'_>, record: Record<'_>) -> f64 {
        let product = if self.binary {
            query.code.chunks(record.code.len().max(1)).fold(0.0, |sum, plane| {
                2.0 * (sum - f64::from(hamming(plane, record.code))) + self.dimensions as f64
            })
        } else {
            dot_i8(query.code, record.code).into()
        };
        query.scale * record.scale * product
    }

    #[inline]
    pub fn distance(&self, query: Record<'_>, record: Record<'_>) -> f64 {
        self.distance_from_dot(self.dot(query, record), query.squared_norm + record.squared_norm)
    }

    pub fn distance_from_dot(&self, dot: f64, squared_norms: f64) -> f64 {
        if self.similarity == Similarity::DotProduct { -dot } else { squared_norms - 2.0 * dot }
    }

    pub fn code_squared_norm(&self, scale: f64, code: &[u8]) -> f64 {
        scale * scale * if self.binary { self.dimensions as f64 } else { dot_i8(code, code).into() }
    }

    fn residual(&self, mut values: Vec<f64>) -> Vec<f64> {
        values.iter_mut().zip(&self.center).for_each(|(value, center)| *value -= center);
        values
    }

    fn expand(&self, scale: f64, code: &[u8]) -> Vec<f64> {
        if !self.binary {
            return code.iter().map(|&byte| scale * f64::from(byte as i8)).collect();
        }
        let bits = code.iter().flat_map(|byte| (0..8).map(move |bit| byte >> bit & 1));
        bits.take(self.dimensions).map(|bit| scale * (2.0 * f64::from(bit) - 1.0)).collect()
    }
}

/// Rounds a scale to a positive, finite `f32`.
fn storable(scale: f64) -> f64 {
    let smallest = 0f32.next_up();
    f64::from(if scale.is_nan() { smallest } else { (scale as f32).clamp(smallest, f32::MAX) })
}

fn max_magnitude(values: &[f64]) -> f64 {
    // Non-negative floats sort like their bits, which are faster to compare.
    f64::from_bits(values.iter().fold(0, |max, value| value.abs().to_bits().max(max)))
}

fn signs(values: &[f64]) -> impl Iterator<Item = u8> {
    let push = |byte: u8, value: &f64| byte << 1 | u8::from(value.is_sign_positive());
    values.chunks(8).map(move |chunk| chunk.iter().rfold(0, push))
}

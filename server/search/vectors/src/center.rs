//! Chooses the point that a column's codes are relative to.
//!
//! Data far from the origin needs a center to keep its precision. But a merge must re-encode each
//! part whose center changes, which adds error, so the origin or the current center is preferred.

use crate::codec::{Codec, Point};
use crate::kernels::{squared_distance, squared_norm};
use crate::options::Similarity;
use crate::progress::WorkCounter;
use crate::vector::VectorKind;

/// Returns the center for `count` points, or an empty vector for the origin.
pub fn choose(
    codec: &Codec,
    current: &[f64],
    count: usize,
    point: impl Fn(usize) -> Option<Point>,
    progress: &mut WorkCounter<'_>,
) -> Option<Vec<f64>> {
    // Dot products are not invariant under translation.
    if codec.kind != VectorKind::Float || codec.similarity == Similarity::DotProduct {
        return Some(Vec::new());
    }
    let (sample_size, tolerance) = if codec.binary { (511, 0.25) } else { (31, 4.0) };
    let mut sample = Vec::new();
    for point in (0..count).step_by((count / sample_size) | 1).filter_map(point) {
        progress.encoded()?;
        if !sample.contains(&point.values) {
            sample.push(point.values);
        }
    }

    // Percentiles, because one outlier can move a mean arbitrarily far.
    let mut median = Vec::with_capacity(codec.dimensions);
    let mut values = Vec::with_capacity(sample.len());
    for dimension in 0..codec.dimensions {
        progress.spend(sample.len() * 10)?;
        values.clear();
        values.extend(sample.iter().filter_map(|point| point.get(dimension)));
        median.push(percentile(&mut values, 50));
    }
    values = sample.iter().map(|point| squared_distance(point, &median)).collect();
    let limit = tolerance * percentile(&mut values, 90);
    Some(if squared_norm(&median) <= limit {
        Vec::new()
    } else if !current.is_empty() && squared_distance(current, &median) <= limit {
        current.to_vec()
    } else {
        median
    })
}

fn percentile(values: &mut [f64], percent: usize) -> f64 {
    if values.is_empty() {
        return 0.0;
    }
    *values.select_nth_unstable_by(values.len() * percent / 100, f64::total_cmp).1
}

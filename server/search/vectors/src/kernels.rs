//! Inner loops. Integer arithmetic wraps, because overflow checks prevent vectorisation.

use fearless_simd::{Level, dispatch, i16x16, i32x8, prelude::*, u8x32};

/// Returns the dot product of two slices of signed bytes.
pub fn dot_i8(a: &[u8], b: &[u8]) -> i32 {
    dispatch!(Level::new(), simd => dot_i8_with(simd, a, b))
}

#[inline(always)]
fn dot_i8_with<S: Simd>(simd: S, a: &[u8], b: &[u8]) -> i32 {
    let ((a, a_tail), (b, b_tail)) = (a.as_chunks::<32>(), b.as_chunks::<32>());
    let mut sums = i32x8::splat(simd, 0);
    for (a, b) in a.iter().zip(b) {
        let a: i16x16<S> = u8x32::simd_from(simd, *a).bitcast();
        let b: i16x16<S> = u8x32::simd_from(simd, *b).bitcast();
        // The shifts sign-extend the high and the low byte of each lane.
        sums += simd.pairwise_dot_product_i16x16(a >> 8, b >> 8);
        sums += simd.pairwise_dot_product_i16x16((a << 8) >> 8, (b << 8) >> 8);
    }
    let mut sum = 0i32;
    for lane in <[i32; 8]>::from(sums) {
        sum = sum.wrapping_add(lane);
    }
    for (&a, &b) in a_tail.iter().zip(b_tail) {
        sum = sum.wrapping_add(i32::from(a as i8).wrapping_mul(i32::from(b as i8)));
    }
    sum
}

pub fn hamming(a: &[u8], b: &[u8]) -> u32 {
    dispatch!(Level::new(), _simd => hamming_inline(a, b))
}

#[inline(always)]
fn hamming_inline(a: &[u8], b: &[u8]) -> u32 {
    let ((a, a_tail), (b, b_tail)) = (a.as_chunks(), b.as_chunks());
    let mut sum = 0u32;
    for (&a, &b) in a.iter().zip(b) {
        sum = sum.wrapping_add((u64::from_le_bytes(a) ^ u64::from_le_bytes(b)).count_ones());
    }
    for (a, b) in a_tail.iter().zip(b_tail) {
        sum = sum.wrapping_add((a ^ b).count_ones());
    }
    sum
}

/// Sums `term` over pairs of elements, in double precision so that no `f32` input overflows.
pub fn sum_pairs<T: Copy + Into<f64>>(a: &[T], b: &[T], term: impl Fn(f64, f64) -> f64) -> f64 {
    let ((a, a_tail), (b, b_tail)) = (a.as_chunks::<8>(), b.as_chunks::<8>());
    let mut sums = [0.0; 8];
    for (a, b) in a.iter().zip(b) {
        for lane in 0..8 {
            sums[lane] += term(a[lane].into(), b[lane].into());
        }
    }
    a_tail.iter().zip(b_tail).map(|(&a, &b)| term(a.into(), b.into())).chain(sums).sum()
}

pub fn squared_norm(values: &[f64]) -> f64 {
    sum_pairs(values, values, |x, _| x * x)
}

pub fn squared_distance(a: &[f64], b: &[f64]) -> f64 {
    sum_pairs(a, b, |x, y| (x - y) * (x - y))
}

/// Reads a byte of each cache line, so that the cache misses of several records overlap.
pub fn prefetch(bytes: &[u8]) {
    std::hint::black_box(bytes.iter().step_by(64).fold(0, |all, byte| all ^ byte));
}

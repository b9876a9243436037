//! The Zipfian distribution that YCSB uses, with exponent 0.99.
//!
//! Uses the method of Gray et al., "Quickly generating billion-record synthetic databases" (1994).

use quire_harness::Random;

const EXPONENT: f64 = 0.99;

pub(crate) struct Zipf {
    count: u64,
    zeta: f64,
    alpha: f64,
    eta: f64,
}

impl Zipf {
    pub(crate) fn new(count: u64) -> Zipf {
        let zeta_of = |n: u64| (1..=n).map(|rank| (rank as f64).powf(-EXPONENT)).sum::<f64>();
        let (zeta, alpha) = (zeta_of(count), 1.0 / (1.0 - EXPONENT));
        let tail = (2.0 / count as f64).powf(1.0 - EXPONENT);
        Zipf { count, zeta, alpha, eta: (1.0 - tail) / (1.0 - zeta_of(2) / zeta) }
    }

    /// Draws a Zipfian-distributed rank, where 0 is the most popular.
    pub(crate) fn rank(&self, random: &mut Random) -> u64 {
        let uniform = (random.number() >> 11) as f64 / (1u64 << 53) as f64;
        let scaled = uniform * self.zeta;
        if scaled < 1.0 {
            return 0;
        }
        if scaled < 1.0 + 0.5f64.powf(EXPONENT) {
            return 1;
        }
        let share = (self.eta * uniform - self.eta + 1.0).powf(self.alpha);
        ((self.count as f64 * share) as u64).min(self.count.saturating_sub(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn top_ranks_have_expected_share() {
        let zipf = Zipf::new(1000);
        let mut random = Random::new(5);
        let mut first_ten = 0;
        for _ in 0..100_000 {
            let rank = zipf.rank(&mut random);
            assert!(rank < 1000);
            first_ten += u32::from(rank < 10);
        }
        // The ten most popular of 1,000 ranks should get about 38.6 % of the draws.
        assert!((36_000..41_000).contains(&first_ten), "{first_ten}");
    }
}

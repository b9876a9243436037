//! Seeded random generator for benchmarks and for tests with real processes.
//!
//! A seed reproduces the injected faults, but not the timing of processes and the network.

use std::time::Duration;

#[derive(Clone, Debug)]
pub struct Random {
    state: u64,
}

impl Random {
    pub fn new(seed: u64) -> Random {
        Random { state: seed }
    }

    /// Returns an independent generator, so that workers do not affect each other's choices.
    pub fn branch(&mut self) -> Random {
        Random::new(self.number())
    }

    pub fn number(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number in `0..bound`, or zero if `bound` is zero.
    pub fn below(&mut self, bound: usize) -> usize {
        self.below_u64(bound as u64) as usize
    }

    pub fn below_u64(&mut self, bound: u64) -> u64 {
        self.number() % bound.max(1)
    }

    pub fn chance(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }

    pub fn pick<'a, T>(&mut self, list: &'a [T]) -> Option<&'a T> {
        list.get(self.below(list.len()))
    }

    pub fn shuffle<T>(&mut self, list: &mut [T]) {
        for last in (1..list.len()).rev() {
            list.swap(last, self.below(last + 1));
        }
    }

    pub fn between(&mut self, least: Duration, most: Duration) -> Duration {
        let span = most.saturating_sub(least).as_millis();
        let span = usize::try_from(span).unwrap_or(usize::MAX);
        least + Duration::from_millis(u64::try_from(self.below(span + 1)).unwrap_or(0))
    }

    /// Returns incompressible bytes.
    pub fn bytes(&mut self, count: usize) -> Vec<u8> {
        let mut bytes: Vec<u8> =
            (0..count.div_ceil(8)).flat_map(|_| self.number().to_le_bytes()).collect();
        bytes.truncate(count);
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_seed_repeats_choices() {
        let choices = |seed| {
            let mut random = Random::new(seed);
            let mut cards: Vec<u32> = (0..20).collect();
            random.shuffle(&mut cards);
            (cards, random.below(1000))
        };
        assert_eq!(choices(7), choices(7));
        assert_ne!(choices(7), choices(8));
    }

    #[test]
    fn shuffle_is_permutation() {
        let mut cards: Vec<u32> = (0..50).collect();
        Random::new(3).shuffle(&mut cards);
        assert_ne!(cards, (0..50).collect::<Vec<_>>());
        cards.sort_unstable();
        assert_eq!(cards, (0..50).collect::<Vec<_>>());
    }

    #[test]
    fn duration_stays_within_bounds() {
        let mut random = Random::new(1);
        let (least, most) = (Duration::from_millis(10), Duration::from_millis(12));
        for _ in 0..100 {
            assert!((least..=most).contains(&random.between(least, most)));
        }
    }
}

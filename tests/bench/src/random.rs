//! A deterministic random number generator (SplitMix64), so that every benchmark run sends the same
//! requests.

#[derive(Clone, Debug)]
pub(crate) struct LoadRandom(u64);

impl LoadRandom {
    /// Creates a generator. Adjacent seeds produce unrelated sequences.
    pub(crate) fn new(seed: u64) -> LoadRandom {
        let mut random = LoadRandom(seed);
        random.next();
        random
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number below `bound`, or 0 if `bound` is 0.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.next().checked_rem(bound).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_depends_only_on_seed() {
        let three = |seed| {
            let mut random = LoadRandom::new(seed);
            [random.next(), random.next(), random.next()]
        };
        assert_eq!(three(7), three(7));
        assert_ne!(three(7), three(8));
    }

    #[test]
    fn below_covers_whole_range() {
        let mut random = LoadRandom::new(1);
        let mut seen = [false; 10];
        for _ in 0..1000 {
            seen[usize::try_from(random.below(10)).unwrap()] = true;
        }
        assert_eq!(seen, [true; 10]);
        assert_eq!(random.below(0), 0);
    }
}

//! Detection of duplicate names in linear time.

use std::collections::HashSet;
use std::hash::Hash;

/// Up to this many names are compared pairwise, which needs no allocation.
const PAIRWISE_MAX: usize = 16;

/// Returns the first name that equals an earlier one.
pub fn first_duplicate<N: Copy + Eq + Hash>(
    mut names: impl ExactSizeIterator<Item = N> + Clone,
) -> Option<N> {
    if names.len() <= PAIRWISE_MAX {
        let is_repeated = |(n, name): &(usize, N)| names.clone().take(*n).any(|it| it == *name);
        return names.clone().enumerate().find(is_repeated).map(|(_, name)| name);
    }
    let mut seen = HashSet::new();
    names.find(|name| !seen.insert(*name))
}

#[cfg(test)]
mod tests {
    use super::first_duplicate;

    #[test]
    fn finds_first_duplicate_in_any_list_size() {
        for count in [3, 1000] {
            let mut names: Vec<usize> = (0..count).collect();
            assert_eq!(first_duplicate(names.iter()), None);
            names.extend([2, 1]);
            assert_eq!(first_duplicate(names.iter()), Some(&2));
        }
    }
}

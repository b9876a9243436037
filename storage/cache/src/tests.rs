use super::BudgetedCache;
use proptest::collection::vec;
use proptest::prelude::*;

struct ModelEntry {
    key: u8,
    value: usize,
    bytes: usize,
}

proptest! {
    /// A step with a size is an insert, and one without is a lookup.
    #[test]
    fn cache_matches_a_list_ordered_by_last_use(
        budget in 0_usize..40,
        steps in vec((0_u8..8, proptest::option::of(0_usize..16)), 0..100),
    ) {
        let cache = BudgetedCache::new(budget);
        let mut model: Vec<ModelEntry> = Vec::new();

        for (value, (key, size)) in steps.into_iter().enumerate() {
            let position = model.iter().position(|entry| entry.key == key);
            let previous = position.map(|position| model.remove(position));
            if let Some(bytes) = size {
                cache.insert(key, value, bytes);
                model.push(ModelEntry { key, value, bytes });
            } else {
                prop_assert_eq!(cache.get(&key), previous.as_ref().map(|entry| entry.value));
                model.extend(previous);
            }

            while model.len() > 1 && model.iter().map(|entry| entry.bytes).sum::<usize>() > budget {
                model.remove(0);
            }
        }
    }
}

#[test]
fn oversized_entry_stays_until_the_next_insert() {
    let cache = BudgetedCache::new(10);
    cache.insert("large", 1, usize::MAX);
    assert_eq!(cache.get("large"), Some(1));

    cache.insert("small", 2, 1);
    assert_eq!(cache.get("large"), None);
    assert_eq!(cache.get("small"), Some(2));
}

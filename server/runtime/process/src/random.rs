//! Random numbers from the operating system, buffered per thread.
//!
//! Every write needs random bits, and one system call per write cost 1.5 % of a small insert's CPU
//! time. No value is returned twice.

use std::cell::RefCell;
use std::time::SystemTime;

/// Random numbers per system call. `getrandom` always fills requests of up to 256 bytes.
const BATCH_SIZE: usize = 32;

thread_local! {
    static STORE: RefCell<Vec<u64>> = const { RefCell::new(Vec::new()) };
}

/// Returns 64 fresh random bits.
#[inline]
pub fn bits() -> u64 {
    STORE.with_borrow_mut(|store| {
        if store.is_empty() {
            refill(store);
        }
        // Fall back to the clock if the generator fails: ids only need to be unlikely to repeat.
        store.pop().unwrap_or_else(nanos_since_the_epoch)
    })
}

fn refill(store: &mut Vec<u64>) {
    let mut bytes = [0; BATCH_SIZE * 8];
    if getrandom::fill(&mut bytes).is_ok() {
        let (numbers, _) = bytes.as_chunks::<8>();
        store.extend(numbers.iter().map(|number| u64::from_le_bytes(*number)));
    }
}

fn nanos_since_the_epoch() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since.map_or(1, |since| since.as_nanos() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn values_are_unique_across_threads() {
        let take = || (0..3 * BATCH_SIZE + 1).map(|_| bits()).collect::<Vec<u64>>();
        let others = std::thread::spawn(take).join().unwrap();
        let all: HashSet<u64> = take().into_iter().chain(others).collect();
        assert_eq!(all.len(), 2 * (3 * BATCH_SIZE + 1));
    }
}

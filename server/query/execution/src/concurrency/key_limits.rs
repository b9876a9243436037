//! The limits on a document's index keys that protect the server's memory and the sequencer's lock. The primary
//! checks them before it proposes a write, because applying the write cannot be cancelled.

use quire_documents::KeyError;
use quire_errors::{Code, CommandError, Result};
use quire_query::interruption::current_budget;

/// Lowers the limit on a document's index entries if memory is small. Applying an update holds several
/// copies of the old and the new entries.
pub(crate) fn check_key_cost(cost: usize) -> Result<(), KeyError> {
    const ALWAYS_ALLOWED_COST: usize = 1 << 20;
    const MEMORY_LIMIT_DIVISOR: usize = 32;

    let is_too_large = cost > ALWAYS_ALLOWED_COST
        && current_budget()
            .is_some_and(|budget| cost > budget.process.limit_bytes() / MEMORY_LIMIT_DIVISOR);
    if is_too_large { Err(KeyError::TooLarge) } else { Ok(()) }
}

/// Each of a document's unique keys takes about a microsecond under the sequencer's lock.
pub(super) const UNIQUE_KEYS_MAX: usize = 100_000;

/// Limits a document's keys in all its unique indexes except `_id`'s.
pub(crate) fn check_unique_key_count(keys: usize) -> Result<()> {
    if keys > UNIQUE_KEYS_MAX {
        let message = format!(
            "the document's {keys} unique index keys exceed the limit of {UNIQUE_KEYS_MAX}; \
             split its arrays between several documents"
        );
        return Err(CommandError::new(Code::TransactionTooLargeForCache, message));
    }
    Ok(())
}

/// Limits the length of one key. The top level of a table's index has up to 64 keys, and each concurrent
/// reader can load its own copy.
pub(crate) fn check_key_length(key: &[u8]) -> Result<(), KeyError> {
    const ALWAYS_ALLOWED_BYTES: usize = 64 << 10;
    const MEMORY_LIMIT_DIVISOR: usize = 16_384;
    /// With keys of this length, the top level is as large as its table, so longer ones cost no more.
    const SATURATING_BYTES: usize = 1 << 20;

    if key.len() > ALWAYS_ALLOWED_BYTES
        && let Some(budget) = current_budget()
    {
        let bytes_max =
            (budget.process.limit_bytes() / MEMORY_LIMIT_DIVISOR).max(ALWAYS_ALLOWED_BYTES);
        if key.len() > bytes_max && bytes_max < SATURATING_BYTES {
            return Err(KeyError::KeyTooLong { bytes_max });
        }
    }
    Ok(())
}

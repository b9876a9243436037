//! Consecutive audit records in the form in which they wait for the console.
//!
//! A command can have 100,000 records, and each repeats the names of the user and the roles. A batch is therefore front
//! coded: a record is stored as the length of the prefix that it shares with the preceding one, and the remaining bytes.

use quire_errors::{CommandError, Result};

const RECORDS_MAX: usize = 256;

/// The record that reaches this size ends its batch.
const BYTES_MAX: usize = 256 << 10;

/// Encodes the next batch of `records`. Returns `None` if there are no more.
pub(super) fn encode_next(records: &mut impl Iterator<Item = Vec<u8>>) -> Option<Vec<u8>> {
    let mut batch = Vec::new();
    let mut previous = Vec::new();
    for record in records.take(RECORDS_MAX) {
        let shared_bytes = previous.iter().zip(&record).take_while(|(a, b)| a == b).count();
        let (_, suffix) = record.split_at(shared_bytes);
        batch.extend_from_slice(&shared_bytes.to_ne_bytes());
        batch.extend_from_slice(&suffix.len().to_ne_bytes());
        batch.extend_from_slice(suffix);

        if batch.len() >= BYTES_MAX {
            break;
        }
        previous = record;
    }

    batch.shrink_to_fit();
    (!batch.is_empty()).then_some(batch)
}

/// Passes each record of a batch to `visit`. Fails if the batch was damaged in its spill file.
pub(super) fn decode(mut batch: &[u8], mut visit: impl FnMut(&[u8])) -> Result<()> {
    let mut record = Vec::new();
    while !batch.is_empty() {
        let (shared_bytes, suffix) = take_record(&mut batch)
            .ok_or_else(|| CommandError::internal("a batch of audit records is truncated"))?;
        record.truncate(shared_bytes);
        record.extend_from_slice(suffix);
        visit(&record);
    }
    Ok(())
}

fn take_record<'a>(batch: &mut &'a [u8]) -> Option<(usize, &'a [u8])> {
    let (shared_bytes, rest) = batch.split_first_chunk()?;
    let (suffix_bytes, rest) = rest.split_first_chunk()?;
    let (suffix, rest) = rest.split_at_checked(usize::from_ne_bytes(*suffix_bytes))?;
    *batch = rest;
    Some((usize::from_ne_bytes(*shared_bytes), suffix))
}

#[cfg(test)]
mod tests {
    use super::{BYTES_MAX, decode, encode_next};
    use std::iter::from_fn;

    fn round_trip(records: &[Vec<u8>]) -> Vec<Vec<u8>> {
        let mut remaining = records.iter().cloned();
        let batches: Vec<_> = from_fn(|| encode_next(&mut remaining)).collect();

        let mut decoded = Vec::new();
        for batch in &batches {
            decode(batch, |record| decoded.push(record.to_vec())).unwrap();
        }
        assert!(decoded == records);
        batches
    }

    #[test]
    fn shared_prefix_is_stored_once_in_each_batch() {
        // These include duplicates, and records that are shorter than the preceding one.
        let user = "u".repeat(10_000);
        let records = Vec::from_iter((0..1000).map(|n| format!("{user}{}", n / 2 % 120).into()));
        assert!(round_trip(&records).concat().len() < 100_000);
    }

    #[test]
    fn large_records_end_their_batches() {
        let records = [vec![1; BYTES_MAX], Vec::new(), vec![2; BYTES_MAX], vec![2; 10]];
        let batches = round_trip(&records);
        assert_eq!(batches.len(), 3);
        assert!(decode(&batches[0][..100], |_| {}).is_err());
    }
}

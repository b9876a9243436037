//! Determines which version of each list a transaction read.
//!
//! A transaction's own appends are stripped from its reads. The remainder is its snapshot, which
//! must be the same for all reads.

use super::anomaly::{Anomaly, AnomalyKind, format_list};
use super::history::{ListAction, ObservedTransaction};
use super::versions::Versions;
use std::collections::BTreeMap;

/// The version that a transaction read. A version is a prefix of the final list, so its length
/// identifies it.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeenVersion {
    pub(super) reader: usize,
    pub(super) key: i64,
    pub(super) length: usize,
}

#[derive(Default)]
struct KnownList<'h> {
    own: Vec<i64>,
    /// The list contents that the transaction read, without its own appends.
    below: Option<&'h [i64]>,
}

impl<'h> KnownList<'h> {
    /// Records a read of a list, or returns an anomaly if it contradicts the transaction's earlier
    /// operations. The first read returns the list minus the transaction's own appends.
    fn see(&mut self, found: &'h [i64]) -> Result<Option<&'h [i64]>, AnomalyKind> {
        let below = found.strip_suffix(self.own.as_slice()).ok_or(AnomalyKind::UnseenOwnWrite)?;
        match self.below.replace(below) {
            Some(before) if before != below => Err(AnomalyKind::UnrepeatableRead),
            Some(_) => Ok(None),
            None => Ok(Some(below)),
        }
    }
}

pub(super) fn seen_versions(
    history: &[ObservedTransaction],
    versions: &Versions<'_>,
) -> (Vec<SeenVersion>, Vec<Anomaly>) {
    let (mut seen, mut anomalies) = (Vec::new(), Vec::new());
    for (reader, transaction) in history.iter().enumerate() {
        let mut lists: BTreeMap<i64, KnownList<'_>> = BTreeMap::new();
        for action in &transaction.actions {
            let (key, found) = match action {
                ListAction::Append { key, value } => {
                    lists.entry(*key).or_default().own.push(*value);
                    continue;
                }
                ListAction::Read { key, found } => (*key, found.as_slice()),
            };
            match lists.entry(key).or_default().see(found) {
                Ok(None) => {}
                Ok(Some(below)) if versions.list(key).starts_with(below) => {
                    seen.push(SeenVersion { reader, key, length: below.len() });
                }
                Ok(Some(below)) => anomalies.push(invalid_read(reader, key, below, versions)),
                Err(kind) => {
                    let description = format!("T{reader} saw {} in {key}", format_list(found));
                    anomalies.push(Anomaly { kind, description, transactions: vec![reader] });
                }
            }
        }
    }
    (seen, anomalies)
}

/// Returns the anomaly for a read that is not a prefix of the final list.
fn invalid_read(reader: usize, key: i64, below: &[i64], versions: &Versions<'_>) -> Anomaly {
    let uncommitted = below.iter().find_map(|value| {
        let known = versions.value(*value).filter(|known| known.position.is_none())?;
        Some((*value, known.writer))
    });
    match uncommitted {
        Some((value, writer)) => Anomaly {
            kind: AnomalyKind::AbortedRead,
            description: format!(
                "T{reader} saw {value} of T{writer} in {key}, which is not in the final list"
            ),
            transactions: vec![reader, writer],
        },
        None => Anomaly {
            kind: AnomalyKind::UnknownVersion,
            description: format!(
                "T{reader} saw {} in {key}, a version that never existed",
                format_list(below)
            ),
            transactions: vec![reader],
        },
    }
}

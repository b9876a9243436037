//! Merges segments, without their deleted documents.

use crate::LiveSegment;
use crate::archive::{ROWS, SectionWriter, VECTORS_PREFIX};
use crate::builder::settings;
use crate::checkpoints::{InterruptibleDirectory, write_error};
use crate::rows::RowTableWriter;
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use quire_vectors::Column;
use std::collections::BTreeSet;
use tantivy::directory::OwnedBytes;
use tantivy::fastfield::AliveBitSet;
use tantivy::indexer::merge_filtered_segments;

/// Returns the content of the merged segment. The documents keep their order. Each part must have a
/// live document, and the largest should come first.
pub fn merge(parts: &[LiveSegment], builds_graphs: bool) -> Result<Vec<u8>> {
    let stored = parts.iter().map(|it| it.segment.open_for_merge()).collect::<Result<Vec<_>>>()?;
    let alive = parts.iter().map(|part| Some(alive_set(part))).collect();
    let directory = InterruptibleDirectory::default();
    let index = merge_filtered_segments(&stored, settings(), alive, directory.clone())
        .map_err(write_error)?;
    let mut archive = SectionWriter::with_index(&index, &directory)?;
    drop((index, directory));
    let (mut rows, mut renumberings) = (RowTableWriter::default(), Vec::new());
    for part in parts {
        let mut numbers = vec![u32::MAX; part.segment.documents() as usize];
        for doc in part.live_documents() {
            checkpoint()?;
            numbers[doc as usize] = rows.count();
            let table = &part.segment.rows;
            rows.push(table.key(doc), table.fingerprint(doc), table.weight(doc));
        }
        renumberings.push(numbers);
    }
    archive.add(ROWS, &rows.finish());
    for name in parts.iter().flat_map(|it| it.segment.vectors.keys()).collect::<BTreeSet<_>>() {
        let columns = parts.iter().zip(&renumberings);
        let columns: Vec<_> = columns
            .filter_map(|(it, numbers)| Some((it.segment.vectors(name)?, &numbers[..])))
            .collect();
        checkpoint()?;
        let column = Column::merge(&columns, builds_graphs, &mut || checkpoint().is_ok())
            .ok_or_else(|| write_error("incompatible vector columns"))?;
        archive.add(&format!("{VECTORS_PREFIX}{name}"), &column);
    }
    Ok(archive.finish())
}

/// tantivy stores a bit set as its capacity and its words.
fn alive_set(part: &LiveSegment) -> AliveBitSet {
    let mut bytes = part.segment.documents().to_le_bytes().to_vec();
    bytes.extend(part.words.iter().flat_map(|word| word.to_le_bytes()));
    AliveBitSet::open(OwnedBytes::new(bytes))
}

//! Merges segments, without their deleted documents.

use crate::archive::{ROWS, SectionWriter, VECTORS_PREFIX};
use crate::builder::settings;
use crate::rows::RowTableWriter;
use crate::{LiveSegment, damaged};
use quire_errors::Result;
use quire_vectors::Column;
use std::collections::BTreeSet;
use tantivy::directory::{OwnedBytes, RamDirectory};
use tantivy::fastfield::AliveBitSet;
use tantivy::indexer::merge_filtered_segments;

/// Returns the content of the merged segment, or `None` if `proceed` returned false. The documents
/// keep their order. Each part must have a live document, and the largest should come first.
pub fn merge(
    parts: &[LiveSegment],
    builds_graphs: bool,
    proceed: &mut dyn FnMut() -> bool,
) -> Result<Option<Vec<u8>>> {
    let stored: Vec<_> = parts.iter().map(|it| it.segment.stored.clone()).collect();
    let (alive, directory) =
        (parts.iter().map(|it| Some(alive_set(it))).collect(), RamDirectory::create());
    let index =
        merge_filtered_segments(&stored, settings(), alive, directory.clone()).map_err(damaged)?;
    let mut archive = SectionWriter::with_index(&index, &directory)?;
    drop((index, directory));
    let (mut rows, mut renumberings) = (RowTableWriter::default(), Vec::new());
    for part in parts {
        let mut numbers = vec![u32::MAX; part.segment.documents() as usize];
        for doc in part.live_documents() {
            numbers[doc as usize] = rows.count();
            rows.push(part.segment.rows.key(doc), part.segment.rows.fingerprint(doc));
        }
        renumberings.push(numbers);
    }
    archive.add(ROWS, &rows.finish());
    for name in parts.iter().flat_map(|it| it.segment.vectors.keys()).collect::<BTreeSet<_>>() {
        let columns = parts.iter().zip(&renumberings);
        let columns: Vec<_> = columns
            .filter_map(|(it, numbers)| Some((it.segment.vectors(name)?, &numbers[..])))
            .collect();
        let Some(column) = Column::merge(&columns, builds_graphs, proceed) else { return Ok(None) };
        archive.add(&format!("{VECTORS_PREFIX}{name}"), &column);
    }
    Ok(Some(archive.finish()))
}

/// tantivy stores a bit set as its capacity and its words.
fn alive_set(part: &LiveSegment) -> AliveBitSet {
    let mut bytes = part.segment.documents().to_le_bytes().to_vec();
    bytes.extend(part.words.iter().flat_map(|word| word.to_le_bytes()));
    AliveBitSet::open(OwnedBytes::new(bytes))
}

//! Merges columns and purges deleted vectors.

use crate::codec::Codec;
use crate::column::{Column, MIN_GRAPH_COUNT, Records, header};
use crate::graph::{GraphLayout, HnswGraph};
use crate::progress::WorkCounter;
use crate::{center, graph_builder};

const DELETED: u32 = u32::MAX;

struct Survivor<'a> {
    column: &'a Column,
    node: u32,
    doc: u32,
}

impl Column {
    /// Each part maps its old documents to new ones, or to `u32::MAX` if deleted. New documents
    /// must ascend across parts. The largest part should be first: if it has no deletions, its
    /// graph is extended rather than rebuilt.
    ///
    /// Returns `None` if cancelled, if `parts` is empty, or if the parts differ in kind or length.
    pub fn merge(
        parts: &[(&Column, &[u32])],
        builds_graph: bool,
        proceed: &mut dyn FnMut() -> bool,
    ) -> Option<Vec<u8>> {
        let first = parts.first()?.0;
        let options = first.options;
        let progress = &mut WorkCounter::new(options.dimensions, proceed);
        let mut survivors = Vec::new();
        let mut base = None;
        for (index, &(column, mapping)) in parts.iter().enumerate() {
            for node in 0..column.count() as u32 {
                progress.filtered()?;
                let doc = mapping.get(column.doc(node) as usize).filter(|&&doc| doc != DELETED);
                survivors.extend(doc.map(|&doc| Survivor { column, node, doc }));
            }
            if index == 0 && survivors.len() == column.count() {
                base = column.graph.as_ref();
            }
        }

        let count = survivors.len();
        let codec = choose_codec(first, &survivors, progress)?;
        let graph = options.graph.filter(|_| builds_graph && count >= MIN_GRAPH_COUNT);
        let graph = graph.map(|graph| (GraphLayout::new(count, graph.edges), graph.candidates));
        let graph_size = graph.as_ref().map_or(0, |(layout, _)| layout.size());
        let mut out = header(options, &codec, count);
        out.reserve_exact(count * (4 + codec.record_size()) + graph_size);
        for survivor in &survivors {
            progress.filtered()?;
            out.extend(survivor.doc.to_le_bytes());
        }
        let records_start = out.len();
        for Survivor { column, node, .. } in survivors {
            if column.codec == codec {
                progress.compared(4)?;
                out.extend(column.records().raw(node));
            } else {
                progress.encoded()?;
                codec.encode_point(column.codec.decode(column.records().get(node)), &mut out);
            }
        }

        if let Some((layout, candidates)) = graph {
            let graph_start = out.len();
            graph_builder::allocate(&layout, base, &mut out, progress)?;
            let (head, bytes) = out.split_at_mut(graph_start);
            let records = Records::new(&codec, &head[records_start..]);
            let linked = base.map_or(0, |base| base.layout.count);
            HnswGraph { layout, bytes }.build(records, linked, candidates, progress)?;
        }
        Some(out)
    }
}

fn choose_codec(
    first: &Column,
    survivors: &[Survivor<'_>],
    progress: &mut WorkCounter<'_>,
) -> Option<Codec> {
    let current = &survivors.first().map_or(first, |survivor| survivor.column).codec;
    let mut codec = Codec::new(first.options, current.kind, survivors.len());
    for Survivor { column, .. } in survivors {
        progress.filtered()?;
        if (column.codec.kind, column.codec.dimensions) != (codec.kind, codec.dimensions) {
            return None;
        }
        codec.binary |= column.codec.binary;
    }
    let point = |index: usize| {
        let Survivor { column, node, .. } = survivors.get(index)?;
        Some(column.codec.decode(column.records().get(*node)))
    };
    // Binary codes are too coarse to derive a better center from.
    codec.center = if current.binary {
        current.center.clone()
    } else {
        center::choose(&codec, &current.center, survivors.len(), point, progress)?
    };
    Some(codec)
}

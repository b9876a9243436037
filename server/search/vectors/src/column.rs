//! The column format. All numbers are little-endian, and nothing is aligned.
//!
//! ```text
//! header: 10 x u32 | center: f64s | documents: count x u32 | records | graph (optional)
//! ```
//!
//! A *node* is the position of a vector in its column.

use bytes::{Buf, Bytes};

use crate::codec::{Codec, Record};
use crate::graph::{GraphLayout, HnswGraph, read_u32};
use crate::options::{ColumnOptions, GraphOptions, Quantization, Similarity};
use crate::vector::VectorKind;

const VERSION: usize = 1;
/// The dot product of longer codes could overflow.
const MAX_DIMENSIONS: usize = 1 << 16;
const MAX_EDGES: usize = 512;
/// A smaller column is scanned about as fast as its graph is searched.
pub const MIN_GRAPH_COUNT: usize = 4096;

pub struct Column {
    pub(crate) options: ColumnOptions,
    pub(crate) codec: Codec,
    pub(crate) graph: Option<HnswGraph<Bytes>>,
    docs: Bytes,
    records: Bytes,
}

impl Column {
    /// Uses `bytes` in place. Returns `None` if the header or the length is invalid.
    /// Other corruption causes wrong results, but no panic.
    pub fn open(mut bytes: Bytes) -> Option<Column> {
        let mut field = || bytes.try_get_u32_le().ok().map(|value| value as usize);
        field().filter(|&version| version == VERSION)?;
        let count = field()?;
        let dimensions = field().filter(|&dimensions| dimensions <= MAX_DIMENSIONS)?;
        let similarity =
            *[Similarity::Euclidean, Similarity::Cosine, Similarity::DotProduct].get(field()?)?;
        let quantization = *[Quantization::Scalar, Quantization::Binary].get(field()?)?;
        let edges = field().filter(|&edges| edges <= MAX_EDGES)?;
        let graph = (edges > 0).then_some(GraphOptions { edges, candidates: field()? });
        let options = ColumnOptions { dimensions, similarity, quantization, graph };
        let kind = *[VectorKind::Float, VectorKind::Int8, VectorKind::Bits].get(field()?)?;
        let binary = field()? != 0;
        let center_length = field().filter(|&length| length == 0 || length == dimensions)?;
        let center =
            (0..center_length).map(|_| bytes.try_get_f64_le().ok()).collect::<Option<_>>()?;
        let codec = Codec { binary, center, ..Codec::new(options, kind, count) };

        let mut section = |size| (size <= bytes.len()).then(|| bytes.split_to(size));
        let docs = section(count.checked_mul(4)?)?;
        let records = section(count.checked_mul(codec.record_size())?)?;
        let layout = GraphLayout::new(count, edges);
        let graph = match bytes.len() {
            0 => None,
            size if size == layout.size() => Some(HnswGraph { layout, bytes }),
            _ => return None,
        };
        Some(Column { options, codec, graph, docs, records })
    }

    pub fn count(&self) -> usize {
        self.docs.len() / 4
    }

    /// Returns whether a merge of this column alone could add a graph.
    pub fn needs_graph(&self) -> bool {
        self.options.graph.is_some() && self.count() >= MIN_GRAPH_COUNT && self.graph.is_none()
    }

    pub(crate) fn doc(&self, node: u32) -> u32 {
        read_u32(&self.docs, node).unwrap_or_default()
    }

    pub(crate) fn records(&self) -> Records<'_> {
        Records::new(&self.codec, &self.records)
    }
}

/// Returns the sections that precede the documents.
pub fn header(options: ColumnOptions, codec: &Codec, count: usize) -> Vec<u8> {
    let fields = [
        VERSION,
        count,
        options.dimensions,
        options.similarity as usize,
        options.quantization as usize,
        options.graph.map_or(0, |graph| graph.edges.clamp(2, MAX_EDGES)),
        options.graph.map_or(0, |graph| graph.candidates),
        codec.kind as usize,
        codec.binary.into(),
        codec.center.len(),
    ];
    let fields = fields.map(|field| u32::try_from(field).unwrap_or(u32::MAX).to_le_bytes());
    let center = codec.center.iter().flat_map(|value| value.to_le_bytes());
    fields.into_iter().flatten().chain(center).collect()
}

#[derive(Clone, Copy)]
pub struct Records<'a> {
    pub codec: &'a Codec,
    bytes: &'a [u8],
    size: usize,
}

impl<'a> Records<'a> {
    pub fn new(codec: &'a Codec, bytes: &'a [u8]) -> Self {
        Self { codec, bytes, size: codec.record_size() }
    }

    #[inline]
    pub fn raw(&self, node: u32) -> &'a [u8] {
        let start = node as usize * self.size;
        self.bytes.get(start..start + self.size).unwrap_or_default()
    }

    #[inline]
    pub fn get(&self, node: u32) -> Record<'a> {
        Record::read(self.raw(node)).unwrap_or_default()
    }

    #[inline]
    pub fn distance(&self, query: Record<'_>, node: u32) -> f64 {
        self.codec.distance(query, self.get(node))
    }
}

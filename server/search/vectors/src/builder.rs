//! Builds the column of a new segment.

use crate::center;
use crate::codec::{Codec, Point};
use crate::column::header;
use crate::options::ColumnOptions;
use crate::progress::WorkCounter;
use crate::vector::{Vector, VectorKind};

/// Buffers unquantised vectors, because their encoding depends on their distribution.
pub struct ColumnBuilder {
    options: ColumnOptions,
    vectors: Vec<(u32, Vector)>,
}

impl ColumnBuilder {
    pub fn new(options: ColumnOptions) -> Self {
        Self { options, vectors: Vec::new() }
    }

    /// Documents must ascend, and values must be finite. A vector is ignored if its length is wrong
    /// or its kind differs from that of the first.
    pub fn push(&mut self, doc: u32, vector: &Vector) {
        if vector.dimensions() == self.options.dimensions
            && self.kind().is_none_or(|kind| kind == vector.kind())
        {
            self.vectors.push((doc, vector.clone()));
        }
    }

    /// Returns a column without a graph.
    pub fn finish(self) -> Vec<u8> {
        let count = self.vectors.len();
        let mut codec = Codec::new(self.options, self.kind().unwrap_or(VectorKind::Float), count);
        if count == 0 {
            return header(self.options, &codec, 0);
        }
        let point = |index: usize| match self.vectors.get(index)? {
            (_, Vector::Float(values)) => Some(Point::new(values, self.options.similarity)),
            _ => None,
        };
        codec.center =
            center::choose(&codec, &[], count, point, &mut WorkCounter::new(0, &mut || true))
                .unwrap_or_default();
        let mut out = header(self.options, &codec, count);
        out.reserve_exact(count * (4 + codec.record_size()));
        out.extend(self.vectors.iter().flat_map(|(doc, _)| doc.to_le_bytes()));
        for (_, vector) in self.vectors {
            codec.encode(&vector, &mut out);
        }
        out
    }

    fn kind(&self) -> Option<VectorKind> {
        self.vectors.first().map(|(_, vector)| vector.kind())
    }
}

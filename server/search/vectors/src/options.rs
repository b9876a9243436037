//! The options of a vector field. Discriminants are part of the disk format.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Similarity {
    Euclidean = 0,
    Cosine = 1,
    DotProduct = 2,
}

/// The encoding of float vectors. Int8 and bit vectors are stored unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantization {
    /// One byte per dimension. Also serves MongoDB's `none`.
    Scalar = 0,
    /// One bit per dimension.
    Binary = 1,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ColumnOptions {
    pub dimensions: usize,
    pub similarity: Similarity,
    pub quantization: Quantization,
    /// `None` for a flat index.
    pub graph: Option<GraphOptions>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GraphOptions {
    /// HNSW's `M`. The bottom layer allows twice as many edges per node.
    pub edges: usize,
    /// HNSW's `efConstruction`.
    pub candidates: usize,
}

//! Versions of the query language, which determine the available operators, accumulators and
//! stages.

/// The MongoDB version whose query language is emulated. Features from later versions are rejected
/// as unknown names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Vocabulary {
    #[default]
    V8_0,
    V8_1,
    V8_2,
    V8_3,
    /// From 9.0, a dotted path also matches null if it ends in an array that contains only scalars.
    V9_0,
}

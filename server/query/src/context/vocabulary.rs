//! Which operators, accumulators and stages there are, and what they mean.

/// The release of MongoDB whose query language is spoken. What came later is unknown to it, and refused as
/// any name that there is not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Vocabulary {
    #[default]
    Of8_0,
    Of8_1,
    Of8_2,
    Of8_3,
    /// A path that leads to no value leads to null, also where only scalars stand in its arrays.
    Of9_0,
}

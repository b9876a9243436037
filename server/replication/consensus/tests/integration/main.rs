//! Integration tests of the consensus layer, in one binary so that it is linked once.

mod replica;
mod set;
mod traces;

//! Integration tests of the document store, in one binary so that it is linked once.

mod model;
mod on_disk;

//! Access to the fields of documents: paths, sets of fields, rows, and rendering in error messages.

pub(crate) mod field_extractor;
pub(crate) mod field_path;
pub(crate) mod field_set;
pub(crate) mod name_map;
pub mod path;
pub(crate) mod render;
pub(crate) mod row;

//! Collation: locale-aware string comparison, based on ICU.
//!
//! Indexes with a collation store its sort keys, so every member must compute the same keys. The
//! ICU tables are compiled in and nothing depends on the host. Upgrading the tables changes the
//! on-disk format (`keys/tests` pins some keys).

mod collation;
mod keys;
pub mod locale;
mod long_runs;
mod order;
mod settings;

pub use collation::{Collation, CollationError};
pub use keys::{CollatedValue, KeyTooLarge};
pub use order::ValueOrder;
pub use settings::{Alternate, CaseFirst, CollationSettings, MaxVariable};

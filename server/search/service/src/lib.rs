//! Full-text and vector search: `$search`, `$searchMeta` and `$vectorSearch`.
//!
//! Only definitions are replicated. Each member derives its indexes from its own rows, and a query
//! waits until its index is up to date. See `docs/src/design/0015-search.md`.

mod catalog;
mod definition;
mod extraction;
mod fair_queue;
mod index;
pub mod index_list;
mod memory;
mod option_tables;
mod query;
mod registry;
mod service;
mod terms;

pub use catalog::StoredIndex;
pub use definition::{IndexType, SearchDefinition};
pub use index::SearchDirectory;
pub use option_tables::{OptionTables, option_names};
pub use query::{Demand, SearchQuery};
pub use quire_analysis::options::OptionNames;
pub use service::{
    CollectionRows, OpenResults, SearchJob, SearchLane, SearchOutcome, SearchService, SearchStats,
};

//! What differs between two versions of a document, as MongoDB's oplog writes it (`$v: 2`).
//!
//! Owns making, reading and applying that form:
//!
//! | section | of a document | of an array, which has `a: true` |
//! |---|---|---|
//! | `d` | fields that are gone | |
//! | `u` | fields with another value | `u3`: the item in that place |
//! | `i` | fields that come behind the others | |
//! | `s` | `sname`: what differs within a field | `s3`: what differs within an item |
//! | `b` | binary fields with new bytes from an offset on; only applied, as mongod writes it for time series | |
//! | `l` | | the length |
//!
//! A value that operators put into the place of another is told as a whole ([`WholeValues`]).
//!
//! What [`between`] two versions differs makes the second of the first again, to the byte, unless a name
//! stands in a document twice: who relies on it tries that.

mod applying;
mod making;
#[cfg(test)]
mod tests;
mod whole;

pub use applying::{UnknownSection, apply};
pub use making::{between, by_operators};
pub use whole::WholeValues;

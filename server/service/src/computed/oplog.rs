//! `local.oplog.rs`: the log of a replica set's member, as MongoDB's oplog shows it.
//!
//! Owns what can be asked of it: entries from the oldest that is kept to the newest that is applied,
//! in their order or against it, and whoever tails it waits for the next. It is read from the log
//! piece by piece; nobody writes to it but by writing elsewhere.

mod bounds;
mod modification;
mod operation;
#[cfg(test)]
mod tests;
mod walk;

use super::{Computed, ComputedWalk, Shape};
use crate::server::{Context, Server};
use bounds::OplogBounds;
use quire_bson::{DocBuf, doc};
use quire_consensus::Retention;
use quire_documents::Namespace;
use walk::{OplogDirection, Walker};

pub use modification::Modification;
pub(crate) use operation::{command_of, effects_of, identity_of, time_of};

pub const DATABASE: &str = "local";
pub const NAME: &str = "oplog.rs";
pub const NAMESPACE: &str = "local.oplog.rs";

pub(super) fn open(context: &Context<'_>, _: &Namespace) -> Option<Computed> {
    context.server.replica_set.as_ref()?;
    let log = context.server.group.replica().log().clone();
    let begin = move |walk: &ComputedWalk<'_>| {
        let direction =
            if walk.backwards { OplogDirection::Backward } else { OplogDirection::Forward };
        Walker::new(log.clone(), OplogBounds::of(walk.filter), direction)
    };
    Some(Computed::new(Shape::Log, begin))
}

/// The oplog as `listCollections` and `collStats` tell of it.
pub struct OplogStats {
    pub bytes: u64,
    pub entries: u64,
    pub bytes_max: u64,
}

/// `None` on a node that has no oplog.
pub fn figures(server: &Server) -> Option<OplogStats> {
    server.replica_set.as_ref()?;
    let replica = server.group.replica();
    let log = replica.log();
    let (first, last) = (log.first_index(), log.last_index());
    let bytes = log.bytes_from(first);
    Some(OplogStats {
        bytes,
        entries: last.0.saturating_add(1).saturating_sub(first.0),
        bytes_max: match replica.retention() {
            Retention::Size { bytes, .. } => bytes,
            // A count of entries (`quireLogRetainEntries`) says nothing of bytes: it is as large as it is.
            Retention::Entries(_) => bytes,
        },
    })
}

/// The element of `listCollections`.
pub(super) fn listed(context: &Context<'_>, name_only: bool) -> Option<DocBuf> {
    if context.database() != DATABASE {
        return None;
    }
    let figures = figures(context.server)?;
    let mut listed = doc! { "name": NAME, "type": "collection" };
    if !name_only {
        let size = i64::try_from(figures.bytes_max).unwrap_or(i64::MAX);
        listed.insert("options", doc! { "capped": true, "size": size, "autoIndexId": false });
        listed.insert("info", doc! { "readOnly": false });
    }
    Some(DocBuf::from(&listed))
}

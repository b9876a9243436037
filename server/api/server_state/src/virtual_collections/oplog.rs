//! `local.oplog.rs` as a virtual collection.

use super::{Shape, VirtualCollection, VirtualScan};
use crate::context::Context;
use quire_bson::{DocBuf, doc};
use quire_documents::Namespace;
use quire_oplog::oplog_view::{DATABASE, NAME, OplogBounds, OplogDirection, OplogScan, stats};

pub(super) fn open(context: &Context<'_>, _: &Namespace) -> Option<VirtualCollection> {
    context.server.replica_set()?;
    let log = context.server.groups().replicated().replica().log().clone();
    let begin = move |walk: &VirtualScan<'_>| {
        let direction =
            if walk.backwards { OplogDirection::Backward } else { OplogDirection::Forward };
        OplogScan::new(log.clone(), OplogBounds::of(walk.filter), direction)
    };
    Some(VirtualCollection::new(Shape::Log, begin))
}

/// Returns the oplog's `listCollections` entry.
pub(super) fn listed(context: &Context<'_>, name_only: bool) -> Option<DocBuf> {
    if context.database() != DATABASE {
        return None;
    }
    let figures = stats(context.server.groups())?;
    let mut listed = doc! { "name": NAME, "type": "collection" };
    if !name_only {
        let size = i64::try_from(figures.bytes_max).unwrap_or(i64::MAX);
        listed.insert("options", doc! { "capped": true, "size": size, "autoIndexId": false });
        listed.insert("info", doc! { "readOnly": false });
    }
    Some(DocBuf::from(&listed))
}

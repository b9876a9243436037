//! The replica set sections of `serverStatus`: `repl` (the `hello` fields) and `oplogTruncation`.

use crate::handshake;
use crate::replica_set::ROLLBACK_ID;
use quire_bson::{DocBuilder, RawValue};
use quire_consensus::Retention;
use quire_replset::hello::HelloVariant;
use quire_server_state::Context;

pub(super) const NAME: &str = "repl";
pub(super) const OPLOG: &str = "oplogTruncation";

const SECONDS_PER_HOUR: f64 = 3600.0;

pub(super) fn member(b: &mut DocBuilder, context: &Context<'_>) {
    let server = context.server;
    let Some(set) = server.replica_set() else { return };
    let topology = server.topology();
    b.append_bson("topologyVersion", &topology.version(topology.counter()));
    let spelling = HelloVariant::Hello;
    handshake::append_set(b, set, &set.local_status(), context.client, spelling);
    b.append_i32("rbid", ROLLBACK_ID);
}

/// Appends log retention and truncation statistics.
pub(super) fn truncation(b: &mut DocBuilder, context: &Context<'_>) {
    let replica = context.server.groups().replicated().replica();
    if let Retention::Size { seconds: seconds @ 1.., .. } = replica.retention() {
        b.append("oplogMinRetentionHours", RawValue::Double(seconds as f64 / SECONDS_PER_HOUR));
    }
    let count = replica.stats().truncations;
    b.append_i64("truncateCount", i64::try_from(count).unwrap_or(i64::MAX));
}

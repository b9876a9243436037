//! The `serverStatus` command: metrics for monitoring.
//!
//! To add a section, write its function and list it in [`SECTIONS`]. Metrics that Quire does not
//! track are omitted rather than reported as misleading zeros.

mod encryption;
mod figures;
mod metrics;
mod replication;
mod transactions;

use quire_bson::{DocBuilder, RawValue};
use quire_context::{Command, Context, Handler};
use quire_errors::Result;
use quire_request::arguments::number;
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::generic::is_generic;
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "serverStatus",
    "Returns server status and metrics",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ServerStatus]),
    DataUse::None,
    Handler::Now(run),
);

struct Section {
    name: &'static str,
    append: fn(&mut DocBuilder, &Context<'_>),
}

/// The sections, in reply order.
const SECTIONS: &[Section] = &[
    Section { name: "asserts", append: figures::asserts },
    Section { name: "catalogStats", append: figures::catalog },
    Section { name: "connections", append: figures::connections },
    Section { name: "extra_info", append: figures::extra_info },
    Section { name: "featureCompatibilityVersion", append: figures::feature_version },
    Section { name: "globalLock", append: figures::global_lock },
    Section { name: "locks", append: |_, _| () },
    Section { name: "logicalSessionRecordCache", append: figures::sessions },
    Section { name: "network", append: figures::network },
    Section { name: "opLatencies", append: metrics::latencies },
    Section { name: "opcounters", append: metrics::operations },
    Section { name: metrics::REPLICATED, append: metrics::replicated_operations },
    Section { name: replication::OPLOG, append: replication::truncation },
    Section { name: "queues", append: figures::queues },
    Section { name: replication::NAME, append: replication::member },
    Section { name: encryption::SECURITY, append: encryption::security },
    Section { name: "storageEngine", append: figures::storage_engine },
    Section { name: encryption::VERSIONS, append: encryption::versions },
    Section { name: transactions::NAME, append: transactions::transactions },
    Section { name: "mem", append: figures::memory },
    Section { name: "requestMemory", append: figures::request_memory },
    Section { name: "metrics", append: metrics::metrics },
];

fn run(context: &Context<'_>) -> Result<Reply> {
    Ok(Reply::with(|b| append_wanted(b, context)))
}

/// Appends all sections that the request does not exclude.
pub(super) fn append_wanted(b: &mut DocBuilder, context: &Context<'_>) {
    append_process(b, context);
    for section in SECTIONS.iter().filter(|section| is_shown(context, section.name)) {
        b.append_with(section.name, |b| (section.append)(b, context));
    }
}

/// Returns whether a section applies and is requested. Replication and TLS sections need those
/// features; `opcountersRepl` is not tracked, so it appears only where it is known to be zero.
fn is_shown(context: &Context<'_>, name: &str) -> bool {
    let set = context.server.replica_set();
    let is_there = match name {
        replication::NAME | replication::OPLOG => set.is_some(),
        metrics::REPLICATED => set.is_none_or(|set| set.is_lone()),
        encryption::SECURITY | encryption::VERSIONS => context.server.host().tls().is_some(),
        _ => true,
    };
    is_there && is_wanted(context, name)
}

/// Returns whether a section is requested. All are by default, unless `none` is set.
fn is_wanted(context: &Context<'_>, name: &str) -> bool {
    let asked = |name: &str| {
        let value = context.body().iter().skip(1).find(|element| element.key() == name)?;
        (!is_generic(name)).then(|| is_true(value.value()))
    };
    asked(name).unwrap_or_else(|| !asked("none").unwrap_or(false))
}

fn is_true(value: RawValue<'_>) -> bool {
    match value {
        RawValue::Null | RawValue::Undefined => false,
        other => other.as_bool().or_else(|| number(other).map(|n| n != 0.0)).unwrap_or(true),
    }
}

fn append_process(b: &mut DocBuilder, context: &Context<'_>) {
    let facts = context.server.facts();
    let uptime = facts.started.elapsed();
    b.append_str("host", &facts.address());
    b.append_str("version", &facts.persona.version());
    b.append_str("process", "mongod");
    b.append_array("service", |_| ());
    b.append_i64("pid", i64::from(facts.process_id));
    b.append_f64("uptime", uptime.as_secs() as f64);
    b.append_i64("uptimeMillis", i64::try_from(uptime.as_millis()).unwrap_or(i64::MAX));
    b.append_i64("uptimeEstimate", i64::try_from(uptime.as_secs()).unwrap_or(i64::MAX));
    b.append("localTime", RawValue::DateTime(context.server.now_millis()));
}

/// Converts a counter to `i64`, saturating.
fn shown(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

//! The `serverStatus` command: metrics for monitoring.
//!
//! To add a section, write its function and list it in [`SECTIONS`]. Metrics that Quire does not
//! track are omitted rather than reported as misleading zeros.

mod bucket;
mod metrics;
mod process;
mod replication;
mod tasks;
mod tls;
mod transactions;

use crate::backup::status as backup;
use quire_bson::{DocBuilder, RawValue};
use quire_errors::Result;
use quire_request::arguments::number;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::collections::HashMap;

pub const COMMAND: Command = Command::new(
    "serverStatus",
    "Returns server status and metrics",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ServerStatus]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
);

/// The option that excludes the sections that the request does not name.
const NONE: &str = "none";

struct Section {
    name: &'static str,
    append: fn(&mut DocBuilder, &Context<'_>),
}

const SECTIONS: &[Section] = &[
    Section { name: "asserts", append: process::asserts },
    Section { name: "backgroundTasks", append: tasks::append },
    Section { name: backup::NAME, append: backup::append },
    Section { name: bucket::NAME, append: bucket::append },
    Section { name: "catalogStats", append: process::catalog },
    Section { name: "connections", append: process::connections },
    Section { name: "extra_info", append: process::extra_info },
    Section { name: "featureCompatibilityVersion", append: process::feature_version },
    Section { name: "formatVersion", append: process::format_version },
    Section { name: "globalLock", append: process::global_lock },
    Section { name: "locks", append: |_, _| () },
    Section { name: "logicalSessionRecordCache", append: process::sessions },
    Section { name: "network", append: process::network },
    Section { name: "opLatencies", append: metrics::latencies },
    Section { name: "opcounters", append: metrics::operations },
    Section { name: metrics::REPLICATED, append: metrics::replicated_operations },
    Section { name: replication::OPLOG, append: replication::truncation },
    Section { name: "queues", append: process::queues },
    Section { name: replication::NAME, append: replication::member },
    Section { name: tls::SECURITY, append: tls::security },
    Section { name: "storageEngine", append: process::storage_engine },
    Section { name: tls::VERSIONS, append: tls::versions },
    Section { name: transactions::NAME, append: transactions::transactions },
    Section { name: "mem", append: process::memory },
    Section { name: "isolation", append: process::isolation },
    Section { name: "requestMemory", append: process::request_memory },
    Section { name: "writePath", append: metrics::write_path },
    Section { name: "metrics", append: metrics::metrics },
];

fn run(context: &Context<'_>) -> Result<Reply> {
    Ok(Reply::with(|b| append_wanted(b, context)))
}

/// Appends all sections that the request does not exclude.
pub(super) fn append_wanted(b: &mut DocBuilder, context: &Context<'_>) {
    append_process(b, context);

    // All sections are included by default, unless the `none` option is set.
    let options = section_options(context);
    let by_default = options.get(NONE) != Some(&true);
    for section in SECTIONS {
        let is_wanted = options.get(section.name).copied().unwrap_or(by_default);
        if is_wanted && applies(context, section.name) {
            b.append_with(section.name, |b| (section.append)(b, context));
        }
    }
}

/// Returns whether this server has a section. The backup, replication and TLS sections
/// appear only if those features are enabled. `opcountersRepl` is not tracked, so it is reported only
/// on a standalone server, where zero is correct.
fn applies(context: &Context<'_>, name: &str) -> bool {
    let set = context.server.replica_set();
    match name {
        backup::NAME => context.server.backup().is_some(),
        bucket::NAME => bucket::stats(context).is_some(),
        replication::NAME | replication::OPLOG => set.is_some(),
        metrics::REPLICATED => set.is_none_or(|set| set.is_standalone()),
        tls::SECURITY | tls::VERSIONS => context.server.host().tls().is_some(),
        _ => true,
    }
}

/// Returns the request's first option for each section that it names, and for [`NONE`].
fn section_options<'a>(context: &Context<'a>) -> HashMap<&'a str, bool> {
    let mut options = HashMap::new();
    for element in context.body().iter().skip(1) {
        let name = element.key();
        if name == NONE || SECTIONS.iter().any(|section| section.name == name) {
            options.entry(name).or_insert_with(|| is_true(element.value()));
        }
    }
    options
}

fn is_true(value: RawValue<'_>) -> bool {
    match value {
        RawValue::Null | RawValue::Undefined => false,
        other => other.as_bool().or_else(|| number(other).map(|n| n != 0.0)).unwrap_or(true),
    }
}

fn append_process(b: &mut DocBuilder, context: &Context<'_>) {
    let facts = context.server.info();
    let uptime = facts.started.elapsed();
    b.append_str("host", &facts.address());
    b.append_str("version", &facts.emulated_version.version());
    b.append_str("process", "mongod");
    b.append_array("service", |_| ());
    b.append_i64("pid", i64::from(facts.process_id));
    b.append_f64("uptime", uptime.as_secs() as f64);
    b.append_i64("uptimeMillis", i64::try_from(uptime.as_millis()).unwrap_or(i64::MAX));
    b.append_i64("uptimeEstimate", i64::try_from(uptime.as_secs()).unwrap_or(i64::MAX));
    b.append("localTime", RawValue::DateTime(context.server.now_millis()));
}

fn saturating_i64(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

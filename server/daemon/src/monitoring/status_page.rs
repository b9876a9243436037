//! The HTML status page at `/` on the admin port: an overview of this server and its replica set.
//!
//! Rendering has no side effects, and all external text is escaped.

mod format;
mod plots;

use crate::logging::timestamp;
use crate::monitoring::history::{self, ServerSample};
use crate::monitoring::oplog_window::OplogWindow;
use format::{Bytes, DisplayDuration, Escaped};
use quire_replset::set::{MemberStats, ReplicaSetStats};
use quire_request::host::DiskSpace;
use std::fmt::{self, Display};
use std::time::{Duration, UNIX_EPOCH};

pub(crate) struct StatusPage<'a> {
    pub(crate) address: &'a str,
    pub(crate) version: &'a str,
    pub(crate) uptime: Duration,
    pub(crate) connections: u64,
    pub(crate) operations: usize,
    pub(crate) not_ready_reason: Option<&'a str>,
    /// Total size of the data and the log.
    pub(crate) data_bytes: u64,
    /// The disk's total and free space; `None` for in-memory storage.
    pub(crate) disk: Option<DiskSpace>,
    /// Samples from the last few minutes, oldest first.
    pub(crate) samples: &'a [ServerSample],
    pub(crate) oplog: Option<OplogWindow>,
    pub(crate) set: Option<&'a ReplicaSetStats>,
}

const STYLE: &str = "body{font:15px sans-serif;margin:2em}table{border-collapse:collapse;margin:1em 0}\
                     th,td{border:1px solid #999;padding:.3em .8em;text-align:left}\
                     figure{display:inline-block;margin:0 2em 1em 0}svg{background:#f4f4f4}\
                     polyline{fill:none;stroke:#26a;stroke-width:2}";

const REFRESH_SECONDS: u32 = 10;

impl Display for StatusPage<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let address = Escaped(self.address);
        write!(out, "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n")?;
        writeln!(out, "<meta http-equiv=\"refresh\" content=\"{REFRESH_SECONDS}\">")?;
        write!(out, "<title>{address}</title>\n<style>{STYLE}</style>\n</head>\n<body>\n")?;
        write!(out, "<h1>{address}</h1>\n<table>\n")?;
        row(out, "Version", &self.version)?;
        row(out, "State", &self.state())?;
        row(
            out,
            "Ready for clients",
            &self.not_ready_reason.map_or("yes".to_owned(), |why| format!("no: {why}")),
        )?;
        row(out, "Uptime", &DisplayDuration(self.uptime))?;
        row(out, "Connections", &self.connections)?;
        row(out, "Active operations", &self.operations)?;
        self.usage(out)?;
        if let Some(set) = self.set {
            row(out, "Replica set", &set.name)?;
            row(out, "Term", &set.term)?;
            row(out, "Log", &format_args!("last {}, committed {}", set.last, set.committed))?;
        }
        if let Some(oplog) = self.oplog {
            let covered = Duration::from_secs(oplog.seconds().into());
            row(out, "Oplog window", &DisplayDuration(covered))?;
        }
        out.write_str("</table>\n")?;
        if let Some(set) = self.set {
            members(out, set)?;
        }
        plots::render(out, self.samples)?;
        out.write_str(
            "<p><a href=\"/metrics\">metrics</a> <a href=\"/healthz\">health</a> \
             <a href=\"/readyz\">readiness</a></p>\n</body>\n</html>\n",
        )
    }
}

impl StatusPage<'_> {
    fn state(&self) -> &'static str {
        self.set.map_or("standalone", |set| set.state.name())
    }

    fn usage(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(now) = self.samples.last() {
            let rates = history::rates(self.samples, |sample| sample.operations);
            let rate = rates.last().copied().unwrap_or(0.0);
            row(
                out,
                "Operations",
                &format_args!("{rate:.1} per second, {} total", now.operations),
            )?;
            row(out, "Slow operations", &now.slow)?;
            row(out, "Memory", &Bytes(now.resident_bytes))?;
        }
        row(out, "Data and log size", &Bytes(self.data_bytes))?;
        let Some(disk) = self.disk else { return Ok(()) };
        row(out, "Disk", &format_args!("{} free of {}", Bytes(disk.free), Bytes(disk.total)))
    }
}

fn row(out: &mut fmt::Formatter<'_>, name: &str, value: &dyn Display) -> fmt::Result {
    writeln!(out, "<tr><th>{name}</th><td>{}</td></tr>", Escaped(&value.to_string()))
}

fn members(out: &mut fmt::Formatter<'_>, set: &ReplicaSetStats) -> fmt::Result {
    if set.members.is_empty() {
        return out.write_str("<p>This member has no configuration yet.</p>\n");
    }
    out.write_str(
        "<table>\n<tr><th>Member</th><th>State</th><th>Replication lag</th><th>Last \
         applied</th></tr>\n",
    )?;
    for member in &set.members {
        member_row(out, member, set.lag_seconds(member))?;
    }
    out.write_str("</table>\n")
}

fn member_row(out: &mut fmt::Formatter<'_>, member: &MemberStats, lag: Option<u32>) -> fmt::Result {
    let host = member.host.to_string();
    let host = Escaped(&host);
    let myself = if member.is_self { " (self)" } else { "" };
    let state = if member.is_up { member.state.name() } else { "not reachable" };
    let lag = lag.map_or_else(|| "unknown".to_owned(), |seconds| format!("{seconds} s"));
    write!(out, "<tr><td>{host}{myself}</td><td>{state}</td><td>{lag}</td><td>")?;
    let mut newest = String::new();
    let millis = u64::try_from(member.op_time.millis()).unwrap_or(0);
    match UNIX_EPOCH.checked_add(Duration::from_millis(millis)) {
        Some(time) if millis > 0 => timestamp::push(&mut newest, time),
        _ => newest.push_str("unknown"),
    }
    writeln!(out, "{newest}</td></tr>")
}

#[cfg(test)]
mod tests;

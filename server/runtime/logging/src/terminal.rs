//! The log on a terminal: a short startup summary, then warnings and errors as plain lines.

use std::fmt::Write as _;
use std::io::{self, IsTerminal as _};
use std::net::SocketAddr;

use quire_compat::emulated_version::EmulatedVersion;
use quire_config::{LogDestination, Settings, SystemLog, TlsMode};
use serde_json::Value;

use crate::Logging;

/// The log id of the error that ends the process, which is also printed to standard error.
const EXIT_ERROR: u64 = 20557;

pub(crate) fn is_plain(log: &SystemLog) -> bool {
    !log.always_json && log.destination == LogDestination::Stdout && io::stdout().is_terminal()
}

/// Prints the version, before any warning and before a recovery that may take long.
pub fn print_version(logging: &Logging, settings: &Settings, emulated: EmulatedVersion) {
    if is_plain(&settings.log) {
        let (own, emulated) = (env!("CARGO_PKG_VERSION"), emulated.version());
        logging.queue.push(format!("Quire {own}, compatible with MongoDB {emulated}").into());
    }
}

/// Prints where the data is and how to connect, given the bound port and HTTP address.
/// `http` holds the reason if the console is unavailable at that address.
pub fn print_ready(
    logging: &Logging,
    settings: &Settings,
    port: u16,
    http: Option<Result<SocketAddr, String>>,
) {
    if !is_plain(&settings.log) {
        return;
    }
    let data = match settings.storage.on_disk() {
        Some(path) => std::path::absolute(path).as_deref().unwrap_or(path).display().to_string(),
        None => "in memory".to_owned(),
    };
    let scheme = if settings.net.tls.is_some() { "https" } else { "http" };
    let console = match http {
        Some(_) if settings.net.console.is_none() => "off".to_owned(),
        Some(Err(reason)) => reason,
        Some(Ok(http)) => format!("{scheme}://{}/", authority(&http.ip().to_string(), http.port())),
        None => "off; enable it with --httpPort 9216".to_owned(),
    };
    let uri = connection_string(settings, port);
    let summary = format!(
        "\n  Data:     {data}\n  Connect:  {uri}\n  Console:  {console}\n\n\
         Waiting for connections. Press Ctrl-C to stop."
    );
    logging.queue.push(summary.into());
}

fn connection_string(settings: &Settings, port: u16) -> String {
    let net = &settings.net;
    let socket = net.unix_sockets.as_ref().and_then(|sockets| sockets.paths.first());
    let host = match (net.addresses.first(), socket) {
        (Some(host), _) => authority(host, port),
        (None, Some(path)) => path.to_string_lossy().replace('/', "%2F"),
        (None, None) => authority("localhost", port),
    };
    let requires_tls = net.tls.as_ref().is_some_and(|tls| matches!(tls.mode, TlsMode::Require));
    // A direct connection also works before the replica set is initiated.
    let options = match (settings.replica_set.is_some(), requires_tls && !net.addresses.is_empty())
    {
        (true, true) => "?directConnection=true&tls=true",
        (true, false) => "?directConnection=true",
        (false, true) => "?tls=true",
        (false, false) => "",
    };
    format!("mongodb://{host}/{options}")
}

/// Returns `host:port` for a URL, with the loopback address in place of a wildcard.
fn authority(host: &str, port: u16) -> String {
    match host {
        "0.0.0.0" => format!("127.0.0.1:{port}"),
        "::" => format!("[::1]:{port}"),
        _ if host.contains(':') => format!("[{host}]:{port}"),
        _ => format!("{host}:{port}"),
    }
}

/// Converts a JSON log line to plain text, or returns `None` if the terminal omits it. Other text,
/// such as the startup summary, is returned unchanged.
pub(crate) fn plain_line(line: &str) -> Option<String> {
    let Ok(entry) = serde_json::from_str::<Value>(line) else { return Some(line.to_owned()) };
    let severity = match entry["s"].as_str()? {
        "W" => "warning",
        "E" | "F" if entry["id"] != EXIT_ERROR => "error",
        _ => return None,
    };
    let time = entry["t"]["$date"].as_str()?.get(11..19)?;
    let mut text = format!("{time}Z {severity}: {}", entry["msg"].as_str()?);
    for (name, value) in entry["attr"].as_object().into_iter().flatten() {
        let _ = write!(text, " {name}={value}");
    }
    // Client data must not reach the terminal as escape sequences.
    Some(text.replace(char::is_control, " "))
}

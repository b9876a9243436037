//! Tests of the HTTP admin port for health checks and metrics.

use crate::FreshServer;
use quire_bson::doc;
use quire_harness::{Daemon, DaemonLaunch, free_port, get};
use std::net::SocketAddr;

const SERVING_ADMIN: i64 = 7_100_041;

pub(crate) fn address(fresh: &FreshServer) -> SocketAddr {
    address_of(&fresh.daemon)
}

pub(crate) fn address_of(daemon: &Daemon) -> SocketAddr {
    let line = daemon.logged(SERVING_ADMIN);
    let text = line.pointer("/attr/address").and_then(|a| a.as_str()).expect("an address");
    text.parse().expect("an address")
}

#[test]
fn admin_port_is_disabled_by_default() {
    let fresh = FreshServer::start();
    fresh.daemon.connect().ok("admin", doc! { "ping": 1 });
    let said = fresh.daemon.log().lines();
    assert!(!said.iter().any(|line| line.contains(&SERVING_ADMIN.to_string())), "{said:#?}");
}

#[test]
fn health_and_readiness_are_served_on_loopback() {
    let fresh = FreshServer::with(&["--httpPort", "0"]);
    let address = address(&fresh);
    assert!(address.ip().is_loopback());
    assert_ne!(address.port(), fresh.daemon.port());
    for (path, says) in [("/healthz", "ok\n"), ("/readyz", "ok\n")] {
        let answer = get(address, "GET", path);
        assert_eq!((answer.status, answer.body.as_str()), (200, says), "{path}");
    }
    assert_eq!(get(address, "GET", "/else").status, 404);
    assert_eq!(get(address, "POST", "/healthz").status, 405);
}

#[test]
fn check_health_flag_probes_server() {
    // Reserve the port, so that no other server answers on it after this one has stopped.
    let port = free_port().to_string();
    let fresh = FreshServer::with(&["--httpPort", &port]);
    fresh.daemon.logged(SERVING_ADMIN);

    let check =
        DaemonLaunch::bare(&["--checkHealth", "--httpPort", &port, "--httpBindIp", "0.0.0.0"]);
    let finished = check.finish();
    assert_eq!((finished.code, finished.stderr.as_str()), (Some(0), ""), "{finished:#?}");
    drop(fresh);
    let finished = check.finish();
    assert_eq!(finished.code, Some(1), "{finished:#?}");
    assert!(finished.stderr.contains("health check request to"), "{finished:#?}");
    assert_eq!(DaemonLaunch::bare(&["--checkHealth"]).finish().code, Some(2));
}

#[test]
fn rest_flag_serves_on_loopback() {
    let fresh = FreshServer::with(&["--rest"]);
    let address = address(&fresh);
    assert!(address.ip().is_loopback());
    assert_eq!(get(address, "GET", "/healthz").status, 200);
}

#[test]
fn metrics_count_client_operations() {
    let fresh = FreshServer::with(&["--httpPort", "0"]);
    let address = address(&fresh);
    let mut connection = fresh.daemon.connect();
    for id in 0..3 {
        connection.ok("test", doc! { "insert": "c", "documents": [{ "_id": id }] });
    }
    let answer = get(address, "GET", "/metrics");
    assert_eq!(answer.status, 200);
    assert!(answer.head.contains("text/plain; version=0.0.4"), "{}", answer.head);
    let has = |line: &str| answer.body.lines().any(|own| own == line);
    assert!(has("quire_operations_total{class=\"insert\"} 3"), "{}", answer.body);
    assert!(has("quire_connections_current 1"), "{}", answer.body);
    let starts = |name: &str| answer.body.lines().any(|line| line.starts_with(name));
    for name in [
        "quire_build_info{version=\"",
        "process_cpu_seconds_total ",
        "process_resident_memory_bytes ",
        "process_start_time_seconds ",
        "process_open_fds ",
    ] {
        assert!(starts(name), "{name} in {}", answer.body);
    }
    for line in answer.body.lines().filter(|line| !line.starts_with('#')) {
        let (name, value) = line.rsplit_once(' ').expect("a name and a value");
        assert!(name.starts_with("quire_") || name.starts_with("process_"), "{line}");
        assert!(value.parse::<f64>().is_ok(), "{line}");
    }
}

#[test]
fn admin_port_in_use_fails_startup() {
    let first = FreshServer::with(&["--httpPort", "0"]);
    let port = address(&first).port().to_string();
    let data = crate::directory();
    let finished =
        quire_harness::DaemonLaunch::on(data.path()).with(&["--httpPort", &port]).finish();
    assert_eq!(finished.code, Some(48), "{finished:#?}");
    assert_eq!(crate::listing(data.path()), [""; 0]);
}

//! Configuration precedence on a running server: flags, then environment, then file, then defaults.

use crate::directory;
use quire_bson::{Document, doc};
use quire_harness::{Daemon, DaemonLaunch};

fn options(daemon: &Daemon) -> Document {
    daemon.connect().ok("admin", doc! { "getCmdLineOpts": 1 })
}

fn with_file(
    text: &str,
    launch: impl FnOnce(DaemonLaunch) -> DaemonLaunch,
) -> (Daemon, tempfile::TempDir) {
    let directory = directory();
    let file = directory.path().join("quire.conf");
    let data = directory.path().join("db");
    std::fs::create_dir(&data).expect("made");
    let text = text.replace("DATA", &data.to_string_lossy());
    std::fs::write(&file, text).expect("written");
    let daemon = launch(DaemonLaunch::bare(&["--config"]).with(&[&file])).start();
    (daemon, directory)
}

const FILE: &str = "\
net: { port: 0, bindIp: 127.0.0.1, maxIncomingConnections: 101, unixDomainSocket: { enabled: false } }
storage: { dbPath: DATA }
operationProfiling: { slowOpThresholdMs: 111 }
";

#[test]
fn config_file_alone_starts_server() {
    let (daemon, directory) = with_file(FILE, |launch| launch);
    let reply = options(&daemon);
    let parsed = reply.get_document("parsed").expect("what was parsed");
    let net = parsed.get_document("net").expect("a section");
    assert_eq!(net.get_i32("maxIncomingConnections").ok(), Some(101));
    assert_eq!(net.get_str("bindIp").ok(), Some("127.0.0.1"));
    let file = directory.path().join("quire.conf");
    assert_eq!(parsed.get_str("config").ok(), Some(&*file.to_string_lossy()));
}

#[test]
fn flag_overrides_environment_overrides_file() {
    let slow = |launch: fn(DaemonLaunch) -> DaemonLaunch| {
        let (daemon, _directory) = with_file(FILE, launch);
        let reply = options(&daemon);
        let parsed = reply.get_document("parsed").expect("what was parsed");
        let profiling = parsed.get_document("operationProfiling").expect("a section");
        profiling.get_i32("slowOpThresholdMs").expect("a number")
    };
    let variable = |launch: DaemonLaunch| {
        launch.variable("QUIRE_OPERATION_PROFILING_SLOW_OP_THRESHOLD_MS", "222")
    };
    assert_eq!(slow(|launch| launch), 111);
    assert_eq!(slow(variable), 222);
    assert_eq!(
        slow(|launch| {
            launch
                .variable("QUIRE_OPERATION_PROFILING_SLOW_OP_THRESHOLD_MS", "222")
                .with(&["--slowms", "333"])
        }),
        333
    );
}

#[test]
fn get_cmd_line_opts_returns_argv() {
    let fresh = crate::FreshServer::with(&["--quiet"]);
    let reply = options(&fresh.daemon);
    let argv = reply.get_array("argv").expect("an array");
    let args: Vec<&str> = argv.iter().filter_map(|word| word.as_str()).collect();
    let data = fresh.path().to_string_lossy();
    let expected = ["--port", "0", "--bind_ip", "127.0.0.1", "--nounixsocket", "--dbpath", &data];
    assert_eq!(&args[1..args.len() - 1], expected);
    assert_eq!(args.last(), Some(&"--quiet"));
}

#[test]
fn set_parameter_flag_takes_effect() {
    let fresh = crate::FreshServer::with(&["--setParameter", "cursorTimeoutMillis=12345"]);
    let reply =
        fresh.daemon.connect().ok("admin", doc! { "getParameter": 1, "cursorTimeoutMillis": 1 });
    let value = reply.get("cursorTimeoutMillis").expect("the parameter");
    assert_eq!(value.as_i64().or(value.as_i32().map(i64::from)), Some(12_345), "{reply}");
}

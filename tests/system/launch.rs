//! Startup tests: command-line handling, exit codes and one-line error messages.

use crate::{FreshServer, directory, listing};
use quire_harness::{DaemonLaunch, FinishedProcess, SmallDisk, free_port, not_tested_without};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

const BAD_OPTIONS: Option<i32> = Some(2);
const NET_ERROR: Option<i32> = Some(48);
const UNCAUGHT: Option<i32> = Some(100);

/// Asserts the exit code, and that stderr is one line containing the given text.
fn assert_startup_fails(launch: &DaemonLaunch, code: Option<i32>, says: &str) -> FinishedProcess {
    let finished = launch.finish();
    assert_eq!(finished.code, code, "{launch:?}: {finished:#?}");
    assert!(finished.stderr.contains(says), "{launch:?}: {finished:#?}");
    assert_eq!(finished.stderr.lines().count(), 1, "{launch:?}: {finished:#?}");
    finished
}

#[test]
fn version_output_matches_mongod_format() {
    let finished = DaemonLaunch::bare(&["--version"]).finish();
    assert_eq!((finished.code, finished.stderr.as_str()), (Some(0), ""));
    let first = finished.stdout.lines().next().unwrap_or_default();
    assert!(first.starts_with("db version v8.0."), "{first}");
    let (_, build) = finished.stdout.split_once("Build Info: ").expect("build information");
    let build: serde_json::Value = serde_json::from_str(build).expect("as JSON");
    assert_eq!(format!("db version v{}", build["version"].as_str().expect("a version")), first);
}

#[test]
fn help_lists_flags_and_exits() {
    let finished = DaemonLaunch::bare(&["--help"]).finish();
    assert_eq!((finished.code, finished.stderr.as_str()), (Some(0), ""));
    for flag in ["--port", "--dbpath", "--replSet", "--setParameter", "--fork"] {
        assert!(finished.stdout.contains(flag), "{flag}: {}", finished.stdout);
    }
}

#[test]
fn invalid_options_fail_with_one_line() {
    let cases: &[(&[&str], &str)] = &[
        (&["--unheardOf"], "--unheardOf"),
        (&["--port"], "--port"),
        (&["--port", "many"], "--port"),
        (&["--port", "65536"], "--port"),
        (&["--port", "1", "--port", "2"], "more than once"),
        (&["--maxConns", "4"], "--maxConns"),
        (&["--storageEngine", "mmapv1"], "--storageEngine"),
        (&["--networkMessageCompressors", "brotli"], "brotli"),
        (&["--bind_ip", "::1"], "--ipv6"),
        (&["--fork"], "--logpath"),
        (&["--logRotate", "reopen"], "logAppend"),
        (&["--setParameter", "alone"], "alone"),
        (&["--setParameter", "unheardOf=1"], "unheardOf"),
        (&["--tlsMode", "requireTLS"], "certificate"),
        (&["--tlsMode", "preferTLS", "--tlsFIPSMode"], "FIPS 140"),
        (&["--replSet", "rs0/a,a"], "duplicate host"),
        (&["--rest", "--port", "65000"], "--httpPort"),
        (&["--config", "/nonexistent/quire.conf"], "/nonexistent/quire.conf"),
        (&["leftover"], "leftover"),
    ];
    let data = directory();
    for (args, says) in cases {
        let launch =
            DaemonLaunch::bare(args).with(&["--nounixsocket", "--dbpath"]).with(&[data.path()]);
        assert_startup_fails(&launch, BAD_OPTIONS, says);
    }
    assert_eq!(listing(data.path()), [""; 0]);
}

#[test]
fn invalid_config_file_is_rejected() {
    let cases = [
        ("net: { prot: 1 }", "prot"),
        ("net: { port: much }", "net.port"),
        ("net: [", "YAML"),
        ("storage: { engine: mmapv1 }", "storage.engine"),
    ];
    for (text, says) in cases {
        let directory = directory();
        let file = directory.path().join("quire.conf");
        std::fs::write(&file, text).expect("written");
        let launch = DaemonLaunch::bare(&["--config"]).with(&[&file]);
        assert_startup_fails(&launch, BAD_OPTIONS, says);
    }
}

#[test]
fn unknown_environment_variable_is_rejected() {
    let launch = DaemonLaunch::bare(&["--port", "0"]).variable("QUIRE_NET_PROT", "1");
    assert_startup_fails(&launch, BAD_OPTIONS, "QUIRE_NET_PROT");
}

#[test]
fn port_in_use_fails_without_touching_data() {
    let holder = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let port = holder.local_addr().expect("bound").port().to_string();
    let data = directory();
    let launch = DaemonLaunch::bare(&["--bind_ip", "127.0.0.1", "--nounixsocket", "--port", &port])
        .with(&["--dbpath"])
        .with(&[data.path()]);
    let finished = assert_startup_fails(&launch, NET_ERROR, "Address already in use");
    assert!(finished.stdout.contains("\"id\":22856,"), "{finished:#?}");
    assert_eq!(listing(data.path()), [""; 0]);
}

#[test]
fn missing_dbpath_fails_and_is_not_created() {
    let parent = directory();
    let missing = parent.path().join("not here");
    let finished = assert_startup_fails(&DaemonLaunch::on(&missing), UNCAUGHT, "NonExistentPath");
    assert!(finished.stderr.contains("exception in initAndListen"), "{finished:#?}");
    assert!(finished.stderr.ends_with("terminating"), "{finished:#?}");
    assert!(finished.stdout.contains("\"id\":20557,"), "{finished:#?}");
    assert!(!missing.exists());
}

#[test]
fn file_as_dbpath_fails_and_is_preserved() {
    let parent = directory();
    let file = parent.path().join("file");
    std::fs::write(&file, "precious").expect("written");
    assert_startup_fails(&DaemonLaunch::on(&file), UNCAUGHT, "NonExistentPath");
    assert_eq!(std::fs::read_to_string(&file).expect("still there"), "precious");
}

#[test]
fn dbpath_in_use_fails_second_server() {
    let mut first = FreshServer::start();
    assert_startup_fails(&DaemonLaunch::on(first.path()), UNCAUGHT, "DBPathInUse");
    first.daemon.assert_healthy("a second server on its data");
    let lock = first.path().join("mongod.lock");
    let noted = std::fs::read_to_string(lock).expect("the lock file");
    assert_eq!(noted.trim(), first.daemon.process_id().to_string());
    assert_eq!(first.daemon.stop(), Some(0));
}

#[test]
fn read_only_dbpath_fails_startup() {
    if rustix::process::geteuid().is_root() {
        // Root ignores permissions, so use a read-only file system.
        let disk = match SmallDisk::mount(8) {
            Ok(disk) => disk,
            Err(error) => return not_tested_without("mounts", error),
        };
        disk.make_read_only().expect("mounted by us");
        assert_unwritable(disk.path());
    } else {
        let data = directory();
        let mode = |bits| std::fs::Permissions::from_mode(bits);
        std::fs::set_permissions(data.path(), mode(0o555)).expect("ours");
        assert_unwritable(data.path());
        std::fs::set_permissions(data.path(), mode(0o755)).expect("ours");
    }
}

fn assert_unwritable(data: &Path) {
    assert_startup_fails(&DaemonLaunch::on(data), UNCAUGHT, "read-only directory");
    assert_eq!(listing(data), [""; 0]);
}

#[test]
fn foreign_files_in_dbpath_are_preserved() {
    let data = directory();
    let inner = data.path().join("data");
    std::fs::create_dir(&inner).expect("made");
    std::fs::write(inner.join("CURRENT"), "not a manifest\n").expect("written");
    assert_startup_fails(&DaemonLaunch::on(data.path()), UNCAUGHT, "exception in initAndListen");
    let kept = std::fs::read_to_string(inner.join("CURRENT")).expect("still there");
    assert_eq!(kept, "not a manifest\n");
}

#[test]
fn shutdown_flag_stops_server_by_dbpath() {
    let mut fresh = FreshServer::start();
    let shutdown = DaemonLaunch::bare(&["--shutdown", "--dbpath"]).with(&[fresh.path()]);
    let finished = shutdown.finish();
    assert_eq!(finished.code, Some(0), "{finished:#?}");
    let process = fresh.daemon.process_id();
    assert_eq!(finished.stdout, format!("killing process with pid: {process}"));
    assert!(!fresh.daemon.is_running(), "--shutdown waits for the server to exit");
    let finished = assert_startup_fails(&shutdown, Some(1), "doesn't seem to be a server running");
    assert_eq!(finished.stdout, "");
}

#[test]
fn pid_file_is_written_and_world_readable() {
    let data = directory();
    let pid_file = data.path().join("pid");
    let daemon = DaemonLaunch::on(data.path()).with(&["--pidfilepath"]).with(&[&pid_file]).start();
    // The pid file is written after the server starts accepting connections.
    let deadline = Instant::now() + quire_harness::HANG_TIMEOUT;
    let expected = format!("{}\n", daemon.process_id());
    while std::fs::read_to_string(&pid_file).ok().as_ref() != Some(&expected) {
        assert!(Instant::now() < deadline, "no file with {expected}");
        std::thread::sleep(Duration::from_millis(1));
    }
    let mode = std::fs::metadata(&pid_file).expect("written").permissions().mode();
    assert_eq!(mode & 0o777, 0o644);
}

#[test]
fn port_zero_picks_distinct_ports() {
    let (one, other) = (FreshServer::start(), FreshServer::start());
    assert_ne!(one.daemon.port(), other.daemon.port());
    assert_ne!(one.daemon.port(), 0);
}

#[test]
fn unix_socket_is_created_replaced_and_removed() {
    let sockets = directory();
    let data = directory();
    let launch =
        DaemonLaunch::bare(&["--port", "0", "--bind_ip", "127.0.0.1", "--unixSocketPrefix"])
            .with(&[sockets.path()])
            .with(&["--dbpath"])
            .with(&[data.path()]);
    let daemon = launch.start();
    let path = sockets.path().join(format!("mongodb-{}.sock", daemon.port()));
    let mode = std::fs::metadata(&path).expect("the socket").permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
    std::os::unix::net::UnixStream::connect(&path).expect("it accepts");
    assert_eq!(daemon.stop(), Some(0));

    // A restart needs the same port, which must stay reserved while the server is down.
    let port = free_port().to_string();
    let path = sockets.path().join(format!("mongodb-{port}.sock"));
    let launch =
        DaemonLaunch::bare(&["--bind_ip", "127.0.0.1", "--port", &port, "--unixSocketPrefix"])
            .with(&[sockets.path()])
            .with(&["--dbpath"])
            .with(&[data.path()]);
    launch.start().kill();
    assert!(path.exists(), "a crash leaves it behind");

    let daemon = launch.start();
    std::os::unix::net::UnixStream::connect(&path).expect("it accepts again");
    assert_eq!(daemon.stop(), Some(0));
    assert!(!path.exists(), "a clean shutdown removes the socket");
}

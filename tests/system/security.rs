//! Security settings: startup validation, file permissions, key files, the first user and init
//! scripts.

use crate::operators::key_file_auth::key_file;
use crate::{FreshServer, directory, listing};
use quire_bson::doc;
use quire_harness::{Daemon, DaemonLaunch, TestLogin, eventually};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const WAITING_FOR_CONNECTIONS: &str = "\"id\":23016,";
const NO_EFFECT: &str = "\"id\":7100030,";
const UNAUTHORIZED: i32 = 13;

fn startup_warnings(daemon: &Daemon) -> Vec<String> {
    let reply = daemon.connect().ok("admin", doc! { "getLog": "startupWarnings" });
    let lines = reply.get_array("log").expect("lines");
    lines.iter().filter_map(|line| line.as_str().map(str::to_owned)).collect()
}

fn lines_before_clients(daemon: &Daemon, id: &str) -> Vec<String> {
    let said = daemon.log().lines();
    let end = said.iter().position(|line| line.contains(WAITING_FOR_CONNECTIONS));
    let said = &said[..end.expect("the server accepts connections")];
    said.iter().filter(|line| line.contains(id)).cloned().collect()
}

#[test]
fn incomplete_security_settings_fail_startup() {
    let cases: [(&[&str], &str); 6] = [
        (&["--auth", "--replSet", "rs0"], "security.keyFile is required"),
        (&["--transitionToAuth"], "--transitionToAuth must be used with keyFile"),
        (&["--tlsMode", "preferTLS"], "(--tlsMode preferTLS): TLS requires a server certificate"),
        (&["--sslMode", "allowSSL"], "(--tlsMode allowTLS): TLS requires a server certificate"),
        (&["--tlsCAFile", "/ca.pem"], "(--tlsCAFile): this setting requires TLS"),
        (
            &["--clusterAuthMode", "x509"],
            "(--clusterAuthMode x509): X.509 cluster authentication requires net.tls.mode preferTLS",
        ),
    ];
    let data = directory();
    for (args, says) in cases {
        let finished = DaemonLaunch::on(data.path()).with(args).finish();
        assert_eq!(finished.code, Some(2), "{args:?}: {finished:#?}");
        assert!(finished.stderr.contains(says), "{args:?}: {finished:#?}");
    }
    assert_eq!(listing(data.path()), [""; 0]);
}

fn open_to_others(root: &Path) -> Vec<PathBuf> {
    let mut open = Vec::new();
    for entry in fs::read_dir(root).expect("a directory") {
        let path = entry.expect("an entry").path();
        // Skip a file that a RocksDB compaction has just deleted.
        let Ok(metadata) = fs::symlink_metadata(&path) else { continue };
        if metadata.permissions().mode() & 0o077 != 0 {
            open.push(path.clone());
        }
        if metadata.is_dir() {
            open.extend(open_to_others(&path));
        }
    }
    open
}

#[test]
fn data_files_are_owner_only() {
    let data = directory();
    let daemon = DaemonLaunch::on(data.path()).start();
    daemon.connect().ok("test", doc! { "insert": "c", "documents": [{ "_id": 1 }] });
    assert_eq!(open_to_others(data.path()), Vec::<PathBuf>::new());
    assert_eq!(daemon.stop(), Some(0));
    // Loosen the data files' permissions, as an older version or a file copy might have left them.
    for directory in [data.path().join("data"), data.path().join("log")] {
        for entry in fs::read_dir(&directory).expect("ours") {
            let file = entry.expect("an entry").path();
            fs::set_permissions(file, fs::Permissions::from_mode(0o644)).expect("ours");
        }
        fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).expect("ours");
    }
    assert!(!open_to_others(data.path()).is_empty());
    let daemon = DaemonLaunch::on(data.path()).start();
    assert_eq!(open_to_others(data.path()), Vec::<PathBuf>::new());
    assert_eq!(daemon.stop(), Some(0));
}

#[test]
fn process_umask_allows_group_access() {
    let data = directory();
    let daemon =
        DaemonLaunch::on(data.path()).with(&["--setParameter", "processUmask=027"]).start();
    let mode = || {
        let made = fs::metadata(data.path().join("data")).expect("made");
        made.permissions().mode() & 0o777
    };
    assert_eq!(mode(), 0o750);
    assert_eq!(daemon.stop(), Some(0));
    // `honorSystemUmask` leaves existing permissions unchanged.
    let daemon =
        DaemonLaunch::on(data.path()).with(&["--setParameter", "honorSystemUmask=1"]).start();
    assert_eq!(mode(), 0o750);
    assert_eq!(daemon.stop(), Some(0));
}

#[test]
fn no_op_settings_log_without_startup_warning() {
    for args in [&["--shardsvr"][..], &["--configsvr"]] {
        let fresh = FreshServer::with(args);
        let logged = lines_before_clients(&fresh.daemon, NO_EFFECT);
        assert_eq!(logged.len(), 1, "{args:?}: {logged:#?}");
        assert!(logged[0].contains(args[0]), "{args:?}: {logged:#?}");
        let shown = startup_warnings(&fresh.daemon);
        assert!(!shown.iter().any(|line| line.contains(args[0])), "{shown:#?}");
    }
}

#[test]
fn invalid_key_file_fails_startup() {
    let cases: [(&str, u32, &str); 4] = [
        ("secret", 0o644, "too open"),
        ("short", 0o600, "has length 5"),
        ("not base64!", 0o600, "invalid char"),
        ("", 0o600, "has 0 keys"),
    ];
    let (data, keys) = (directory(), directory());
    let assert_rejected = |file: &std::path::Path, says: &str| {
        let launch =
            DaemonLaunch::on(data.path()).with(&["--replSet", "rs0", "--keyFile"]).with(&[file]);
        let finished = launch.finish();
        assert_eq!(finished.code, Some(1), "{says}: {finished:#?}");
        assert!(finished.stderr.contains(says), "{says}: {finished:#?}");
        assert_eq!(finished.stderr.lines().count(), 1, "{finished:#?}");
        assert!(finished.stdout.contains("\"id\":20254,"), "{finished:#?}");
    };
    let file = keys.path().join("key");
    for (text, mode, says) in cases {
        fs::write(&file, text).expect("written");
        fs::set_permissions(&file, fs::Permissions::from_mode(mode)).expect("ours");
        assert_rejected(&file, says);
    }
    assert_rejected(&keys.path().join("missing"), "Error reading file");
    assert_eq!(listing(data.path()), [""; 0]);
}

#[test]
fn key_authenticates_and_is_never_logged() {
    let (data, keys) = (directory(), directory());
    let file = keys.path().join("key");
    fs::write(&file, "- c2VjcmV0\n- b2xkZXI=\n").expect("written");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o400)).expect("ours");
    let args = ["--replSet", "rs0", "--keyFile"];
    let daemon = DaemonLaunch::on(data.path()).with(&args).with(&[&file]).start();
    let read_command = || doc! { "getLog": "startupWarnings" };
    let mut client = daemon.connect();
    assert_eq!(client.fails("admin", read_command()).0, UNAUTHORIZED);
    for key in ["c2VjcmV0", "b2xkZXI="] {
        let mut member = daemon.connect();
        assert_eq!(member.log_in(TestLogin::of_member(key)), Ok(()));
        member.ok("admin", read_command());
    }
    let shows = |secret: &str| daemon.log().lines().iter().any(|line| line.contains(secret));
    assert!(!shows("c2Vj") && !shows("b2xk"));
    assert_eq!(daemon.stop(), Some(0));
    let open = DaemonLaunch::on(data.path()).with(&args).with(&[&file]).with(&["--noauth"]);
    open.start().connect().ok("admin", read_command());
}

#[test]
fn localhost_exception_ends_with_first_user() {
    const PASSWORD: &str = "correct horse";
    const FAILED: i32 = 18;
    let root = TestLogin::of_user("root", PASSWORD);
    let data = directory();
    let launch = DaemonLaunch::on(data.path()).with(&["--auth"]);
    let daemon = launch.start();
    let read_command = || doc! { "find": "c" };
    let user = |name: &str| doc! { "createUser": name, "pwd": PASSWORD, "roles": ["root"] };
    let mut first = daemon.connect();
    first.ok("admin", doc! { "hello": 1 });
    assert_eq!(first.fails("test", read_command()).0, UNAUTHORIZED);
    first.ok("admin", user("root"));
    assert_eq!(
        first.fails("admin", user("second")).0,
        UNAUTHORIZED,
        "the localhost exception has ended"
    );
    assert_eq!(first.log_in(TestLogin::of_user("root", "guess")).expect_err("wrong").0, FAILED);
    assert_eq!(first.fails("test", read_command()).0, UNAUTHORIZED);
    assert_eq!(first.log_in(root), Ok(()));
    first.ok("test", read_command());
    assert_eq!(daemon.connect().fails("test", read_command()).0, UNAUTHORIZED);
    assert!(!daemon.log().lines().iter().any(|line| line.contains(PASSWORD)));
    assert_eq!(daemon.stop(), Some(0));

    let daemon = launch.start();
    let mut again = daemon.connect();
    assert_eq!(again.fails("admin", user("second")).0, UNAUTHORIZED);
    assert_eq!(again.log_in(root), Ok(()));
    again.ok("admin", user("second"));
}

#[test]
fn root_user_is_created_from_environment() {
    let data = directory();
    let named = |name: &str, password: &str| {
        DaemonLaunch::on(data.path())
            .variable("MONGO_INITDB_ROOT_USERNAME", name)
            .variable("MONGO_INITDB_ROOT_PASSWORD", password)
    };
    let first = TestLogin::of_user("root", "correct horse");
    let daemon = named("root", "correct horse").start();
    assert_eq!(daemon.connect().fails("test", doc! { "find": "c" }).0, UNAUTHORIZED);
    let mut root = daemon.connect();
    assert_eq!(root.log_in(first), Ok(()));
    root.ok("test", doc! { "find": "c" });
    assert!(!daemon.log().lines().iter().any(|line| line.contains("correct horse")));
    assert_eq!(daemon.stop(), Some(0));
    // The `MONGO_INITDB_ROOT_*` environment variables apply only on the first start.
    let daemon = named("other", "another").start();
    assert!(daemon.connect().log_in(TestLogin::of_user("other", "another")).is_err());
    assert_eq!(daemon.connect().log_in(first), Ok(()));
}

/// Testcontainers and many Docker Compose files log in as the root user set by
/// `MONGO_INITDB_ROOT_*`, then initiate the replica set. The login must stay valid afterwards.
#[test]
fn root_user_stays_authenticated_after_initiate() {
    let (data, keys) = (directory(), directory());
    let file = key_file(keys.path(), "key", "c2VjcmV0");
    let daemon = DaemonLaunch::on(data.path())
        .with(&["--replSet", "rs0", "--keyFile"])
        .with(&[&file])
        .variable("MONGO_INITDB_ROOT_USERNAME", "root")
        .variable("MONGO_INITDB_ROOT_PASSWORD", "correct horse")
        .start();
    let first = TestLogin::of_user("root", "correct horse");
    assert!(daemon.connect().log_in(TestLogin::of_user("other", "correct horse")).is_err());
    assert!(daemon.connect().log_in(TestLogin::of_user("root", "a guess")).is_err());
    let mut root = daemon.connect();
    assert_eq!(root.log_in(first), Ok(()));
    root.ok("admin", doc! { "replSetInitiate": {} });
    eventually("a primary", || {
        let reply = root.ok("admin", doc! { "hello": 1 });
        reply
            .get_bool("isWritablePrimary")
            .is_ok_and(|is| is)
            .then_some(())
            .ok_or(reply.to_string())
    });
    // Create another user immediately, so that this probably happens before the server has stored
    // the root user's document.
    root.ok("admin", doc! { "createUser": "other", "pwd": "another", "roles": ["root"] });
    eventually("the root user's document", || {
        let reply = root.ok("admin", doc! { "usersInfo": "root" });
        reply.get_array("users").expect("users").first().map(drop).ok_or(reply.to_string())
    });
    assert_eq!(daemon.connect().log_in(first), Ok(()));
    let mut other = daemon.connect();
    assert_eq!(other.log_in(TestLogin::of_user("other", "another")), Ok(()));
    other.ok("admin", doc! { "dropUser": "root" });
    assert_eq!(root.fails("test", doc! { "find": "c" }).0, UNAUTHORIZED);
    assert!(daemon.connect().log_in(first).is_err());
}

#[test]
fn init_scripts_run_once_on_first_start() {
    let (data, scripts) = (directory(), directory());
    let write = |name: &str, text: &str| fs::write(scripts.path().join(name), text).expect("ours");
    write(
        "1.js",
        "db.createUser({ user: 'app', pwd: 'secret', roles: ['readWrite'] });
         db.orders.insertMany([{ _id: 1, n: 1 }, { _id: 2, n: 2 }]);",
    );
    write(
        "2.js",
        "db.orders.updateOne({ _id: db.orders.findOne({ n: 2 })._id }, { $set: { n: 3 } })",
    );
    let launch = DaemonLaunch::on(data.path())
        .with(&["--auth", "--initScripts"])
        .with(&[scripts.path()])
        .variable("MONGO_INITDB_DATABASE", "shop");
    let app = TestLogin { database: "shop", user: "app", password: "secret" };
    for _ in 0..2 {
        let daemon = launch.start();
        let mut client = daemon.connect();
        assert_eq!(client.log_in(app), Ok(()));
        let found = client.documents("shop", doc! { "find": "orders" });
        assert_eq!(found, [doc! { "_id": 1, "n": 1 }, doc! { "_id": 2, "n": 3 }]);
        assert_eq!(daemon.stop(), Some(0));
    }
    // If an init script fails, both this startup and the next one fail, so that a half-initialised
    // server never accepts clients.
    let elsewhere = directory();
    write("3.js", "db.runCommand({ nonesuch: 1 })");
    let launch =
        DaemonLaunch::on(elsewhere.path()).with(&["--initScripts"]).with(&[scripts.path()]);
    for says in ["3.js: MongoServerError: no such command", "init scripts did not complete"] {
        let finished = launch.finish();
        assert_eq!(finished.code, Some(1), "{finished:#?}");
        assert!(finished.stderr.contains(says), "{finished:#?}");
    }
}

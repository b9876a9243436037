//! Rolling security upgrades as documented, under write load. No acknowledged write is lost, and
//! every error is retryable.

use crate::directory;
use crate::operators::key_file_auth::key_file;
use crate::operators::write_load::StopWriterGuard;
use quire_bson::{Binary, BinarySubtype, Bson, Document, doc};
use quire_harness::{
    Connection, HANG_TIMEOUT, TestCertificates, TestLogin, TestReplicaSet, failure,
};
use rustls::ClientConfig;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const KEY: &str = "c2VjcmV0IG9mIHRoZSBzZXQ=";
const NEXT_KEY: &str = "dGhlIG5leHQgc2VjcmV0";

const ROOT: TestLogin = TestLogin { database: "admin", user: "root", password: "secret" };

const UNAUTHORIZED: i32 = 13;
const AUTHENTICATION_FAILED: i32 = 18;

const RETRY_DELAY: Duration = Duration::from_millis(10);

#[derive(Clone, Default)]
struct ClientSettings {
    login: Option<TestLogin>,
    tls: Option<Arc<ClientConfig>>,
}

struct Application {
    ports: Vec<u16>,
    settings: Mutex<ClientSettings>,
    /// Set when the settings have changed and the client must reconnect.
    must_reconnect: AtomicBool,
    ends: AtomicBool,
}

impl Application {
    fn connect_with(&self, settings: ClientSettings) {
        *self.settings.lock().expect("the mutex is not poisoned") = settings;
        self.must_reconnect.store(true, Ordering::Release);
    }

    fn write(&self) -> i32 {
        let (mut connection, mut written) = (None, 0);
        while !self.ends.load(Ordering::Acquire) {
            self.write_one(&mut connection, written);
            written += 1;
        }
        written
    }

    fn write_one(&self, connection: &mut Option<Connection>, id: i32) {
        let deadline = Instant::now() + HANG_TIMEOUT;
        loop {
            assert!(Instant::now() < deadline, "timed out writing document {id}");
            if self.must_reconnect.swap(false, Ordering::AcqRel) {
                *connection = None;
            }
            if connection.is_none() {
                *connection = self.connect();
            }
            let Some(open) = connection else {
                std::thread::sleep(RETRY_DELAY);
                continue;
            };
            match open.command("test", upsert(id)) {
                Ok(reply) if failure(&reply).is_none() => return,
                Ok(reply) => assert!(
                    is_retryable(&reply),
                    "document {id} failed with a non-retryable error: {reply}"
                ),
                Err(_) => {}
            }
            *connection = None;
        }
    }

    fn connect(&self) -> Option<Connection> {
        let ClientSettings { login, tls } =
            self.settings.lock().expect("the mutex is not poisoned").clone();
        self.ports.iter().find_map(|port| {
            let mut opened = Connection::open_with(*port, tls.as_ref()).ok()?;
            let hello = opened.command("admin", doc! { "hello": 1 }).ok()?;
            if !hello.get_bool("isWritablePrimary").unwrap_or(false) {
                return None;
            }
            let Some(login) = login else { return Some(opened) };
            match opened.try_log_in(login).ok()? {
                Ok(()) => Some(opened),
                Err((code, why)) => {
                    assert_ne!(code, AUTHENTICATION_FAILED, "{why}");
                    None
                }
            }
        })
    }
}

fn upsert(id: i32) -> Document {
    let session = Binary { subtype: BinarySubtype::Uuid, bytes: vec![1; 16] };
    let update = doc! { "q": { "_id": id }, "u": { "_id": id }, "upsert": true };
    doc! {
        "update": "kept",
        "updates": [update],
        "lsid": { "id": session },
        "txnNumber": i64::from(id) + 1,
        "writeConcern": { "w": "majority" },
    }
}

fn is_retryable(reply: &Document) -> bool {
    let labels = reply.get_array("errorLabels");
    labels.is_ok_and(|labels| labels.contains(&Bson::from("RetryableWriteError")))
}

/// Runs `change` under write load, then verifies that all members have every acknowledged write.
fn with_write_load(
    set: &mut TestReplicaSet,
    settings: ClientSettings,
    change: impl FnOnce(&mut TestReplicaSet, &Application),
) {
    let application = Application {
        ports: (0..set.count()).map(|slot| set.daemon(slot).port()).collect(),
        settings: Mutex::new(settings),
        must_reconnect: AtomicBool::new(false),
        ends: AtomicBool::new(false),
    };
    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| application.write());
        let end = StopWriterGuard(&application.ends);
        change(set, &application);
        drop(end);
        writer.join().expect("all writes are acknowledged")
    });
    assert!(written > 0);
    for slot in 0..set.count() {
        set.wait_for_count(slot, written);
    }
}

/// Performs a rolling restart with the given extra arguments.
fn restart_each(set: &mut TestReplicaSet, args: &[String]) {
    let mut left: Vec<usize> = (0..set.count()).collect();
    while !left.is_empty() {
        let primary = set.wait_until_healthy();
        // Restart the primary last; it transfers leadership on shutdown.
        left.sort_by_key(|slot| *slot == primary);
        let next = left.remove(0);
        set.stop(next);
        set.set_extra_args(next, args);
        set.start(next);
    }
    set.wait_until_healthy();
}

fn owned(args: &[&str]) -> Vec<String> {
    args.iter().map(|word| (*word).to_owned()).collect()
}

fn make_root(set: &mut TestReplicaSet) {
    let primary = set.wait_until_healthy();
    set.admin(primary, doc! { "createUser": "root", "pwd": "secret", "roles": ["root"] });
    set.log_in(ROOT);
}

fn secured_set(args: &[&str], tls: Option<Arc<ClientConfig>>) -> TestReplicaSet {
    let mut set = TestReplicaSet::uninitiated(3, args);
    if let Some(tls) = tls {
        set.encrypt(tls);
    }
    set.log_in(TestLogin::of_member(KEY));
    set.initiate(|_| ());
    make_root(&mut set);
    set
}

#[test]
fn rolling_upgrade_enables_auth_then_tls() {
    let (directory, certificates) = (directory(), TestCertificates::default());
    let client = certificates.client(Some("client"));
    let file = key_file(directory.path(), "key", KEY);
    let key = owned(&["--keyFile", file.to_str().expect("a path")]);
    let with_tls = |mode: &str| [&key[..], &certificates.server_args(mode)].concat();
    let mut set = TestReplicaSet::started(3);
    with_write_load(&mut set, ClientSettings::default(), |set, application| {
        make_root(set);
        application.connect_with(ClientSettings { login: Some(ROOT), tls: None });
        restart_each(set, &[&key[..], &owned(&["--transitionToAuth"])].concat());
        restart_each(set, &key);

        restart_each(set, &with_tls("allowTLS"));
        set.encrypt(client.clone());
        application.connect_with(ClientSettings { login: Some(ROOT), tls: Some(client.clone()) });
        for mode in ["preferTLS", "requireTLS"] {
            for slot in 0..set.count() {
                set.admin(slot, doc! { "setParameter": 1, "tlsMode": mode });
            }
        }
        // Existing connections stay unencrypted until a restart.
        restart_each(set, &with_tls("requireTLS"));
    });
    for slot in 0..set.count() {
        let port = set.daemon(slot).port();
        let plain = Connection::open_with(port, None);
        let answered = plain.and_then(|mut plain| plain.command("admin", doc! { "ping": 1 }));
        assert!(answered.is_err(), "{} accepts connections without TLS", set.host(slot));
        let mut unauthenticated =
            Connection::open_with(port, Some(&client)).expect("the TLS handshake succeeds");
        assert_eq!(unauthenticated.fails("test", doc! { "find": "kept" }).0, UNAUTHORIZED);
    }
}

#[test]
fn rolling_restart_rotates_key_file() {
    let directory = directory();
    let write = |text: &str| key_file(directory.path(), "key", text);
    let file = write(KEY);
    let mut set = secured_set(&["--keyFile", file.to_str().expect("a path")], None);
    let settings = ClientSettings { login: Some(ROOT), tls: None };
    with_write_load(&mut set, settings, |set, _| {
        let both = [format!("- {KEY}\n- {NEXT_KEY}\n"), format!("- {NEXT_KEY}\n- {KEY}\n")];
        for text in both.iter().map(String::as_str).chain([NEXT_KEY]) {
            write(text);
            restart_each(set, &[]);
        }
    });
    for slot in 0..set.count() {
        let log_in = |key| set.daemon(slot).connect().log_in(TestLogin::of_member(key));
        assert_eq!(log_in(NEXT_KEY), Ok(()));
        assert_eq!(log_in(KEY).expect_err("an old key").0, AUTHENTICATION_FAILED);
    }
}

#[test]
fn rolling_upgrade_switches_key_file_to_x509() {
    let (directory, certificates) = (directory(), TestCertificates::default());
    let client = certificates.client_of("Elsewhere", Some("application"));
    let file = key_file(directory.path(), "key", KEY);
    let mut args = certificates.server_args("requireTLS");
    args.extend(owned(&["--keyFile", file.to_str().expect("a path")]));
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let mut set = secured_set(&args, Some(client.clone()));
    let settings = ClientSettings { login: Some(ROOT), tls: Some(client.clone()) };
    with_write_load(&mut set, settings, |set, _| {
        for mode in ["sendKeyFile", "sendX509", "x509"] {
            restart_each(set, &owned(&["--clusterAuthMode", mode]));
        }
    });
    for slot in 0..set.count() {
        let opened = Connection::open_with(set.daemon(slot).port(), Some(&client));
        let rejected =
            opened.expect("the TLS handshake succeeds").log_in(TestLogin::of_member(KEY));
        assert!(rejected.is_err(), "the key must no longer be accepted");
    }
}

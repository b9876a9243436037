//! Rolling security upgrades from the runbook, under write load. No acknowledged write is lost, and
//! every error is retryable.

use crate::directory;
use crate::operators::keys::key_file;
use crate::operators::writing::EndOfWriting;
use quire_bson::{Binary, BinarySubtype, Bson, Document, doc};
use quire_tests::{Connection, PATIENCE, TestCertificates, TestLogin, TestReplicaSet, failure};
use rustls::ClientConfig;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const KEY: &str = "c2VjcmV0IG9mIHRoZSBzZXQ=";
const NEXT_KEY: &str = "dGhlIG5leHQgc2VjcmV0";

const ROOT: TestLogin = TestLogin { database: "admin", user: "root", password: "secret" };

const UNAUTHORIZED: i32 = 13;
const AUTHENTICATION_FAILED: i32 = 18;

/// Delay before the application looks for a primary again.
const BETWEEN_TRIES: Duration = Duration::from_millis(10);

/// The application's credentials and TLS configuration.
#[derive(Clone, Default)]
struct ClientSettings {
    login: Option<TestLogin>,
    tls: Option<Arc<ClientConfig>>,
}

/// A client that writes continuously.
struct Application {
    ports: Vec<u16>,
    settings: Mutex<ClientSettings>,
    /// Set when the settings have changed and the client must reconnect.
    is_told: AtomicBool,
    ends: AtomicBool,
}

impl Application {
    /// Makes the client reconnect with new settings.
    fn connect_with(&self, settings: ClientSettings) {
        *self.settings.lock().expect("the mutex is not poisoned") = settings;
        self.is_told.store(true, Ordering::Release);
    }

    /// Writes until stopped and returns the number of acknowledged documents.
    fn write(&self) -> i32 {
        let (mut connection, mut written) = (None, 0);
        while !self.ends.load(Ordering::Acquire) {
            self.write_one(&mut connection, written);
            written += 1;
        }
        written
    }

    /// Retries one write until a majority acknowledges it.
    fn write_one(&self, connection: &mut Option<Connection>, id: i32) {
        let patience = Instant::now() + PATIENCE;
        loop {
            assert!(Instant::now() < patience, "timed out writing document {id}");
            if self.is_told.swap(false, Ordering::AcqRel) {
                *connection = None;
            }
            if connection.is_none() {
                *connection = self.connect();
            }
            let Some(open) = connection else {
                std::thread::sleep(BETWEEN_TRIES);
                continue;
            };
            match open.command("test", upsert(id)) {
                Ok(reply) if failure(&reply).is_none() => return,
                Ok(reply) => assert!(is_retryable(&reply), "document {id} failed with a non-retryable error: {reply}"),
                Err(_) => {}
            }
            *connection = None;
        }
    }

    /// Connects to the primary, if there is one.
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

/// Builds a retryable upsert.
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
fn under_a_writer(
    set: &mut TestReplicaSet,
    settings: ClientSettings,
    change: impl FnOnce(&mut TestReplicaSet, &Application),
) {
    let application = Application {
        ports: (0..set.count()).map(|place| set.daemon(place).port()).collect(),
        settings: Mutex::new(settings),
        is_told: AtomicBool::new(false),
        ends: AtomicBool::new(false),
    };
    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| application.write());
        let end = EndOfWriting(&application.ends);
        change(set, &application);
        drop(end);
        writer.join().expect("all writes are acknowledged")
    });
    assert!(written > 0);
    for place in 0..set.count() {
        set.wait_for_count(place, written);
    }
}

/// Performs a rolling restart with the given extra arguments.
fn restart_each(set: &mut TestReplicaSet, words: &[String]) {
    let mut left: Vec<usize> = (0..set.count()).collect();
    while !left.is_empty() {
        let primary = set.wait_until_whole();
        // Restart the primary last; it transfers leadership on shutdown.
        left.sort_by_key(|place| *place == primary);
        let next = left.remove(0);
        set.stop(next);
        set.change_words(next, words);
        set.start(next);
    }
    set.wait_until_whole();
}

fn owned(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// Creates the `root` user and authenticates as it from then on.
fn make_root(set: &mut TestReplicaSet) {
    let primary = set.wait_until_whole();
    set.admin(primary, doc! { "createUser": "root", "pwd": "secret", "roles": ["root"] });
    set.log_in(ROOT);
}

/// Starts a replica set secured with [`KEY`] and a `root` user.
fn guarded(words: &[&str], tls: Option<Arc<ClientConfig>>) -> TestReplicaSet {
    let mut set = TestReplicaSet::uninitiated(3, words);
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
    let with_tls = |mode: &str| [&key[..], &certificates.words(mode)].concat();
    let mut set = TestReplicaSet::started(3);
    under_a_writer(&mut set, ClientSettings::default(), |set, application| {
        // Clients can authenticate before it is required.
        make_root(set);
        application.connect_with(ClientSettings { login: Some(ROOT), tls: None });
        restart_each(set, &[&key[..], &owned(&["--transitionToAuth"])].concat());
        restart_each(set, &key);

        restart_each(set, &with_tls("allowTLS"));
        set.encrypt(client.clone());
        application.connect_with(ClientSettings { login: Some(ROOT), tls: Some(client.clone()) });
        for mode in ["preferTLS", "requireTLS"] {
            for place in 0..set.count() {
                set.admin(place, doc! { "setParameter": 1, "tlsMode": mode });
            }
        }
        // Existing connections stay unencrypted until a restart.
        restart_each(set, &with_tls("requireTLS"));
    });
    for place in 0..set.count() {
        let port = set.daemon(place).port();
        let plain = Connection::open_with(port, None);
        let answered = plain.and_then(|mut plain| plain.command("admin", doc! { "ping": 1 }));
        assert!(answered.is_err(), "{} accepts connections without TLS", set.host(place));
        let mut stranger = Connection::open_with(port, Some(&client)).expect("the TLS handshake succeeds");
        assert_eq!(stranger.fails("test", doc! { "find": "kept" }).0, UNAUTHORIZED);
    }
}

#[test]
fn rolling_restart_rotates_key_file() {
    let directory = directory();
    let write = |text: &str| key_file(directory.path(), "key", text);
    let file = write(KEY);
    let mut set = guarded(&["--keyFile", file.to_str().expect("a path")], None);
    let settings = ClientSettings { login: Some(ROOT), tls: None };
    under_a_writer(&mut set, settings, |set, _| {
        let both = [format!("- {KEY}\n- {NEXT_KEY}\n"), format!("- {NEXT_KEY}\n- {KEY}\n")];
        for text in both.iter().map(String::as_str).chain([NEXT_KEY]) {
            write(text);
            restart_each(set, &[]);
        }
    });
    for place in 0..set.count() {
        let log_in = |key| set.daemon(place).connect().log_in(TestLogin::of_member(key));
        assert_eq!(log_in(NEXT_KEY), Ok(()));
        assert_eq!(log_in(KEY).expect_err("an old key").0, AUTHENTICATION_FAILED);
    }
}

#[test]
fn rolling_upgrade_switches_key_file_to_x509() {
    let (directory, certificates) = (directory(), TestCertificates::default());
    let client = certificates.client_of("Elsewhere", Some("application"));
    let file = key_file(directory.path(), "key", KEY);
    let mut words = certificates.words("requireTLS");
    words.extend(owned(&["--keyFile", file.to_str().expect("a path")]));
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut set = guarded(&words, Some(client.clone()));
    let settings = ClientSettings { login: Some(ROOT), tls: Some(client.clone()) };
    under_a_writer(&mut set, settings, |set, _| {
        for mode in ["sendKeyFile", "sendX509", "x509"] {
            restart_each(set, &owned(&["--clusterAuthMode", mode]));
        }
    });
    for place in 0..set.count() {
        let opened = Connection::open_with(set.daemon(place).port(), Some(&client));
        let refused = opened.expect("the TLS handshake succeeds").log_in(TestLogin::of_member(KEY));
        assert!(refused.is_err(), "the key must no longer be accepted");
    }
}

//! End-to-end tests of fail points.

use quire_bson::{Document, bson, doc};
use quire_execution::wait::{Either, race};
use quire_in_process::{Rig, answer, block_on, flagged_request, request, with_txn_number};
use quire_protocol::MessageFlags;
use std::time::{Duration, Instant};

fn rig() -> Rig {
    Rig::primary().with_test_commands()
}

fn once(rig: &Rig, command: &str, mut data: Document) {
    data.insert("failCommands", [command]);
    rig.ok(
        "admin",
        doc! { "configureFailPoint": "failCommand", "mode": {"times": 1}, "data": data },
    );
}

fn off(rig: &Rig) -> i32 {
    let reply = rig.ok("admin", doc! { "configureFailPoint": "failCommand", "mode": "off" });
    reply.get_i32("count").unwrap()
}

fn insert() -> Document {
    doc! { "insert": "c", "documents": [{}] }
}

fn labels(reply: &Document) -> Vec<&str> {
    let labels = reply.get_array("errorLabels").map(Vec::as_slice).unwrap_or_default();
    labels.iter().map(|label| label.as_str().unwrap()).collect()
}

fn count(rig: &Rig) -> i32 {
    rig.ok("db", doc! { "count": "c" }).get_i32("n").unwrap()
}

#[test]
fn configure_fail_point_validates_and_counts() {
    let rig = rig();
    let switch = |body: Document| rig.run("admin", body);
    let code = |body: Document| switch(body).get_i32("code").unwrap();
    assert_eq!(code(doc! { "configureFailPoint": "nonesuch", "mode": "off" }), 266);
    assert_eq!(code(doc! { "configureFailPoint": 1, "mode": "off" }), 14);
    assert_eq!(code(doc! { "configureFailPoint": "failCommand" }), 20);
    assert_eq!(code(doc! { "configureFailPoint": "failCommand", "mode": "on" }), 2);
    let bad = doc! { "configureFailPoint": "failCommand", "mode": "alwaysOn", "data": 1 };
    assert_eq!(code(bad), 14);
    let body = doc! { "configureFailPoint": "failCommand", "mode": "off" };
    assert_eq!(rig.rejected("db", body).0, 13);

    once(&rig, "ping", doc! { "errorCode": 8 });
    rig.ok("admin", doc! { "hello": 1 });
    assert_eq!(rig.rejected("db", doc! { "ping": 1 }).0, 8);
    rig.ok("db", doc! { "ping": 1 });
    assert_eq!(off(&rig), 1);
    // When test suites disable a fail point, they send filter fields such as `appName` outside
    // `data`.
    rig.ok("admin", doc! { "configureFailPoint": "failCommand", "mode": "off", "appName": "a" });
}

#[test]
fn injected_error_replaces_command() {
    let rig = rig();
    once(&rig, "insert", doc! { "errorCode": 1234, "errorExtraInfo": {"keyValue": {"a": 1}} });
    let reply = rig.run("db", insert());
    assert_eq!(reply.get_f64("ok").unwrap(), 0.0);
    assert_eq!(reply.get_i32("code").unwrap(), 1234);
    assert_eq!(reply.get_str("codeName").unwrap(), "Location1234");
    assert_eq!(reply.get_str("errmsg").unwrap(), "Failing command via 'failCommand' failpoint");
    assert_eq!(reply.get_document("keyValue").unwrap(), &doc! { "a": 1 });
    assert!(reply.contains_key("operationTime") && !reply.contains_key("topologyVersion"));
    assert_eq!(count(&rig), 0, "the insert was not executed");
    once(&rig, "insert", doc! { "errorCode": 50, "closeConnection": false });
    assert_eq!(rig.run("db", insert()).get_str("codeName").unwrap(), "MaxTimeMSExpired");
}

#[test]
fn injected_error_precedes_real_errors() {
    let rig = Rig::secondary().with_test_commands();
    once(&rig, "insert", doc! { "errorCode": 8 });
    assert_eq!(rig.rejected("db", insert()).0, 8);
    assert_eq!(rig.rejected("db", insert()).0, 10107);
}

#[test]
fn injected_state_change_has_current_topology_version() {
    let rig = rig();
    let known =
        rig.ok("admin", doc! { "hello": 1 }).get_document("topologyVersion").unwrap().clone();
    for (code, has_version) in
        [(10107, true), (189, true), (11602, true), (91, false), (11600, false)]
    {
        once(&rig, "ping", doc! { "errorCode": code });
        let reply = rig.run("db", doc! { "ping": 1 });
        assert_eq!(
            reply.get_document("topologyVersion").ok(),
            has_version.then_some(&known),
            "{code}"
        );
    }
    once(&rig, "insert", doc! { "writeConcernError": {"code": 10107} });
    let reply = rig.run("db", insert());
    assert_eq!(reply.get_document("topologyVersion").unwrap(), &known);
}

#[test]
fn error_labels_follow_code_or_override() {
    let rig = rig();
    let retryable = vec!["RetryableWriteError"];
    let table = [
        (doc! { "errorCode": 91 }, retryable.clone()),
        (doc! { "errorCode": 11000 }, vec![]),
        (doc! { "errorCode": 11600, "errorLabels": [] }, vec![]),
        (doc! { "errorCode": 7, "errorLabels": ["A", "B"] }, vec!["A", "B"]),
        (doc! { "writeConcernError": {"code": 91} }, retryable.clone()),
        (doc! { "writeConcernError": {"code": 64} }, vec![]),
        (doc! { "writeConcernError": {"code": 64}, "errorLabels": ["A"] }, vec!["A"]),
        (doc! { "writeConcernError": {"code": 91}, "errorLabels": [] }, vec![]),
        (doc! { "blockConnection": true, "blockTimeMS": 1, "errorLabels": ["A"] }, vec![]),
    ];
    for (number, (data, wanted)) in (1..).zip(table) {
        once(&rig, "insert", data.clone());
        // Send the insert on a new connection, so that the server does not add the
        // `NoWritesPerformed` error label.
        let reply = rig.connect().run("db", with_txn_number(insert(), number));
        assert_eq!(labels(&reply), wanted, "{data} returned {reply}");
    }
    once(&rig, "insert", doc! { "errorCode": 91 });
    assert!(
        labels(&rig.run("db", insert())).is_empty(),
        "a write without txnNumber gets no labels"
    );
}

#[test]
fn no_writes_performed_label_after_earlier_write() {
    let rig = rig();
    rig.ok("db", insert());
    once(&rig, "insert", doc! { "errorCode": 91 });
    let reply = rig.run("db", with_txn_number(insert(), 1));
    assert_eq!(labels(&reply), ["RetryableWriteError", "NoWritesPerformed"]);
    once(&rig, "insert", doc! { "writeConcernError": {"code": 91} });
    assert_eq!(labels(&rig.run("db", with_txn_number(insert(), 2))), ["RetryableWriteError"]);
}

#[test]
fn transaction_error_gets_transient_label() {
    let rig = rig();
    for (code, wanted) in [(112, vec!["TransientTransactionError"]), (11000, vec![])] {
        once(&rig, "insert", doc! { "errorCode": code });
        let mut command = with_txn_number(insert(), 1);
        command.extend(doc! { "startTransaction": true, "autocommit": false });
        assert_eq!(labels(&rig.run("db", command)), wanted);
    }
}

#[test]
fn close_connection_takes_precedence() {
    let rig = rig();
    once(
        &rig,
        "insert",
        doc! {
            "closeConnection": true, "errorCode": 91, "errorLabels": ["A"],
            "writeConcernError": {"code": 64},
        },
    );
    assert_eq!(rig.try_run("db", insert()), None);
    assert_eq!(count(&rig), 0);
    assert!(rig.try_run("db", insert()).is_some());
}

#[test]
fn injected_write_concern_error_is_verbatim() {
    for rig in [rig(), Rig::new().with_test_commands()] {
        let error = doc! { "code": 100, "errmsg": "x", "errInfo": {"a": [1]}, "b": 1.5 };
        once(&rig, "insert", doc! { "writeConcernError": &error });
        rig.ok("db", doc! { "find": "c" });
        let reply = rig.run("db", insert());
        assert_eq!(reply.get_f64("ok").unwrap(), 1.0);
        assert_eq!(reply.get_document("writeConcernError").unwrap(), &error);
        assert_eq!(count(&rig), 1);
        assert!(!rig.ok("db", insert()).contains_key("writeConcernError"));

        // A command that does not support write concern omits the injected `writeConcernError`.
        once(&rig, "find", doc! { "writeConcernError": &error });
        assert!(!rig.ok("db", doc! { "find": "c" }).contains_key("writeConcernError"));
        assert_eq!(off(&rig), 1);
        // A command that fails for another reason reports both its own error and the injected
        // `writeConcernError`.
        once(&rig, "insert", doc! { "writeConcernError": &error });
        let reply = rig.run("db", doc! { "insert": "c", "documents": 1 });
        assert_eq!(reply.get_i32("code").unwrap(), 14);
        assert_eq!(reply.get_document("writeConcernError").unwrap(), &error);
    }
}

#[test]
fn block_connection_delays_other_actions() {
    let rig = rig();
    let block = doc! { "blockConnection": true, "blockTimeMS": 30 };
    let table = [
        (doc! {}, Some(1.0)),
        (doc! { "errorCode": 8 }, Some(0.0)),
        (doc! { "closeConnection": true }, None),
        (doc! { "writeConcernError": {"code": 64} }, Some(1.0)),
    ];
    for (more, ok) in table {
        let mut data = block.clone();
        data.extend(more.clone());
        once(&rig, "insert", data);
        let begun = Instant::now();
        let reply = rig.try_run("db", insert());
        assert!(begun.elapsed() >= Duration::from_millis(30), "{more}");
        assert_eq!(reply.as_ref().map(|reply| reply.get_f64("ok").unwrap()), ok, "{more}");
        let has_error = reply.is_some_and(|reply| reply.contains_key("writeConcernError"));
        assert_eq!(has_error, more.contains_key("writeConcernError"), "{more}");
    }
}

#[test]
fn blocked_command_is_interruptible() {
    let rig = rig();
    once(&rig, "ping", doc! { "blockConnection": true, "blockTimeMS": 60_000 });
    let waiting = std::thread::scope(|scope| {
        let pinging = scope.spawn(|| rig.connect().rejected("db", doc! { "ping": 1 }));
        let blocked = || {
            let running = rig.server.operations().list();
            running.into_iter().find(|operation| operation.command.name == "ping")
        };
        let id = loop {
            match blocked() {
                Some(operation) => break operation.id,
                None => std::thread::yield_now(),
            }
        };
        rig.ok("admin", doc! { "killOp": 1, "op": id });
        pinging.join().unwrap()
    });
    assert_eq!(waiting.0, 11601);
    once(&rig, "find", doc! { "blockConnection": true, "blockTimeMS": 30 });
    assert_eq!(rig.rejected("db", doc! { "find": "c", "maxTimeMS": 10 }).0, 50);
}

#[test]
fn app_name_filter_applies_to_handshake() {
    let rig = rig();
    let hello = |name: &str, app: &str| {
        let os = doc! { "type": "t" };
        let driver = doc! { "name": "d", "version": "1" };
        let client = doc! { "application": {"name": app}, "driver": driver, "os": os };
        doc! { name: 1, "client": client }
    };
    let mode = "alwaysOn";
    let data =
        doc! { "failCommands": ["hello", "isMaster", "ping"], "errorCode": 8, "appName": "app" };
    rig.ok("admin", doc! { "configureFailPoint": "failCommand", "mode": mode, "data": data });
    for name in ["hello", "isMaster", "ismaster"] {
        assert_eq!(rig.connect().rejected("admin", hello(name, "app")).0, 8);
        rig.connect().ok("admin", hello(name, "other"));
        rig.connect().ok("admin", doc! { name: 1 });
    }
    assert_eq!(off(&rig), 3);
    let named = rig.connect();
    named.ok("admin", hello("hello", "app"));
    once(&rig, "ping", doc! { "errorCode": 8, "appName": "app" });
    rig.ok("db", doc! { "ping": 1 });
    assert_eq!(named.rejected("db", doc! { "ping": 1 }).0, 8);
}

#[test]
fn namespace_and_thread_name_filters() {
    let rig = rig();
    once(&rig, "find", doc! { "errorCode": 8, "namespace": "db.c" });
    rig.ok("db", doc! { "find": "d" });
    rig.ok("d", doc! { "find": "c" });
    assert_eq!(rig.rejected("db", doc! { "find": "c" }).0, 8);
    once(&rig, "ping", doc! { "errorCode": 8, "threadName": "conn2" });
    rig.ok("db", doc! { "ping": 1 });
    assert_eq!(rig.connect().rejected("db", doc! { "ping": 1 }).0, 8);
}

#[test]
fn internal_clients_are_exempt_by_default() {
    let rig = rig();
    let server = rig.connect();
    server.ok("admin", doc! { "hello": 1, "internalClient": {"minWireVersion": 25} });
    once(&rig, "ping", doc! { "errorCode": 8 });
    server.ok("db", doc! { "ping": 1 });
    assert_eq!(rig.rejected("db", doc! { "ping": 1 }).0, 8);
    once(&rig, "insert", doc! { "errorCode": 91, "failInternalCommands": true });
    let reply = server.run("db", with_txn_number(insert(), 1));
    assert_eq!((reply.get_i32("code").unwrap(), labels(&reply)), (91, vec![]));
}

#[test]
fn fail_all_commands_exempts_configure_fail_point() {
    let rig = rig();
    let data = doc! { "failAllCommands": true, "errorCode": 8 };
    rig.ok("admin", doc! { "configureFailPoint": "failCommand", "mode": "alwaysOn", "data": data });
    for command in
        [doc! { "ping": 1 }, doc! { "hello": 1 }, doc! { "killCursors": "c", "cursors": [] }]
    {
        assert_eq!(rig.rejected("admin", command).0, 8);
    }
    off(&rig);
    rig.ok("admin", doc! { "ping": 1 });
}

#[test]
fn skip_and_wait_count_matching_commands() {
    let rig = rig();
    let data = doc! { "failCommands": ["ping"], "errorCode": 8 };
    let mode = doc! { "skip": 2 };
    rig.ok("admin", doc! { "configureFailPoint": "failCommand", "mode": mode, "data": data });
    let wait = |times: i64| {
        let wait =
            doc! { "waitForFailPoint": "failCommand", "timesEntered": times, "maxTimeMS": 20 };
        rig.run("admin", wait).get_i32("code").ok()
    };
    for _ in 0..2 {
        rig.ok("db", doc! { "ping": 1 });
    }
    assert_eq!(wait(1), Some(50));
    assert_eq!(rig.rejected("db", doc! { "ping": 1 }).0, 8);
    assert_eq!(wait(1), None);
    let body = doc! { "waitForFailPoint": "nonesuch", "timesEntered": 1 };
    assert_eq!(rig.rejected("admin", body).0, 266);
    assert_eq!(rig.rejected("admin", doc! { "waitForFailPoint": "failCommand" }).0, 40414);
}

fn cursor(rig: &Rig, more: Document) -> i64 {
    let documents: Vec<_> = (0..4).map(|n| bson!({ "_id": n })).collect();
    rig.run("db", doc! { "insert": "c", "documents": documents });
    let mut find = doc! { "find": "c", "batchSize": 2 };
    find.extend(more);
    rig.ok("db", find).get_document("cursor").unwrap().get_i64("id").unwrap()
}

#[test]
fn get_more_fail_point_kills_cursor() {
    let rig = rig();
    let point = "failGetMoreAfterCursorCheckout";
    let set = |data: Document| {
        let mode = doc! { "times": 1 };
        rig.ok("admin", doc! { "configureFailPoint": point, "mode": mode, "data": data });
    };
    let more = |id: i64| doc! { "getMore": id, "collection": "c" };
    let table = [(doc! {}, 1), (doc! { "errorCode": 280, "closeConnection": false }, 280)];
    for (data, code) in table {
        let id = cursor(&rig, doc! {});
        set(data);
        let (given, message) = rig.rejected("db", more(id));
        assert_eq!(
            (given, &*message),
            (code, "Hit the 'failGetMoreAfterCursorCheckout' failpoint")
        );
        assert_eq!(rig.rejected("db", more(id)).0, 43);
    }
    let id = cursor(&rig, doc! {});
    set(doc! { "namespace": "db.d", "errorCode": 280 });
    rig.ok("db", more(id));
    set(doc! { "closeConnection": true });
    let id = cursor(&rig, doc! {});
    assert_eq!(
        rig.rejected("db", more(77)).0,
        43,
        "the fail point fires only after the cursor is found"
    );
    assert_eq!(rig.try_run("db", more(id)), None);
}

#[test]
fn max_time_fail_points_override_limit() {
    let rig = rig();
    let set = |point: &str, mode: &str| {
        rig.ok("admin", doc! { "configureFailPoint": point, "mode": mode });
    };
    let limited = doc! { "find": "c", "maxTimeMS": 600_000 };
    let id = cursor(&rig, doc! { "maxTimeMS": 600_000 });
    set("maxTimeAlwaysTimeOut", "alwaysOn");
    let over = (50, "operation exceeded time limit".to_owned());
    assert_eq!(rig.rejected("db", limited.clone()), over);
    assert_eq!(rig.rejected("db", doc! { "ping": 1, "maxTimeMS": 1 }), over);
    assert_eq!(rig.rejected("db", doc! { "getMore": id, "collection": "c" }), over);
    rig.ok("db", doc! { "find": "c", "maxTimeMS": 0 });
    rig.ok("db", doc! { "find": "c" });
    set("maxTimeNeverTimeOut", "alwaysOn");
    rig.ok("db", limited.clone());
    set("maxTimeAlwaysTimeOut", "off");
    once(&rig, "find", doc! { "blockConnection": true, "blockTimeMS": 20 });
    rig.ok("db", doc! { "find": "c", "maxTimeMS": 1 });
}

#[test]
fn fail_points_filter_by_app_name() {
    let rig = rig();
    let [shop, other] = ["shop", "other"].map(|name| {
        let rig = rig.connect();
        let driver = doc! { "name": "d", "version": "1" };
        let client =
            doc! { "application": {"name": name}, "driver": driver, "os": {"type": "Linux"} };
        rig.ok("admin", doc! { "hello": 1, "client": client });
        rig
    });
    let set = |point: &str, mode: Document, data: Document| {
        rig.ok("admin", doc! { "configureFailPoint": point, "mode": mode, "data": data });
    };
    let limited = || doc! { "find": "c", "maxTimeMS": 600_000 };
    let once = || doc! { "times": 1 };
    set("maxTimeAlwaysTimeOut", once(), doc! { "appName": "shop" });
    other.ok("db", limited());
    assert_eq!(shop.rejected("db", limited()).0, 50);
    set("maxTimeAlwaysTimeOut", doc! { "times": 2 }, doc! {});
    set("maxTimeNeverTimeOut", once(), doc! { "appName": "shop" });
    assert_eq!(other.rejected("db", limited()).0, 50);
    shop.ok("db", limited());
    let data =
        doc! { "appName": "shop", "failBeforeCommitExceptionCode": 91, "closeConnection": false };
    set("onPrimaryTransactionalWrite", once(), data);
    other.ok("db", with_txn_number(insert(), 1));
    assert_eq!(shop.rejected("db", with_txn_number(insert(), 2)).0, 91);
}

#[test]
fn failed_hello_ends_stream() {
    let rig = rig();
    let hello = rig.ok("admin", doc! { "hello": 1 });
    let known = hello.get_document("topologyVersion").unwrap();
    let body = doc! { "hello": 1, "topologyVersion": known, "maxAwaitTimeMS": 5 };
    let request = flagged_request("admin", body, &[], MessageFlags::EXHAUST_ALLOWED);
    assert!(rig.respond(&request).more);
    once(&rig, "hello", doc! { "errorCode": 91 });
    let failed = rig.respond(&request);
    assert!(!failed.more && failed.body.as_raw().to_document().get_i32("code").unwrap() == 91);
    assert_eq!(rig.client.streamed(), None);
}

#[test]
fn blocked_hello_yields_thread() {
    let rig = rig();
    once(&rig, "hello", doc! { "blockConnection": true, "blockTimeMS": 30 });
    let request = request("admin", doc! { "hello": 1 }, &[]);
    let mut saying = std::pin::pin!(quire_dispatch::run(&rig.server, &rig.client, &request));
    let waited = block_on(race(&mut saying, std::future::ready(())));
    assert!(matches!(waited, Either::Second(())));
    rig.connect().ok("admin", doc! { "ping": 1 });
    answer(block_on(saying));
}

#[test]
fn step_down_hang_then_closes_connections() {
    let rig = rig();
    let name = "stepdownHangBeforePerformingPostMemberStateUpdateActions";
    let set = |mode: &str| rig.ok("admin", doc! { "configureFailPoint": name, "mode": mode });
    let order = request("admin", doc! { "replSetStepDown": 600, "force": true }, &[]);
    set("alwaysOn");
    let mut stepping = std::pin::pin!(quire_dispatch::run(&rig.server, &rig.client, &order));
    let entered = request("admin", doc! { "waitForFailPoint": name, "timesEntered": 1 }, &[]);
    let other = rig.connect();
    let hung = quire_dispatch::run(&other.server, &other.client, &entered);
    assert!(matches!(block_on(race(&mut stepping, hung)), Either::Second(_)));
    assert_eq!(other.rejected("db", insert()).0, 10107);
    let timer = rig.server.host().sleep(Duration::from_millis(20));
    assert!(matches!(block_on(race(&mut stepping, timer)), Either::Second(())));
    let closings = || rig.host.closings.load(std::sync::atomic::Ordering::Relaxed);
    assert_eq!(closings(), 0);
    set("off");
    assert!(matches!(block_on(stepping), quire_dispatch::Response::HangUp));
    assert_eq!(closings(), 1);
}

#[test]
fn tassert_option_counts_tripwire() {
    let rig = Rig::new().with_test_commands();
    let tripwires = || {
        let status = rig.ok("admin", doc! {"serverStatus": 1});
        status.get_document("asserts").unwrap().get_i64("tripwire").unwrap()
    };
    for (data, counted) in [
        (doc! {"failCommands": ["ping"], "errorCode": 8, "tassert": true}, 1),
        (doc! {"failCommands": ["ping"], "errorCode": 8, "tassert": false}, 1),
        (doc! {"failCommands": ["ping"], "closeConnection": true, "tassert": true}, 2),
        (
            doc! {"failCommands": ["ping"], "blockConnection": true, "blockTimeMS": 0, "tassert": true},
            2,
        ),
    ] {
        let mode = doc! {"times": 1};
        rig.ok("admin", doc! {"configureFailPoint": "failCommand", "mode": mode, "data": data});
        rig.try_run("admin", doc! {"ping": 1});
        assert_eq!(tripwires(), counted);
    }
}

//! Server-side JavaScript in a real server. A script that never finishes must not block other
//! clients, and stops when its client disconnects.

use crate::FreshServer;
use quire_bson::{Document, doc};
use quire_harness::{Connection, Daemon, wait_until};
use quire_protocol::MessageFlags;
use std::fs;

/// The number of endless scripts to run at once, chosen to exceed the server's number of connection
/// threads.
const SPINNING: usize = 8;

fn finds(connection: &mut Connection) -> usize {
    let reply = connection.ok("admin", doc! {"currentOp": 1, "command.find": "c"});
    reply.get_array("inprog").expect("a list").len()
}

fn threads(daemon: &Daemon) -> usize {
    let tasks = fs::read_dir(format!("/proc/{}/task", daemon.process_id())).expect("threads");
    let names =
        tasks.flatten().filter_map(|task| fs::read_to_string(task.path().join("comm")).ok());
    names.filter(|name| name.trim() == "script").count()
}

fn scripted() -> FreshServer {
    let fresh = FreshServer::start();
    let documents: Vec<Document> = (0..3).map(|n| doc! {"_id": n, "a": n}).collect();
    fresh.daemon.connect().ok("db", doc! {"insert": "c", "documents": documents});
    fresh
}

#[test]
fn endless_scripts_yield_and_stop_on_disconnect() {
    let fresh = scripted();
    let mut other = fresh.daemon.connect();
    let spinning: Vec<Connection> = (0..SPINNING)
        .map(|n| {
            let script = if n % 2 == 0 { "while (true) {}" } else { "sleep(1000000)" };
            let mut connection = fresh.daemon.connect();
            let find = doc! {"find": "c", "filter": {"$where": script}};
            connection.send("db", find, MessageFlags::NONE, None).expect("a request");
            connection
        })
        .collect();

    // Neither condition implies the other. A script thread registers its operation after it starts,
    // and any thread that it spawns has the name "script" until that thread sets its own.
    wait_until("all scripts to be listed", || finds(&mut other) == SPINNING);
    wait_until("one thread for each script", || threads(&fresh.daemon) == SPINNING);

    for n in 10..20 {
        other.ok("db", doc! {"insert": "c", "documents": [{"_id": n}]});
        let found = other.documents("db", doc! {"find": "c", "filter": {"_id": n}});
        assert_eq!(found.len(), 1);
    }
    assert_eq!(finds(&mut other), SPINNING);

    drop(spinning);
    wait_until("all scripts to end", || finds(&mut other) == 0);
    wait_until("the script threads to exit", || threads(&fresh.daemon) == 0);
}

#[test]
fn functions_that_start_with_a_comment_are_called() {
    let fresh = scripted();
    let mut client = fresh.daemon.connect();

    let filter = doc! {"$where": "// expired\nfunction() { return this.a == 1 }"};
    client.ok("db", doc! {"delete": "c", "deletes": [{"q": filter, "limit": 0}]});

    let body = "/* double */ function(x) { return 2 * x }";
    let stage = doc! {"$set": {"a": {"$function": {"body": body, "args": ["$a"], "lang": "js"}}}};
    client.ok("db", doc! {"update": "c", "updates": [{"q": {}, "u": [stage], "multi": true}]});
    let stored = client.documents("db", doc! {"find": "c"});
    assert_eq!(stored, [doc! {"_id": 0, "a": 0.0}, doc! {"_id": 2, "a": 4.0}]);

    let accumulator = doc! {
        "init": "// init\nfunction() { return 0 }",
        "accumulate": "/* add */ function(sum, a) { return sum + a }",
        "accumulateArgs": ["$a"],
        "merge": "/* merge */ function(left, right) { return left + right }",
        "finalize": "/* negate */ function(sum) { return -sum }",
        "lang": "js",
    };
    let group = doc! {"$group": {"_id": "all", "value": {"$accumulator": accumulator}}};
    let totals = client.documents("db", doc! {"aggregate": "c", "pipeline": [group], "cursor": {}});
    assert_eq!(totals, [doc! {"_id": "all", "value": -4.0}]);

    let map_reduce = doc! {
        "mapReduce": "c",
        "map": "// map\nfunction() { emit('all', this.a) }",
        "reduce": "/* add */ function(key, values) { return Array.sum(values) }",
        "finalize": "/* negate */ function(key, sum) { return -sum }",
        "out": "totals",
    };
    client.ok("db", map_reduce);
    assert_eq!(client.documents("db", doc! {"find": "totals"}), totals);
}

#[test]
fn shutdown_interrupts_scripts() {
    let fresh =
        FreshServer::with(&["--setParameter", "shutdownTimeoutMillisForSignaledShutdown=1"]);
    let mut other = fresh.daemon.connect();
    other.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}]});
    let mut spinning = fresh.daemon.connect();
    let find = doc! {"find": "c", "filter": {"$where": "while (true) {}"}};
    spinning.send("db", find, MessageFlags::NONE, None).expect("a request");
    wait_until("the script to start", || finds(&mut other) == 1);
    assert_eq!(fresh.daemon.stop(), Some(0));
}

#[test]
fn scripting_can_be_disabled() {
    let scripted = doc! {"find": "c", "filter": {"$where": "true"}};
    FreshServer::start().daemon.connect().ok("db", scripted.clone());
    let directory = crate::directory();
    let file = directory.path().join("quired.conf");
    fs::write(&file, "security:\n  javascriptEnabled: false\n").expect("a file");
    let file = ["--config", file.to_str().expect("UTF-8")];
    for off in [&["--noscripting"][..], &file] {
        let (code, message) = FreshServer::with(off).daemon.connect().fails("db", scripted.clone());
        assert_eq!(code, 6_108_304, "{message}");
    }
}

//! Replica set initiation, including the setup and failover example from PyMongo's guide.

use quire_bson::{Document, doc};
use quire_harness::{ReservedPort, TestReplicaSet, free_port};

/// Reserves a client port, and the port 1000 above it on which `--rest` listens.
fn reserve_with_rest_port(rest_ports: &mut Vec<ReservedPort>) -> ReservedPort {
    loop {
        let port = ReservedPort::any();
        if let Some(Ok(rest_port)) = port.number().checked_add(1000).map(ReservedPort::at) {
            rest_ports.push(rest_port);
            return port;
        }
    }
}

/// Starts three processes with seed lists in `--replSet`, as in PyMongo's guide.
fn start_with_seed_lists(ports: [ReservedPort; 3]) -> TestReplicaSet {
    let mut set = TestReplicaSet::uninitiated(0, &[]);
    let [first, second, third] = ports.each_ref().map(ReservedPort::address);
    let named = [format!("foo/{second},{third}"), format!("foo/{first}"), format!("foo/{first}")];
    for (port, named) in ports.into_iter().zip(&named) {
        set.add_launched(port, &["--replSet", named, "--rest"]);
    }
    set
}

#[test]
fn initiate_without_config_uses_seed_list() {
    let mut rest_ports = Vec::new();
    let ports = std::array::from_fn(|_| reserve_with_rest_port(&mut rest_ports));
    let mut set = start_with_seed_lists(ports);

    let mut first = set.connect(0);
    first.fails("test", doc! { "insert": "test", "documents": [{ "_id": 1 }] });

    let reply = first.ok("admin", doc! { "replSetInitiate": 1 });
    assert_eq!(
        reply.get_str("info2").ok(),
        Some("no configuration specified. Using a default configuration for the set")
    );
    assert_eq!(reply.get_str("me").ok(), Some(set.host(0).as_str()));
    assert!(reply.get_str("info").is_ok_and(|info| info.starts_with("Config now saved locally")));
    let config = set.config(0);
    let hosts: Vec<_> = quire_harness::members_of(&config)
        .iter()
        .map(|member| member.get_str("host").unwrap_or_default().to_owned())
        .collect();
    assert_eq!(hosts, [set.host(0), set.host(1), set.host(2)]);

    let primary = set.wait_until_healthy();
    set.insert(primary, 0..1, 3);
    set.kill(primary);
    let next = set.primary();
    assert_ne!(next, primary);
    assert_eq!(set.count_on(next), 1);
    set.insert(next, 1..2, 1);
    set.start(primary);
    set.wait_for_count(primary, 2);
}

#[test]
fn uninitiated_node_reports_its_state() {
    let set = TestReplicaSet::uninitiated(1, &[]);
    let mut connection = set.connect(0);
    let hello = connection.ok("admin", doc! { "hello": 1 });
    assert_eq!(hello.get_bool("isreplicaset").ok(), Some(true), "{hello}");
    assert_eq!(hello.get_bool("isWritablePrimary").ok(), Some(false), "{hello}");
    assert_eq!(hello.get_bool("secondary").ok(), Some(false), "{hello}");
    assert!(hello.get_str("info").is_ok_and(|info| !info.is_empty()), "{hello}");
    assert_eq!(hello.get("setName"), None, "{hello}");
    let rejected: [(&str, Document, i32); 6] = [
        ("test", doc! { "insert": "c", "documents": [{}] }, 10107),
        ("test", doc! { "find": "c" }, 13435),
        ("admin", doc! { "replSetGetStatus": 1 }, 94),
        ("admin", doc! { "replSetGetConfig": 1 }, 94),
        ("admin", doc! { "replSetStepDown": 60 }, 10107),
        ("admin", doc! { "replSetReconfig": { "_id": "rs0", "version": 2, "members": [] } }, 94),
    ];
    for (database, command, code) in rejected {
        let shown = command.to_string();
        assert_eq!(connection.fails(database, command).0, code, "{shown}");
    }
}

#[test]
fn only_initiating_node_may_have_data() {
    let mut set = TestReplicaSet::uninitiated(0, &[]);
    // Start without `--replSet`, so that each node can get its own data.
    for _ in 0..2 {
        set.add_launched(ReservedPort::any(), &[]);
    }
    for slot in 0..2 {
        set.insert(slot, 0..7, 1);
        assert_eq!(set.stop(slot).code, Some(0));
    }
    let daemons: Vec<_> = (0..2)
        .map(|slot| set.launch(slot).with(&["--replSet", quire_harness::SET_NAME]).start())
        .collect();
    let member = |id: i32, slot: usize| doc! { "_id": id, "host": set.host(slot) };
    let config = doc! { "_id": quire_harness::SET_NAME, "members": [member(0, 0), member(1, 1)] };
    let mut first = daemons[0].connect();
    let (code, message) = first.fails("admin", doc! { "replSetInitiate": config });
    assert_eq!(code, 110, "{message}");

    let alone = doc! { "_id": quire_harness::SET_NAME, "members": [member(0, 0)] };
    first.ok("admin", doc! { "replSetInitiate": alone.clone() });
    assert_eq!(set.count_on(0), 7, "the initiating node keeps its data");
    let (code, _) = first.fails("admin", doc! { "replSetInitiate": alone });
    assert_eq!(code, 23);
}

#[test]
fn invalid_initial_config_is_rejected() {
    let set = TestReplicaSet::uninitiated(2, &[]);
    let (own, other) = (set.host(0), set.host(1));
    let unreachable = format!("127.0.0.1:{}", free_port());
    let cases: [(Document, i32); 6] = [
        (doc! { "_id": "another", "members": [{ "_id": 0, "host": own.clone() }] }, 93),
        (doc! { "_id": "rs0", "members": [{ "_id": 0, "host": other.clone() }] }, 93),
        (doc! { "_id": "rs0", "members": [] }, 93),
        (
            doc! { "_id": "rs0", "members": [
                { "_id": 0, "host": own.clone() }, { "_id": 0, "host": other },
            ] },
            93,
        ),
        (
            doc! { "_id": "rs0", "members": [
                { "_id": 0, "host": own.clone() }, { "_id": 1, "host": unreachable },
            ] },
            74,
        ),
        (
            doc! { "_id": "rs0", "members": [
                { "_id": 0, "host": own.clone(), "priority": 1, "votes": 0 },
            ] },
            93,
        ),
    ];
    for (config, code) in cases {
        let shown = config.to_string();
        let (found, message) = set.connect(0).fails("admin", doc! { "replSetInitiate": config });
        assert_eq!(found, code, "{shown}: {message}");
    }
}

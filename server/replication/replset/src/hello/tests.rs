use super::{Hello, HelloMember, HelloVariant, LastWrite, append, election_id};
use crate::config::ReplicaSetConfig;
use crate::config::tests::parsed;
use crate::optime::OpTime;
use crate::state::MemberState;
use quire_bson::{Bson, DateTime, DocBuilder, Document, ObjectId, doc};

fn reply(hello: &Hello<'_>, variant: HelloVariant) -> Document {
    let mut b = DocBuilder::new();
    append(&mut b, hello, variant);
    b.finish().as_raw().to_document()
}

fn member(config: &ReplicaSetConfig, own: usize, state: MemberState) -> HelloMember<'_> {
    let last_write = LastWrite {
        applied: OpTime::new(20, 1, 3),
        applied_millis: 20_000,
        majority: OpTime::new(10, 2, 3),
        majority_millis: 10_000,
    };
    let is_writable = state == MemberState::Primary;
    let (primary, term, tls_server_name) = (Some(0), Some(3), None);
    HelloMember { config, own, state, is_writable, primary, term, last_write, tls_server_name }
}

fn config() -> ReplicaSetConfig {
    parsed(doc! {
        "_id": "rs0",
        "version": 4,
        "members": [
            { "_id": 0, "host": "a:1" },
            { "_id": 1, "host": "b:1", "tags": { "dc": "east", "rack": "7" } },
            { "_id": 2, "host": "c:1", "priority": 0 },
            { "_id": 3, "host": "d:1", "priority": 0, "hidden": true, "buildIndexes": false },
            { "_id": 4, "host": "e:1", "priority": 0, "secondaryDelaySecs": 60 },
            { "_id": 5, "host": "f:1", "arbiterOnly": true },
        ],
    })
}

#[test]
fn primary_reports_topology_and_election_id() {
    let config = config();
    let hello = Hello::Member(member(&config, 0, MemberState::Primary));
    let wanted = doc! {
        "hosts": ["a:1", "b:1"],
        "passives": ["c:1"],
        "arbiters": ["f:1"],
        "setName": "rs0",
        "setVersion": 4,
        "isWritablePrimary": true,
        "secondary": false,
        "primary": "a:1",
        "me": "a:1",
        "electionId": ObjectId::parse_str("7fffffff0000000000000003").unwrap(),
        "lastWrite": {
            "opTime": OpTime::new(20, 1, 3),
            "lastWriteDate": DateTime::from_millis(20_000),
            "majorityOpTime": OpTime::new(10, 2, 3),
            "majorityWriteDate": DateTime::from_millis(10_000),
        },
    };
    assert_eq!(reply(&hello, HelloVariant::Hello), wanted);
}

#[test]
fn split_horizon_selects_addresses() {
    let config = parsed(doc! {
        "_id": "rs0",
        "version": 1,
        "members": [
            { "_id": 0, "host": "a:1", "horizons": { "outside": "a.example:7", "vpn": "a.vpn:1" } },
            { "_id": 1, "host": "b:1", "horizons": { "outside": "b.example:8", "vpn": "b.vpn:1" } },
        ],
    });
    let seen = |tls_server_name: Option<&str>| {
        let member = HelloMember { tls_server_name, ..member(&config, 1, MemberState::Secondary) };
        let reply = reply(&Hello::Member(member), HelloVariant::Hello);
        let hosts = reply.get_array("hosts").unwrap().iter();
        let text = |name| reply.get_str(name).unwrap().to_owned();
        (
            hosts.map(|h| h.as_str().unwrap().to_owned()).collect::<Vec<_>>(),
            text("primary"),
            text("me"),
        )
    };
    let expected =
        |a: &str, b: &str| (vec![a.to_owned(), b.to_owned()], a.to_owned(), b.to_owned());
    assert_eq!(seen(Some("B.example")), expected("a.example:7", "b.example:8"));
    assert_eq!(seen(Some("b.vpn")), expected("a.vpn:1", "b.vpn:1"));
    for tls_server_name in [None, Some("b"), Some("a.example"), Some("elsewhere")] {
        assert_eq!(seen(tls_server_name), expected("a:1", "b:1"), "{tls_server_name:?}");
    }
}

#[test]
fn members_report_their_role_flags() {
    let config = config();
    let table: [(usize, MemberState, Document); 5] = [
        (1, MemberState::Secondary, doc! {"secondary": true, "tags": {"dc": "east", "rack": "7"}}),
        (2, MemberState::Secondary, doc! {"secondary": true, "passive": true}),
        (
            3,
            MemberState::Secondary,
            doc! {"secondary": true, "passive": true, "hidden": true, "buildIndexes": false},
        ),
        (
            4,
            MemberState::Recovering,
            doc! {"secondary": false, "passive": true, "secondaryDelaySecs": 60_i64},
        ),
        (5, MemberState::Arbiter, doc! {"secondary": false, "arbiterOnly": true}),
    ];
    const FLAGS: [&str; 6] =
        ["passive", "hidden", "buildIndexes", "secondaryDelaySecs", "arbiterOnly", "tags"];
    for (own, state, wanted) in table {
        let all = reply(&Hello::Member(member(&config, own, state)), HelloVariant::Hello);
        for name in FLAGS.iter().chain(&["secondary"]) {
            assert_eq!(all.get(name), wanted.get(name), "{own}: {name}");
        }
        assert_eq!(all.get_str("me").unwrap(), config.members[own].host.to_string());
        assert_eq!(all.get("isWritablePrimary"), Some(&Bson::Boolean(false)));
        assert!(!all.contains_key("electionId"));
    }
}

#[test]
fn unwritable_leader_reports_as_secondary() {
    let config = config();
    let mut member = member(&config, 0, MemberState::Primary);
    member.is_writable = false;
    member.primary = None;
    let all = reply(&Hello::Member(member), HelloVariant::Hello);
    assert_eq!(all.get("isWritablePrimary"), Some(&Bson::Boolean(false)));
    assert_eq!(all.get("secondary"), Some(&Bson::Boolean(true)));
    assert!(!all.contains_key("electionId") && !all.contains_key("primary"));
}

#[test]
fn unconfigured_node_reports_no_topology() {
    let wanted = doc! {
        "isWritablePrimary": false,
        "secondary": false,
        "info": "Does not have a valid replica set config",
        "isreplicaset": true,
    };
    assert_eq!(reply(&Hello::NoConfig, HelloVariant::Hello), wanted);
}

#[test]
fn is_master_uses_legacy_field_names() {
    let config = config();
    let all =
        reply(&Hello::Member(member(&config, 4, MemberState::Primary)), HelloVariant::IsMaster);
    assert_eq!(all.get("ismaster"), Some(&Bson::Boolean(true)));
    assert_eq!(all.get("slaveDelay"), Some(&Bson::Int64(60)));
    assert!(!all.contains_key("isWritablePrimary") && !all.contains_key("secondaryDelaySecs"));
    let none = reply(&Hello::NoConfig, HelloVariant::IsMaster);
    assert_eq!(none.get("ismaster"), Some(&Bson::Boolean(false)));
}

#[test]
fn newly_added_member_is_passive() {
    let mut config = config();
    config.members[1].newly_added = true;
    let all = reply(&Hello::Member(member(&config, 1, MemberState::Startup2)), HelloVariant::Hello);
    assert_eq!(all.get_array("hosts").unwrap().len(), 1);
    assert_eq!(all.get_array("passives").unwrap().len(), 2);
    assert_eq!(all.get("secondary"), Some(&Bson::Boolean(false)));
}

#[test]
fn election_ids_increase_with_term() {
    let ids: Vec<ObjectId> = [1, 2, 255, 256, 1 << 40].map(election_id).into();
    assert!(ids.windows(2).all(|pair| pair[0].bytes() < pair[1].bytes()));
    assert_eq!(ids[0].to_hex(), "7fffffff0000000000000001");
}

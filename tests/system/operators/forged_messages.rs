//! Forged peer messages from a non-member.

use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_consensus::{Consensus, ConsensusKind, Message};
use quire_harness::{Connection, TestReplicaSet, failure};
use quire_log::{LogIndex, Term};
use std::time::Duration;

fn peer_handshake(node: i64, host: &str, purpose: &str) -> Document {
    let nonce = Binary { subtype: BinarySubtype::Generic, bytes: vec![3; 32] };
    let set = quire_harness::SET_NAME;
    doc! { "quirePeer": 1_i64, "setName": set, "node": node, "host": host, "nonce": nonce,
    "purpose": purpose }
}

fn node_of(set: &TestReplicaSet, slot: usize) -> i64 {
    let challenge = set.connect(slot).ok("admin", peer_handshake(99, "127.0.0.1:1", "probe"));
    challenge.get_i64("node").expect("a number")
}

/// Sends a forged vote request with the maximum term, in the name of another member.
fn send_forged_vote_request(set: &TestReplicaSet, to: usize, from: usize) {
    let (own, node) = (node_of(set, to), node_of(set, from));
    let mut connection: Connection = set.connect(to);
    let welcome = connection.reply("admin", peer_handshake(node, &set.host(from), "link"));
    assert!(failure(&welcome).is_none(), "{welcome}");
    let welcome = connection.reply("admin", doc! { "quirePeerProof": 1 });
    assert!(failure(&welcome).is_none(), "{welcome}");
    let vote = Consensus {
        kind: ConsensusKind::Vote,
        from: node.cast_unsigned(),
        to: own.cast_unsigned(),
        term: Term(u64::MAX),
        index: LogIndex(u64::MAX),
        log_term: Term(u64::MAX),
        commit: LogIndex::ZERO,
        commit_term: Term(0),
        reject: false,
        reject_hint: LogIndex::ZERO,
        // Mark the vote request as a leadership transfer, which bypasses the leader lease check.
        context: b"CampaignTransfer".to_vec(),
        entries: Vec::new(),
    };
    let bytes = Message::Consensus(vote).encode();
    let length = u32::try_from(bytes.len()).expect("short").to_be_bytes();
    let _ = connection.send_bytes(&[&length[..], &bytes].concat());
    std::thread::sleep(Duration::from_millis(50));
}

fn term(set: &TestReplicaSet, slot: usize) -> i64 {
    set.admin(slot, doc! { "replSetGetStatus": 1 }).get_i64("term").expect("a term")
}

#[test]
fn forged_max_term_does_not_break_elections() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..10, 3);
    let before = term(&set, primary);
    for to in 0..3 {
        send_forged_vote_request(&set, to, (to + 1) % 3);
    }
    set.kill(primary);
    let next = set.primary();
    set.insert(next, 10..20, 2);
    let after = term(&set, next);
    assert!((before + 1..before + 100).contains(&after), "term {before} became {after}");
    set.start(primary);
    set.wait_until_healthy();
    set.wait_for_count(primary, 20);
}

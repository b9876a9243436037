//! Tests for rejected handshakes and invalid frames on peer links.

use super::harness::{HarnessNode, Setup, TEST_TIMEOUT, eventually, short_pause, short_timing};
use crate::dial::DialError;
use crate::handshake::{self, HandshakeParams};
use crate::hello::{Opening, Purpose, proof_command};
use crate::{Identity, Keys, frames};
use quire_bson::{DocBuf, Document, ObjectId};
use quire_consensus::{MESSAGE_BYTES_MAX, Message};
use quire_protocol::{
    ClientReply, Compressor, DecodeLimits, FrameBuffer, MessageFlags, MsgRequest, compress,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub(super) fn opening(node: u64) -> Opening {
    let (set_name, host) = ("rs".to_owned(), "127.0.0.1:1".to_owned());
    Opening { purpose: Purpose::Link, set_name, node, host, nonce: [1; 32], about: None }
}

async fn send(stream: &mut TcpStream, command: &DocBuf) {
    let body = command.as_raw();
    let request = MsgRequest { request_id: 1, flags: MessageFlags::NONE, body, sequences: &[] };
    let mut out = Vec::new();
    request.write(&mut out);
    stream.write_all(&out).await.expect("sent");
}

async fn answer(stream: &mut TcpStream, frames: &mut FrameBuffer) -> Option<Document> {
    loop {
        if let Some(message) = frames.next_message(1 << 20).expect("a message") {
            let reply = ClientReply::decode(message, DecodeLimits::default()).expect("a reply");
            return Some(reply.body().to_document());
        }
        let read =
            timeout(TEST_TIMEOUT, stream.read_buf(frames.read_buffer())).await.expect("in time");
        if !read.is_ok_and(|read| read > 0) {
            return None;
        }
    }
}

async fn run_command(stream: &mut TcpStream, command: &DocBuf) -> Option<Document> {
    send(stream, command).await;
    answer(stream, &mut FrameBuffer::new()).await
}

async fn is_closed(stream: &mut TcpStream) -> bool {
    let mut rest = Vec::new();
    timeout(TEST_TIMEOUT, stream.read_to_end(&mut rest)).await.is_ok()
}

pub(super) async fn link(to: &HarnessNode) -> TcpStream {
    let mut stream = TcpStream::connect(&to.host).await.expect("connected");
    let (set_name, process) = ("rs".to_owned(), ObjectId::new());
    let identity = Identity { node: 7, set_name, process, keys: Keys::new(&[]), tls: None };
    let us = (&identity, "127.0.0.1:1".to_owned());
    let call = HandshakeParams::new(Purpose::Link, Some(to.id)).expect("key generation failed");
    handshake::initiate(&mut stream, us, call, &short_timing())
        .await
        .expect("the handshake succeeds");
    stream
}

#[tokio::test]
async fn invalid_opening_gets_error_and_close() {
    let node = HarnessNode::start(5).await;
    let changed = |change: fn(&mut Document)| {
        let mut doc = opening(7).command().as_raw().to_document();
        change(&mut doc);
        DocBuf::from(&doc)
    };
    let cases: [(DocBuf, i32, &str); 6] = [
        (changed(|doc| drop(doc.insert("setName", "other"))), 108, "not 'other'"),
        (changed(|doc| drop(doc.insert("quirePeer", 9_i64))), 188, "version 1"),
        (changed(|doc| drop(doc.insert("node", 5_i64))), 2, "itself"),
        (changed(|doc| drop(doc.remove("nonce"))), 9, "nonce"),
        (changed(|doc| drop(doc.insert("pad", "x".repeat(5000)))), 17, "size limit"),
        (changed(|doc| drop(doc.insert("purpose", "x"))), 2, "purpose"),
    ];
    for (command, code, words) in cases {
        let mut stream = TcpStream::connect(&node.host).await.expect("connected");
        let answer = run_command(&mut stream, &command).await.expect("an answer");
        assert_eq!(answer.get_f64("ok").ok(), Some(0.0), "{words}");
        assert_eq!(answer.get_i32("code").ok(), Some(code), "{words}");
        assert!(answer.get_str("errmsg").is_ok_and(|text| text.contains(words)), "{answer}");
        assert!(is_closed(&mut stream).await, "{words}");
    }
    assert!(node.links.shared.registry.incoming_link(7).is_none());
}

#[tokio::test]
async fn missing_or_wrong_proof_fails_authentication() {
    let node = Setup { keys: &["secret"], ..Setup::of(5) }.start().await;
    for proof in [None, Some([0; 32])] {
        let mut stream = TcpStream::connect(&node.host).await.expect("connected");
        let challenge = run_command(&mut stream, &opening(7).command()).await.expect("a challenge");
        assert_eq!(challenge.get_bool("keyed").ok(), Some(true));
        assert!(
            !challenge.contains_key("proof"),
            "the acceptor must not send a proof before the opener does"
        );
        let refusal = run_command(&mut stream, &proof_command(proof)).await.expect("an answer");
        assert_eq!(refusal.get_i32("code").ok(), Some(18));
        assert_eq!(refusal.get_str("codeName").ok(), Some("AuthenticationFailed"));
        assert!(!refusal.contains_key("setName"));
        assert!(is_closed(&mut stream).await);
    }
    assert!(node.links.shared.registry.incoming_link(7).is_none());
}

#[tokio::test]
async fn mismatched_key_or_set_name_blocks_messages() {
    let keyed = |keys| Setup { keys, ..Setup::of(5) };
    for (number, strange) in [
        Setup { id: 6, ..keyed(&["another"]) },
        Setup { id: 6, ..keyed(&[]) },
        Setup { id: 6, set_name: "other", ..keyed(&["secret"]) },
    ]
    .into_iter()
    .enumerate()
    {
        let (node, other) = (keyed(&["secret"]).start().await, strange.start().await);
        node.set_peer(&other);
        other.set_peer(&node);
        for _ in 0..10 {
            node.send_gossip(&other, "hello");
            other.send_gossip(&node, "hello");
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        let heard = (node.received.messages.lock().len(), other.received.messages.lock().len());
        assert_eq!(heard, (0, 0), "case {number}");
        assert!(node.received.deaths.lock().is_empty() && other.received.deaths.lock().is_empty());
    }
}

#[tokio::test]
async fn wrong_node_at_address_receives_nothing() {
    let (a, b) = (HarnessNode::start(1).await, HarnessNode::start(2).await);
    a.links.set_peers(vec![(3, b.host.clone())]);
    for _ in 0..10 {
        a.links.shared.registry.get(3).expect("known").outbox.put(Message::Gossip(vec![1]));
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    assert!(b.received.messages.lock().is_empty());
}

#[tokio::test]
async fn handshake_fails_before_attach() {
    let (a, b) = (HarnessNode::start(1).await, HarnessNode::start(2).await);
    *b.links.shared.member.write() = None;
    let failure = a.links.probe(&b.host, TEST_TIMEOUT).await.expect_err("not ready");
    assert!(matches!(failure, DialError::Rejected { code: 94, .. }), "{failure:?}");
}

#[tokio::test]
async fn invalid_frame_closes_only_its_link() {
    let node = HarnessNode::start(5).await;
    let mut good = Vec::new();
    frames::append(&mut good, &Message::Gossip(b"good".to_vec()).encode());
    let too_long = u32::try_from(MESSAGE_BYTES_MAX + 1).expect("fits").to_be_bytes();
    let cases: [&[u8]; 4] =
        [&[0, 0, 0, 2, 1, 1], &[0, 0, 0, 1, 255], &too_long, b"GET / HTTP/1.1\r\n\r\n"];
    for (number, bad) in cases.into_iter().enumerate() {
        let mut stream = link(&node).await;
        stream.write_all(&[&good, bad, &good].concat()).await.expect("sent");
        assert!(is_closed(&mut stream).await, "case {number}");
        eventually("the good frame", || node.gossip_from(7).len() == number + 1).await;
    }
    assert!(node.received.deaths.lock().is_empty());
    HarnessNode::start(1)
        .await
        .links
        .probe(&node.host, TEST_TIMEOUT)
        .await
        .expect("the member still answers probes");
}

#[tokio::test]
async fn frames_pipelined_after_proof_are_delivered() {
    let node = HarnessNode::start(5).await;
    let mut stream = TcpStream::connect(&node.host).await.expect("connected");
    run_command(&mut stream, &opening(7).command()).await.expect("a challenge");
    let proof = proof_command(None);
    let body = proof.as_raw();
    let request = MsgRequest { request_id: 2, flags: MessageFlags::NONE, body, sequences: &[] };
    let mut out = Vec::new();
    request.write(&mut out);
    frames::append(&mut out, &Message::Gossip(b"early".to_vec()).encode());
    stream.write_all(&out).await.expect("sent");
    eventually("the message arrives", || node.gossip_from(7) == ["early"]).await;
}

#[tokio::test]
async fn compressed_proof_is_not_decoded() {
    let node = HarnessNode::start(5).await;
    let mut stream = TcpStream::connect(&node.host).await.expect("connected");
    run_command(&mut stream, &opening(7).command()).await.expect("a challenge");

    let proof = proof_command(None);
    let body = proof.as_raw();
    let mut out = Vec::new();
    MsgRequest { request_id: 2, flags: MessageFlags::NONE, body, sequences: &[] }.write(&mut out);
    compress(&mut out, 0, Compressor::Zstd);
    stream.write_all(&out).await.expect("sent");

    assert!(
        stream.read_u8().await.is_err(),
        "the member must close the connection without a reply"
    );
}

#[tokio::test]
async fn stalled_handshake_times_out() {
    let node = HarnessNode::start(5).await;
    let mut stream = TcpStream::connect(&node.host).await.expect("connected");
    run_command(&mut stream, &opening(7).command()).await.expect("a challenge");
    assert!(is_closed(&mut stream).await);
    // The handshake also fails if its second command is the wrong one or is too large.
    let mut stream = TcpStream::connect(&node.host).await.expect("connected");
    run_command(&mut stream, &opening(7).command()).await.expect("a challenge");
    let refusal = run_command(&mut stream, &opening(7).command()).await.expect("an answer");
    assert_eq!(refusal.get_i32("code").ok(), Some(17));
    let mut stream = TcpStream::connect(&node.host).await.expect("connected");
    run_command(&mut stream, &opening(7).command()).await.expect("a challenge");
    stream.write_all(&(1_i32 << 20).to_le_bytes()).await.expect("sent");
    stream.write_all(&[0; 12]).await.expect("sent");
    assert!(is_closed(&mut stream).await);
    short_pause().await;
    assert!(node.links.shared.registry.incoming_link(7).is_none());
}

use super::{CloseReason, ServedConnection};
use crate::script_threads::ScriptThreads;
use crate::traffic::Traffic;
use quire_bson::{DocBuf, Document, doc};
use quire_in_process::Rig;
use quire_protocol::{
    ClientReply, Compressor, DecodeLimits, FrameBuffer, MESSAGE_BYTES_MAX, MessageFlags,
    MsgRequest, Violation, compress,
};
use quire_transport::socket::{SharedSocket, Socket};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::task::JoinHandle;

fn connection(rig: &Rig) -> (UnixStream, ServedConnection<impl Socket + use<>>) {
    let (near, far) = UnixStream::pair().expect("a pair of sockets");
    let connection = ServedConnection::new(
        SharedSocket::from(far),
        rig.server.clone(),
        rig.client.clone(),
        Arc::new(Traffic::default()),
        None,
        Arc::new(ScriptThreads::default()),
    );
    (near, connection)
}

fn connected(rig: &Rig) -> (UnixStream, JoinHandle<CloseReason>) {
    let (near, connection) = connection(rig);
    (near, tokio::spawn(connection.serve()))
}

fn message(command: &Document) -> Vec<u8> {
    let body = DocBuf::from(command);
    let mut out = Vec::new();
    let flags = MessageFlags::NONE;
    MsgRequest { request_id: 1, flags, body: body.as_raw(), sequences: &[] }.write(&mut out);
    out
}

async fn answer(client: &mut UnixStream, message: &[u8]) -> Option<Document> {
    client.write_all(message).await.ok()?;
    let mut frames = FrameBuffer::new();
    loop {
        if let Some(reply) = frames.next_message(MESSAGE_BYTES_MAX).expect("a reply") {
            let reply = ClientReply::decode(reply, DecodeLimits::default()).expect("a reply");
            return Some(reply.body().to_document());
        }
        if client.read_buf(frames.read_buffer()).await.ok()? == 0 {
            return None;
        }
    }
}

fn long_hello(bytes: usize) -> Vec<u8> {
    message(&doc! { "hello": 1, "comment": "x".repeat(bytes), "$db": "admin" })
}

#[tokio::test]
async fn pre_auth_messages_are_small_and_uncompressed() {
    let rig = Rig::secured(&[]);
    let (mut client, _) = connected(&rig);
    assert!(answer(&mut client, &long_hello(10_000)).await.is_some());

    let (mut client, served) = connected(&rig);
    assert_eq!(answer(&mut client, &long_hello(20_000)).await, None);
    let ended = served.await.expect("no panic");
    assert!(matches!(ended, CloseReason::ProtocolBroken(Violation::Length { .. })), "{ended:?}");

    let mut compressed = message(&doc! { "ping": 1, "comment": "x".repeat(5000), "$db": "admin" });
    compress(&mut compressed, 0, Compressor::Zlib);
    let (mut client, served) = connected(&rig);
    assert_eq!(answer(&mut client, &compressed).await, None);
    let ended = served.await.expect("no panic");
    assert!(matches!(ended, CloseReason::ProtocolBroken(Violation::Compressor(_))), "{ended:?}");

    // An authenticated client may send both large and compressed messages.
    rig.client.login.log_in_as_server();
    let (mut client, _) = connected(&rig);
    assert!(answer(&mut client, &long_hello(20_000)).await.is_some());
    assert!(answer(&mut client, &compressed).await.is_some());
}

/// A login may exceed the pre-authentication size limit, because an OIDC token lists all of its
/// user's groups and can be large.
#[tokio::test]
async fn login_may_exceed_pre_auth_limit() {
    let rig = Rig::secured(&[]);
    let start = || doc! { "saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": "" };
    let handshake = || doc! { "hello": 1, "speculativeAuthenticate": start() };
    let waiting = || doc! { "hello": 1, "speculativeAuthenticate": start(), "maxAwaitTimeMS": 1 };
    for (mut command, bytes, is_answered) in [
        (start(), 60_000, true),
        (start(), 66_000, false),
        (handshake(), 20_000, true),
        (waiting(), 20_000, false),
        (doc! { "ping": 1 }, 20_000, false),
    ] {
        let (mut client, _) = connected(&rig);
        let shown = format!("{command} with {bytes} bytes");
        command.extend(doc! { "comment": "x".repeat(bytes), "$db": "admin" });
        assert_eq!(answer(&mut client, &message(&command)).await.is_some(), is_answered, "{shown}");
    }
}

#[tokio::test]
async fn idle_unauthenticated_client_is_disconnected() {
    let rig = Rig::secured(&[]);
    rig.server.parameters().set("quirePreAuthSilenceSecs", 1.into());
    let (mut client, served) = connected(&rig);
    // Receiving part of a message does not reset the idle timeout.
    client.write_all(&long_hello(100)[..50]).await.expect("written");
    assert!(matches!(served.await.expect("no panic"), CloseReason::IdleTimeout));
}

#[tokio::test]
async fn server_can_close_a_connection_whose_command_waits() {
    let rig = Rig::new();
    rig.ok("admin", doc! { "fsync": 1, "lock": true });
    let (mut client, connection) = connection(&rig);
    let insert = doc! { "insert": "c", "documents": [{}], "$db": "db" };
    client.write_all(&message(&insert)).await.expect("written");

    // Like the listener, this makes the request from the connection's task, and then polls it.
    let close = async {
        while !rig.client.has_running_operation() {
            tokio::task::yield_now().await;
        }
        rig.client.request_hang_up();
    };
    let ((), ended) = tokio::join!(biased; close, connection.serve());

    assert!(matches!(ended, CloseReason::HungUp), "{ended:?}");
    assert!(!rig.client.has_running_operation());
    assert_eq!(client.read(&mut [0]).await.expect("the end of the stream"), 0);
}

#[tokio::test]
async fn get_last_error_reports_a_write_that_never_ran() {
    let rig = Rig::primary_as("4.0");
    let (mut client, _) = connected(&rig);
    let get_last_error = message(&doc! { "getLastError": 1, "$db": "db" });

    // The decoder rejects the first write, and the dispatcher the second.
    for write in [doc! { "insert": "c" }, doc! { "insert": "c", "maxTimeMS": "x", "$db": "db" }] {
        answer(&mut client, &message(&doc! { "resetError": 1, "$db": "db" })).await.unwrap();
        let reply = answer(&mut client, &get_last_error).await.unwrap();
        assert!(reply.get_str("err").is_err(), "{reply}");

        answer(&mut client, &message(&write)).await.unwrap();
        let reply = answer(&mut client, &get_last_error).await.unwrap();
        assert!(reply.get_str("err").is_ok(), "{reply}");
    }
}

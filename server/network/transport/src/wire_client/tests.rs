//! Tests of the client against a hostile server.

use super::*;
use quire_bson::{DocBuf, DocBuilder, doc};

/// Encodes the reply to a connection's first request.
fn reply(body: &DocBuf) -> Vec<u8> {
    let mut message = Vec::new();
    let body = body.as_raw();
    MsgRequest { request_id: 9, flags: MessageFlags::NONE, body, sequences: &[] }
        .write(&mut message);
    with_i32(message, 8, 1)
}

fn with_i32(mut message: Vec<u8>, offset: usize, value: i32) -> Vec<u8> {
    message[offset..offset + 4].copy_from_slice(&value.to_le_bytes());
    message
}

fn compressed(mut message: Vec<u8>) -> Vec<u8> {
    compress(&mut message, 0, Compressor::Zlib);
    message
}

async fn receive(message: Vec<u8>) -> Result<ClientReply> {
    let mut client = WireClient::new(tokio::io::join(&message[..], tokio::io::sink()));
    let outcome = client.exchange(RawDoc::EMPTY).await;
    assert_eq!(client.is_broken(), outcome.is_err());
    outcome
}

#[tokio::test]
async fn invalid_replies_are_rejected() {
    let valid = reply(&DocBuf::from(&doc! { "ok": 1 }));
    assert!(receive(compressed(valid.clone())).await.is_ok());

    let mut deep = DocBuf::new();
    for _ in 0..1000 {
        let mut outer = DocBuilder::new();
        outer.append_doc("a", deep.as_raw());
        deep = outer.finish();
    }
    for (defect, message) in [
        ("depth", reply(&deep)),
        ("compressed depth", compressed(reply(&deep))),
        ("length", with_i32(valid.clone(), 0, i32::MAX)),
        ("uncompressed length", with_i32(compressed(valid.clone()), 20, i32::MAX)),
        ("request id", with_i32(valid, 8, 2)),
    ] {
        assert_eq!(receive(message).await.unwrap_err().code(), Code::ProtocolError, "{defect}");
    }
}

#[tokio::test]
async fn error_identifies_the_invalid_document_of_a_batch() {
    let body = doc! { "cursor": { "nextBatch": [{ "_id": 6 }, { "_id": 7, "text": "~" }] } };
    let mut message = reply(&DocBuf::from(&body));
    *message.iter_mut().rfind(|byte| **byte == b'~').unwrap() = 0xff;

    let error = receive(message).await.unwrap_err();
    assert!(error.message().contains("_id 7"), "{error}");
}

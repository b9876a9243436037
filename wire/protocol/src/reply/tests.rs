//! Tests of reply encoding.

use super::*;
use crate::decode::tests::hex;
use crate::header::MESSAGE_BYTES_MAX;
use crate::{ClientReply, DecodeLimits};
use quire_bson::doc;

const OK: &str = "11000000 01 6f6b00 000000000000f03f 00";

fn ok(doc: &mut DocBuilder) {
    doc.append_f64("ok", 1.0);
}

fn written(reply_to: ReplyTo) -> Vec<u8> {
    let mut out = Vec::new();
    write_reply(&mut out, reply_to, 9, MESSAGE_BYTES_MAX, ok).unwrap();
    out
}

#[test]
fn op_msg_reply_encoding() {
    let expected = hex(&format!("26000000 09000000 07000000 dd070000 00000000 00 {OK}"));
    assert_eq!(written(ReplyTo::msg(7, MessageFlags::NONE, None)), expected);
}

#[test]
fn checksummed_request_gets_checksummed_reply() {
    // The checksum was computed with an independent CRC-32C implementation.
    let expected = hex(&format!("2a000000 09000000 07000000 dd070000 01000000 00 {OK} da31c4ce"));
    assert_eq!(written(ReplyTo::msg(7, MessageFlags::CHECKSUM_PRESENT, None)), expected);
}

#[test]
fn op_reply_encoding() {
    let expected = hex(&format!(
        "35000000 09000000 07000000 01000000 08000000 0000000000000000 00000000 01000000 {OK}"
    ));
    assert_eq!(written(ReplyTo::query(7, None)), expected);
}

#[test]
fn pipelined_replies_are_concatenated() {
    let mut out = written(ReplyTo::msg(7, MessageFlags::CHECKSUM_PRESENT, None));
    let first = out.len();
    write_reply(&mut out, ReplyTo::msg(8, MessageFlags::NONE, None), 10, MESSAGE_BYTES_MAX, ok)
        .unwrap();
    let second = ClientReply::decode(out.split_off(first), DecodeLimits::default()).unwrap();
    assert_eq!((second.header().request_id, second.header().response_to), (10, 8));
    let first = ClientReply::decode(out, DecodeLimits::default()).unwrap();
    assert_eq!((first.header().request_id, first.header().response_to), (9, 7));
}

#[test]
fn exhaust_replies_chain_response_ids() {
    let reply_to = ReplyTo::msg(7, MessageFlags::EXHAUST_ALLOWED, None);
    let mut out = Vec::new();
    let open = OpenReply::begin(&mut out, reply_to, 9, true);
    out.extend_from_slice(&hex(OK));
    open.finish(&mut out, MESSAGE_BYTES_MAX).unwrap();
    let first = ClientReply::decode(out, DecodeLimits::default()).unwrap();
    assert!(first.more_to_come());

    let mut out = Vec::new();
    write_reply(&mut out, reply_to.next_in_stream(9), 10, MESSAGE_BYTES_MAX, ok).unwrap();
    let last = ClientReply::decode(out, DecodeLimits::default()).unwrap();
    assert!(!last.more_to_come());
    assert_eq!((last.header().response_to, last.body().to_document()), (9, doc! {"ok": 1.0}));
}

#[test]
fn oversized_reply_leaves_buffer_unchanged() {
    let reply_to = ReplyTo::msg(7, MessageFlags::CHECKSUM_PRESENT, None);
    let mut out = vec![1, 2, 3];
    let result = write_reply(&mut out, reply_to, 9, 41, ok);
    assert_eq!(result, Err(ReplyTooLarge { reply_bytes: 42 }));
    assert_eq!(out, [1, 2, 3]);
    assert_eq!(write_reply(&mut out, reply_to, 9, 42, ok), Ok(()));
    assert_eq!(out.len(), 3 + 42);
}

#[test]
fn external_body_requires_verbatim_reply() {
    let begin = |reply_to| {
        let mut out = vec![1, 2, 3];
        let open = OpenReply::begin(&mut out, reply_to, 9, false);
        (out, open)
    };
    let body = hex(OK);
    for (reply_to, starts_at) in
        [(ReplyTo::msg(7, MessageFlags::NONE, None), 3), (ReplyTo::query(7, None), 3)]
    {
        let (mut out, open) = begin(reply_to);
        assert!(open.is_body_verbatim());
        open.finish_with_external_body(&mut out, body.len(), MESSAGE_BYTES_MAX).unwrap();
        out.extend_from_slice(&body);
        assert_eq!(out[starts_at..], written(reply_to));
    }
    let (mut out, open) = begin(ReplyTo::msg(7, MessageFlags::NONE, None));
    let result = open.finish_with_external_body(&mut out, body.len(), 37);
    assert_eq!(result, Err(ReplyTooLarge { reply_bytes: 38 }));
    assert_eq!(out, [1, 2, 3]);
    for reply_to in [
        ReplyTo::msg(7, MessageFlags::CHECKSUM_PRESENT, None),
        ReplyTo::msg(7, MessageFlags::NONE, Some(Compressor::Snappy)),
        ReplyTo::documents(7, 0, None),
    ] {
        assert!(!begin(reply_to).1.is_body_verbatim());
    }
}

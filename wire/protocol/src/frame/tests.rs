//! Tests of message framing and the receive buffer's memory use.

use super::*;
use crate::header::MESSAGE_BYTES_MAX;
use proptest::prelude::*;

fn message(length: usize, fill: u8) -> Vec<u8> {
    let mut message = i32::try_from(length).unwrap().to_le_bytes().to_vec();
    message.resize(length, fill);
    message
}

fn drain(frames: &mut FrameBuffer) -> Vec<Vec<u8>> {
    std::iter::from_fn(|| frames.next_message(MESSAGE_BYTES_MAX).unwrap()).collect()
}

#[test]
fn progress_reports_missing_bytes() {
    let message = message(20, 1);
    for (received, expected) in [
        (0, FrameProgress::Missing(16)),
        (3, FrameProgress::Missing(13)),
        (4, FrameProgress::Missing(16)),
        (19, FrameProgress::Missing(1)),
        (20, FrameProgress::Complete(20)),
    ] {
        assert_eq!(progress(&message[..received], MESSAGE_BYTES_MAX), Ok(expected), "{received}");
    }
}

#[test]
fn message_may_arrive_byte_by_byte() {
    let mut frames = FrameBuffer::new();
    let message = message(100, 1);
    for (n, &byte) in message.iter().enumerate() {
        assert_eq!(frames.next_message(MESSAGE_BYTES_MAX), Ok(None));
        assert_eq!(frames.pending_bytes(), n);
        frames.read_buffer().push(byte);
    }
    assert_eq!(drain(&mut frames), [message]);
    assert_eq!(frames.pending_bytes(), 0);
}

#[test]
fn pipelined_messages_are_split() {
    let mut frames = FrameBuffer::new();
    let messages = [message(16, 1), message(40, 2), message(17, 3)];
    let last = message(50, 4);
    frames.read_buffer().extend_from_slice(&messages.concat());
    frames.read_buffer().extend_from_slice(&last[..30]);
    assert_eq!(drain(&mut frames), messages);
    assert_eq!(frames.pending_bytes(), 30);
    frames.read_buffer().extend_from_slice(&last[30..]);
    assert_eq!(drain(&mut frames), [last]);
}

#[test]
fn single_message_reuses_buffer() {
    let mut frames = FrameBuffer::new();
    frames.read_buffer().extend_from_slice(&message(100, 1));
    let first = frames.next_message(MESSAGE_BYTES_MAX).unwrap().unwrap();
    let address = first.as_ptr();
    frames.recycle(first);
    let buffer = frames.read_buffer();
    assert!(buffer.is_empty());
    assert_eq!(buffer.as_ptr(), address);
}

#[test]
fn pipelined_bytes_keep_no_large_buffer() {
    let (large, next) = (message(1 << 20, 1), message(100, 2));
    let mut frames = FrameBuffer::new();
    frames.read_buffer().extend_from_slice(&[&large[..], &next[..30]].concat());

    assert!(drain(&mut frames) == [large]);
    assert!(frames.bytes.capacity() <= READ_BYTES_MIN);

    frames.read_buffer().extend_from_slice(&next[30..]);
    assert_eq!(drain(&mut frames), [next]);
}

#[test]
fn short_part_of_a_long_message_gets_a_small_buffer() {
    let long = message(1 << 20, 1);
    for piece_bytes in [1, 5, 24, 4000, 16 << 10] {
        let mut frames = FrameBuffer::new();
        for piece in long[..16 << 10].chunks(piece_bytes) {
            let buffer = frames.read_buffer();
            buffer.reserve_exact(piece.len());
            buffer.extend_from_slice(piece);
            assert!(frames.read_buffer().capacity() <= DECLARED_BYTES_MAX);
        }
    }
}

#[test]
fn large_buffer_is_not_recycled() {
    let mut frames = FrameBuffer::new();
    frames.recycle(Vec::with_capacity(READ_BYTES_MAX + 1));
    assert!(frames.read_buffer().capacity() <= READ_BYTES_MAX);
}

#[test]
fn declared_length_allocates_little() {
    let mut frames = FrameBuffer::new();
    frames.read_buffer().extend_from_slice(&message(48_000_000, 0)[..16]);
    assert!(frames.read_buffer().capacity() <= 16 + READ_BYTES_MAX);
}

#[test]
fn large_message_buffer_doubles() {
    let length = 20_000_000;
    let mut frames = FrameBuffer::new();
    let mut received = 0;
    let mut capacities = std::collections::BTreeSet::new();
    let mut next = message(length, 0);
    next.truncate(16);
    while received < length {
        let buffer = frames.read_buffer();
        let take = (buffer.capacity() - buffer.len()).min(32 * 1024);
        assert!(take > 0, "a read must have spare capacity");
        buffer.resize(buffer.len() + take, 0);
        if received == 0 {
            buffer[..16].copy_from_slice(&next);
        }
        received += take;
        assert!(buffer.capacity() <= 2 * buffer.len() + READ_BYTES_MAX);
        capacities.insert(buffer.capacity());
    }
    assert!(capacities.len() < 14, "{capacities:?}");
    assert_eq!(received, length, "no capacity may be reserved past the message");
    assert_eq!(frames.next_message(MESSAGE_BYTES_MAX).unwrap().unwrap().len(), length);
}

#[test]
fn read_has_capacity_with_pending_messages() {
    let mut frames = FrameBuffer::new();
    frames.read_buffer().extend_from_slice(&message(READ_BYTES_MIN, 1));
    let buffer = frames.read_buffer();
    assert!(buffer.capacity() > buffer.len());
}

#[test]
fn invalid_length_after_valid_message_is_detected() {
    let mut frames = FrameBuffer::new();
    frames.read_buffer().extend_from_slice(&[message(16, 1), vec![15, 0, 0, 0]].concat());
    assert!(frames.next_message(MESSAGE_BYTES_MAX).unwrap().is_some());
    let violation = Violation::Length { length: 15, message_bytes_max: MESSAGE_BYTES_MAX };
    assert_eq!(frames.next_message(MESSAGE_BYTES_MAX), Err(violation));
}

#[test]
fn shrink_releases_spare_capacity() {
    let mut frames = FrameBuffer::new();
    frames
        .read_buffer()
        .extend_from_slice(&[message(16, 1), message(20, 2)[..5].to_vec()].concat());
    let first = frames.next_message(MESSAGE_BYTES_MAX).unwrap().unwrap();
    frames.recycle(first);
    frames.shrink();
    assert_eq!((frames.bytes.capacity(), frames.spare.capacity()), (5, 0));
    frames.read_buffer().extend_from_slice(&message(20, 2)[5..]);
    assert_eq!(drain(&mut frames), [message(20, 2)]);
}

proptest! {
    #[test]
    fn framing_is_independent_of_read_boundaries(
        lengths in proptest::collection::vec(16usize..9000, 1..12),
        cuts in proptest::collection::vec(1usize..4000, 1..40),
        recycled in any::<bool>(),
    ) {
        let messages: Vec<_> =
            lengths.iter().zip(0u8..).map(|(&length, fill)| message(length, fill)).collect();
        let stream = messages.concat();
        let mut frames = FrameBuffer::new();
        let mut got = Vec::new();
        let mut rest = stream.as_slice();
        for cut in cuts.iter().cycle() {
            if rest.is_empty() {
                break;
            }
            let (chunk, tail) = rest.split_at((*cut).min(rest.len()));
            frames.read_buffer().extend_from_slice(chunk);
            rest = tail;
            while let Some(message) = frames.next_message(MESSAGE_BYTES_MAX).unwrap() {
                got.push(message.clone());
                if recycled {
                    frames.recycle(message);
                }
            }
        }
        prop_assert_eq!(got, messages);
    }
}

#[test]
fn skipped_message_is_answered_and_discarded() {
    let mut skipped = message(100_000, 0);
    skipped[12..16].copy_from_slice(&2013_i32.to_le_bytes());
    let mut unanswered = skipped.clone();
    unanswered[16] = 2;
    let next = message(50, 4);
    for (first, is_answered) in [(skipped, true), (unanswered, false)] {
        for arrived in [20, 70_000, 99_999] {
            let mut frames = FrameBuffer::new();
            frames.read_buffer().extend_from_slice(&first[..arrived]);
            assert_eq!(frames.next_message(MESSAGE_BYTES_MAX), Ok(None));
            let rejection = frames.skip_message(CommandError::bad_value("too much")).unwrap();
            assert_eq!(rejection.reply_to.is_some(), is_answered);
            let rest = [&first[arrived..], next.as_slice()].concat();
            let mut got = Vec::new();
            for part in rest.chunks(1000) {
                let buffer = frames.read_buffer();
                assert!(
                    buffer.capacity() <= READ_BYTES_MAX,
                    "a skipped message must not be buffered"
                );
                buffer.extend_from_slice(part);
                got.extend(drain(&mut frames));
            }
            assert_eq!(got, std::slice::from_ref(&next), "{arrived}");
        }
    }
}

#[test]
fn skip_requires_complete_header() {
    let mut frames = FrameBuffer::new();
    frames.read_buffer().extend_from_slice(&message(100, 0)[..15]);
    assert!(frames.skip_message(CommandError::bad_value("too much")).is_none());
    assert_eq!(frames.pending_bytes(), 15);
}

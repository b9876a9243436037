//! Message framing on an established peer link.
//!
//! A frame is `length (32 bits, big-endian) | bytes`. An empty frame is a keepalive. The buffer
//! grows with the bytes received, not with the announced length.

use quire_consensus::MESSAGE_BYTES_MAX;

const LENGTH_BYTES: usize = 4;
/// Minimum free buffer space for a read.
const READ_BYTES_MIN: usize = 16 << 10;
/// Maximum buffer size retained between frames.
const RETAINED_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TooLong(pub(crate) usize);

/// Appends one frame. Returns false if the payload is too long.
pub(crate) fn append(out: &mut Vec<u8>, bytes: &[u8]) -> bool {
    let Some(length) = u32::try_from(bytes.len()).ok().filter(|_| bytes.len() <= MESSAGE_BYTES_MAX)
    else {
        return false;
    };
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(bytes);
    true
}

/// The receive buffer of one link.
#[derive(Debug, Default)]
pub(crate) struct Frames {
    bytes: Vec<u8>,
    /// The offset of the first unconsumed frame.
    start: usize,
}

impl Frames {
    /// Creates a buffer that starts with the bytes read after the handshake.
    pub(crate) fn starting_with(bytes: Vec<u8>) -> Frames {
        Frames { bytes, start: 0 }
    }

    /// Returns the next frame's payload if it is complete.
    pub(crate) fn next(&mut self) -> Result<Option<&[u8]>, TooLong> {
        let Some(length) = self.announced() else { return Ok(None) };
        if length > MESSAGE_BYTES_MAX {
            return Err(TooLong(length));
        }
        let from = self.start.saturating_add(LENGTH_BYTES);
        let to = from.saturating_add(length);
        if self.bytes.len() < to {
            return Ok(None);
        }
        self.start = to;
        Ok(self.bytes.get(from..to))
    }

    fn announced(&self) -> Option<usize> {
        let (length, _) = self.bytes.get(self.start..)?.split_first_chunk::<LENGTH_BYTES>()?;
        usize::try_from(u32::from_be_bytes(*length)).ok()
    }

    /// Returns the buffer with spare capacity for a socket read. Callers must only append to it.
    pub(crate) fn read_buffer(&mut self) -> &mut Vec<u8> {
        if self.start > 0 {
            self.bytes.drain(..self.start);
            self.start = 0;
        }
        if self.bytes.is_empty() && self.bytes.capacity() > RETAINED_BYTES_MAX {
            self.bytes = Vec::new();
        }
        if self.bytes.capacity().saturating_sub(self.bytes.len()) < READ_BYTES_MIN {
            self.bytes.reserve_exact(self.bytes.len().max(READ_BYTES_MIN));
        }
        &mut self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_round_trip_across_any_split() {
        let sent: Vec<Vec<u8>> = [0, 1, 5, 70_000, 0, 3].map(|n| vec![n as u8; n]).into();
        let mut stream = Vec::new();
        for frame in &sent {
            assert!(append(&mut stream, frame));
        }
        for step in [1, 2, 3, 7, 4096, stream.len()] {
            let mut frames = Frames::default();
            let mut received = Vec::new();
            for piece in stream.chunks(step) {
                frames.read_buffer().extend_from_slice(piece);
                while let Some(frame) = frames.next().expect("no frame is too long") {
                    received.push(frame.to_vec());
                }
            }
            assert!(received == sent, "{step} bytes at a time");
        }
    }

    #[test]
    fn frame_length_is_limited() {
        let announce = |length: usize| {
            let mut frames = Frames::default();
            let length = u32::try_from(length).expect("fits");
            frames.read_buffer().extend_from_slice(&length.to_be_bytes());
            frames.next().map(|frame| frame.map(<[u8]>::to_vec))
        };
        assert_eq!(announce(MESSAGE_BYTES_MAX), Ok(None));
        assert_eq!(announce(MESSAGE_BYTES_MAX + 1), Err(TooLong(MESSAGE_BYTES_MAX + 1)));
        assert_eq!(announce(u32::MAX as usize), Err(TooLong(u32::MAX as usize)));
        assert!(!append(&mut Vec::new(), &vec![0; MESSAGE_BYTES_MAX + 1]));
    }

    #[test]
    fn buffer_grows_on_arrival_and_shrinks() {
        let mut frames = Frames::default();
        let long = 8 << 20;
        frames.read_buffer().extend_from_slice(&u32::try_from(long).expect("fits").to_be_bytes());
        assert!(
            frames.read_buffer().capacity() < 64 << 10,
            "the announced length is not allocated"
        );
        frames.read_buffer().extend_from_slice(&vec![1; long]);
        assert_eq!(frames.next().expect("whole").map(<[u8]>::len), Some(long));
        assert!(
            frames.read_buffer().capacity() < 64 << 10,
            "the buffer of a long frame is released"
        );
    }
}

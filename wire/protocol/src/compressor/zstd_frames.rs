//! Counts the blocks of Zstandard data without decoding them, which the library does not offer.
//!
//! The format is defined in [RFC 8878](https://www.rfc-editor.org/rfc/rfc8878#section-3.1.1).

const MAGIC: [u8; 4] = 0xFD2F_B528_u32.to_le_bytes();

const HAS_CHECKSUM: u8 = 1 << 2;
const IS_SINGLE_SEGMENT: u8 = 1 << 5;
const CHECKSUM_BYTES: usize = 4;

/// The type of block that stores one byte, and repeats it.
const RUN_LENGTH_BLOCK: u32 = 1;

/// Returns the number of blocks, or `None` unless `input` consists of complete data frames.
pub(super) fn count_blocks(mut input: &[u8]) -> Option<usize> {
    let mut blocks = 0;
    while !input.is_empty() {
        let (&descriptor, rest) = input.strip_prefix(&MAGIC)?.split_first()?;
        input = rest.get(optional_header_bytes(descriptor)..)?;

        let mut is_last = false;
        while !is_last {
            let (&[low, middle, high], rest) = input.split_first_chunk()?;
            let header = u32::from_le_bytes([low, middle, high, 0]);
            let block_type = (header >> 1) & 0b11;
            let size = if block_type == RUN_LENGTH_BLOCK { 1 } else { header >> 3 };

            input = rest.get(usize::try_from(size).ok()?..)?;
            is_last = header & 1 == 1;
            blocks += 1;
        }

        if descriptor & HAS_CHECKSUM != 0 {
            input = input.get(CHECKSUM_BYTES..)?;
        }
    }
    Some(blocks)
}

/// Returns the size of the frame header's fields after its descriptor.
fn optional_header_bytes(descriptor: u8) -> usize {
    let is_single_segment = descriptor & IS_SINGLE_SEGMENT != 0;
    let window = usize::from(!is_single_segment);
    let dictionary_id = match descriptor & 0b11 {
        3 => 4,
        bytes => usize::from(bytes),
    };
    let content_size = match descriptor >> 6 {
        0 => usize::from(is_single_segment),
        exponent => 1 << exponent,
    };
    window + dictionary_id + content_size
}

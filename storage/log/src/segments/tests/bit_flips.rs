//! Bit rot tests: any corruption is either detected or does not affect the log's contents.

use super::{LogModel, MemorySegments, entry, hard_state, open};
use crate::{LogError, LogStore};
use std::sync::Arc;

const SECTOR: usize = 512;

fn filled(small: u64) -> (Arc<MemorySegments>, LogModel) {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    for index in 1..=12 + small {
        let mut entry = entry(index, 1, 300);
        if index <= 12 {
            let mut payload = [&entry.payload[..], &[0; 1_500]].concat();
            payload[1_100] = 1;
            payload[1_799] = 16;
            entry.payload = payload.into();
        }
        log.append(&[entry], Some(hard_state(1, index - 1))).unwrap();
    }
    let model = LogModel::of(&log);
    drop(log);
    (files, model)
}

/// Returns true if opening or reading the log fails. Otherwise asserts that it matches the model.
fn is_rejected(files: MemorySegments, model: &LogModel, what: &str) -> bool {
    let Ok(log) = open(&Arc::new(files)) else { return true };
    let Ok(read) = log.read(log.first_index().0..=u64::MAX, usize::MAX) else { return true };
    assert!(read == model.entries, "{what} ends the log with {:?}", read.last().map(|e| e.index));
    assert_eq!(log.hard_state(), model.hard_state, "{what}");
    false
}

#[test]
fn bit_flip_never_changes_log_contents() {
    let (files, model) = filled(5);
    for (number, content) in files.contents() {
        for offset in (0..content.len()).step_by(5) {
            let copy = files.copy();
            copy.change(number, offset, |byte| *byte ^= 1 << (offset % 8));
            is_rejected(copy, &model, &format!("byte {offset} of segment {number}"));
        }
    }
}

#[test]
fn bit_flip_is_not_mistaken_for_torn_write() {
    let (files, model) = filled(0);
    let (number, content) = files.contents().pop().unwrap();
    let end = content.iter().rposition(|byte| *byte != 0).unwrap();
    for offset in end - 1_900..=end {
        for bit in 0..8 {
            let copy = files.copy();
            copy.change(number, offset, |byte| *byte ^= 1 << bit);
            is_rejected(copy, &model, &format!("bit {bit} of byte {offset}"));
        }
    }
    // Corrupt the frame body rather than its padding.
    files.change(number, end - 128, |byte| *byte ^= 4);
    let Err(LogError::Corruption(message)) = open(&files) else { panic!("opened") };
    assert!(
        message.contains(&format!("{number:016}.segment")),
        "the error must name the file: {message}"
    );
}

#[test]
fn zeroed_sector_before_last_frame_is_corruption() {
    let (files, model) = filled(5);
    let mut last = 0;
    for (number, content) in files.contents() {
        for sector in 0..content.len() / SECTOR {
            let range = sector * SECTOR..(sector + 1) * SECTOR;
            if content[range.clone()].iter().all(|byte| *byte == 0) {
                continue;
            }
            let copy = files.copy();
            copy.change_all(number, |content| content[range.clone()].fill(0));
            // A zeroed sector looks like a torn write only in the last append. Anywhere else it
            // must be reported as corruption.
            let read = open(&Arc::new(copy)).and_then(|log| log.read(1..=u64::MAX, usize::MAX));
            match read {
                Ok(read) => {
                    let kept = read.len() as u64;
                    assert!(kept + 1 >= model.last().0, "{kept}: sector {sector} of {number}");
                    last += 1;
                }
                Err(error) => assert!(matches!(error, LogError::Corruption(_)), "{error}"),
            }
        }
    }
    assert!((1..=5).contains(&last), "{last}");
}

#[test]
fn truncated_segment_is_corruption() {
    let (files, _) = filled(5);
    for (number, content) in files.contents() {
        for bytes in (SECTOR..content.len()).step_by(128) {
            let copy = files.copy();
            copy.truncate(number, bytes);
            let opened = open(&Arc::new(copy));
            assert!(opened.is_err(), "segment {number} cut to {bytes}");
        }
    }
}

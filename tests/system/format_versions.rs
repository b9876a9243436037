//! Data in an unsupported format fails startup with exit code 62 and is left unchanged.

use crate::FreshServer;
use quire_harness::{DaemonLaunch, FinishedProcess};
use std::fs;
use std::path::Path;

const NEED_DOWNGRADE: Option<i32> = Some(62);

/// Adds a key to a stopped RocksDB store by writing a one-record WAL file, the only format simple
/// enough to write by hand.
fn put(store: &Path, column_family: u8, key: &[u8], value: &[u8]) {
    const FULL_RECORD: u8 = 1;
    const PUT_INTO_FAMILY: u8 = 5;
    let short = |bytes: &[u8]| u8::try_from(bytes.len()).expect("fits into one byte");
    // Start the write batch with a RocksDB sequence number above all existing ones.
    let mut batch = (1_u64 << 40).to_le_bytes().to_vec();
    batch.extend(1_u32.to_le_bytes());
    batch.extend([PUT_INTO_FAMILY, column_family, short(key)]);
    batch.extend(key);
    batch.push(short(value));
    batch.extend(value);
    let mut checked = vec![FULL_RECORD];
    checked.extend(&batch);
    let mut record = masked(crc32c(&checked)).to_le_bytes().to_vec();
    record.extend(u16::from(short(&batch)).to_le_bytes());
    record.extend(checked);
    fs::write(store.join("900000.log"), record).expect("written");
}

/// Masks a CRC in the way that RocksDB does before storing it.
fn masked(crc: u32) -> u32 {
    crc.rotate_right(15).wrapping_add(0xa282_ead8)
}

fn crc32c(bytes: &[u8]) -> u32 {
    let mut crc = u32::MAX;
    for byte in bytes {
        crc ^= u32::from(*byte);
        for _ in 0..8 {
            crc = (crc >> 1) ^ if crc & 1 == 1 { 0x82f6_3b78 } else { 0 };
        }
    }
    !crc
}

/// The id of the metadata column family. Id 0 is RocksDB's default column family, which is unused.
const META: u8 = 1;
const FORMAT_VERSION: &[u8] = &[0];

fn assert_needs_downgrade(data: &Path, says: &str) {
    // Start twice, to verify that the rejection does not modify the data.
    for _ in 0..2 {
        let finished: FinishedProcess = DaemonLaunch::on(data).finish();
        assert_eq!(finished.code, NEED_DOWNGRADE, "{finished:#?}");
        assert!(finished.stderr.contains("exception in initAndListen"), "{finished:#?}");
        assert!(finished.stderr.contains(says), "{finished:#?}");
        assert!(finished.stderr.ends_with("terminating"), "{finished:#?}");
        assert_eq!(finished.stderr.lines().count(), 1, "{finished:#?}");
    }
}

fn stopped_store() -> tempfile::TempDir {
    let FreshServer { daemon, directory } = FreshServer::start();
    assert_eq!(daemon.stop(), Some(0));
    directory
}

#[test]
fn newer_data_format_fails_startup() {
    let directory = stopped_store();
    put(&directory.path().join("data"), META, FORMAT_VERSION, &77_u32.to_le_bytes());
    assert_needs_downgrade(directory.path(), "format version 77");
}

#[test]
fn older_data_format_fails_startup() {
    let directory = stopped_store();
    put(&directory.path().join("data"), META, FORMAT_VERSION, &3_u32.to_le_bytes());
    assert_needs_downgrade(directory.path(), "format version 3, which this server no longer reads");
}

#[test]
fn newer_log_format_fails_startup() {
    const FORMAT_OFFSET: usize = 7;
    const CHECKSUM_OFFSET: usize = 508;
    let directory = stopped_store();
    let segment = directory.path().join("log").join("0000000000000001.segment");
    let mut bytes = fs::read(&segment).expect("readable");
    bytes[FORMAT_OFFSET] = 77;
    // With the old checksum, the header would be recognised as a corrupt one of the current format.
    bytes[CHECKSUM_OFFSET] ^= 0x55;
    fs::write(&segment, bytes).expect("written");
    assert_needs_downgrade(directory.path(), "format version 77");
}

#[test]
fn handwritten_current_format_is_accepted() {
    let directory = stopped_store();
    put(&directory.path().join("data"), META, FORMAT_VERSION, &4_u32.to_le_bytes());
    assert_eq!(DaemonLaunch::on(directory.path()).start().stop(), Some(0));
}

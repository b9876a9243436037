//! Tests of eviction, readahead and checksums on a single table file, without RocksDB.

use super::*;
use quire_object_store::{Bucket, MemoryBucket};
use std::os::unix::fs::{FileExt, MetadataExt};

const FILE_BYTES: usize = 200 * CHUNK_BYTES + 123;
const READ_BYTES: usize = 20_000;

struct Fixture {
    directory: tempfile::TempDir,
    bucket: MemoryBucket,
    cache: TableCache,
    content: Vec<u8>,
}

impl Fixture {
    /// Creates a cache with one table file, which is uploaded and completely evicted.
    fn evicted() -> Fixture {
        // The content has no zero bytes, so that a read from a hole in the file is detected.
        let content: Vec<_> = (0..FILE_BYTES).map(|offset| (offset % 251) as u8 + 1).collect();
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("1.sst"), &content).unwrap();
        fs::write(directory.path().join("CURRENT"), "MANIFEST").unwrap();

        let bucket = MemoryBucket::default();
        let objects = Arc::new(TableObjects::new(Arc::new(bucket.clone()), 64 << 20));
        let cache = TableCache::load(directory.path(), objects).unwrap();
        cache.evict(0).unwrap();
        assert_eq!(cache.tables()[0].local_bytes(), FILE_BYTES, "not uploaded yet");

        let mut holder = Holder::register(&bucket, 1, 1, 0).unwrap();
        cache.upload(&mut holder, None).unwrap();
        cache.evict(0).unwrap();
        assert!(cache.tables()[0].open().unwrap().metadata().unwrap().blocks() < 64);

        Fixture { directory, bucket, cache, content }
    }

    fn table(&self) -> Arc<CachedTable> {
        self.cache.tables()[0].clone()
    }

    /// Reads from the table file, and asserts that a successful read returns the original bytes.
    fn read(&self, offset: usize, kind: TableRead) -> Result<(), io::ErrorKind> {
        let reader = self.cache.open(&self.directory.path().join("1.sst")).unwrap();
        let mut buffer = vec![0; READ_BYTES];
        let length = reader.read(offset as u64, &mut buffer, kind).map_err(|error| error.kind())?;

        assert!(buffer[..length] == self.content[offset..FILE_BYTES.min(offset + READ_BYTES)]);
        Ok(())
    }
}

#[test]
fn scans_in_both_directions_read_ahead() {
    let forward: Vec<_> = (0..FILE_BYTES).step_by(READ_BYTES).collect();
    let backward = forward.iter().rev().copied().collect();

    for offsets in [backward, forward] {
        let fixture = Fixture::evicted();
        for offset in offsets {
            fixture.read(offset, TableRead::Normal).unwrap();
        }
        assert!(fixture.cache.objects.misses.load(SeqCst) < 16);
    }
}

#[test]
fn concurrent_downloads_share_a_limit_on_readahead() {
    let fixture = Fixture::evicted();
    let objects = &fixture.cache.objects;
    let others = Vec::from_iter((0..300).map(|_| objects.reserve_readahead(64).unwrap()));
    assert_eq!(others.iter().map(|reserved| reserved.num_permits()).sum::<usize>(), 255);

    for chunk in 0..20 {
        fixture.read(chunk * CHUNK_BYTES, TableRead::Normal).unwrap();
    }
    assert_eq!(fixture.table().local_bytes(), 20 * CHUNK_BYTES);

    drop(others);
    fixture.read(20 * CHUNK_BYTES, TableRead::Normal).unwrap();
    assert!(fixture.table().local_bytes() > 40 * CHUNK_BYTES);
}

#[test]
fn hot_chunks_survive_cold_reads() {
    let fixture = Fixture::evicted();

    // A compaction does not cache the data that it reads.
    fixture.read(0, TableRead::Compaction).unwrap();
    assert_eq!(fixture.read(0, TableRead::LocalOnly), Err(io::ErrorKind::WouldBlock));

    // The first chunk is read repeatedly, so it stays cached while other chunks are evicted.
    fixture.read(0, TableRead::Normal).unwrap();
    for chunk in (2..190).step_by(2) {
        fixture.read(chunk * CHUNK_BYTES, TableRead::Normal).unwrap();
        fixture.read(0, TableRead::LocalOnly).unwrap();
        fixture.cache.evict(10 * CHUNK_BYTES).unwrap();
        assert!(fixture.table().local_bytes() <= 10 * CHUNK_BYTES);
    }
}

#[test]
fn resident_file_is_downloaded_and_never_evicted() {
    let fixture = Fixture::evicted();
    fixture.cache.mark_resident(&[fixture.directory.path().join("1.sst")]);
    fixture.cache.download_resident().unwrap();

    fixture.cache.evict(0).unwrap();
    assert_eq!(fixture.table().local_bytes(), FILE_BYTES);
}

#[test]
fn restart_keeps_the_cache_except_for_torn_chunks() {
    // Cache the first two chunks, and simulate a torn write in the first one.
    let mut fixture = Fixture::evicted();
    fixture.read(CHUNK_BYTES - 1, TableRead::Normal).unwrap();
    fixture.table().open().unwrap().write_all_at(&[0; 512], 512).unwrap();

    let objects = fixture.cache.objects.clone();
    fixture.cache = TableCache::load(fixture.directory.path(), objects).unwrap();

    fixture.read(CHUNK_BYTES, TableRead::LocalOnly).unwrap();
    assert_eq!(fixture.read(0, TableRead::LocalOnly), Err(io::ErrorKind::WouldBlock));
    fixture.read(0, TableRead::Normal).unwrap();
}

#[test]
fn reads_never_see_a_hole() {
    let fixture = Fixture::evicted();

    thread::scope(|scope| {
        let reader = scope.spawn(|| {
            for step in 0..20_000 {
                fixture.read(step * 7 % 100_000, TableRead::Normal).unwrap();
            }
        });
        while !reader.is_finished() {
            fixture.cache.evict(0).unwrap();
        }
    });
}

#[test]
fn truncated_and_misplaced_parts_are_detected() {
    // Overwrite the file's first part in the bucket with its shorter second part.
    let fixture = Fixture::evicted();
    let object = fixture.table().object().unwrap();
    fixture.bucket.copy(&object.part(1), &object.part(0)).unwrap();

    for chunk in [0, 100] {
        let outcome = fixture.read(chunk * CHUNK_BYTES, TableRead::Normal);
        assert_eq!(outcome, Err(io::ErrorKind::InvalidData));
    }
}

//! Tests of the cache's files, without RocksDB.

use super::*;
use quire_object_store::{Bucket, MemoryBucket};
use std::os::unix::fs::{FileExt, MetadataExt};

const BYTES: usize = 200 * CHUNK_BYTES + 123;

struct Fixture {
    directory: tempfile::TempDir,
    bucket: MemoryBucket,
    cache: TableCache,
    content: Vec<u8>,
}

impl Fixture {
    fn evicted() -> Fixture {
        let (directory, bucket) = (tempfile::tempdir().unwrap(), MemoryBucket::default());
        let content: Vec<_> = (0..BYTES).map(|it| (it % 251) as u8 + 1).collect();
        fs::write(directory.path().join("1.sst"), &content).unwrap();
        fs::write(directory.path().join("CURRENT"), "MANIFEST").unwrap();
        let cache = TableCache::load(
            directory.path(),
            Arc::new(TableObjects::new(Arc::new(bucket.clone()))),
        )
        .unwrap();
        cache.evict(0).unwrap();
        assert_eq!(cache.tables()[0].local_bytes(), BYTES, "not uploaded yet");
        cache.upload(&mut Holder::register(&bucket, 1, 1, 0).unwrap(), None).unwrap();
        cache.evict(0).unwrap();
        assert!(cache.tables()[0].open().unwrap().metadata().unwrap().blocks() < 64);
        Fixture { directory, bucket, cache, content }
    }

    fn read(&self, offset: usize, kind: TableRead) -> Result<(), io::ErrorKind> {
        let (mut buffer, table) =
            (vec![0; 20_000], self.cache.open(&self.directory.path().join("1.sst")).unwrap());
        let length = table.read(offset as u64, &mut buffer, kind).map_err(|it| it.kind())?;
        assert!(buffer[..length] == self.content[offset..BYTES.min(offset + buffer.len())]);
        Ok(())
    }
}

#[test]
fn scans_in_both_directions_read_ahead() {
    let forward: Vec<_> = (0..BYTES).step_by(20_000).collect();
    for offsets in [forward.iter().rev().copied().collect(), forward] {
        let fixture = Fixture::evicted();
        offsets.into_iter().for_each(|it| fixture.read(it, TableRead::Normal).unwrap());
        assert!(fixture.cache.objects.misses.load(SeqCst) < 16);
    }
}

#[test]
fn hot_chunks_survive_cold_reads() {
    let fixture = Fixture::evicted();
    fixture.read(0, TableRead::Compaction).unwrap();
    assert_eq!(fixture.read(0, TableRead::LocalOnly), Err(io::ErrorKind::WouldBlock));
    fixture.read(0, TableRead::Normal).unwrap();
    for chunk in (2..190).step_by(2) {
        fixture.read(chunk * CHUNK_BYTES, TableRead::Normal).unwrap();
        fixture.read(0, TableRead::LocalOnly).unwrap();
        fixture.cache.evict(10 * CHUNK_BYTES).unwrap();
        assert!(fixture.cache.tables()[0].local_bytes() <= 10 * CHUNK_BYTES);
    }
}

#[test]
fn restart_keeps_the_cache_except_for_torn_chunks() {
    let mut fixture = Fixture::evicted();
    fixture.read(CHUNK_BYTES - 1, TableRead::Normal).unwrap();
    fixture.cache.tables()[0].open().unwrap().write_all_at(&[0; 512], 512).unwrap();
    fixture.cache =
        TableCache::load(fixture.directory.path(), fixture.cache.objects.clone()).unwrap();
    fixture.read(CHUNK_BYTES, TableRead::LocalOnly).unwrap();
    assert_eq!(fixture.read(0, TableRead::LocalOnly), Err(io::ErrorKind::WouldBlock));
    fixture.read(0, TableRead::Normal).unwrap();
}

#[test]
fn reads_never_see_a_hole() {
    let fixture = Fixture::evicted();
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            (0..20_000).for_each(|n| fixture.read(n * 7 % 100_000, TableRead::Normal).unwrap())
        });
        while !reader.is_finished() {
            fixture.cache.evict(0).unwrap();
        }
    });
}

#[test]
fn truncated_and_misplaced_parts_are_detected() {
    let fixture = Fixture::evicted();
    let object = fixture.cache.tables()[0].object().unwrap();
    fixture.bucket.copy(&object.part(1), &object.part(0)).unwrap();
    for chunk in [0, 100] {
        assert_eq!(
            fixture.read(chunk * CHUNK_BYTES, TableRead::Normal),
            Err(io::ErrorKind::InvalidData)
        );
    }
}

//! RocksDB tuning parameters and their rationale.
//!
//! Every column family needs explicit options, because RocksDB's defaults have no Bloom filter and
//! only a 32 MiB cache.

use super::{RocksOptions, blob_files};
use rocksdb::{
    BlockBasedOptions, Cache, DBCompressionType, InfoLogger, LogLevel, Options, WriteBufferManager,
};

/// 16 KiB blocks scan 16 % faster than 8 KiB blocks and barely slow point reads.
const BLOCK_BYTES: usize = 16 << 10;
/// Keys between restart points in a data block. It is small because a lookup scans linearly from a
/// restart point, and with 1 KB values each step is a CPU cache miss.
const RESTART_INTERVAL: i32 = 4;
/// Enables prefix compression of index blocks. Without it, a key that fills a data block is
/// repeated in full in the index, so keys with a long common prefix would use their uncompressed
/// size in memory.
const INDEX_RESTART_INTERVAL: i32 = 32;
const BLOOM_BITS_PER_KEY: f64 = 10.0;
/// Memtable Bloom filter size as a fraction of the memtable: over ten bits per row for rows of 70
/// bytes or more.
const MEMTABLE_BLOOM_RATIO: f64 = 0.02;
/// Prepopulates the block cache on flush and compaction, so that reads need not reload and
/// decompress that data, and evicts the blocks of deleted files immediately. The `rocksdb` crate
/// accepts these options only as strings.
const PREPOPULATE_BLOCK_CACHE: &str = "uncache_aggressiveness=300;\
    block_based_table_factory={prepopulate_block_cache=kFlushAndCompaction}";
/// Delays bottommost compaction by ten minutes. Otherwise, after a bulk load, releasing any
/// snapshot would trigger a rewrite of all loaded files, which would compete with client requests.
const BOTTOMMOST_COMPACTION_DELAY: &str = "bottommost_file_compaction_delay=600";
/// Flushes a memtable after 1000 range tombstones. Reads re-sort all in-memory range tombstones
/// after each range deletion, and tombstones are too small to trigger a size-based flush, so
/// repeated collection drops would slow reads.
const MEMTABLE_RANGE_DELETION_LIMIT: &str = "memtable_max_range_deletions=1000";
/// Compacts a file in which a run of this many keys is almost all tombstones. They are too small to
/// trigger a size-based compaction soon. Scattered tombstones, as from index updates, do not count.
const DELETION_WINDOW: usize = 8192;
const DELETIONS_PER_WINDOW: usize = 7800;
/// Memtable insert hints: a new version of a key is inserted next to the previous one without a
/// skip list search. Costs 250 bytes per key.
const MEMTABLE_INSERT_HINTS: &str = "memtable_insert_with_hint_prefix_extractor=capped:64";
/// The size ratio of adjacent levels. Random updates rewrite this many bytes of the last level for
/// each new byte. Compared with RocksDB's 10, compactions take a quarter less CPU time and updated
/// data takes an eighth more space.
const LEVEL_SIZE_RATIO: f64 = 5.0;
/// On blocks of 16 KiB, Zstd's level 1 compresses as well as its default level, and is faster.
const BOTTOMMOST_COMPRESSION_LEVEL: &str = "bottommost_compression_opts={level=1;enabled=true}";
/// Bounds the index data that one reader loads. Long keys that compress well can make a table consist almost
/// entirely of its index. The index therefore counts towards the table's size, and is split into partitions
/// of 1 MiB, of which an ordinary table has one. The limit on a key's length bounds the top level.
const BOUNDED_INDEX: &str = "target_file_size_is_upper_bound=true;\
    block_based_table_factory={index_type=kTwoLevelIndexSearch;\
    metadata_cache_options={top_level_index_pinning=kFlushedAndSimilar;partition_pinning=kNone}}";
pub(super) const INDEX_PARTITION_BYTES: usize = 1 << 20;
/// A write must not wait for compactions that read from object storage. See [`crate::CompactionBacklog`].
const NO_WRITE_STALLS: &str =
    "level0_slowdown_writes_trigger=1000000;level0_stop_writes_trigger=1000000";
/// A local store stalls writes only beyond the backlog's limit. That restrains the writers which bypass the log,
/// such as a restore.
const LATE_WRITE_STALLS: &str = "level0_slowdown_writes_trigger=48;level0_stop_writes_trigger=56";
/// A compaction builds a table's index in memory, so tables are smaller if the cache is.
const TABLE_BYTES_MIN: usize = 16 << 20;
const TABLE_BYTES_MAX: usize = 64 << 20;
/// Format 6 adds each block's offset to its checksum, which detects misdirected writes.
const TABLE_FORMAT: i32 = 6;
const MAX_INFO_LOG_FILES: usize = 3;
const MAX_INFO_LOG_BYTES: usize = 4 << 20;
/// The manifest is read in full at startup and for each checkpoint in a bucket. RocksDB raises this
/// limit for a large store.
const MANIFEST_BYTES_MAX: usize = 1 << 20;
/// Background jobs sync incrementally, so that one large fsync does not delay the replicated log's
/// small ones.
const BYTES_PER_SYNC: u64 = 1 << 20;

pub(super) fn database(options: &RocksOptions, cache: &Cache) -> Options {
    let mut database = base(options);
    database.create_if_missing(true);
    database.create_missing_column_families(true);
    database.set_max_background_jobs(options.background_jobs);
    // Charge memtables to the block cache, so that one setting bounds both.
    database.set_write_buffer_manager(&WriteBufferManager::new_write_buffer_manager_with_cache(
        options.memtable_bytes,
        false,
        cache.clone(),
    ));
    database.set_bytes_per_sync(BYTES_PER_SYNC);
    database.set_max_manifest_file_size(MANIFEST_BYTES_MAX);
    database.set_manifest_preallocation_size(64 << 10);
    database.set_keep_log_file_num(MAX_INFO_LOG_FILES);
    database.set_max_log_file_size(MAX_INFO_LOG_BYTES);
    database.set_log_level(LogLevel::Info);
    // Delete obsolete files in the background instead of on reader threads.
    database.set_avoid_unnecessary_blocking_io(true);
    database.set_atomic_flush(true);
    // Tests count the entries that iterators skip.
    #[cfg(test)]
    database.enable_statistics();
    database
}

/// Returns options for a second, read-only instance used for verification. It must not write any
/// files.
pub(super) fn inspection(options: &RocksOptions) -> Options {
    let mut inspection = base(options);
    inspection.set_info_logger(InfoLogger::new_callback_logger(LogLevel::Fatal, |_, _| {}));
    // Iterate over overwritten versions instead of seeking past them, so their blocks are verified
    // too.
    inspection.set_max_sequential_skip_in_iterations(u64::MAX);
    inspection
}

fn base(options: &RocksOptions) -> Options {
    let mut base = Options::default();
    if let Some(files) = &options.memory_files {
        base.set_env(&files.env);
    }
    if let Some(files) = &options.table_files {
        base.set_env(&quire_file_hook::environment(files.clone()));
    }
    base.set_paranoid_checks(true);
    base.set_max_open_files(options.open_files_max);
    // Do not read file statistics on open, so that opening a large store is not slower.
    base.set_skip_stats_update_on_db_open(true);
    // Disable RocksDB's periodic statistics threads; Quire reads properties instead.
    base.set_stats_dump_period_sec(0);
    base.set_stats_persist_period_sec(0);
    base
}

/// Returns the memtable arena block size. Each key space allocates at least one block, so blocks
/// must be small relative to the memtable budget, or every few writes would trigger a flush.
fn arena_bytes(options: &RocksOptions) -> usize {
    let families = options.spaces.len() + 1;
    (options.memtable_bytes / families / 16).clamp(4 << 10, 1 << 20)
}

pub(super) fn space(
    name: &str,
    options: &RocksOptions,
    cache: &Cache,
) -> Result<Options, rocksdb::Error> {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    blocks.set_block_size(BLOCK_BYTES);
    blocks.set_block_restart_interval(RESTART_INTERVAL);
    if !options.short_key_spaces.contains(&name) {
        blocks.set_index_block_restart_interval(INDEX_RESTART_INTERVAL);
    }
    blocks.set_metadata_block_size(INDEX_PARTITION_BYTES);
    blocks.set_format_version(TABLE_FORMAT);
    blocks.set_bloom_filter(BLOOM_BITS_PER_KEY, false);
    blocks.set_whole_key_filtering(true);
    blocks.set_optimize_filters_for_memory(true);
    // Charge index and filter blocks to the block cache, and pin those of level 0.
    blocks.set_cache_index_and_filter_blocks(true);
    blocks.set_cache_index_and_filter_blocks_with_high_priority(true);
    blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);

    let mut space = Options::default();
    space.set_block_based_table_factory(&blocks);
    let named = format!(
        "{PREPOPULATE_BLOCK_CACHE};{BOTTOMMOST_COMPACTION_DELAY};{MEMTABLE_RANGE_DELETION_LIMIT}"
    );
    space = space.get_options_from_string(named)?;
    space = space.get_options_from_string(BOUNDED_INDEX)?;
    space.set_target_file_size_base(
        (options.cache_bytes / 4).clamp(TABLE_BYTES_MIN, TABLE_BYTES_MAX) as u64,
    );
    let stalls = if options.table_files.is_some() { NO_WRITE_STALLS } else { LATE_WRITE_STALLS };
    space = space.get_options_from_string(stalls)?;
    // These limits would stall all tenants. An oversized lower level slows the compactions of level 0 instead.
    space.set_soft_pending_compaction_bytes_limit(0);
    space.set_hard_pending_compaction_bytes_limit(0);
    if options.hot_key_spaces.contains(&name) {
        space = space.get_options_from_string(MEMTABLE_INSERT_HINTS)?;
    }
    if options.table_files.is_some() && options.is_resident(name) {
        space = space.get_options_from_string(quire_file_hook::RESIDENT_FAMILY)?;
    }
    if options.large_value_spaces.contains(&name) {
        space = blob_files::enable(space, cache)?;
    }
    space.add_compact_on_deletion_collector_factory(DELETION_WINDOW, DELETIONS_PER_WINDOW, 0.0);
    // Any one key space may use the whole memtable budget; the write buffer manager bounds the
    // total.
    space.set_write_buffer_size(options.memtable_bytes);
    space.set_arena_block_size(arena_bytes(options));
    space.set_max_write_buffer_number(4);
    if options.point_lookup_spaces.contains(&name) {
        space.set_memtable_whole_key_filtering(true);
        space.set_memtable_prefix_bloom_ratio(MEMTABLE_BLOOM_RATIO);
    }
    space.set_level_compaction_dynamic_level_bytes(true);
    space.set_max_bytes_for_level_multiplier(LEVEL_SIZE_RATIO);
    space.set_compression_type(DBCompressionType::Lz4);
    // The last level holds 80 % of the data. Zstd reduces it from 87 to 55 bytes per document.
    space.set_bottommost_compression_type(DBCompressionType::Zstd);
    space.get_options_from_string(BOTTOMMOST_COMPRESSION_LEVEL)
}

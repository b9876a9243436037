//! Compiles the hook against the headers of the RocksDB version that is linked.

fn main() {
    let sources = std::env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR").expect("set by librocksdb-sys");
    println!("cargo:rerun-if-changed=src/hook.cc");
    println!("cargo:rerun-if-changed=src/block_cache.cc");
    cc::Build::new()
        .cpp(true)
        .std("c++20")
        .define("NDEBUG", "1")
        .include(format!("{sources}/rocksdb/include"))
        .files(["src/hook.cc", "src/block_cache.cc"])
        .compile("quire_file_hook");
}

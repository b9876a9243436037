//! Compiles the hook against the headers of the RocksDB version that is linked.

fn main() {
    let sources = std::env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR").expect("set by librocksdb-sys");
    let files = ["src/hook.cc", "src/block_cache.cc", "src/partial_seek.cc"];
    for file in files {
        println!("cargo:rerun-if-changed={file}");
    }
    cc::Build::new()
        .cpp(true)
        .std("c++23")
        .define("NDEBUG", "1")
        .include(format!("{sources}/rocksdb/include"))
        .files(files)
        .compile("quire_file_hook");
}

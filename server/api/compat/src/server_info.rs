//! Server information that is fixed for the life of the process: version, address, startup options
//! and limits.

use crate::emulated_version::EmulatedVersion;
use quire_bson::{Bson, Document, ObjectId, doc};
use std::time::{Instant, SystemTime};

/// Size limits reported by `hello`.
pub const DOCUMENT_BYTES_MAX: i32 = 16 * 1024 * 1024;
pub const MESSAGE_BYTES_MAX: i32 = 48_000_000;
pub const WRITE_BATCH_MAX: i32 = 100_000;

/// The storage engine names that the configuration accepts.
pub const STORAGE_ENGINES: [&str; 3] = ["ephemeralForTest", "inMemory", "wiredTiger"];

#[derive(Clone, Debug)]
pub struct ServerInfo {
    pub emulated_version: EmulatedVersion,
    pub host: String,
    pub port: u16,
    pub process: ObjectId,
    pub process_id: u32,
    pub started: Instant,
    pub started_at: SystemTime,
    pub argv: Vec<String>,
    /// The parsed settings, as `getCmdLineOpts` reports them.
    pub parsed: Document,
    pub storage_engine: &'static str,
    pub git_revision: &'static str,
    /// Compressors that are offered in `hello`, in order of preference.
    pub compressors: Vec<&'static str>,
    /// Whether the server is read-only, because it opened a replica set's data without joining the
    /// replica set.
    pub read_only: bool,
}

impl ServerInfo {
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    pub fn build_info(&self, runs_scripts: bool) -> Document {
        let version: Vec<Bson> =
            self.emulated_version.version_array().into_iter().map(Bson::Int32).collect();
        doc! {
            "version": self.emulated_version.version(),
            "gitVersion": self.git_revision,
            "modules": [],
            "allocator": "system",
            "javascriptEngine": if runs_scripts { "quickjs" } else { "none" },
            "sysInfo": "deprecated",
            "versionArray": version,
            "openssl": { "running": "disabled", "compiled": "disabled" },
            "buildEnvironment": {
                "distmod": "",
                "distarch": std::env::consts::ARCH,
                "cc": "rustc",
                "ccflags": "",
                "cxx": "",
                "cxxflags": "",
                "linkflags": "",
                "target_arch": std::env::consts::ARCH,
                "target_os": std::env::consts::OS,
                "cppdefines": "",
            },
            "bits": 64,
            "debug": false,
            "maxBsonObjectSize": DOCUMENT_BYTES_MAX,
            "storageEngines": STORAGE_ENGINES.to_vec(),
            "quire": { "version": env!("CARGO_PKG_VERSION") },
        }
    }
}

//! The allowed dependencies between crates, and on heavy external crates. Changing these rules
//! is an architectural decision.

use std::process::Command;

use serde_json::Value;

use crate::root;

/// The production crates by layer, which is also their top-level directory. A crate may import only
/// crates in earlier rows, so the crates within a row are independent of each other.
const ORDER: &[(&str, &[&str])] = &[
    ("config", &["quire-config"]),
    ("wire", &["quire-errors", "quire-x509", "quire-sasl"]),
    ("wire", &["quire-bson"]),
    ("wire", &["quire-protocol"]),
    ("storage", &["quire-allocator"]),
    ("storage", &["quire-cache", "quire-file-hook", "quire-object-store"]),
    (
        "storage",
        &["quire-engine", "quire-log", "quire-collation", "quire-text-index", "quire-geometry"],
    ),
    ("storage", &["quire-keys", "quire-records"]),
    ("storage", &["quire-time-series"]),
    ("storage", &["quire-documents"]),
    ("server", &["quire-pcre", "quire-regex-cost"]),
    ("server", &["quire-analysis", "quire-vectors"]),
    ("server", &["quire-memory", "quire-failpoints"]),
    ("server", &["quire-thread-clock", "quire-privileges"]),
    ("server", &["quire-tasks"]),
    ("server", &["quire-query", "quire-consensus"]),
    (
        "server",
        &[
            "quire-javascript",
            "quire-execution",
            "quire-backup",
            "quire-inverted-index",
            "quire-tiering",
        ],
    ),
    ("server", &["quire-replset", "quire-compat", "quire-search"]),
    ("server", &["quire-groups", "quire-request"]),
    ("server", &["quire-telemetry", "quire-oplog", "quire-process"]),
    ("server", &["quire-security", "quire-transport", "quire-change-streams"]),
    ("server", &["quire-transactions", "quire-logging", "quire-peers"]),
    ("server", &["quire-server-state"]),
    ("server", &["quire-migration", "quire-threads"]),
    ("server", &["quire-commands", "quire-data-directory"]),
    ("server", &["quire-dispatch", "quire-cli"]),
    ("server", &["quire-clients"]),
    ("server", &["quire-http"]),
    ("server", &["quired"]),
];

/// The subsystems, which are the only entries of `server/`.
const SERVER_FOLDERS: [&str; 9] = [
    "api",
    "daemon",
    "network",
    "operations",
    "query",
    "replication",
    "runtime",
    "search",
    "security",
];

/// The crates that tie the database to an operating system process. No other crate may import them,
/// so that commands, queries and replication also run in tests and in the simulator.
const PROCESS_CRATES: &[&str] = &[
    "quire-process",
    "quire-logging",
    "quire-threads",
    "quire-data-directory",
    "quire-transport",
    "quire-peers",
    "quire-clients",
    "quire-http",
    "quire-cli",
    "quired",
];

/// Crates that only the listed crates may import, apart from tests.
const RESTRICTED_IMPORTERS: &[(&str, &[&str])] = &[
    ("quire-config", PROCESS_CRATES),
    ("quire-x509", &["quire-transport"]),
    ("quire-javascript", &["quired"]),
    ("quire-file-hook", &["quire-engine"]),
    (
        "quire-engine",
        &[
            "quire-documents",
            "quire-backup",
            "quire-tiering",
            "quire-threads",
            "quire-data-directory",
        ],
    ),
];

/// Pairs of a crate and the crates that it must never import. The query language does no storage
/// I/O. Raft, the log and the storage engine handle only opaque bytes.
const FORBIDDEN_IMPORTS: &[(&str, &[&str])] = &[
    ("quire-query", &["quire-documents", "quire-log", "quire-protocol"]),
    ("quire-consensus", &["quire-documents", "quire-bson", "quire-protocol"]),
    ("quire-engine", &["quire-bson", "quire-protocol"]),
    ("quire-log", &["quire-bson", "quire-protocol"]),
];

/// The architectural layers (groups of crates) that each layer may depend on, besides itself.
const LAYERS: &[(&str, &[&str])] =
    &[("wire", &[]), ("storage", &["wire"]), ("server", &["storage", "wire"]), ("config", &[])];

/// Heavy external dependencies, each with the only crates that may use it. Tests may also use any
/// dependency that one of the [`PROCESS_CRATES`] may use. A dependency can have several rows.
const HEAVY_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("rocksdb", &["quire-engine", "quire-file-hook"]),
    ("librocksdb-sys", &["quire-file-hook"]),
    ("bson", &["quire-bson"]),
    ("raft", &["quire-consensus"]),
    ("protobuf", &["quire-consensus"]),
    ("slog", &["quire-consensus"]),
    ("rquickjs", &["quire-javascript"]),
    ("pcre2-sys", &["quire-pcre"]),
    ("icu_collator", &["quire-collation"]),
    ("icu_locale_core", &["quire-collation"]),
    ("tantivy", &["quire-inverted-index"]),
    ("tantivy-fst", &["quire-inverted-index"]),
    ("frostem", &["quire-text-index", "quire-analysis"]),
    ("stop-words", &["quire-text-index", "quire-analysis"]),
    ("s2rst", &["quire-geometry"]),
    ("config", &["quire-config"]),
    ("clap", &["quire-config"]),
    ("clap_complete", &["quire-config"]),
    ("clap_mangen", &["quire-config"]),
    ("mongodb", &["quire-migration", "quire-chaos"]),
    ("object_store", &["quire-object-store"]),
    ("reqwest", &["quire-object-store"]),
    ("tokio", PROCESS_CRATES),
    ("tokio", &["quire-tasks"]),
    ("tokio", &["quire-object-store", "quire-backup", "quire-migration", "quire-tiering"]),
    ("hyper", &["quire-transport", "quire-http"]),
    ("hyper-util", &["quire-transport", "quire-http"]),
    ("http-body-util", &["quire-transport", "quire-http", "quire-object-store"]),
    ("rustls", &["quire-transport", "quire-object-store"]),
    ("tokio-rustls", &["quire-transport"]),
    ("tokio-websockets", &["quire-transport"]),
    ("tracing-subscriber", &["quire-logging"]),
    ("tikv-jemallocator", &["quire-allocator"]),
    ("tikv-jemalloc-sys", &["quire-allocator"]),
];

struct Package {
    name: String,
    layer: String,
    imports: Vec<(String, bool)>,
}

fn packages() -> Vec<Package> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version", "1", "--no-deps", "--offline"])
        .current_dir(root())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("cargo writes JSON");
    let root = root();
    let list = metadata["packages"].as_array().expect("packages");
    list.iter()
        .map(|package| {
            let manifest = package["manifest_path"].as_str().expect("a path");
            let within = manifest.strip_prefix(root.to_str().expect("UTF-8")).expect("within");
            let imports = package["dependencies"].as_array().expect("dependencies").iter();
            Package {
                name: package["name"].as_str().expect("a name").to_owned(),
                layer: within.trim_start_matches('/').split('/').next().expect("one").to_owned(),
                imports: imports
                    .map(|import| {
                        let name = import["name"].as_str().expect("a name").to_owned();
                        (name, import["kind"] == "dev")
                    })
                    .collect(),
            }
        })
        .collect()
}

fn row_of(name: &str) -> Option<usize> {
    ORDER.iter().position(|(_, crates)| crates.contains(&name))
}

fn listed(table: &[(&str, &'static [&'static str])], key: &str) -> Option<&'static [&'static str]> {
    table.iter().find(|(own, _)| *own == key).map(|(_, values)| *values)
}

#[test]
fn crate_dependencies_follow_order() {
    let packages = packages();
    let mut forbidden = Vec::new();
    for Package { name, layer, imports } in packages.iter().filter(|one| one.layer != "tests") {
        let Some(row) = row_of(name).filter(|row| ORDER[*row].0 == layer) else {
            forbidden.push(format!("{name} is not listed under {layer} in ORDER"));
            continue;
        };
        let below = listed(LAYERS, layer).expect("a layer");
        for (import, for_tests) in imports {
            let Some(target) = packages.iter().find(|other| other.name == *import) else {
                continue;
            };
            let allowed = row_of(import).is_some_and(|target_row| target_row < row)
                && (!PROCESS_CRATES.contains(&&**import) || PROCESS_CRATES.contains(&&**name))
                && listed(RESTRICTED_IMPORTERS, import).is_none_or(|only| only.contains(&&**name))
                && listed(FORBIDDEN_IMPORTS, name).is_none_or(|never| !never.contains(&&**import));
            // Tests may import from their own layer and lower ones. `server` tests may also import
            // the helpers in `tests`. The engine's conformance suite also runs on a bucket.
            let allowed_in_tests = target.layer == *layer
                || below.contains(&&*target.layer)
                || layer == "server" && target.layer == "tests"
                || name == "quire-engine" && import == "quire-tiering";
            if !(allowed || *for_tests && allowed_in_tests) {
                forbidden.push(format!("{name} may not import {import}"));
            }
        }
    }
    assert!(forbidden.is_empty(), "{forbidden:#?}");
}

#[test]
fn server_has_one_folder_per_subsystem() {
    let entries = std::fs::read_dir(root().join("server")).expect("readable");
    let mut names: Vec<_> = entries.map(|entry| entry.expect("readable").file_name()).collect();
    names.sort();
    assert_eq!(names, SERVER_FOLDERS);
}

#[test]
fn order_respects_layers() {
    let mut layers: Vec<_> = ORDER.iter().map(|(layer, _)| *layer).collect();
    layers.dedup();
    assert_eq!(layers, ["config", "wire", "storage", "server"]);
}

#[test]
fn production_code_does_not_import_test_crates() {
    let packages = packages();
    let (tests, others): (Vec<_>, Vec<_>) =
        packages.iter().partition(|package| package.layer == "tests");
    for package in others {
        for (import, _) in package.imports.iter().filter(|(_, for_tests)| !for_tests) {
            let is_test = tests.iter().any(|test| test.name == *import);
            assert!(!is_test, "{} imports {import}", package.name);
        }
    }
}

#[test]
fn heavy_dependencies_stay_in_allowed_crates() {
    let mut escaped = Vec::new();
    for package in packages() {
        for (import, for_tests) in &package.imports {
            let rows = HEAVY_DEPENDENCIES.iter().filter(|(name, _)| name == import);
            let homes: Vec<&str> = rows.flat_map(|(_, homes)| *homes).copied().collect();
            if homes.is_empty() {
                continue;
            }

            let in_tests = package.layer == "tests" || *for_tests;
            let allowed_in_tests = homes.iter().any(|home| PROCESS_CRATES.contains(home));
            let allowed = homes.contains(&package.name.as_str()) || in_tests && allowed_in_tests;
            if !allowed {
                escaped.push(format!("{} may not import {import}", package.name));
            }
        }
    }
    assert!(escaped.is_empty(), "{escaped:#?}");
}

#[test]
fn every_crate_inherits_workspace_lints() {
    let with_unsafe_code = ["quire-allocator", "quire-file-hook", "quire-pcre"];
    for package in packages().into_iter().filter(|it| !with_unsafe_code.contains(&it.name.as_str()))
    {
        let manifests = crate::sources::files("toml");
        let own = manifests.iter().find(|(path, text)| {
            path.starts_with(&package.layer)
                && text.contains(&format!("name = \"{}\"\n", package.name))
                && text.contains("[package]")
        });
        let (path, text) = own.expect("a manifest");
        assert!(text.contains("[lints]\nworkspace = true"), "{path}");
    }
}

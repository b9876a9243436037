//! The allowed dependencies between crates, and on heavy external crates. Adding one is an
//! architectural decision, so it must be listed here for review.

use std::collections::BTreeMap;
use std::process::Command;

use serde_json::Value;

use crate::root;

/// Each crate, its layer, and the workspace crates that it may import. A crate may import only
/// crates listed before it, which rules out cycles.
const EDGES: &[(&str, &str, &[&str])] = &[
    ("quire-config", "config", &[]),
    ("quire-errors", "wire", &[]),
    ("quire-bson", "wire", &["quire-errors"]),
    ("quire-protocol", "wire", &["quire-bson", "quire-errors"]),
    ("quire-x509", "wire", &[]),
    ("quire-auth", "wire", &[]),
    ("quire-engine", "storage", &[]),
    ("quire-collation", "storage", &["quire-bson"]),
    ("quire-text", "storage", &["quire-bson"]),
    ("quire-geometry", "storage", &["quire-bson"]),
    ("quire-keys", "storage", &["quire-bson", "quire-collation", "quire-text", "quire-geometry"]),
    ("quire-log", "storage", &[]),
    (
        "quire-documents",
        "storage",
        &[
            "quire-bson",
            "quire-collation",
            "quire-text",
            "quire-geometry",
            "quire-keys",
            "quire-engine",
            "quire-log",
        ],
    ),
    ("quire-memory", "server", &["quire-errors"]),
    ("quire-recordings", "server", &["quire-bson", "quire-protocol"]),
    ("quire-access", "server", &["quire-auth", "quire-bson", "quire-errors"]),
    (
        "quire-query",
        "server",
        &[
            "quire-bson",
            "quire-collation",
            "quire-errors",
            "quire-text",
            "quire-geometry",
            "quire-keys",
            "quire-memory",
        ],
    ),
    ("quire-javascript", "server", &["quire-bson", "quire-errors", "quire-memory", "quire-query"]),
    ("quire-consensus", "server", &["quire-log"]),
    ("quire-failpoints", "server", &["quire-bson", "quire-errors"]),
    (
        "quire-execution",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-keys",
            "quire-log",
            "quire-memory",
            "quire-query",
            "quire-documents",
            "quire-consensus",
            "quire-failpoints",
        ],
    ),
    (
        "quire-replset",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-log",
            "quire-documents",
            "quire-consensus",
            "quire-execution",
        ],
    ),
    (
        "quire-groups",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-documents",
            "quire-execution",
            "quire-consensus",
            "quire-replset",
        ],
    ),
    (
        "quire-compat",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-protocol",
            "quire-auth",
            "quire-documents",
            "quire-access",
            "quire-query",
            "quire-execution",
            "quire-failpoints",
        ],
    ),
    (
        "quire-request",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-protocol",
            "quire-documents",
            "quire-memory",
            "quire-access",
            "quire-query",
            "quire-execution",
            "quire-consensus",
            "quire-replset",
            "quire-compat",
        ],
    ),
    (
        "quire-telemetry",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-protocol",
            "quire-documents",
            "quire-query",
            "quire-execution",
            "quire-compat",
            "quire-request",
        ],
    ),
    (
        "quire-cursors",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-memory",
            "quire-access",
            "quire-query",
            "quire-execution",
            "quire-compat",
            "quire-request",
            "quire-telemetry",
        ],
    ),
    (
        "quire-oplog",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-log",
            "quire-documents",
            "quire-memory",
            "quire-query",
            "quire-execution",
            "quire-consensus",
            "quire-replset",
            "quire-groups",
            "quire-compat",
            "quire-request",
        ],
    ),
    (
        "quire-security",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-protocol",
            "quire-auth",
            "quire-log",
            "quire-documents",
            "quire-access",
            "quire-execution",
            "quire-replset",
            "quire-groups",
            "quire-compat",
            "quire-request",
            "quire-telemetry",
        ],
    ),
    (
        "quire-transactions",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-protocol",
            "quire-log",
            "quire-documents",
            "quire-memory",
            "quire-access",
            "quire-execution",
            "quire-replset",
            "quire-groups",
            "quire-compat",
            "quire-request",
            "quire-telemetry",
            "quire-cursors",
        ],
    ),
    (
        "quire-context",
        "server",
        &[
            "quire-bson",
            "quire-errors",
            "quire-protocol",
            "quire-log",
            "quire-documents",
            "quire-access",
            "quire-query",
            "quire-execution",
            "quire-failpoints",
            "quire-replset",
            "quire-groups",
            "quire-compat",
            "quire-request",
            "quire-telemetry",
            "quire-cursors",
            "quire-oplog",
            "quire-security",
            "quire-transactions",
        ],
    ),
    (
        "quire-commands",
        "server",
        &[
            "quire-access",
            "quire-auth",
            "quire-bson",
            "quire-errors",
            "quire-protocol",
            "quire-keys",
            "quire-log",
            "quire-memory",
            "quire-query",
            "quire-execution",
            "quire-documents",
            "quire-consensus",
            "quire-failpoints",
            "quire-replset",
            "quire-groups",
            "quire-compat",
            "quire-request",
            "quire-telemetry",
            "quire-cursors",
            "quire-oplog",
            "quire-security",
            "quire-transactions",
            "quire-context",
        ],
    ),
    (
        "quire-dispatch",
        "server",
        &[
            "quire-access",
            "quire-auth",
            "quire-bson",
            "quire-errors",
            "quire-protocol",
            "quire-keys",
            "quire-log",
            "quire-memory",
            "quire-query",
            "quire-execution",
            "quire-documents",
            "quire-consensus",
            "quire-failpoints",
            "quire-replset",
            "quire-groups",
            "quire-compat",
            "quire-request",
            "quire-telemetry",
            "quire-oplog",
            "quire-security",
            "quire-transactions",
            "quire-context",
            "quire-commands",
        ],
    ),
    (
        "quired",
        "server",
        &[
            "quire-access",
            "quire-auth",
            "quire-bson",
            "quire-errors",
            "quire-protocol",
            "quire-engine",
            "quire-keys",
            "quire-log",
            "quire-memory",
            "quire-documents",
            "quire-query",
            "quire-javascript",
            "quire-execution",
            "quire-consensus",
            "quire-failpoints",
            "quire-replset",
            "quire-groups",
            "quire-compat",
            "quire-request",
            "quire-telemetry",
            "quire-security",
            "quire-context",
            "quire-dispatch",
            "quire-recordings",
            "quire-config",
            "quire-x509",
        ],
    ),
];

/// The layers that each layer may depend on, besides itself.
const LAYERS: &[(&str, &[&str])] = &[
    ("wire", &[]),
    ("storage", &["wire"]),
    ("server", &["storage", "wire"]),
    ("config", &[]),
    ("tests", &["server", "storage", "wire", "config"]),
];

/// Heavy external dependencies and the only crates that may use them. Tests may use the daemon's.
const HEAVY_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("rocksdb", &["quire-engine"]),
    ("librocksdb-sys", &["quire-engine"]),
    ("bson", &["quire-bson"]),
    ("raft", &["quire-consensus"]),
    ("protobuf", &["quire-consensus"]),
    ("slog", &["quire-consensus"]),
    ("rquickjs", &["quire-javascript"]),
    ("icu_collator", &["quire-collation"]),
    ("icu_locale_core", &["quire-collation"]),
    ("frostem", &["quire-text"]),
    ("stop-words", &["quire-text"]),
    ("s2rst", &["quire-geometry"]),
    ("config", &["quire-config"]),
    // Only the benchmark and chaos tools may use the MongoDB driver.
    ("mongodb", &["quire-bench", "quire-chaos"]),
    ("tokio", &["quired"]),
    ("hyper", &["quired"]),
    ("hyper-util", &["quired"]),
    ("http-body-util", &["quired"]),
    ("rustls", &["quired"]),
    ("tokio-rustls", &["quired"]),
    ("tracing-subscriber", &["quired"]),
    ("tikv-jemallocator", &["quired"]),
];

fn below(layer: &str) -> &'static [&'static str] {
    LAYERS.iter().find(|(own, _)| *own == layer).expect("a layer").1
}

/// A workspace package.
struct Package {
    name: String,
    /// The top-level directory of the package.
    layer: String,
    /// The name of each dependency, and whether it is a dev-dependency.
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

#[test]
fn crate_dependencies_match_matrix() {
    let packages = packages();
    let mut forbidden = Vec::new();
    for package in packages.iter().filter(|package| package.layer != "tests") {
        let Some((_, layer, allowed)) = EDGES.iter().find(|(name, _, _)| *name == package.name)
        else {
            forbidden.push(format!("{} is not in the matrix", package.name));
            continue;
        };
        if *layer != package.layer {
            forbidden.push(format!("{} lives in {}, not {layer}", package.name, package.layer));
        }
        for (import, for_tests) in &package.imports {
            let Some(target) = packages.iter().find(|other| other.name == *import) else {
                continue;
            };
            // Tests may use their own layer and those below it; the server's may also use test support.
            let allowed_in_tests = target.layer == *layer
                || below(layer).contains(&&*target.layer)
                || *layer == "server" && target.layer == "tests";
            let allowed = allowed.contains(&import.as_str()) || *for_tests && allowed_in_tests;
            if !allowed {
                forbidden.push(format!("{} may not import {import}", package.name));
            }
        }
    }
    assert!(forbidden.is_empty(), "{forbidden:#?}");
}

#[test]
fn matrix_respects_layers_and_is_acyclic() {
    let layer_of: BTreeMap<&str, &str> =
        EDGES.iter().map(|(name, layer, _)| (*name, *layer)).collect();
    let mut forbidden = Vec::new();
    for (position, (name, layer, imports)) in EDGES.iter().enumerate() {
        let below = below(layer);
        for import in *imports {
            let target = layer_of[import];
            // Only the daemon reads configuration.
            let configures = *name == "quired" && target == "config";
            if target != *layer && !below.contains(&target) && !configures {
                forbidden.push(format!("{name} ({layer}) may not import {import} ({target})"));
            }
            if EDGES.iter().position(|(own, _, _)| own == import) >= Some(position) {
                forbidden.push(format!("{name} imports {import}, which is not listed before it"));
            }
        }
    }
    assert!(forbidden.is_empty(), "{forbidden:#?}");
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
            let Some((_, homes)) = HEAVY_DEPENDENCIES.iter().find(|(name, _)| name == import)
            else {
                continue;
            };
            let in_tests = package.layer == "tests" || *for_tests;
            let home =
                homes.contains(&package.name.as_str()) || in_tests && homes.contains(&"quired");
            if !home {
                escaped.push(format!("{} may not import {import}", package.name));
            }
        }
    }
    assert!(escaped.is_empty(), "{escaped:#?}");
}

#[test]
fn every_crate_inherits_workspace_lints() {
    for package in packages() {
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

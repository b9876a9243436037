//! Server configuration: defaults, overridden by the file, then the environment, then command line
//! flags.
//!
//! All settings are defined in one table, [`SETTINGS`]. The daemon calls [`load`] once and
//! translates [`Settings`] into each crate's options; no other crate reads configuration.
//!
//! Unknown keys and unsupported security settings are errors. Other unsupported settings log a
//! warning.

mod audit;
mod backup;
mod bucket;
mod cluster_auth;
mod environment;
mod error;
pub mod exit;
mod fields;
mod file;
mod first_start;
mod flags;
mod help;
mod ini;
mod launch;
mod layer;
mod replica_set;
mod secret;
mod setting;
mod settings;
mod subcommands;
mod suggestion;
mod support;
mod table;
mod text;
mod tls;
mod tools;

pub use audit::{AuditDestination, AuditSettings};
pub use backup::{BackupLocation, BackupSettings, QueryableBackupSettings};
pub use bucket::BucketSettings;
pub use cluster_auth::ClusterAuth;
pub use error::InvalidConfig;
pub use first_start::{FirstStart, FirstUser};
pub use launch::{Launch, ProcessInputs, load, reads_variable};
pub use replica_set::{ReplicaSetSetting, SeedAddress, SingleNodeMode};
pub use secret::SecretText;
pub use setting::{Alias, FlagSpelling, FlagValue, Setting, SettingKind, Support};
pub use settings::{
    AccessMode, CompressorName, ConsoleSettings, LogDestination, LogRotation, Net, Oplog, Process,
    ProfileMode, ProfilingSettings, Security, Settings, Storage, StorageEngine, SystemLog,
    UnixSockets,
};
pub use support::Warning;
pub use table::{LOG_COMPONENTS, SETTINGS};
pub use text::{markdown_table, version};
pub use tls::{PemFile, TlsMode, TlsProtocol, TlsSettings};
pub use tools::{BackupAction, MigrateSetting, RestoreSetting, Tool};

/// A JSON value, as reported by `getCmdLineOpts`.
pub use serde_json::Value as Tree;

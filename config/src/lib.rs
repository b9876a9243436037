//! What the operator asked for: defaults, then the file, then the environment, then the flags.
//!
//! Owns every spelling of every setting (one table, [`SETTINGS`]), their types and bounds, and what
//! is said about the ones that cannot be honoured. The daemon calls [`load`] once and translates
//! [`Settings`] into each crate's own options; no other crate reads configuration.
//!
//! Never ignores a key it does not know, refuses what asks for a protection that is not there, never
//! accepts another setting that is not in force without a warning for the log, and touches nothing but
//! the configuration file.

mod audit;
mod cluster_auth;
mod environment;
pub mod exit;
mod fields;
mod file;
mod first_start;
mod flags;
mod ini;
mod launch;
mod layer;
mod refusal;
mod replica_set;
mod secret;
mod setting;
mod settings;
mod support;
mod table;
mod test_server;
mod text;
mod tls;
mod tools;

pub use audit::{AuditDestination, AuditSettings};
pub use cluster_auth::ClusterAuth;
pub use first_start::{FirstStart, FirstUser};
pub use launch::{Launch, ProcessInputs, load, reads_variable};
pub use refusal::InvalidConfig;
pub use replica_set::{LoneSetting, ReplicaSetSetting, SeedAddress};
pub use secret::SecretText;
pub use setting::{Alias, FlagSpelling, Gives, Setting, SettingKind, Support};
pub use settings::{
    AccessMode, CompressorName, LogDestination, LogRotation, Net, Oplog, Process, ProfileMode,
    ProfilingSettings, RecordingSetting, Security, Settings, Storage, StorageEngine, SystemLog,
    UnixSockets,
};
pub use support::Warning;
pub use table::{LOG_COMPONENTS, SETTINGS};
pub use test_server::TestServer;
pub use text::{help, markdown_table, version};
pub use tls::{PemFile, TlsMode, TlsProtocol, TlsSettings};
pub use tools::{MatrixSetting, ReplayedAgainst, Tool};

/// A value as `getCmdLineOpts` shows it.
pub use serde_json::Value as Tree;

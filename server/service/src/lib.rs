//! What serves a request, whatever it asks for.
//!
//! Owns what all commands stand on: the server's parts and a request's context, arguments and replies,
//! concerns, cursors, sessions, running operations, parameters and counters. Names no command, no
//! runtime and no socket.

pub mod access;
pub mod arguments;
pub mod audit;
pub mod chance;
pub mod change_streams;
pub mod checkouts;
pub mod client;
pub mod clock_dial;
pub mod command;
pub mod commit_quorums;
pub mod computed;
pub mod computing;
pub mod concerns;
pub mod counters;
pub mod current_op;
pub mod cursors;
pub mod encryption;
pub mod facts;
pub mod first_batch;
pub mod generic;
pub mod host;
pub mod ingress;
pub mod injected;
pub mod json;
pub mod labels;
pub mod last_outcome;
pub mod maintenance;
pub mod operations;
pub mod own_group;
pub mod own_thread;
pub mod parameters;
pub mod persona;
pub mod profiling;
pub mod query_settings;
pub mod query_stats;
pub mod raft_group;
pub mod recording;
pub mod redaction;
pub mod reply;
pub mod reply_memory;
pub mod reported;
pub mod retrying;
pub mod scripts;
pub mod server;
pub mod sessions;
pub mod shared_settings;
pub mod slow;
pub mod stable_api;
pub mod strangers;
pub mod top;
pub mod topology;
pub mod trailer;
pub mod transactions;
pub mod views;
pub mod write_block;

pub use access::{AccessControl, MemberKeys};
pub use audit::{AuditFormat, AuditLog, AuditSink};
pub use client::{Client, RemoteEnd};
pub use clock_dial::{ClockDial, ClockSetting};
pub use command::Command;
pub use computing::{ComputePool, ComputeTurn};
pub use counters::{LATENCY_BOUNDS_MICROS, Latency};
pub use encryption::{ClientCertificate, ClientTls, TlsHost, TlsStatus};
pub use facts::Facts;
pub use host::{
    CompressionCounts, ConnectionCounts, DiskSpace, Host, HostProcessUsage, MemoryUse,
    NetworkCounts, Recoded, ShutdownRequest,
};
pub use ingress::{ConnectionVerdict, QueueTurn};
pub use operations::Stop;
pub use own_group::OwnGroup;
pub use parameters::Parameters;
pub use persona::{Behaviour, Persona};
pub use profiling::{Profiling, ProfilingLevel as ProfileLevel};
pub use raft_group::RaftGroup;
pub use reply::{Answer, error_reply};
pub use scripts::may_run_scripts;
pub use server::Server;
pub use strangers::StrangerBounds;

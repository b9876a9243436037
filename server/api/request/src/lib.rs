//! The types that describe a request: its client, its generic arguments, the properties of its
//! command, the running operation and its reply. Also the interfaces to the process ([`host`],
//! [`compute_pool`]) and admission control ([`ingress`], [`step_priority`]).

pub mod adjustable_clock;
pub mod arguments;
pub mod client;
pub mod command;
pub mod compute_pool;
pub mod generic_arguments;
pub mod host;
pub mod ingress;
pub mod last_outcome;
pub mod lsid;
pub mod namespaces;
pub mod operations;
pub mod outbound;
pub mod query_randomness;
pub mod query_settings;
pub mod redaction;
pub mod reply;
pub mod reply_memory;
pub mod step_priority;
pub mod tls;
pub mod transaction_info;

//! The types that describe a request: its client, its generic arguments, the properties of its command,
//! the running operation and its reply. Also the interfaces to the process ([`host`], [`computing`]) and
//! admission control ([`ingress`]).

pub mod arguments;
pub mod chance;
pub mod client;
pub mod clock_dial;
pub mod command;
pub mod computing;
pub mod encryption;
pub mod generic;
pub mod host;
pub mod ingress;
pub mod last_outcome;
pub mod lsid;
pub mod namespaces;
pub mod operations;
pub mod query_settings;
pub mod redaction;
pub mod reply;
pub mod reply_memory;
pub mod transaction_facts;

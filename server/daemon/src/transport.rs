//! Byte streams shared by clients, peers and HTTP: sockets, TLS and an HTTP client.

pub(crate) mod http_client;
pub(crate) mod socket;
pub(crate) mod tls;
pub(crate) mod websocket;

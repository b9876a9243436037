//! Byte streams shared by clients, peers and HTTP: sockets, TLS and an HTTP client.

pub mod http_client;
pub mod socket;
pub mod tls;
pub mod websocket;

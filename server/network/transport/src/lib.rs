//! The byte streams that clients, peers and the HTTP port share: sockets, TLS and WebSocket
//! tunnels. Also contains the wire protocol client, and the HTTP client that fetches OIDC keys and
//! OCSP responses.

pub mod http_client;
pub mod socket;
pub mod tls;
pub mod websocket;
pub mod wire_client;

//! Traffic recordings: client requests and replies stored in a file, and replayed against other
//! servers.
//!
//! Defines the file format, replay, and the comparison of replies, which allows for
//! server-generated ids, cursors, sessions and timestamps. Replay uses blocking sockets and is
//! meant for command-line tools; a running server only writes recordings.
//!
//! ```text
//! server -> ServedExchange -> file -> RecordingReader -> Player -> another server
//!                                            |                           |
//!                                            +------> Comparison <-------+ -> Findings
//! ```

mod comparison;
mod exchange;
mod findings;
mod id_mapping;
mod play;
mod reader;
mod request_shape;
mod run_time;
mod sockets;

pub use comparison::ReplyDifference;
pub use exchange::{Exchange, ExchangeOutcome, RecordingHeader, ServedExchange, full_marker};
pub use findings::{Finding, Findings};
pub use play::{Player, ReplayTarget, compare_servers, replay};
pub use reader::{RecordingError, RecordingReader};
pub use sockets::SocketServer;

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
mod correspondence;
mod exchange;
mod findings;
mod play;
mod question;
mod reader;
mod run_time;
mod sockets;

pub use comparison::AnswerDifference;
pub use exchange::{Answered, Exchange, RecordingStart, ServedExchange, full_mark};
pub use findings::{Finding, Findings};
pub use play::{AnsweringServer, Player, compare_servers, replay};
pub use reader::{RecordingFault, RecordingReader};
pub use sockets::SocketServer;

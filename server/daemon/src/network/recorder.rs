//! Traffic recording (`--record`): writes client requests and replies to a file for `quired replay`
//! and `quired lint`.
//!
//! Authentication commands, commands with passwords, documents with stored credentials, and traffic
//! between members are never recorded. An exchange is written before its reply is sent, so the file
//! preserves causal order. Only one exchange is buffered at a time; other clients wait.

use crate::process::exit::FatalError;
use crate::runtime::compute_threads::work_on;
use parking_lot::Mutex;
use quire_compat::emulated_version::EmulatedVersion;
use quire_compat::parameters::Parameters;
use quire_config::RecordingSetting;
use quire_config::exit::{BAD_OPTIONS, FAILURE};
use quire_dispatch::Response;
use quire_protocol::Request;
use quire_recordings::{ExchangeOutcome, RecordingHeader, ServedExchange, full_marker};
use quire_request::client::Client;
use quire_request::redaction::{has_credentials, has_secrets};
use quire_sasl::Zeroize;
use quire_server_state::Server;
use std::fs::File;
use std::io::{self, Write};

/// Maximum buffer capacity that the traffic recorder keeps between requests.
const RETAINED_BUFFER_BYTES_MAX: usize = 64 << 10;

pub(crate) struct Recorder {
    /// The recording file; `None` once it is full or a write has failed.
    file: Mutex<Option<RecordingFile>>,
}

struct RecordingFile {
    file: File,
    bytes_left: u64,
    buffer: Vec<u8>,
}

impl Recorder {
    pub(crate) fn begin(
        setting: &RecordingSetting,
        parameters: &Parameters,
        (persona, port, at_millis): (EmulatedVersion, u16, i64),
    ) -> Result<Recorder, FatalError> {
        if !parameters.test_commands_enabled() {
            let why = "recording.path (--record) requires --setParameter enableTestCommands=1";
            return Err(FatalError::new(BAD_OPTIONS, why));
        }
        let path = setting.directory.join(format!("{at_millis}-{port}.bson"));
        let version = persona.feature_compatibility_version();
        let start = RecordingHeader { version, at_millis }.to_bytes();
        let begin = || -> io::Result<File> {
            std::fs::create_dir_all(&setting.directory)?;
            let mut file = File::create_new(&path)?;
            file.write_all(&start)?;
            Ok(file)
        };
        let file = begin().map_err(|error| {
            FatalError::new(FAILURE, format!("cannot record to {}: {error}", path.display()))
        })?;
        tracing::warn!(
            target: "CONTROL",
            id = 7_100_260,
            ctx = "initandlisten",
            tag = "startupWarnings",
            path = %path.display(),
            "Traffic recording is enabled: client requests and replies, including user data, are \
             written to disk"
        );
        let bytes_left = setting.bytes_max.saturating_sub(start.len() as u64);
        let file = RecordingFile { file, bytes_left, buffer: Vec::new() };
        Ok(Recorder { file: Mutex::new(Some(file)) })
    }

    /// Records a request and the response that is about to be sent.
    pub(crate) fn record(
        &self,
        (server, client): (&Server, &Client),
        request: &Request,
        response: &Response,
    ) {
        if client.is_internal() || has_secrets(request.body()) {
            return;
        }
        let outcome = match response {
            Response::HangUp => ExchangeOutcome::HangUp,
            Response::Answer(_) if request.more_to_come() => ExchangeOutcome::NoReply,
            Response::Answer(answer) => ExchangeOutcome::Reply(answer.body.as_raw()),
        };
        let reply_bytes = match outcome {
            ExchangeOutcome::Reply(reply) => reply.as_bytes().len(),
            ExchangeOutcome::NoReply | ExchangeOutcome::HangUp => 0,
        };
        let exchange = ServedExchange {
            at_millis: server.now_millis(),
            connection: client.id,
            application: client.app_name(),
            request,
            outcome,
        };
        let bytes = request.message_bytes().saturating_add(reply_bytes);
        work_on(bytes, || self.write_exchange(&exchange));
    }

    fn write_exchange(&self, exchange: &ServedExchange<'_>) {
        let mut open = self.file.lock();
        let Some(file) = open.as_mut() else { return };
        match file.append(exchange) {
            Ok(true) => return,
            Ok(false) => tracing::warn!(
                target: "CONTROL",
                id = 7_100_261,
                "Recording stopped: the file reached its size limit; see --recordSizeMB"
            ),
            Err(error) => tracing::error!(
                target: "CONTROL",
                id = 7_100_262,
                error = %error,
                "Recording stopped: failed to write to the file"
            ),
        }
        *open = None;
    }
}

impl RecordingFile {
    /// Writes a request and its reply to the recording. Returns `false` if the file size limit is
    /// reached.
    fn append(&mut self, exchange: &ServedExchange<'_>) -> io::Result<bool> {
        let mut bytes = exchange.write(std::mem::take(&mut self.buffer));
        let has_capacity = match has_credentials(&bytes) {
            true => {
                bytes.zeroize();
                true
            }
            false => self.write(&bytes)?,
        };
        if bytes.capacity() <= RETAINED_BUFFER_BYTES_MAX {
            bytes.clear();
            self.buffer = bytes;
        }
        Ok(has_capacity)
    }

    fn write(&mut self, exchange: &[u8]) -> io::Result<bool> {
        let Some(left) = self.bytes_left.checked_sub(exchange.len() as u64) else {
            self.file.write_all(&full_marker())?;
            return Ok(false);
        };
        self.bytes_left = left;
        self.file.write_all(exchange)?;
        Ok(true)
    }
}

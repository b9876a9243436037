//! `--record`: what clients ask and are answered, into a file that `quired replay` and `quired lint` read.
//!
//! Owns the file, and what never gets into it: logins, commands that carry passwords, documents with what is kept of
//! passwords, and what members say to each other. An exchange is written before its client hears the answer, so what
//! follows from it stands behind it. One is in memory at a time; a client that asks meanwhile waits.

use crate::process::exit::FatalError;
use crate::runtime::compute_threads::work_on;
use parking_lot::Mutex;
use quire_auth::Zeroize;
use quire_compat::parameters::Parameters;
use quire_compat::persona::Persona;
use quire_config::RecordingSetting;
use quire_config::exit::{BAD_OPTIONS, FAILURE};
use quire_context::Server;
use quire_dispatch::Response;
use quire_protocol::Request;
use quire_recordings::{Answered, RecordingStart, ServedExchange, full_mark};
use quire_request::client::Client;
use quire_request::redaction::{has_credentials, has_secrets};
use std::fs::File;
use std::io::{self, Write};

/// The memory that is kept for the next exchange.
const BUFFER_BYTES_KEPT: usize = 64 << 10;

/// See the module.
pub(crate) struct Recorder {
    /// `None` once it is full, or cannot be written.
    file: Mutex<Option<RecordingFile>>,
}

struct RecordingFile {
    file: File,
    bytes_left: u64,
    buffer: Vec<u8>,
}

impl Recorder {
    /// Begins a file of its own in the directory.
    pub(crate) fn begin(
        setting: &RecordingSetting,
        parameters: &Parameters,
        (persona, port, at_millis): (Persona, u16, i64),
    ) -> Result<Recorder, FatalError> {
        if !parameters.test_commands_enabled() {
            let why = "recording.path (--record) needs --setParameter enableTestCommands=1";
            return Err(FatalError::new(BAD_OPTIONS, why));
        }
        let path = setting.directory.join(format!("{at_millis}-{port}.bson"));
        let version = persona.feature_compatibility_version();
        let start = RecordingStart { version, at_millis }.to_bytes();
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
            "What clients ask and are answered is recorded, their data included"
        );
        let bytes_left = setting.bytes_max.saturating_sub(start.len() as u64);
        let file = RecordingFile { file, bytes_left, buffer: Vec::new() };
        Ok(Recorder { file: Mutex::new(Some(file)) })
    }

    /// Records what a client has asked and is about to hear.
    pub(crate) fn note(
        &self,
        (server, client): (&Server, &Client),
        request: &Request,
        response: &Response,
    ) {
        if client.is_internal() || has_secrets(request.body()) {
            return;
        }
        let answered = match response {
            Response::HangUp => Answered::HangUp,
            Response::Answer(_) if request.more_to_come() => Answered::Silence,
            Response::Answer(answer) => Answered::Reply(answer.body.as_raw()),
        };
        let reply_bytes = match answered {
            Answered::Reply(reply) => reply.as_bytes().len(),
            Answered::Silence | Answered::HangUp => 0,
        };
        let exchange = ServedExchange {
            at_millis: server.now_millis(),
            connection: client.id,
            application: client.app_name(),
            request,
            answered,
        };
        let bytes = request.message_bytes().saturating_add(reply_bytes);
        work_on(bytes, || self.keep(&exchange));
    }

    fn keep(&self, exchange: &ServedExchange<'_>) {
        let mut open = self.file.lock();
        let Some(file) = open.as_mut() else { return };
        match file.append(exchange) {
            Ok(true) => return,
            Ok(false) => tracing::warn!(
                target: "CONTROL",
                id = 7_100_261,
                "The recording is full, and nothing more is recorded; see --recordSizeMB"
            ),
            Err(error) => tracing::error!(
                target: "CONTROL",
                id = 7_100_262,
                error = %error,
                "The recording cannot be written, and nothing more is recorded"
            ),
        }
        *open = None;
    }
}

impl RecordingFile {
    /// Writes an exchange, unless there is no room for it any more.
    fn append(&mut self, exchange: &ServedExchange<'_>) -> io::Result<bool> {
        let mut bytes = exchange.write(std::mem::take(&mut self.buffer));
        let has_room = match has_credentials(&bytes) {
            true => {
                bytes.zeroize();
                true
            }
            false => self.write(&bytes)?,
        };
        if bytes.capacity() <= BUFFER_BYTES_KEPT {
            bytes.clear();
            self.buffer = bytes;
        }
        Ok(has_room)
    }

    fn write(&mut self, exchange: &[u8]) -> io::Result<bool> {
        let Some(left) = self.bytes_left.checked_sub(exchange.len() as u64) else {
            self.file.write_all(&full_mark())?;
            return Ok(false);
        };
        self.bytes_left = left;
        self.file.write_all(exchange)?;
        Ok(true)
    }
}

//! Completes replies with the fields common to all commands: `ok`, `$clusterTime`, `operationTime`,
//! error labels and `topologyVersion`, including fail point overrides.

use quire_bson::{Bson, DocBuf, DocBuilder, RawDoc, RawValue, Timestamp};
use quire_compat::emulated_version::{Behaviour, EmulatedVersion};
use quire_errors::{Code, CommandError, Result};
use quire_failpoints::FailCommand;
use quire_request::arguments::integer;
use quire_request::command::CommandProperties;
use quire_request::reply::{
    FinishedReply, Reply, WRITE_CONCERN_ERROR, append_error, append_failure, append_labels,
    attached_write_concern_error,
};
use quire_server_state::{Context, Server};
use quire_transactions::error_labels::{
    self, RETRYABLE, ReplyFailures, SYSTEM_OVERLOADED, TransactionRole,
};

/// Errors which mean that this member's role is not what the client assumed.
const NOT_PRIMARY: &[Code] = &[
    Code::PrimarySteppedDown,
    Code::NotWritablePrimary,
    Code::InterruptedDueToReplStateChange,
    Code::NotPrimaryNoSecondaryOk,
    Code::NotPrimaryOrSecondary,
];

const SHUTDOWN: &[Code] = &[Code::ShutdownInProgress, Code::InterruptedAtShutdown];

/// Appends the common trailing fields to one reply.
#[derive(Clone, Copy)]
pub struct Trailer<'a> {
    server: &'a Server,
    /// `None` if the request failed before it was registered as a running operation.
    request: Option<TrailerRequest<'a>>,
}

#[derive(Clone, Copy)]
struct TrailerRequest<'a> {
    context: &'a Context<'a>,
    role: TransactionRole,
    takes_write_concern: bool,
}

/// The errors in a reply, from which its labels are derived.
struct ErrorSummary<'a> {
    failures: ReplyFailures,
    labels: &'a [&'static str],
}

impl TrailerRequest<'_> {
    /// Returns whether a retry could apply a change twice, or skip results. A retryable write is
    /// executed only once, and an error aborts a transaction.
    fn could_repeat_effect(&self) -> bool {
        self.role == TransactionRole::None && self.context.operation.may_have_had_effect()
    }

    /// Returns whether the request opens a change stream or runs `getMore` on one.
    fn is_change_stream(&self) -> bool {
        let operation = self.context.operation;
        let command = match operation.command.name {
            "aggregate" => Some(self.context.body()),
            "getMore" => operation.stats.originating.get().map(|command| command.as_raw()),
            _ => None,
        };
        let stages = command.and_then(|command| command.get("pipeline")?.as_array());
        stages.is_some_and(quire_change_streams::is_change_stream)
    }
}

impl<'a> Trailer<'a> {
    /// Creates the reply builder for a request that failed before it was registered as a running
    /// operation.
    pub fn bare(server: &'a Server) -> Trailer<'a> {
        Trailer { server, request: None }
    }

    pub fn new(context: &'a Context<'a>, command: &CommandProperties) -> Trailer<'a> {
        let role = match TransactionRole::of(command, context.generic) {
            // Do not treat a write to the `local` database as retryable: it keeps no retry history,
            // so a retry would execute the write twice.
            TransactionRole::RetryableWrite
                if context.server.groups().is_unreplicated(context.database()) =>
            {
                TransactionRole::None
            }
            role => role,
        };
        let takes_write_concern = command.data_use.takes_write_concern();
        let request = Some(TrailerRequest { context, role, takes_write_concern });
        Trailer { server: context.server, request }
    }

    /// Builds the complete reply from a command's result.
    pub fn end(&self, outcome: Result<Reply>) -> FinishedReply {
        match outcome {
            Ok(mut reply) => {
                let (more, memory) = (reply.more, std::mem::take(&mut reply.memory));
                FinishedReply { body: self.end_reply(reply), more, memory }
            }
            Err(error) => FinishedReply::of(self.end_failure(&error)),
        }
    }

    fn end_reply(&self, mut reply: Reply) -> DocBuf {
        let unmet = reply.write_concern_error.take();
        let summary = self.summary(None, unmet.as_ref());
        match (self.injected_write_concern_error(), &unmet) {
            (Some(injected), _) => _ = reply.builder().append_doc(WRITE_CONCERN_ERROR, injected),
            (None, Some(error)) => {
                let emulated_version = self.emulated_version();
                reply
                    .builder()
                    .append_with(WRITE_CONCERN_ERROR, |b| append_error(b, emulated_version, error));
            }
            (None, None) => {}
        }
        self.append_labels(reply.builder(), &summary);
        reply.builder().append_f64("ok", 1.0);
        self.append(reply.builder(), &summary);
        reply.finish()
    }

    fn end_failure(&self, error: &CommandError) -> DocBuf {
        let mut builder = DocBuilder::new();
        append_failure(&mut builder, self.emulated_version(), error);
        if let Some(injected) = self.injected_write_concern_error() {
            builder.append_doc(WRITE_CONCERN_ERROR, injected);
        }
        let summary = self.summary(Some(error), None);
        self.append_labels(&mut builder, &summary);
        self.append(&mut builder, &summary);
        builder.finish()
    }

    fn emulated_version(&self) -> EmulatedVersion {
        self.server.info().emulated_version
    }

    fn injected(&self) -> Option<&'a FailCommand> {
        self.request.and_then(|request| request.context.injected)
    }

    /// Returns the `writeConcernError` injected by a fail point, which overrides the real outcome.
    fn injected_write_concern_error(&self) -> Option<RawDoc<'a>> {
        let request = self.request.filter(|request| request.takes_write_concern)?;
        request.context.injected?.write_concern_error()
    }

    fn summary<'e>(
        &self,
        error: Option<&'e CommandError>,
        write_concern_error: Option<&'e CommandError>,
    ) -> ErrorSummary<'e> {
        let injected = self.injected_write_concern_error().map(code_of);
        let unmet = match error {
            Some(error) => attached_write_concern_error(error).and_then(code_of),
            None => write_concern_error.map(CommandError::code),
        };
        let failures = ReplyFailures {
            code: error.map(CommandError::code),
            write_concern_code: injected.unwrap_or(unmet),
            wrote_nothing: self.request.is_some_and(|request| {
                request.context.client.has_written() && !request.context.operation.wrote()
            }),
            is_change_stream: error.is_some()
                && self.request.is_some_and(|request| request.is_change_stream()),
        };
        let own = error.or(write_concern_error);
        ErrorSummary { failures, labels: own.map(CommandError::labels).unwrap_or_default() }
    }

    fn labels(&self, summary: &ErrorSummary<'a>) -> Vec<&'a str> {
        let failures = &summary.failures;
        if failures.code.is_none() && failures.write_concern_code.is_none() {
            return Vec::new();
        }
        if let Some(instead) = self.injected().and_then(|injected| injected.labels.as_ref()) {
            return instead.iter().map(String::as_str).collect();
        }
        let mut all: Vec<&str> = summary.labels.to_vec();
        let ordinary = self.request.filter(|request| !request.context.client.is_internal());
        let role = ordinary.map_or(TransactionRole::None, |request| request.role);
        for label in error_labels::labels(self.server.info().emulated_version, role, failures) {
            if !all.contains(&label) {
                all.push(label);
            }
        }

        // A real overload can close a change stream's cursor, which the driver must then reopen.
        if failures.is_change_stream && summary.labels.contains(&SYSTEM_OVERLOADED) {
            all.push(error_labels::RESUMABLE_CHANGE_STREAM);
        }
        if self.request.is_some_and(|request| request.could_repeat_effect()) {
            all.retain(|label| *label != RETRYABLE);
        }
        all
    }

    /// Appends the error labels, and the suggested backoff for overload errors.
    fn append_labels(&self, b: &mut DocBuilder, summary: &ErrorSummary<'a>) {
        let labels = self.labels(summary);
        append_labels(b, &labels);
        let client = self.request.map(|request| request.context.client);
        if labels.contains(&SYSTEM_OVERLOADED)
            && !client.is_some_and(|client| client.is_internal())
            && let Some(millis) = self.server.parameters().client_backoff_millis()
        {
            b.append_i64("baseBackoffMS", millis);
        }
    }

    /// Appends `topologyVersion`, `$clusterTime` and `operationTime` as applicable.
    fn append(&self, b: &mut DocBuilder, summary: &ErrorSummary<'_>) {
        let emulated_version = self.server.info().emulated_version;
        if emulated_version.has(Behaviour::TopologyVersion)
            && self.indicates_state_change(&summary.failures)
        {
            b.append_bson("topologyVersion", &self.version_for_error());
        }
        let Some(set) = self.server.replica_set() else { return };
        let operation_time = set.operation_time();
        // A member of a replica set that has not been initiated has no cluster time.
        if operation_time.time == 0 {
            return;
        }
        append_cluster_time(b, set.cluster_time_at(operation_time));
        append_timestamp(b, "operationTime", operation_time);
    }

    fn indicates_state_change(&self, failures: &ReplyFailures) -> bool {
        let is_ending = self.server.topology().is_shutting_down();
        // On a standalone, omit `topologyVersion` from errors injected by `failCommand`. Without
        // the field, a driver marks the server unknown and rechecks it at once.
        if self.server.replica_set().is_none() && self.injected().is_some_and(FailCommand::fails) {
            return false;
        }
        let is_state_change =
            |code: Code| NOT_PRIMARY.contains(&code) || is_ending && SHUTDOWN.contains(&code);
        failures.code.is_some_and(is_state_change)
            || failures.write_concern_code.is_some_and(is_state_change)
    }

    /// Returns the `topologyVersion` for an error reply. An error injected by `failCommand` reports
    /// the current version, since the topology has not changed.
    fn version_for_error(&self) -> Bson {
        let topology = self.server.topology();
        match self.injected().is_some_and(FailCommand::fails) {
            true => topology.version(topology.counter()),
            false => topology.version_for_error(),
        }
    }
}

fn code_of(error: RawDoc<'_>) -> Option<Code> {
    let number = integer(error.get("code")?)?;
    i32::try_from(number).ok().map(Code::from_number)
}

fn append_timestamp(b: &mut DocBuilder, name: &str, Timestamp { time, increment }: Timestamp) {
    b.append(name, RawValue::Timestamp { time, increment });
}

/// A pre-encoded `$clusterTime` document, `{clusterTime: …, signature: {hash: …, keyId: 0}}`, into
/// which the timestamp is patched. The signature is zero; drivers echo it without checking.
const GOSSIP: [u8; 88] = *b"\x58\0\0\0\
    \x11clusterTime\0\0\0\0\0\0\0\0\0\
    \x03signature\0\x33\0\0\0\
    \x05hash\0\x14\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\
    \x12keyId\0\0\0\0\0\0\0\0\0\
    \0\0";

/// Byte offset of the timestamp in `GOSSIP`.
const TIME_AT: usize = 17;

fn append_cluster_time(b: &mut DocBuilder, Timestamp { time, increment }: Timestamp) {
    let mut gossip = GOSSIP;
    let encoded = u64::from(time) << 32 | u64::from(increment);
    gossip[TIME_AT..TIME_AT + 8].copy_from_slice(&encoded.to_le_bytes());
    b.append_raw(b"$clusterTime", 0x03, &gossip);
}

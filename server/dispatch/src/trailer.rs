//! Completes replies with the fields common to all commands: `ok`, `$clusterTime`, `operationTime`,
//! error labels and `topologyVersion`, including fail point overrides.

use quire_bson::{Bson, DocBuf, DocBuilder, RawDoc, RawValue, Timestamp};
use quire_compat::persona::{Behaviour, Persona};
use quire_context::{Context, Server};
use quire_errors::{Code, CommandError, Result};
use quire_failpoints::FailCommand;
use quire_oplog::change_streams;
use quire_request::arguments::integer;
use quire_request::command::CommandProperties;
use quire_request::reply::{
    Answer, Reply, WRITE_CONCERN_ERROR, append_error, append_failure, append_labels,
};
use quire_transactions::labels::{self, ReplyFailures, SYSTEM_OVERLOADED, TransactionRole};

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
    /// `None` if the request failed before it became an operation.
    asked: Option<Asked<'a>>,
}

/// The properties of a request that affect its reply's trailing fields.
#[derive(Clone, Copy)]
struct Asked<'a> {
    context: &'a Context<'a>,
    numbering: TransactionRole,
    takes_write_concern: bool,
}

/// The errors in a reply, from which its labels are derived.
struct Telling<'a> {
    told: ReplyFailures,
    /// Labels already attached to the errors.
    labels: &'a [&'static str],
}

impl Asked<'_> {
    /// Returns whether the request opens a change stream or runs `getMore` on one.
    fn reads_changes(&self) -> bool {
        let operation = self.context.operation;
        let command = match operation.command.name {
            "aggregate" => Some(self.context.body()),
            "getMore" => operation.figures.originating.get().map(|command| command.as_raw()),
            _ => None,
        };
        let stages = command.and_then(|command| command.get("pipeline")?.as_array());
        stages.is_some_and(change_streams::are_watched)
    }
}

impl<'a> Trailer<'a> {
    /// Creates a trailer for a request that failed before it became an operation.
    pub fn bare(server: &'a Server) -> Trailer<'a> {
        Trailer { server, asked: None }
    }

    pub fn new(context: &'a Context<'a>, command: &CommandProperties) -> Trailer<'a> {
        let numbering = match TransactionRole::of(command, context.generic) {
            // Writes to the local group are not recorded, so a retry would execute twice.
            TransactionRole::RetryableWrite
                if context.server.groups().keeps_for_itself(context.database()) =>
            {
                TransactionRole::None
            }
            numbering => numbering,
        };
        let takes_write_concern = command.data_use.takes_write_concern();
        let asked = Some(Asked { context, numbering, takes_write_concern });
        Trailer { server: context.server, asked }
    }

    /// Builds the complete reply from a command's result.
    pub fn end(&self, outcome: Result<Reply>) -> Answer {
        match outcome {
            Ok(mut reply) => {
                let (more, memory) = (reply.more, std::mem::take(&mut reply.memory));
                Answer { body: self.end_reply(reply), more, memory }
            }
            Err(error) => Answer::of(self.end_failure(&error)),
        }
    }

    fn end_reply(&self, mut reply: Reply) -> DocBuf {
        let unmet = reply.write_concern_error.take();
        let telling = self.telling(None, unmet.as_ref());
        match (self.injected_write_concern_error(), &unmet) {
            (Some(injected), _) => _ = reply.builder().append_doc(WRITE_CONCERN_ERROR, injected),
            (None, Some(error)) => {
                let persona = self.persona();
                reply
                    .builder()
                    .append_with(WRITE_CONCERN_ERROR, |b| append_error(b, persona, error));
            }
            (None, None) => {}
        }
        self.append_labels(reply.builder(), &telling);
        reply.builder().append_f64("ok", 1.0);
        self.append(reply.builder(), &telling);
        reply.finish()
    }

    fn end_failure(&self, error: &CommandError) -> DocBuf {
        let mut builder = DocBuilder::new();
        append_failure(&mut builder, self.persona(), error);
        if let Some(injected) = self.injected_write_concern_error() {
            builder.append_doc(WRITE_CONCERN_ERROR, injected);
        }
        let telling = self.telling(Some(error), None);
        self.append_labels(&mut builder, &telling);
        self.append(&mut builder, &telling);
        builder.finish()
    }

    fn persona(&self) -> Persona {
        self.server.facts().persona
    }

    fn injected(&self) -> Option<&'a FailCommand> {
        self.asked.and_then(|asked| asked.context.injected)
    }

    /// Returns the `writeConcernError` injected by a fail point, which overrides the real outcome.
    fn injected_write_concern_error(&self) -> Option<RawDoc<'a>> {
        let asked = self.asked.filter(|asked| asked.takes_write_concern)?;
        asked.context.injected?.write_concern_error()
    }

    /// Summarises the reply's command error and write concern error.
    fn telling<'e>(
        &self,
        error: Option<&'e CommandError>,
        write_concern_error: Option<&'e CommandError>,
    ) -> Telling<'e> {
        let injected = self.injected_write_concern_error().map(code_of);
        let told = ReplyFailures {
            code: error.map(CommandError::code),
            write_concern_code: injected.unwrap_or(write_concern_error.map(CommandError::code)),
            wrote_nothing: self.asked.is_some_and(|asked| {
                asked.context.client.has_written() && !asked.context.operation.wrote()
            }),
            of_changes: error.is_some() && self.asked.is_some_and(|asked| asked.reads_changes()),
        };
        let own = error.or(write_concern_error);
        Telling { told, labels: own.map(CommandError::labels).unwrap_or_default() }
    }

    fn labels(&self, telling: &Telling<'a>) -> Vec<&'a str> {
        let told = &telling.told;
        if told.code.is_none() && told.write_concern_code.is_none() {
            return Vec::new();
        }
        if let Some(instead) = self.injected().and_then(|injected| injected.labels.as_ref()) {
            return instead.iter().map(String::as_str).collect();
        }
        let mut all: Vec<&str> = telling.labels.to_vec();
        let ordinary = self.asked.filter(|asked| !asked.context.client.is_internal());
        let numbering = ordinary.map_or(TransactionRole::None, |asked| asked.numbering);
        for label in labels::labels(self.server.facts().persona, numbering, told) {
            if !all.contains(&label) {
                all.push(label);
            }
        }
        all
    }

    /// Appends the error labels, and the suggested backoff for overload errors.
    fn append_labels(&self, b: &mut DocBuilder, telling: &Telling<'a>) {
        let labels = self.labels(telling);
        append_labels(b, &labels);
        let client = self.asked.map(|asked| asked.context.client);
        if labels.contains(&SYSTEM_OVERLOADED)
            && !client.is_some_and(|client| client.is_internal())
            && let Some(millis) = self.server.parameters().client_backoff_millis()
        {
            b.append_i64("baseBackoffMS", millis);
        }
    }

    /// Appends `topologyVersion`, `$clusterTime` and `operationTime` as applicable.
    fn append(&self, b: &mut DocBuilder, telling: &Telling<'_>) {
        let persona = self.server.facts().persona;
        if persona.has(Behaviour::TopologyVersion) && self.tells_of_change(&telling.told) {
            b.append_bson("topologyVersion", &self.version_of_refusal());
        }
        let Some(set) = self.server.replica_set() else { return };
        let operation_time = set.operation_time();
        // An uninitiated member has no cluster time.
        if operation_time.time == 0 {
            return;
        }
        append_cluster_time(b, set.cluster_time_at(operation_time));
        append_timestamp(b, "operationTime", operation_time);
    }

    fn tells_of_change(&self, told: &ReplyFailures) -> bool {
        let is_ending = self.server.topology().is_shutting_down();
        // On a standalone, omit `topologyVersion` from injected errors: a driver then marks the
        // server unknown and rechecks it at once.
        if self.server.replica_set().is_none() && self.injected().is_some_and(FailCommand::fails) {
            return false;
        }
        let tells =
            |code: Code| NOT_PRIMARY.contains(&code) || is_ending && SHUTDOWN.contains(&code);
        told.code.is_some_and(tells) || told.write_concern_code.is_some_and(tells)
    }

    /// Returns the `topologyVersion` for an error. An injected error keeps the current version,
    /// since nothing has changed.
    fn version_of_refusal(&self) -> Bson {
        let topology = self.server.topology();
        match self.injected().is_some_and(FailCommand::fails) {
            true => topology.version(topology.counter()),
            false => topology.version_of_refusal(),
        }
    }
}

/// Returns the code of an injected `writeConcernError`.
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
    let stamp = u64::from(time) << 32 | u64::from(increment);
    gossip[TIME_AT..TIME_AT + 8].copy_from_slice(&stamp.to_le_bytes());
    b.append_raw(b"$clusterTime", 0x03, &gossip);
}

//! What the server adds to every reply.
//!
//! Owns the set's logical time at a reply's end, the labels by which drivers decide to send a command
//! again, the `topologyVersion` of errors that tell of a change of roles, and what a fail point has
//! said beside or instead of them.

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

/// This member is not what the client took it for.
const NOT_PRIMARY: &[Code] = &[
    Code::PrimarySteppedDown,
    Code::NotWritablePrimary,
    Code::InterruptedDueToReplStateChange,
    Code::NotPrimaryNoSecondaryOk,
    Code::NotPrimaryOrSecondary,
];

const SHUTDOWN: &[Code] = &[Code::ShutdownInProgress, Code::InterruptedAtShutdown];

/// The end of one reply.
#[derive(Clone, Copy)]
pub struct Trailer<'a> {
    server: &'a Server,
    /// `None` for what did not become an operation.
    asked: Option<Asked<'a>>,
}

/// What of the request matters here.
#[derive(Clone, Copy)]
struct Asked<'a> {
    context: &'a Context<'a>,
    numbering: TransactionRole,
    takes_write_concern: bool,
}

/// What a reply tells of.
struct Telling<'a> {
    told: ReplyFailures,
    /// Labels that the errors bring along.
    labels: &'a [&'static str],
}

impl Asked<'_> {
    /// Whether the request opens a change stream, or reads one that it has found.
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
    /// For a request that did not become an operation.
    pub fn bare(server: &'a Server) -> Trailer<'a> {
        Trailer { server, asked: None }
    }

    pub fn new(context: &'a Context<'a>, command: &CommandProperties) -> Trailer<'a> {
        let numbering = match TransactionRole::of(command, context.generic) {
            // It was not recorded there, and sent again it would be carried out twice.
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

    /// Turns a reply or an error into what is sent.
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

    /// Whose words the reply speaks.
    fn persona(&self) -> Persona {
        self.server.facts().persona
    }

    fn injected(&self) -> Option<&'a FailCommand> {
        self.asked.and_then(|asked| asked.context.injected)
    }

    /// What a fail point says of the write concern, whatever became of it.
    fn injected_write_concern_error(&self) -> Option<RawDoc<'a>> {
        let asked = self.asked.filter(|asked| asked.takes_write_concern)?;
        asked.context.injected?.write_concern_error()
    }

    /// Sums up what the reply tells of: the command's own failure, or that of its write concern.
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

    /// The labels of a reply.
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

    /// Appends the labels, and to those of overload how long the client shall wait first.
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

    /// Appends what stands behind everything else.
    fn append(&self, b: &mut DocBuilder, telling: &Telling<'_>) {
        let persona = self.server.facts().persona;
        if persona.has(Behaviour::TopologyVersion) && self.tells_of_change(&telling.told) {
            b.append_bson("topologyVersion", &self.version_of_refusal());
        }
        let Some(set) = self.server.replica_set() else { return };
        let operation_time = set.operation_time();
        // A member without a configuration has no time either.
        if operation_time.time == 0 {
            return;
        }
        append_cluster_time(b, set.cluster_time_at(operation_time));
        append_timestamp(b, "operationTime", operation_time);
    }

    fn tells_of_change(&self, told: &ReplyFailures) -> bool {
        let is_ending = self.server.topology().is_shutting_down();
        // A standalone has no roles. It tells of a change only when it means it, so that drivers which
        // take it for gone then hear from its monitor at once.
        if self.server.replica_set().is_none() && self.injected().is_some_and(FailCommand::fails) {
            return false;
        }
        let tells =
            |code: Code| NOT_PRIMARY.contains(&code) || is_ending && SHUTDOWN.contains(&code);
        told.code.is_some_and(tells) || told.write_concern_code.is_some_and(tells)
    }

    /// An error that only a fail point speaks of changes nothing, and drivers shall see that.
    fn version_of_refusal(&self) -> Bson {
        let topology = self.server.topology();
        match self.injected().is_some_and(FailCommand::fails) {
            true => topology.version(topology.counter()),
            false => topology.version_of_refusal(),
        }
    }
}

/// The code in a `writeConcernError` that a test wrote.
fn code_of(error: RawDoc<'_>) -> Option<Code> {
    let number = integer(error.get("code")?)?;
    i32::try_from(number).ok().map(Code::from_number)
}

fn append_timestamp(b: &mut DocBuilder, name: &str, Timestamp { time, increment }: Timestamp) {
    b.append(name, RawValue::Timestamp { time, increment });
}

/// What stands in `$clusterTime`, `{clusterTime: …, signature: {hash: …, keyId: 0}}`, but for its time. Nobody signs
/// here: drivers pass the signature on and do not look at it. Every reply has it, so it is not put together each time.
const GOSSIP: [u8; 88] = *b"\x58\0\0\0\
    \x11clusterTime\0\0\0\0\0\0\0\0\0\
    \x03signature\0\x33\0\0\0\
    \x05hash\0\x14\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\
    \x12keyId\0\0\0\0\0\0\0\0\0\
    \0\0";

/// Where its time stands there.
const TIME_AT: usize = 17;

fn append_cluster_time(b: &mut DocBuilder, Timestamp { time, increment }: Timestamp) {
    let mut gossip = GOSSIP;
    let stamp = u64::from(time) << 32 | u64::from(increment);
    gossip[TIME_AT..TIME_AT + 8].copy_from_slice(&stamp.to_le_bytes());
    b.append_raw(b"$clusterTime", 0x03, &gossip);
}

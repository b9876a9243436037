//! The commands and replies of the handshake between members.
//!
//! Parsing is strict because the other side is not yet authenticated.
//!
//! ```text
//! opener:   { quirePeer: 1, setName, node, host, nonce, purpose, about? }
//! acceptor: { node, nonce, keyed, proves, ok: 1 }
//! opener:   { quirePeerProof: 1, proof }
//! acceptor: { proof, setName, process, configuration: { version, term }, empty, opens, names, ok: 1 }
//! ```

use crate::proof::{NONCE_BYTES, Nonce, Proof};
use quire_bson::{Binary, BinarySubtype, Bson, DocBuf, DocBuilder, ObjectId, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_log::{LogIndex, Term};
use quire_protocol::Request;
use quire_replset::set::LogEnd;

const OPEN: &str = "quirePeer";
const PROVE: &str = "quirePeerProof";
/// Version of the peer protocol used after the handshake.
const PROTOCOL: i64 = 1;
/// The maximum length of the `host` field in a handshake. It exceeds that of any valid `host:port`.
const HOST_BYTES_MAX: usize = 300;
const SET_NAME_BYTES_MAX: usize = 512;

/// Returns whether the request starts a handshake that turns the connection into a peer link.
#[inline]
pub fn opens_link(request: &Request) -> bool {
    request.command_name() == OPEN
}

/// The configuration and data status that a member reports in a handshake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerStatus {
    /// `None` if the member has no replica set configuration yet.
    pub configuration: Option<ConfigurationVersion>,
    /// Whether the member holds no user data.
    pub empty: bool,
    /// The `replicaSetId` of the member's configuration.
    pub set_id: Option<ObjectId>,
    /// The end of the log, if the member may take part in a restart from copies.
    pub waiting_copy: Option<LogEnd>,
    /// The current Raft term.
    pub term: Term,
}

/// The version and term that order replica set configurations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfigurationVersion {
    pub version: i64,
    pub term: i64,
}

/// The identity and status that a peer reports at the end of a handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerHello {
    /// The Raft node id, which is stored in the peer's data directory.
    pub node: u64,
    pub set_name: String,
    pub process: ObjectId,
    pub status: PeerStatus,
    pub(crate) attestation: PeerAttestation,
}

/// A member's answers when asked to verify a peer connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PeerAttestation {
    /// Whether the replying member opened the connection being verified, identified by its nonce.
    pub(crate) opened_link: bool,
    /// Whether the node being verified is in the replying member's configuration.
    pub(crate) in_configuration: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The main connection between two members. It carries messages one way, from the connecting
    /// member to the listening member.
    Link,
    /// A separate link for heartbeats and votes, so that they bypass other traffic.
    Heartbeats,
    /// A short connection that only asks for the remote member's identity and status.
    Probe,
}

/// The first handshake command, sent by the connecting member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Opening {
    pub(crate) purpose: Purpose,
    pub(crate) set_name: String,
    pub(crate) node: u64,
    /// The connecting member's own `host:port`.
    pub(crate) host: String,
    pub(crate) nonce: Nonce,
    /// If set, asks the listening member whether this Raft node id is in its replica set
    /// configuration.
    pub(crate) about: Option<u64>,
}

/// The listening member's first reply in the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Challenge {
    pub(crate) node: u64,
    pub(crate) nonce: Nonce,
    /// Whether the listening member requires key file authentication.
    pub(crate) keyed: bool,
    /// Whether the listening member has a key to authenticate itself with.
    pub(crate) proves: bool,
}

impl Opening {
    pub(crate) fn command(&self) -> DocBuf {
        let mut doc = DocBuilder::new();
        doc.append_i64(OPEN, PROTOCOL);
        doc.append_str("setName", &self.set_name);
        doc.append_i64("node", self.node.cast_signed());
        doc.append_str("host", &self.host);
        append_bytes(&mut doc, "nonce", &self.nonce);
        doc.append_str(
            "purpose",
            match self.purpose {
                Purpose::Link => "link",
                Purpose::Heartbeats => "heartbeats",
                Purpose::Probe => "probe",
            },
        );
        if let Some(about) = self.about {
            doc.append_i64("about", about.cast_signed());
        }
        doc.append_str("$db", "admin");
        doc.finish()
    }

    pub(crate) fn parse(command: RawDoc<'_>) -> Result<Opening> {
        let protocol = integer(command, OPEN)?;
        if protocol != PROTOCOL {
            return Err(CommandError::new(
                Code::IncompatibleServerVersion,
                format!(
                    "unsupported peer protocol version {protocol}: this member uses version \
                     {PROTOCOL}"
                ),
            ));
        }
        let purpose = match text(command, "purpose", 16)? {
            "link" => Purpose::Link,
            "heartbeats" => Purpose::Heartbeats,
            "probe" => Purpose::Probe,
            _ => {
                return Err(CommandError::bad_value(
                    "the member handshake field 'purpose' must be 'link', 'heartbeats' or 'probe'",
                ));
            }
        };
        Ok(Opening {
            purpose,
            set_name: text(command, "setName", SET_NAME_BYTES_MAX)?.to_owned(),
            node: node(command)?,
            host: text(command, "host", HOST_BYTES_MAX)?.to_owned(),
            nonce: nonce(command)?,
            about: command.get("about").and_then(quire_bson::as_exact_i64).map(i64::cast_unsigned),
        })
    }
}

impl Challenge {
    pub(crate) fn append(&self, doc: &mut DocBuilder) {
        doc.append_i64("node", self.node.cast_signed());
        append_bytes(doc, "nonce", &self.nonce);
        doc.append_bool("keyed", self.keyed);
        doc.append_bool("proves", self.proves);
        doc.append_f64("ok", 1.0);
    }

    pub(crate) fn parse(answer: RawDoc<'_>) -> Result<Challenge> {
        let keyed = boolean(answer, "keyed")?;
        let proves = boolean(answer, "proves")?;
        Ok(Challenge { node: node(answer)?, nonce: nonce(answer)?, keyed, proves })
    }
}

pub(crate) fn proof_command(proof: Option<Proof>) -> DocBuf {
    let mut doc = DocBuilder::new();
    doc.append_i32(PROVE, 1);
    if let Some(proof) = proof {
        append_bytes(&mut doc, "proof", &proof);
    }
    doc.append_str("$db", "admin");
    doc.finish()
}

/// Returns the proof of key knowledge (an HMAC) from the connecting member's second handshake
/// command, if it has one.
pub(crate) fn parse_proof_command(request: &Request) -> Result<Option<&[u8]>> {
    if request.command_name() != PROVE {
        return Err(CommandError::new(
            Code::ProtocolError,
            format!("expected '{PROVE}' after '{OPEN}'"),
        ));
    }
    Ok(proof(request.body()))
}

pub(crate) fn proof(doc: RawDoc<'_>) -> Option<&[u8]> {
    match doc.get("proof") {
        Some(RawValue::Binary { bytes, .. }) => Some(bytes),
        _ => None,
    }
}

impl PeerHello {
    /// Appends the final handshake reply. It omits the node id, which the first reply contains.
    pub(crate) fn append(&self, proof: Option<Proof>, doc: &mut DocBuilder) {
        if let Some(proof) = proof {
            append_bytes(doc, "proof", &proof);
        }
        doc.append_str("setName", &self.set_name);
        doc.append_bson("process", &Bson::ObjectId(self.process));
        if let Some(configuration) = self.status.configuration {
            doc.append_with("configuration", |doc| {
                doc.append_i64("version", configuration.version);
                doc.append_i64("term", configuration.term);
            });
        }
        if let Some(set_id) = self.status.set_id {
            doc.append_bson("setId", &Bson::ObjectId(set_id));
        }
        if let Some(log_end) = self.status.waiting_copy {
            doc.append_with("waitingCopy", |doc| {
                doc.append_i64("term", log_end.term.0.cast_signed());
                doc.append_i64("index", log_end.index.0.cast_signed());
            });
        }
        doc.append_i64("term", self.status.term.0.cast_signed());
        doc.append_bool("empty", self.status.empty);
        doc.append_bool("opens", self.attestation.opened_link);
        doc.append_bool("names", self.attestation.in_configuration);
        doc.append_f64("ok", 1.0);
    }

    pub(crate) fn parse(node: u64, answer: RawDoc<'_>) -> Result<PeerHello> {
        let configuration = match answer.get("configuration").and_then(RawValue::as_document) {
            Some(age) => Some(ConfigurationVersion {
                version: integer(age, "version")?,
                term: integer(age, "term")?,
            }),
            None => None,
        };
        let waiting_copy = match answer.get("waitingCopy").and_then(RawValue::as_document) {
            Some(log_end) => Some(LogEnd {
                term: Term(integer(log_end, "term")?.cast_unsigned()),
                index: LogIndex(integer(log_end, "index")?.cast_unsigned()),
            }),
            None => None,
        };
        let object_id = |name| answer.get(name)?.to_bson().as_object_id();
        let process = object_id("process").ok_or_else(|| missing("process"))?;
        let status = PeerStatus {
            configuration,
            empty: boolean(answer, "empty")?,
            set_id: object_id("setId"),
            waiting_copy,
            term: Term(integer(answer, "term")?.cast_unsigned()),
        };
        let set_name = text(answer, "setName", SET_NAME_BYTES_MAX)?.to_owned();
        let attestation = PeerAttestation {
            opened_link: boolean(answer, "opens")?,
            in_configuration: boolean(answer, "names")?,
        };
        Ok(PeerHello { node, set_name, process, status, attestation })
    }
}

fn append_bytes(doc: &mut DocBuilder, key: &str, bytes: &[u8]) {
    let value = Binary { subtype: BinarySubtype::Generic, bytes: bytes.to_vec() };
    doc.append_bson(key, &Bson::Binary(value));
}

fn missing(field: &str) -> CommandError {
    CommandError::failed_to_parse(format!("handshake field '{field}' is missing or invalid"))
}

fn integer(doc: RawDoc<'_>, key: &str) -> Result<i64> {
    doc.get(key).and_then(quire_bson::as_exact_i64).ok_or_else(|| missing(key))
}

fn boolean(doc: RawDoc<'_>, key: &str) -> Result<bool> {
    doc.get(key).and_then(RawValue::as_bool).ok_or_else(|| missing(key))
}

fn text<'a>(doc: RawDoc<'a>, key: &str, bytes_max: usize) -> Result<&'a str> {
    let text = doc.get(key).and_then(RawValue::as_str);
    text.filter(|text| text.len() <= bytes_max).ok_or_else(|| missing(key))
}

/// Parses the `node` field. Zero is not a valid node id.
fn node(doc: RawDoc<'_>) -> Result<u64> {
    let node = integer(doc, "node")?.cast_unsigned();
    if node == 0 { Err(missing("node")) } else { Ok(node) }
}

fn nonce(doc: RawDoc<'_>) -> Result<Nonce> {
    match doc.get("nonce") {
        Some(RawValue::Binary { bytes, .. }) if bytes.len() == NONCE_BYTES => {
            bytes.try_into().map_err(|_| missing("nonce"))
        }
        _ => Err(missing("nonce")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::Document;

    fn opening() -> Opening {
        let host = "a.example:27017".to_owned();
        let node = u64::MAX - 5;
        let (purpose, set_name) = (Purpose::Link, "rs".to_owned());
        Opening { purpose, set_name, node, host, nonce: [7; 32], about: Some(u64::MAX - 1) }
    }

    #[test]
    fn handshake_documents_round_trip() {
        for purpose in [Purpose::Link, Purpose::Heartbeats, Purpose::Probe] {
            let said = Opening { purpose, ..opening() };
            assert_eq!(Opening::parse(said.command().as_raw()).expect("understood"), said);
        }
        let challenge = Challenge { node: 1 << 63, nonce: [9; 32], keyed: false, proves: true };
        let mut doc = DocBuilder::new();
        challenge.append(&mut doc);
        assert_eq!(Challenge::parse(doc.finish().as_raw()).expect("understood"), challenge);
        for configuration in [None, Some(ConfigurationVersion { version: 3, term: -1 })] {
            let status = PeerStatus {
                configuration,
                empty: configuration.is_none(),
                set_id: configuration.map(|_| ObjectId::new()),
                waiting_copy: configuration.map(|_| LogEnd { term: Term(2), index: LogIndex(9) }),
                term: Term(7),
            };
            let process = ObjectId::new();
            let attestation =
                PeerAttestation { opened_link: configuration.is_some(), in_configuration: false };
            let set_name = "rs".to_owned();
            let hello = PeerHello { node: 5, set_name, process, status, attestation };
            let mut doc = DocBuilder::new();
            hello.append(Some([1; 32]), &mut doc);
            let doc = doc.finish();
            assert_eq!(PeerHello::parse(5, doc.as_raw()).expect("understood"), hello);
            assert_eq!(proof(doc.as_raw()), Some([1u8; 32].as_slice()));
        }
    }

    #[test]
    fn malformed_opening_is_rejected() {
        type Change = fn(&mut Document);
        let cases: [(Change, Code); 10] = [
            (|doc| drop(doc.insert(OPEN, 2)), Code::IncompatibleServerVersion),
            (|doc| drop(doc.insert(OPEN, "1")), Code::FailedToParse),
            (|doc| drop(doc.remove("setName")), Code::FailedToParse),
            (|doc| drop(doc.insert("setName", "x".repeat(513))), Code::FailedToParse),
            (|doc| drop(doc.insert("node", 0)), Code::FailedToParse),
            (|doc| drop(doc.insert("node", 1.5)), Code::FailedToParse),
            (|doc| drop(doc.insert("host", "x".repeat(301))), Code::FailedToParse),
            (|doc| drop(doc.remove("nonce")), Code::FailedToParse),
            (|doc| drop(doc.insert("nonce", "n".repeat(32))), Code::FailedToParse),
            (|doc| drop(doc.insert("purpose", "both")), Code::BadValue),
        ];
        for (number, (change, code)) in cases.into_iter().enumerate() {
            let mut doc = opening().command().as_raw().to_document();
            change(&mut doc);
            let refused = Opening::parse(DocBuf::from(&doc).as_raw()).expect_err("refused");
            assert_eq!(refused.code(), code, "case {number}");
        }
    }
}

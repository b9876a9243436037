//! Reads a recording one exchange at a time.
//!
//! An incomplete last exchange, as left by a killed server, is treated as the end of the file.

use crate::exchange::{Exchange, RecordingHeader};
use quire_bson::validate::DEPTH_MAX;
use quire_bson::{DocumentLimits, validate};
use quire_protocol::MESSAGE_BYTES_MAX;
use std::io::{self, Read};

/// Maximum size of one recorded entry: a request, its reply and metadata.
const EXCHANGE_BYTES_MAX: usize = 2 * MESSAGE_BYTES_MAX + (64 << 10);

const LIMITS: DocumentLimits =
    DocumentLimits { bytes_max: EXCHANGE_BYTES_MAX, depth_max: DEPTH_MAX };

#[derive(Debug, thiserror::Error)]
pub enum RecordingError {
    #[error("the file is not a recording of client traffic made with --record")]
    NotARecording,
    #[error("unsupported recording format version {0}; use a newer quired")]
    Newer(i32),
    #[error("the recording is corrupt")]
    Corrupt,
    #[error("cannot read the recording: {0}")]
    Unreadable(io::Error),
    #[error("lost the connection to the target server: {0}")]
    ServerGone(io::Error),
}

#[derive(Debug)]
pub struct RecordingReader<R> {
    input: R,
    pub start: RecordingHeader,
    /// Number of malformed entries of the recording that were skipped.
    pub skipped: u64,
    /// Whether recording stopped early at the size limit.
    pub is_full: bool,
}

impl<R: Read> RecordingReader<R> {
    pub fn open(mut input: R) -> Result<RecordingReader<R>, RecordingError> {
        let first = match next_document(&mut input) {
            Err(RecordingError::Corrupt) | Ok(None) => return Err(RecordingError::NotARecording),
            Ok(Some(first)) => first,
            Err(fault) => return Err(fault),
        };
        let first = validate(&first, LIMITS).map_err(|_| RecordingError::NotARecording)?;
        let start = RecordingHeader::read(first).ok_or(RecordingError::NotARecording)?;
        let start = start.map_err(RecordingError::Newer)?;
        Ok(RecordingReader { input, start, skipped: 0, is_full: false })
    }

    pub fn next_exchange(&mut self) -> Result<Option<Exchange>, RecordingError> {
        while let Some(bytes) = next_document(&mut self.input)? {
            let document = validate(&bytes, LIMITS).ok();
            if document.is_some_and(|document| document.get("full").is_some()) {
                self.is_full = true;
                return Ok(None);
            }
            match document.and_then(Exchange::read) {
                Some(exchange) => return Ok(Some(exchange)),
                None => self.skipped = self.skipped.saturating_add(1),
            }
        }
        Ok(None)
    }
}

/// Reads the next BSON document. Returns `None` if the file ends first.
fn next_document(input: &mut impl Read) -> Result<Option<Vec<u8>>, RecordingError> {
    let mut bytes = Vec::new();
    input.by_ref().take(4).read_to_end(&mut bytes).map_err(RecordingError::Unreadable)?;
    let Some(length) = bytes.first_chunk::<4>() else { return Ok(None) };
    let length = usize::try_from(i32::from_le_bytes(*length)).unwrap_or(0);
    if !(5..=EXCHANGE_BYTES_MAX).contains(&length) {
        return Err(RecordingError::Corrupt);
    }
    let rest = (length - 4) as u64;
    input.by_ref().take(rest).read_to_end(&mut bytes).map_err(RecordingError::Unreadable)?;
    Ok(Some(bytes).filter(|bytes| bytes.len() == length))
}

#[cfg(test)]
mod tests {
    use super::{RecordingError, RecordingReader};
    use crate::exchange::{ExchangeOutcome, RecordingHeader, ServedExchange, full_marker};
    use quire_bson::{DocBuf, Document, RawDoc, doc};
    use quire_protocol::{DecodeLimits, MessageFlags, MsgRequest, Request, decode};

    fn start() -> RecordingHeader {
        RecordingHeader { version: "8.0".to_owned(), at_millis: 7 }
    }

    fn request(body: &Document, sequences: &[(&str, &[RawDoc<'_>])]) -> Request {
        let body = DocBuf::from(body);
        let mut message = Vec::new();
        MsgRequest { request_id: 1, flags: MessageFlags::NONE, body: body.as_raw(), sequences }
            .write(&mut message);
        decode(message, DecodeLimits::default()).unwrap()
    }

    fn written(outcome: ExchangeOutcome<RawDoc<'_>>) -> Vec<u8> {
        let documents = [1, 2].map(|id| DocBuf::from(&doc! { "_id": id }));
        let documents = [documents[0].as_raw(), documents[1].as_raw()];
        let body = doc! { "insert": "c", "$db": "shop", "$clusterTime": { "signature": "s" } };
        let request = request(&body, &[("documents", &documents)]);
        let exchange = ServedExchange {
            at_millis: 9,
            connection: 3,
            application: Some("till"),
            request: &request,
            outcome,
        };
        exchange.write(Vec::new())
    }

    #[test]
    fn exchanges_round_trip_without_message_fields() {
        let reply = DocBuf::from(&doc! { "n": 2, "$clusterTime": { "signature": "s" }, "ok": 1.0 });
        let answers = [
            ExchangeOutcome::Reply(reply.as_raw()),
            ExchangeOutcome::NoReply,
            ExchangeOutcome::HangUp,
        ];
        let file =
            [vec![start().to_bytes()], answers.map(written).to_vec(), vec![full_marker()]].concat();
        let file = file.concat();
        let mut reader = RecordingReader::open(file.as_slice()).unwrap();
        assert_eq!(reader.start, start());
        let expected = [
            ExchangeOutcome::Reply(doc! { "n": 2, "ok": 1.0 }),
            ExchangeOutcome::NoReply,
            ExchangeOutcome::HangUp,
        ];
        for answered in expected {
            let exchange = reader.next_exchange().unwrap().unwrap();
            assert_eq!(exchange.outcome, answered);
            assert_eq!(
                exchange.command,
                doc! { "insert": "c", "documents": [{"_id": 1}, {"_id": 2}] }
            );
            let who = (exchange.application.as_deref(), exchange.database.as_str());
            assert_eq!((exchange.at_millis, who), (9, (Some("till"), "shop")));
        }
        assert!(reader.next_exchange().unwrap().is_none() && reader.is_full);
    }

    #[test]
    fn truncated_corrupt_and_foreign_files_are_handled() {
        let whole = [start().to_bytes(), written(ExchangeOutcome::HangUp)].concat();
        for cut in [whole.len() - 1, start().to_bytes().len() + 2, start().to_bytes().len()] {
            let mut reader = RecordingReader::open(&whole[..cut]).unwrap();
            assert!(reader.next_exchange().unwrap().is_none(), "{cut}");
        }
        let mut strange = start().to_bytes();
        strange.extend(DocBuf::from(&doc! { "at": 1 }).as_bytes());
        let mut reader = RecordingReader::open(strange.as_slice()).unwrap();
        assert!(reader.next_exchange().unwrap().is_none() && reader.skipped == 1);
        let damaged = [start().to_bytes(), vec![0; 9]].concat();
        let mut reader = RecordingReader::open(damaged.as_slice()).unwrap();
        assert!(matches!(reader.next_exchange(), Err(RecordingError::Corrupt)));

        let newer = DocBuf::from(&doc! { "quireRecording": 2 });
        assert!(matches!(RecordingReader::open(newer.as_bytes()), Err(RecordingError::Newer(2))));
        for other in [&b""[..], b"text", b"a text that is longer", DocBuf::new().as_bytes()] {
            assert!(matches!(RecordingReader::open(other), Err(RecordingError::NotARecording)));
        }
    }
}

//! Change stream resume tokens.
//!
//! | value | event token | high-water mark token |
//! |---|---|---|
//! | timestamp | of the event | everything before it was scanned |
//! | version | 2 | 2 |
//! | token type | 128 | 0 |
//! | index within the transaction | from 0 | 0 |
//! | is an `invalidate` event | | false |
//! | collection UUID | or null | null, unless the stream may need to catch up |
//! | event identifier | `{operationType, documentKey}` or `{operationType, operationDescription}` | |
//! | fragment number | if the event was split | |
//!
//! The values are encoded as a `KeyString`, so tokens sort in event order and match MongoDB's.
//! During catch-up, the progress is appended after the terminator, so `_data` alone is enough to
//! resume.

use crate::key_string::{self, KeyStringReader};
use quire_bson::{DocBuf, DocBuilder, DocumentLimits, RawDoc, RawValue, shell_text, validate};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;

const VERSION: u64 = 2;
const HIGH_WATER_MARK_TYPE: u64 = 0;
const EVENT_TYPE: u64 = 128;

const DATA: &str = "_data";

/// Marks a resume token that includes a `catchUp` scan position. It is the token's last byte.
const CATCH_UP_END: u8 = 5;

const KEY_BYTES: usize = 128;

/// The position of an event in stream order. A high-water mark sorts before the events with the
/// same timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventPosition {
    pub time: Timestamp,
    pub is_event: bool,
    /// Index of the event within its transaction.
    pub number: u64,
    /// Whether this is the `invalidate` event, which follows the drop or rename that caused it.
    pub is_invalidation: bool,
}

impl EventPosition {
    /// Returns the position before all events at `time`.
    pub fn before(time: Timestamp) -> EventPosition {
        EventPosition { time, is_event: false, number: 0, is_invalidation: false }
    }
}

/// A change stream position: just after an event, or just before a timestamp (a high-water mark).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResumeToken {
    position: EventPosition,
    key: Vec<u8>,
}

impl ResumeToken {
    /// Returns a high-water mark token: all events before `time` have been seen.
    pub fn of_time(time: Timestamp) -> ResumeToken {
        ResumeToken::at(EventPosition::before(time), None)
    }

    pub fn of_event(
        position: EventPosition,
        uuid: Option<&[u8; 16]>,
        identifier: RawDoc<'_>,
    ) -> ResumeToken {
        let mut token = ResumeToken::at(position, uuid);
        key_string::append(&mut token.key, RawValue::Document(identifier));
        token
    }

    fn at(position: EventPosition, uuid: Option<&[u8; 16]>) -> ResumeToken {
        let (time, increment) = (position.time.seconds(), position.time.increment());
        let uuid = uuid.map(|bytes| RawValue::Binary { subtype: 4, bytes });
        let mut key = Vec::with_capacity(KEY_BYTES);
        for value in [
            RawValue::Timestamp { time, increment },
            count(VERSION),
            count(if position.is_event { EVENT_TYPE } else { HIGH_WATER_MARK_TYPE }),
            count(position.number),
            RawValue::Boolean(position.is_invalidation),
            uuid.unwrap_or(RawValue::Null),
        ] {
            key_string::append(&mut key, value);
        }
        ResumeToken { position, key }
    }

    /// Advances the token's high-water mark to `time`, recording the collection's `uuid` if given.
    pub(crate) fn advance_to(&mut self, time: Timestamp, uuid: Option<&[u8; 16]>) {
        let position = EventPosition::before(time);
        if position > self.position || uuid.is_some() && !self.position.is_event {
            *self = ResumeToken::at(position.max(self.position), uuid);
        }
    }

    /// Returns the token of one fragment of a split event.
    #[must_use]
    pub fn with_fragment(&self, number: u64) -> ResumeToken {
        let mut part = self.clone();
        key_string::append(&mut part.key, count(number));
        part
    }

    pub fn position(&self) -> EventPosition {
        self.position
    }

    /// Returns the collection UUID recorded in a resume token. Returns `None` if there is none, or
    /// if the token belongs to a rename or `invalidate` event.
    pub(crate) fn uuid(&self) -> Option<[u8; 16]> {
        let mut values = KeyStringReader::new(&self.key);
        values.timestamp()?;
        // Skip the version, token type and transaction index.
        for _ in 0..3 {
            values.count()?;
        }
        let is_invalidation = values.flag()?;
        let uuid = values.uuid()?;
        (!is_invalidation && !values.has_operation_type("rename")).then_some(uuid)
    }

    /// Returns `Some(None)` if this token identifies the whole event, `Some(Some(n))` if it
    /// identifies the event's fragment `n`, and `None` otherwise.
    pub fn matches_event(&self, event: &ResumeToken) -> Option<Option<u64>> {
        let rest = self.key.strip_prefix(event.key.as_slice())?;
        if rest.is_empty() {
            return Some(None);
        }
        let mut rest = KeyStringReader::new(rest);
        rest.count().filter(|_| rest.is_at_end()).map(Some)
    }

    pub fn to_doc(&self) -> DocBuf {
        self.to_doc_with(&[])
    }

    /// Encodes the resume token, appending the position of the `catchUp` collection scan so that
    /// the scan can be resumed.
    pub(crate) fn to_doc_catching_up(&self, position: RawDoc<'_>) -> DocBuf {
        let position = position.as_bytes();
        let length = u32::try_from(position.len()).unwrap_or(u32::MAX).to_be_bytes();
        self.to_doc_with(&[position, &length, &[CATCH_UP_END]].concat())
    }

    fn to_doc_with(&self, suffix: &[u8]) -> DocBuf {
        let bytes = self.key.iter().chain(&[key_string::END]).chain(suffix);
        let mut text = String::with_capacity(2 * (self.key.len() + 1 + suffix.len()));
        for byte in bytes {
            text.push(digit(byte >> 4));
            text.push(digit(byte & 15));
        }
        let mut doc = DocBuilder::new();
        doc.append_str(DATA, &text);
        doc.finish()
    }

    /// Parses a resume token sent by a client.
    pub fn parse(token: RawDoc<'_>) -> Result<ResumeToken> {
        let Some(RawValue::String(text)) = token.get(DATA) else {
            return Err(CommandError::location(
                40647,
                format!(
                    "Bad resume token: _data of missing or of wrong type. Expected string, got {}",
                    shell_text(token)
                ),
            ));
        };
        if !matches!(token.get("_typeBits"), None | Some(RawValue::Binary { subtype: 0, .. })) {
            let token = shell_text(token);
            let message = format!("Bad resume token: _typeBits of wrong type {token}");
            return Err(CommandError::location(40648, message));
        }
        let mut key = decode_hex(text).ok_or_else(|| {
            CommandError::failed_to_parse("resume token string was not a valid hex string")
        })?;
        let end = catch_up_in(&key).map_or(key.len(), |(end, _)| end);
        key.truncate(end);
        if key.pop() != Some(key_string::END) {
            return Err(malformed());
        }
        Ok(ResumeToken { position: position_of(&key)?, key })
    }
}

/// Returns the position of an unfinished `catchUp` collection scan stored in a resume token, if
/// any.
pub(crate) fn catch_up_of(token: RawDoc<'_>) -> Option<DocBuf> {
    let Some(RawValue::String(text)) = token.get(DATA) else { return None };
    catch_up_in(&decode_hex(text)?).map(|(_, position)| position)
}

/// Returns the offset and contents of the `catchUp` scan position in a resume token's bytes, if it
/// has one.
fn catch_up_in(bytes: &[u8]) -> Option<(usize, DocBuf)> {
    let (rest, length) = bytes.strip_suffix(&[CATCH_UP_END])?.split_last_chunk()?;
    let begin = rest.len().checked_sub(u32::from_be_bytes(*length) as usize)?;
    let position = validate(rest.get(begin..)?, DocumentLimits::default()).ok()?;
    Some((begin, position.into()))
}

fn count(n: u64) -> RawValue<'static> {
    RawValue::Int64(i64::try_from(n).unwrap_or(i64::MAX))
}

fn digit(half: u8) -> char {
    char::from(if half < 10 { b'0' + half } else { b'A' + half - 10 })
}

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let digit = |digit: u8| char::from(digit).to_digit(16).map(|n| n as u8);
    let pairs = text.as_bytes().chunks(2).map(|pair| match pair {
        [high, low] => Some(digit(*high)? << 4 | digit(*low)?),
        _ => None,
    });
    pairs.collect()
}

fn malformed() -> CommandError {
    CommandError::new(Code::InvalidResumeToken, "Invalid resume token: _data is malformed")
}

fn position_of(key: &[u8]) -> Result<EventPosition> {
    let mut values = KeyStringReader::new(key);
    let time = Timestamp(values.timestamp().ok_or_else(malformed)?);
    if values.count().ok_or_else(malformed)? != VERSION {
        let message = format!("Invalid Resume Token: only supports version {VERSION}");
        return Err(CommandError::location(50795, message));
    }
    let is_event = match values.count() {
        Some(HIGH_WATER_MARK_TYPE) => false,
        Some(EVENT_TYPE) => true,
        _ => return Err(malformed()),
    };
    let number = values.count().ok_or_else(malformed)?;
    let is_invalidation = values.flag().ok_or_else(malformed)?;
    Ok(EventPosition { time, is_event, number, is_invalidation })
}

#[cfg(test)]
mod tests {
    use super::{EventPosition, ResumeToken, catch_up_of};
    use quire_bson::{DocBuf, Document, doc};
    use quire_log::Timestamp;

    const UUID: [u8; 16] = [
        0x42, 0x47, 0xCE, 0x60, 0x8D, 0x74, 0x4F, 0xCE, 0x92, 0x49, 0x9E, 0x04, 0xEA, 0x1B, 0x05,
        0x23,
    ];

    fn event(increment: u32, number: u64, identifier: Document) -> ResumeToken {
        let time = Timestamp::new(1_795_200_746, increment);
        let position = EventPosition { time, is_event: true, number, is_invalidation: false };
        ResumeToken::of_event(position, Some(&UUID), DocBuf::from(&identifier).as_raw())
    }

    fn text(token: &ResumeToken) -> String {
        token.to_doc().as_raw().to_document().get_str("_data").unwrap().to_owned()
    }

    fn insert(id: impl Into<quire_bson::Bson>) -> Document {
        doc! {"operationType": "insert", "documentKey": {"_id": id}}
    }

    /// The expected tokens come from MongoDB 8.2.
    #[test]
    fn tokens_match_mongodb() {
        let begin = "826B0096EA000000";
        let uuid = "6E5A10044247CE608D744FCE92499E04EA1B0523";
        let inserted = "463C6F7065726174696F6E54797065003C696E736572740046646F63756D656E744B657900";
        for (token, expected) in [
            (
                event(4, 0, insert(1)),
                format!("{begin}042B042C010029{uuid}{inserted}461E5F6964002B02000004"),
            ),
            (
                event(7, 0, insert("str")),
                format!("{begin}072B042C010029{uuid}{inserted}463C5F6964003C73747200000004"),
            ),
            (
                event(14, 1, insert(101)),
                format!("{begin}0E2B042C01002B02{uuid}{inserted}461E5F6964002BCA000004"),
            ),
            (
                event(27, 0, doc! {"operationType": "drop"}),
                format!(
                    "{begin}1B2B042C010029{uuid}463C6F7065726174696F6E54797065003C64726F70000004"
                ),
            ),
            (
                ResumeToken::of_time(Timestamp::new(1_795_200_747, 4)),
                "826B0096EB000000042B0429296E1404".to_owned(),
            ),
        ] {
            assert_eq!(text(&token), expected);
            let read = ResumeToken::parse(token.to_doc().as_raw()).unwrap();
            assert_eq!(read, token);
        }
    }

    #[test]
    fn tokens_sort_in_event_order() {
        let first = event(4, 0, insert(9));
        let later = [
            ResumeToken::of_time(Timestamp::new(1_795_200_746, 4)),
            first.clone(),
            event(4, 1, insert(2)),
            event(5, 0, insert("a")),
            ResumeToken::of_time(Timestamp::new(1_795_200_747, 1)),
        ];
        assert!(later.windows(2).all(|pair| text(&pair[0]) < text(&pair[1])));
        assert!(later.windows(2).all(|pair| pair[0].position() < pair[1].position()));
    }

    #[test]
    fn token_identifies_event_and_fragment() {
        let (one, other) = (event(4, 0, insert(1)), event(4, 0, insert(10)));
        assert_eq!(one.matches_event(&one), Some(None));
        assert_eq!(one.with_fragment(3).matches_event(&one), Some(Some(3)));
        assert_eq!(other.matches_event(&one), None);
        assert_eq!(one.matches_event(&one.with_fragment(0)), None);
    }

    #[test]
    fn token_records_collection_uuid() {
        assert_eq!(event(4, 0, insert(1)).uuid(), Some(UUID));
        assert_eq!(event(4, 0, doc! {"operationType": "rename"}).uuid(), None);
        let mut idle = ResumeToken::of_time(Timestamp::new(5, 1));
        assert_eq!(idle.uuid(), None);
        idle.advance_to(Timestamp::new(4, 1), Some(&UUID));
        assert_eq!((idle.uuid(), idle.position().time), (Some(UUID), Timestamp::new(5, 1)));
        let position = EventPosition { is_invalidation: true, ..event(4, 0, insert(1)).position() };
        let identifier = DocBuf::from(&doc! {"operationType": "drop"});
        assert_eq!(ResumeToken::of_event(position, Some(&UUID), identifier.as_raw()).uuid(), None);
    }

    #[test]
    fn catch_up_progress_follows_terminator() {
        let position = DocBuf::from(&doc! {"reported": {"_id": 4}});
        let token = event(4, 0, insert(1));
        let marked = token.to_doc_catching_up(position.as_raw());
        assert_eq!(marked.as_raw().iter().count(), 1, "_data alone must be enough to resume");
        assert_eq!(catch_up_of(marked.as_raw()), Some(position));
        assert_eq!(ResumeToken::parse(marked.as_raw()).unwrap(), token);
        assert_eq!(catch_up_of(token.to_doc().as_raw()), None);
    }

    #[test]
    fn invalid_tokens_are_rejected() {
        for (token, code) in [
            (doc! {}, 40647),
            (doc! {"_data": 1}, 40647),
            (doc! {"_data": "82", "_typeBits": 1}, 40648),
            (doc! {"_data": "8"}, 9),
            (doc! {"_data": "xy"}, 9),
            (doc! {"_data": ""}, 260),
            (doc! {"_data": "04"}, 260),
            (doc! {"_data": "826B0096EB00000004"}, 260),
            (doc! {"_data": "05"}, 260),
            (doc! {"_data": "826B0096EB000000042B0429296E1404FFFFFFFF05"}, 260),
            (doc! {"_data": "826B0096EB000000042B0429296E140400000000000000000505"}, 260),
            (doc! {"_data": "826B0096EB000000042B0229296E1404"}, 50795),
        ] {
            let refused = ResumeToken::parse(DocBuf::from(&token).as_raw()).unwrap_err();
            assert_eq!(refused.code().number(), code, "{token}");
        }
    }
}

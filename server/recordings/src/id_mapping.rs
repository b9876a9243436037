//! The mapping between the server-generated ids of two servers.
//!
//! A server generates document ids, cursor ids, collection UUIDs and resume tokens. Clients send
//! them back, so they are translated, along with session ids, before a command is replayed on
//! another server.

use quire_bson::{Binary, BinarySubtype, Bson, Document, ObjectId, Timestamp};
use std::collections::{HashMap, HashSet};

/// The field that holds a change stream resume token.
const TOKEN: &str = "_data";

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum GeneratedId {
    ObjectId(ObjectId),
    Uuid(Vec<u8>),
    Cursor(i64),
    Token(String),
}

impl GeneratedId {
    /// Parses a value that may be a server-generated id. Any int64 counts as a cursor id.
    pub(crate) fn of(field: &str, value: &Bson) -> Option<GeneratedId> {
        match value {
            Bson::ObjectId(id) => Some(GeneratedId::ObjectId(*id)),
            Bson::Binary(Binary { subtype: BinarySubtype::Uuid, bytes }) => {
                Some(GeneratedId::Uuid(bytes.clone()))
            }
            Bson::Int64(id) => Some(GeneratedId::Cursor(*id)),
            Bson::String(text) if field == TOKEN => Some(GeneratedId::Token(text.clone())),
            _ => None,
        }
    }

    fn to_bson(&self) -> Bson {
        match self {
            GeneratedId::ObjectId(id) => Bson::ObjectId(*id),
            GeneratedId::Uuid(bytes) => {
                Bson::Binary(Binary { subtype: BinarySubtype::Uuid, bytes: bytes.clone() })
            }
            GeneratedId::Cursor(id) => Bson::Int64(*id),
            GeneratedId::Token(text) => Bson::String(text.clone()),
        }
    }
}

/// Maps one server's ids and timestamps to another's.
#[derive(Debug, Default)]
pub(crate) struct IdMapping {
    others: HashMap<GeneratedId, GeneratedId>,
    taken: HashSet<GeneratedId>,
    times: HashMap<Timestamp, Timestamp>,
}

impl IdMapping {
    /// Returns whether two ids correspond. If neither is known yet, they are recorded as a pair.
    pub(crate) fn match_or_insert(&mut self, own: GeneratedId, other: GeneratedId) -> bool {
        if let Some(known) = self.others.get(&own) {
            return *known == other;
        }
        let is_free = self.taken.insert(other.clone());
        if is_free {
            self.others.insert(own, other);
        }
        is_free
    }

    /// Maps a resume token of one server to the other's. This mapping need not be one-to-one, since
    /// every change stream reply has a new token.
    pub(crate) fn insert_alias(&mut self, own: GeneratedId, other: GeneratedId) {
        self.others.entry(own).or_insert(other);
    }

    pub(crate) fn contains_pair(&self, own: &GeneratedId, other: &GeneratedId) -> bool {
        self.others.get(own) == Some(other)
    }

    /// Maps a timestamp to its counterpart on the other server.
    pub(crate) fn insert_time(&mut self, own: Timestamp, other: Timestamp) {
        self.times.entry(own).or_insert(other);
    }

    /// Assigns a new id to a session on first use. Otherwise a second replay against the same
    /// server would look like retries of the first replay's writes.
    pub(crate) fn renew_session(&mut self, command: &Document, salt: u64) {
        let session = command.get_document("lsid").ok().and_then(|lsid| lsid.get("id"));
        let Some(own) = session.and_then(|id| GeneratedId::of("id", id)) else { return };
        if let GeneratedId::Uuid(bytes) = &own
            && !self.others.contains_key(&own)
        {
            // Salt only the first six bytes, so that the UUID's version and variant bits stay
            // intact.
            let salt = salt.to_le_bytes().into_iter().take(6).chain(std::iter::repeat(0));
            let renewed = bytes.iter().zip(salt).map(|(byte, salt)| byte ^ salt).collect();
            self.match_or_insert(own, GeneratedId::Uuid(renewed));
        }
    }

    /// Replaces the server-generated ids and timestamps in a command with the corresponding values
    /// from the other server.
    pub(crate) fn translate(&self, command: &mut Document) {
        for (field, value) in command.iter_mut() {
            self.translate_value(field, value);
        }
    }

    fn translate_value(&self, field: &str, value: &mut Bson) {
        match value {
            Bson::Document(inner) => self.translate(inner),
            Bson::Array(items) => {
                for item in items {
                    self.translate_value(field, item);
                }
            }
            Bson::Timestamp(time) => {
                if let Some(other) = self.times.get(time) {
                    *time = *other;
                }
            }
            _ => {
                let own = GeneratedId::of(field, value);
                if let Some(other) = own.and_then(|own| self.others.get(&own)) {
                    *value = other.to_bson();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{GeneratedId, IdMapping};
    use quire_bson::{Binary, BinarySubtype, Bson, Document, ObjectId, Timestamp, doc};

    fn id(number: u8) -> ObjectId {
        ObjectId::from_bytes([number; 12])
    }

    #[test]
    fn id_mapping_is_one_to_one() {
        let mut names = IdMapping::default();
        let name = |number| GeneratedId::ObjectId(id(number));
        assert!(
            names.match_or_insert(name(1), name(11)) && names.match_or_insert(name(1), name(11))
        );
        assert!(
            !names.match_or_insert(name(1), name(12)) && !names.match_or_insert(name(2), name(11))
        );
        assert!(names.match_or_insert(name(2), name(12)));
        assert!(
            names.contains_pair(&name(2), &name(12)) && !names.contains_pair(&name(3), &name(3))
        );
    }

    #[test]
    fn command_ids_are_translated() {
        let mut names = IdMapping::default();
        names.match_or_insert(GeneratedId::ObjectId(id(1)), GeneratedId::ObjectId(id(2)));
        names.match_or_insert(GeneratedId::Cursor(77), GeneratedId::Cursor(88));
        names.match_or_insert(
            GeneratedId::Token("a".to_owned()),
            GeneratedId::Token("b".to_owned()),
        );
        let [early, late] = [5, 6].map(|time| Timestamp { time, increment: 1 });
        names.insert_time(early, late);
        names.insert_time(early, early);
        let command = |id: ObjectId, cursor: i64, token: &str, time: Timestamp| {
            doc! {
                "getMore": cursor, "of": [{ "_id": id }], "at": time, "text": "a",
                "resumeAfter": { "_data": token },
            }
        };
        let mut said = command(id(1), 77, "a", early);
        names.translate(&mut said);
        assert_eq!(said, command(id(2), 88, "b", late));
    }

    #[test]
    fn session_ids_are_salted_per_replay() {
        let session = |bytes: Vec<u8>| -> Document {
            let id = Binary { subtype: BinarySubtype::Uuid, bytes };
            doc! { "find": "c", "lsid": { "id": Bson::Binary(id) } }
        };
        let mut names = IdMapping::default();
        let mut command = session(vec![0; 16]);
        for _ in 0..2 {
            names.renew_session(&command, 0x0807_0605_0403_0201);
        }
        names.translate(&mut command);
        assert_eq!(command, session([vec![1, 2, 3, 4, 5, 6], vec![0; 10]].concat()));
        names.renew_session(&doc! { "ping": 1 }, 1);
    }
}

//! Options and output of `$listLocalSessions` and `$listSessions`.

use quire_bson::{
    Binary, BinarySubtype, Bson, DateTime, DocBuf, Document, RawDoc, RawValue, doc, fields,
};
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_privileges::digest_of;
use quire_request::lsid::full_lsid;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionEntry {
    pub key: SessionKey,
    pub last_use_millis: i64,
}

impl SessionEntry {
    pub fn document(&self) -> DocBuf {
        DocBuf::from(&doc! {
            "_id": full_lsid(&self.key),
            "lastUse": DateTime::from_millis(self.last_use_millis),
        })
    }
}

/// Selects the users whose sessions are listed.
#[derive(Debug, PartialEq, Eq)]
pub enum SessionListing {
    AllUsers,
    /// List the sessions of the users whose names have these SHA-256 digests.
    Users(Vec<[u8; 32]>),
}

impl SessionListing {
    /// Parses the stage's options. By default, lists only the current user's sessions.
    pub fn parse(stage: &str, options: RawValue<'_>, own: [u8; 32]) -> Result<SessionListing> {
        let RawValue::Document(options) = options else {
            return Err(CommandError::type_mismatch(format!(
                "{stage} options must be specified in an object, but found: {}",
                options.type_name()
            )));
        };
        let (mut all, mut users) = (false, Vec::new());
        for element in options {
            match (element.key(), element.value()) {
                ("allUsers", RawValue::Boolean(value)) => all = value,
                ("users", RawValue::Array(value)) => users = digests(stage, value)?,
                (name @ ("allUsers" | "users"), wrong) => {
                    let expected = if name == "users" { "array" } else { "bool" };
                    return Err(wrong_type(stage, name, wrong, expected));
                }
                (unknown, _) => {
                    return Err(fields::unknown(&format!("{stage}.{unknown}")));
                }
            }
        }
        match (all, users.is_empty()) {
            (true, true) => Ok(SessionListing::AllUsers),
            (true, false) => Err(CommandError::new(
                Code::UnsupportedFormat,
                format!(
                    "{stage} may not specify {{allUsers:true}} and {{users:[...]}} at the same time"
                ),
            )),
            (false, true) => Ok(SessionListing::Users(vec![own])),
            (false, false) => Ok(SessionListing::Users(users)),
        }
    }

    pub fn includes(&self, key: &SessionKey) -> bool {
        match self {
            SessionListing::AllUsers => true,
            SessionListing::Users(users) => users.contains(&key.user),
        }
    }

    /// Returns the equivalent query filter on `config.system.sessions`.
    pub fn filter(&self) -> Document {
        match self {
            SessionListing::AllUsers => doc! {},
            SessionListing::Users(users) => {
                let binary = |digest: &[u8; 32]| Binary {
                    subtype: BinarySubtype::Generic,
                    bytes: digest.to_vec(),
                };
                let users = users.iter().map(|digest| Bson::Binary(binary(digest)));
                doc! { "_id.uid": { "$in": Bson::Array(users.collect()) } }
            }
        }
    }
}

fn digests(stage: &str, users: RawDoc<'_>) -> Result<Vec<[u8; 32]>> {
    let digest = |n: usize, value: RawValue<'_>| {
        let name = format!("users.{n}");
        let user = value.as_document();
        let user = user.ok_or_else(|| wrong_type(stage, &name, value, "object"))?;
        let field = |field: &str| match user.get(field) {
            Some(RawValue::String(text)) => Ok(text.to_owned()),
            Some(wrong) => Err(wrong_type(stage, &format!("{name}.{field}"), wrong, "string")),
            None => Err(fields::missing(&format!("{stage}.{name}.{field}"))),
        };
        Ok(digest_of(&field("user")?, &field("db")?))
    };
    users.iter().enumerate().map(|(n, element)| digest(n, element.value())).collect()
}

fn wrong_type(stage: &str, name: &str, value: RawValue<'_>, expected: &str) -> CommandError {
    fields::wrong_type(&format!("{stage}.{name}"), value, expected)
}

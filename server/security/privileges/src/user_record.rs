//! Users, as stored in `admin.system.users`.

use crate::names::{RoleName, UserName, role_names};
use crate::restrictions::Restrictions;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{DocBuilder, FieldReader, RawDoc, RawValue, as_exact_i64};
use quire_errors::{Code, CommandError, Result};
use quire_sasl::{ScramCredentials, ScramMechanism};

/// A stored user. It does not implement `Debug`, because leaked credentials allow offline password
/// guessing.
#[derive(Clone)]
pub struct UserRecord {
    pub name: UserName,
    /// The `userId`, which distinguishes this user from an earlier one with the same name.
    pub id: Option<[u8; 16]>,
    pub credentials: Vec<ScramCredentials>,
    pub roles: Vec<RoleName>,
    pub restrictions: Restrictions,
}

impl UserRecord {
    /// Parses a user document. Credentials for unsupported mechanisms, as in imported users, are
    /// ignored and cannot be used to log in.
    pub fn read(doc: RawDoc<'_>) -> Result<UserRecord> {
        let mut fields = FieldReader::new("user", doc)?;
        let name = UserName::new(fields.str("user")?, fields.str("db")?);
        let id = match doc.get("userId") {
            Some(RawValue::Binary { subtype: 4, bytes }) => bytes.try_into().ok(),
            _ => None,
        };
        let restrictions = fields.optional_array("authenticationRestrictions")?;
        Ok(UserRecord {
            id,
            credentials: read_credentials(fields.doc("credentials")?),
            roles: role_names(fields.array("roles")?, &name.database)?,
            restrictions: restrictions.map(Restrictions::read).transpose()?.unwrap_or_default(),
            name,
        })
    }

    /// Parses only the name and the credentials of a user document, whose other fields can be large.
    pub fn read_credentials(doc: RawDoc<'_>) -> Result<(UserName, Vec<ScramCredentials>)> {
        let mut fields = FieldReader::new("user", doc)?;
        let name = UserName::new(fields.str("user")?, fields.str("db")?);
        Ok((name, read_credentials(fields.doc("credentials")?)))
    }

    pub fn credentials_for(&self, mechanism: ScramMechanism) -> Option<&ScramCredentials> {
        self.credentials.iter().find(|known| known.mechanism() == mechanism)
    }
}

fn read_credentials(all: RawDoc<'_>) -> Vec<ScramCredentials> {
    let read = |mechanism: ScramMechanism| {
        let stored = all.get(mechanism.name())?.as_document()?;
        let bytes = |name: &str| STANDARD.decode(stored.get(name)?.as_str()?).ok();
        let iterations = as_exact_i64(stored.get("iterationCount")?)?;
        let keys = (bytes("storedKey")?, bytes("serverKey")?);
        ScramCredentials::from_stored(mechanism, iterations.try_into().ok()?, bytes("salt")?, keys)
    };
    ScramMechanism::ALL.into_iter().filter_map(read).collect()
}

/// Appends credentials in the format of a user document.
pub fn append_credentials(b: &mut DocBuilder, credentials: &[ScramCredentials]) {
    for known in credentials {
        b.append_with(known.mechanism().name(), |b| {
            b.append_i32("iterationCount", i32::try_from(known.iterations()).unwrap_or(i32::MAX));
            b.append_str("salt", &STANDARD.encode(known.salt()));
            b.append_str("storedKey", &STANDARD.encode(known.stored_key()));
            b.append_str("serverKey", &STANDARD.encode(known.server_key()));
        });
    }
}

impl UserRecord {
    /// Parses a user document and rejects it if `_id` does not match the name, as can happen with
    /// imported documents.
    pub fn check(doc: RawDoc<'_>) -> Result<UserRecord> {
        let record = UserRecord::read(doc)?;
        let id = doc.get("_id").and_then(RawValue::as_str);
        match id == Some(&*record.name.id()) {
            true => Ok(record),
            false => Err(CommandError::new(
                Code::UnsupportedFormat,
                format!(
                    "the _id of the document for user {} does not match its database and name",
                    record.name
                ),
            )),
        }
    }
}

//! Builds audit records: adds the timestamp, connection, users and roles to an event.

use super::{AuditEvent, uninterrupted};
use crate::SecurityState;
use quire_bson::{Binary, BinarySubtype, DateTime, Document, doc};
use quire_privileges::{RoleName, UserName};
use quire_request::client::Client;
use std::net::SocketAddr;

/// Bounds the list of roles in a record, which is built outside the limits of an operation.
const ROLES_BYTES_MAX: usize = 32 << 10;

/// A command can have thousands of records. Once they have listed this much, each further one has a lower bound.
const COMMAND_ROLES_BYTES: usize = 128 << 10;
const LATER_ROLES_BYTES_MAX: usize = 512;

/// The encoded size of a listed role, without its names.
const ROLE_OVERHEAD_BYTES: usize = 24;

/// Returns the first of the roles, as many as fit into one record. `listed_bytes` counts those of the whole command.
fn role_documents(roles: &[RoleName], listed_bytes: &mut usize) -> Vec<Document> {
    let allowed_bytes =
        if *listed_bytes < COMMAND_ROLES_BYTES { ROLES_BYTES_MAX } else { LATER_ROLES_BYTES_MAX };
    let bytes_max = *listed_bytes + allowed_bytes;

    let mut documents = Vec::new();
    for role in roles {
        let bytes = ROLE_OVERHEAD_BYTES + role.role.len() + role.database.len();
        if *listed_bytes + bytes > bytes_max {
            break;
        }
        *listed_bytes += bytes;
        documents.push(doc! { "role": &role.role, "db": &role.database });
    }
    documents
}

pub(super) fn user_document(user: &UserName) -> Document {
    doc! { "user": &*user.user, "db": &*user.database }
}

/// What all records of one command have in common.
#[derive(Clone, Copy)]
struct RecordOrigin<'a> {
    client: Option<&'a Client>,
    connection: [u8; 16],
    time: DateTime,
}

impl RecordOrigin<'_> {
    fn record(self, event: AuditEvent, listed_role_bytes: &mut usize) -> Document {
        let RecordOrigin { client, connection, time } = self;
        let end = |address: fn(&Client) -> Option<SocketAddr>| match client {
            None => doc! { "isSystemUser": true },
            Some(client) => match address(client) {
                Some(address) => {
                    doc! { "ip": address.ip().to_string(), "port": i32::from(address.port()) }
                }
                None => doc! { "unix": "anonymous" },
            },
        };
        let user = client.and_then(|client| client.login.current());
        let users: Vec<Document> = user.iter().map(|user| user_document(&user.name)).collect();
        let rights = user.map(|user| user.cached_rights()).unwrap_or_default();
        let roles = role_documents(&rights.roles, listed_role_bytes);
        let omitted_roles = rights.roles.len() - roles.len();

        let mut record = doc! {
            "atype": event.kind,
            "ts": time,
            "uuid": Binary { subtype: BinarySubtype::Uuid, bytes: connection.to_vec() },
            "local": end(|client| client.local_address),
            "remote": end(|client| client.remote),
            "users": users,
            "roles": roles,
            "param": event.param,
            "result": event.result,
        };
        if omitted_roles > 0 {
            record.insert("omittedRoles", omitted_roles as i64);
        }
        record
    }
}

impl SecurityState {
    /// Writes an event to the audit log, if auditing is enabled and the filter matches. `client` is
    /// `None` for internal events.
    pub fn audit(&self, client: Option<&Client>, event: AuditEvent) {
        self.audit_all(client, [event]);
    }

    /// Like [`SecurityState::audit`], for the events of one command.
    pub(super) fn audit_all(
        &self,
        client: Option<&Client>,
        events: impl IntoIterator<Item = AuditEvent>,
    ) {
        let Some(log) = &self.audit_log else { return };
        let connection = self.connection_uuid(client.map_or(0, |client| client.id));
        let time = DateTime::from_millis(self.host.now_millis());

        let origin = RecordOrigin { client, connection, time };
        let mut listed_role_bytes = 0;
        let records = events.into_iter().map(|event| origin.record(event, &mut listed_role_bytes));
        uninterrupted(|| log.write(client, records, &connection));
    }

    /// Returns the version 8 UUID that identifies a connection in audit records, built from the
    /// process id and the connection id.
    fn connection_uuid(&self, connection: i64) -> [u8; 16] {
        let mut uuid = [0; 16];
        let (process, number) = uuid.split_at_mut(8);
        process.copy_from_slice(&self.process.bytes()[4..]);
        number.copy_from_slice(&connection.to_be_bytes());
        uuid[6] = (uuid[6] & 0x0f) | 0x80;
        uuid[8] = (uuid[8] & 0x3f) | 0x80;
        uuid
    }
}

#[cfg(test)]
mod tests {
    use super::role_documents;
    use quire_privileges::RoleName;

    #[test]
    fn long_role_is_listed_in_only_the_first_records_of_a_command() {
        let role = |length| RoleName { role: "r".repeat(length), database: "db".to_owned() };
        let roles = [role(10), role(30_000), role(30_000)];

        let mut listed_bytes = 0;
        let counts = [(); 7].map(|()| role_documents(&roles, &mut listed_bytes).len());
        assert_eq!(counts, [2, 2, 2, 2, 2, 1, 1]);
    }
}

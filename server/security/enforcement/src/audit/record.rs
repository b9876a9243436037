//! Builds audit records: adds the timestamp, connection, users and roles to an event.

use super::AuditEvent;
use crate::SecurityState;
use quire_bson::{Binary, BinarySubtype, DateTime, Document, doc};
use quire_privileges::UserName;
use quire_request::client::Client;
use std::net::SocketAddr;

pub(super) fn user_document(user: &UserName) -> Document {
    doc! { "user": &*user.user, "db": &*user.database }
}

impl SecurityState {
    /// Writes an event to the audit log, if auditing is enabled and the filter matches. `client` is
    /// `None` for internal events.
    pub fn audit(&self, client: Option<&Client>, event: AuditEvent) {
        let Some(log) = &self.audit_log else { return };
        let connection = self.connection_uuid(client.map_or(0, |client| client.id));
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
        let roles = user.iter().flat_map(|user| user.roles());
        let roles: Vec<Document> =
            roles.map(|role| doc! { "role": role.role, "db": role.database }).collect();
        let record = doc! {
            "atype": event.kind,
            "ts": DateTime::from_millis(self.host.now_millis()),
            "uuid": Binary { subtype: BinarySubtype::Uuid, bytes: connection.to_vec() },
            "local": end(|client| client.local_address),
            "remote": end(|client| client.remote),
            "users": users,
            "roles": roles,
            "param": event.param,
            "result": event.result,
        };
        log.write(record, &connection);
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

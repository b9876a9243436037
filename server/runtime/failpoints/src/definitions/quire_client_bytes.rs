//! The `quireClientBytes` fail point: delays or truncates messages between clients and this node.
//! Specific to Quire.
//!
//! | field of `data` | meaning |
//! |---|---|
//! | `direction` | `in`: requests, which do not run if truncated; `out`: replies, after the command has run; `both` is the default |
//! | `delayMS` | wait this long first |
//! | `dropAfterBytes` | truncate a longer message to this size and close the connection |
//! | `appName` | affect only this application, including its handshake |
//!
//! Entered once per message. `configureFailPoint` is exempt.

use crate::direction::{TrafficDirection, TrafficDirections};
use crate::fields::PointFields;
use crate::point::FailPointData;
use crate::requests::AppNameFilter;
use quire_errors::{CommandError, Result};
use std::time::Duration;

pub const NAME: &str = "quireClientBytes";

/// `configureFailPoint` is exempt, so that the fail point can always be disabled.
const EXEMPT_COMMAND: &str = "configureFailPoint";

#[derive(Debug)]
pub struct ClientBytes {
    pub delay: Option<Duration>,
    drop_after: Option<usize>,
    directions: TrafficDirections,
    app_name: AppNameFilter,
}

#[derive(Clone, Copy, Debug)]
pub struct ClientMessage<'a> {
    pub direction: TrafficDirection,
    pub bytes: usize,
    /// The command that this request or reply belongs to.
    pub command: &'a str,
    pub app_name: Option<&'a str>,
}

impl FailPointData for ClientBytes {
    fn read(fields: &mut PointFields<'_>) -> Result<ClientBytes> {
        let delay = fields.millis("delayMS")?;
        let drop_after = match fields.integer("dropAfterBytes")?.map(usize::try_from) {
            None => None,
            Some(Ok(bytes)) => Some(bytes),
            Some(Err(_)) => {
                return Err(CommandError::bad_value("'dropAfterBytes' must not be negative"));
            }
        };
        if delay.is_none() && drop_after.is_none() {
            return Err(CommandError::bad_value(
                "quireClientBytes requires 'delayMS' or 'dropAfterBytes' in its 'data'",
            ));
        }
        let directions = TrafficDirections::read(fields)?;
        Ok(ClientBytes { delay, drop_after, directions, app_name: AppNameFilter::read(fields)? })
    }
}

impl ClientBytes {
    pub fn applies_to(&self, message: &ClientMessage<'_>) -> bool {
        self.directions.include(message.direction)
            && message.command != EXEMPT_COMMAND
            && self.app_name.includes(message.app_name)
            && (self.delay.is_some() || self.truncated_length(message.bytes).is_some())
    }

    /// Returns the length to truncate a message of this size to, or `None` if it is not truncated.
    pub fn truncated_length(&self, bytes: usize) -> Option<usize> {
        self.drop_after.filter(|drop_after| *drop_after < bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::{ClientBytes, ClientMessage};
    use crate::direction::TrafficDirection;
    use crate::fields::PointFields;
    use crate::point::FailPointData;
    use quire_bson::{DocBuf, Document, doc};

    fn read(data: Document) -> Option<ClientBytes> {
        let data = DocBuf::from(&data);
        ClientBytes::read(&mut PointFields::new(data.as_raw())).ok()
    }

    #[test]
    fn matching_long_messages_are_truncated() {
        let data = doc! { "dropAfterBytes": 20, "direction": "out", "appName": "a" };
        let point = read(data).unwrap();
        let app_name = Some("a");
        let reply = ClientMessage {
            direction: TrafficDirection::Out,
            bytes: 21,
            command: "find",
            app_name,
        };
        assert!(point.applies_to(&reply));
        assert_eq!(point.truncated_length(21), Some(20));
        for other in [
            ClientMessage { bytes: 20, ..reply },
            ClientMessage { direction: TrafficDirection::In, ..reply },
            ClientMessage { command: "configureFailPoint", ..reply },
            ClientMessage { app_name: Some("b"), ..reply },
            ClientMessage { app_name: None, ..reply },
        ] {
            assert!(!point.applies_to(&other), "{other:?}");
        }
        let slow = read(doc! { "delayMS": 1 }).unwrap();
        assert!(slow.applies_to(&ClientMessage { bytes: 1, app_name: None, ..reply }));
        assert_eq!(slow.truncated_length(1_000), None);
    }

    #[test]
    fn missing_or_negative_fault_is_rejected() {
        for data in [doc! {}, doc! { "appName": "a" }, doc! { "dropAfterBytes": -1 }] {
            assert!(read(data.clone()).is_none(), "{data}");
        }
    }
}

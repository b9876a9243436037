//! Tracks which Stable API versions each application has used in the last 24 hours.

use parking_lot::Mutex;
use quire_bson::{DocBuilder, RawValue};
use quire_compat::stable_api::{ApiParameters, ApiVersion};
use quire_request::client::Client;
use std::collections::BTreeMap;

/// How long an application's use of an API version stays in `serverStatus`.
const RETENTION_MILLIS: i64 = 24 * 60 * 60 * 1000;

/// Maximum number of tracked applications. New ones are ignored until an entry expires.
const APPLICATIONS_MAX: usize = 1_000;

/// Minimum interval between two updates of the API usage statistics by one connection.
const RECORD_INTERVAL_MILLIS: i64 = 60 * 1000;

/// When an application last used each API version in `VERSION_NAMES`.
type LastSeen = [Option<i64>; 3];

const VERSION_NAMES: [&str; 3] = ["default", "1", "2"];

/// The data for `serverStatus.metrics.apiVersions`.
#[derive(Debug, Default)]
pub struct ApiUsage {
    applications: Mutex<BTreeMap<String, LastSeen>>,
}

impl ApiUsage {
    /// Records the API version of a client's command.
    pub fn note(&self, client: &Client, declared: &ApiParameters, now: i64) {
        let version = match declared.version() {
            None => 0,
            Some(ApiVersion::One) => 1,
            Some(ApiVersion::Two) => 2,
            Some(ApiVersion::Unknown) => return,
        };
        // Record each client only once per interval, to avoid searching its metadata for the
        // application name on every command.
        if client.metadata().is_none() || !client.is_due(version, now, RECORD_INTERVAL_MILLIS) {
            return;
        }
        // The application name becomes a BSON field name, which cannot contain NUL.
        let name = client.app_name().filter(|name| !name.is_empty() && !name.contains('\0'));
        let Some(name) = name else { return };
        let mut applications = self.applications.lock();
        if !applications.contains_key(name) && applications.len() >= APPLICATIONS_MAX {
            applications.retain(|_, seen| seen.iter().any(|seen| is_recent(*seen, now)));
            if applications.len() >= APPLICATIONS_MAX {
                return;
            }
        }
        let seen = applications.entry(name.to_owned()).or_default();
        if let Some(seen) = seen.get_mut(version) {
            *seen = Some(now);
        }
    }

    pub fn append(&self, b: &mut DocBuilder, now: i64) {
        for (name, seen) in self.applications.lock().iter() {
            let versions =
                VERSION_NAMES.iter().zip(seen).filter(|(_, seen)| is_recent(**seen, now));
            let versions: Vec<&str> = versions.map(|(report, _)| *report).collect();
            if versions.is_empty() {
                continue;
            }
            b.append_array(name, |list| {
                for version in versions {
                    list.push(RawValue::String(version));
                }
            });
        }
    }
}

fn is_recent(seen: Option<i64>, now: i64) -> bool {
    seen.is_some_and(|seen| now.saturating_sub(seen) < RETENTION_MILLIS)
}

#[cfg(test)]
mod tests {
    use super::ApiUsage;
    use quire_bson::{DocBuf, DocBuilder, Document, RawValue, doc};
    use quire_compat::stable_api::ApiParameters;
    use quire_request::client::Client;

    fn named(name: &str) -> Client {
        let metadata = DocBuf::from(&doc! {
            "application": {"name": name},
            "driver": {"name": "d", "version": "1"},
            "os": {"type": "Linux"},
        });
        let client = Client::new(1, None);
        client.describe(RawValue::Document(metadata.as_raw())).unwrap();
        client
    }

    fn report(usage: &ApiUsage, now: i64) -> Document {
        let mut b = DocBuilder::new();
        usage.append(&mut b, now);
        b.finish().as_raw().to_document()
    }

    fn first_version() -> ApiParameters {
        let mut declared = ApiParameters::default();
        declared.read("apiVersion", RawValue::String("1")).unwrap();
        declared
    }

    #[test]
    fn api_usage_expires_after_one_day() {
        const HOUR: i64 = 3_600_000;
        let usage = ApiUsage::default();
        usage.note(&named("a"), &first_version(), HOUR);
        usage.note(&named("a"), &ApiParameters::default(), 3 * HOUR);
        usage.note(&named("zero\0byte"), &ApiParameters::default(), 3 * HOUR);
        assert_eq!(report(&usage, 4 * HOUR), doc! {"a": ["default", "1"]});
        assert_eq!(report(&usage, 26 * HOUR), doc! {"a": ["default"]});
        assert_eq!(report(&usage, 28 * HOUR), doc! {});
    }

    #[test]
    fn api_usage_table_is_bounded() {
        let usage = ApiUsage::default();
        for n in 0..1_001 {
            usage.note(&named(&format!("app{n}")), &first_version(), 1);
        }
        assert_eq!(report(&usage, 2).len(), 1_000);
        let tomorrow = 25 * 3_600_000;
        usage.note(&named("late"), &first_version(), tomorrow);
        assert_eq!(report(&usage, tomorrow), doc! {"late": ["1"]});
    }
}

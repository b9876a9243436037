//! Generic command arguments, such as `lsid`, `maxTimeMS` and `writeConcern`, which every command
//! accepts.
//!
//! They are parsed here and hidden from each command's own parser.

use crate::arguments::{integer, is_true};
use quire_bson::fields::is_absent;
use quire_bson::{DocBuf, RawDoc, RawValue, Timestamp, as_exact_i64, fields};
use quire_compat::stable_api::ApiParameters;
use quire_errors::{CommandError, Result};
use quire_replset::read_preference::ReadPreference;
use std::time::Duration;

/// Returns whether `name` is a generic argument. Those that Quire does not use are accepted and
/// ignored.
pub fn is_generic(name: &str) -> bool {
    is_generic_key(name.as_bytes())
}

pub(crate) fn is_generic_key(name: &[u8]) -> bool {
    matches!(
        name,
        b"$audit"
            | b"$client"
            | b"$clusterTime"
            | b"$configServerState"
            | b"$configTime"
            | b"$db"
            | b"$oplogQueryData"
            | b"$queryOptions"
            | b"$readPreference"
            | b"$replData"
            | b"$tenant"
            | b"$topologyTime"
            | b"allowImplicitCollectionCreation"
            | b"apiDeprecationErrors"
            | b"apiStrict"
            | b"apiVersion"
            | b"autocommit"
            | b"clientOperationKey"
            | b"collectionUUID"
            | b"comment"
            | b"coordinator"
            | b"databaseVersion"
            | b"help"
            | b"lsid"
            | b"maxTimeMS"
            | b"maxTimeMSOpOnly"
            | b"mayBypassWriteBlocking"
            | b"rawData"
            | b"readConcern"
            | b"requestGossipRoutingCache"
            | b"serialization_context"
            | b"shardVersion"
            | b"startTransaction"
            | b"stmtId"
            | b"stmtIds"
            | b"txnNumber"
            | b"txnRetryCounter"
            | b"writeConcern"
    )
}

/// The generic arguments of one request.
#[derive(Debug, Default)]
pub struct GenericArguments {
    pub lsid: Option<DocBuf>,
    pub transaction_number: Option<i64>,
    /// Whether the client sent `stmtId` or `stmtIds`; otherwise statements are numbered by
    /// position.
    pub has_statement_ids: bool,
    /// `maxTimeMS` as sent; zero means no limit.
    pub max_time_millis: Option<u64>,
    /// `collectionUUID`: the UUID that the named collection is expected to have.
    pub collection_uuid: Option<[u8; 16]>,
    /// `help: true`: return the command's help text instead of running it.
    pub wants_help: bool,
    pub read_concern: Option<DocBuf>,
    pub write_concern: Option<DocBuf>,
    /// Whether the command belongs to a transaction, including its commit or abort.
    pub in_transaction: bool,
    pub starts_transaction: bool,
    pub read_preference: ReadPreference,
    /// The highest cluster time that the client has seen (`$clusterTime`).
    pub cluster_time: Option<Timestamp>,
    /// The Stable API parameters that the client declared.
    pub api: ApiParameters,
}

impl GenericArguments {
    pub fn read(body: RawDoc<'_>) -> Result<GenericArguments> {
        let mut generic = GenericArguments::default();
        let (mut autocommit, mut starts) = (None, None);
        for element in body.iter().skip(1) {
            if element.key_bytes() == b"$db" {
                continue;
            }
            let value = element.value();
            generic.has_statement_ids |= matches!(element.key_bytes(), b"stmtId" | b"stmtIds");
            if is_absent(value) {
                continue;
            }
            match element.key_bytes() {
                b"lsid" => generic.lsid = Some(document("lsid", value)?.into()),
                b"txnNumber" => {
                    let number = value.is_number().then(|| integer(value)).flatten();
                    let wrong = || fields::wrong_type("txnNumber", value, "long");
                    generic.transaction_number = Some(number.ok_or_else(wrong)?);
                }
                b"maxTimeMS" => generic.max_time_millis = Some(max_time(value)?),
                b"collectionUUID" => {
                    let wrong = || fields::wrong_type("collectionUUID", value, "binData");
                    generic.collection_uuid = Some(uuid(value).ok_or_else(wrong)?);
                }
                b"help" => generic.wants_help = is_true(value),
                b"readConcern" => {
                    generic.read_concern = Some(document("readConcern", value)?.into());
                }
                b"writeConcern" => {
                    generic.write_concern = Some(document("writeConcern", value)?.into());
                }
                b"apiVersion" | b"apiStrict" | b"apiDeprecationErrors" => {
                    generic.api.read(element.key(), value)?;
                }
                b"autocommit" => autocommit = Some(flag("autocommit", value)?),
                b"startTransaction" => starts = Some(flag("startTransaction", value)?),
                b"$readPreference" => {
                    let preference = document("$readPreference", value)?;
                    generic.read_preference = ReadPreference::parse(preference)?;
                }
                b"$clusterTime" => {
                    generic.cluster_time = Some(cluster_time(document("$clusterTime", value)?)?);
                }
                _ => {}
            }
        }
        if generic.transaction_number.is_some() && generic.lsid.is_none() {
            return Err(CommandError::invalid_options(
                "Transaction number requires a session ID to also be specified",
            ));
        }
        generic.read_transaction(autocommit, starts)?;
        Ok(generic)
    }

    fn read_transaction(&mut self, autocommit: Option<bool>, starts: Option<bool>) -> Result<()> {
        let reject = |why: &str| Err(CommandError::invalid_options(why));
        match (autocommit, starts) {
            (Some(_), _) if self.transaction_number.is_none() => {
                reject("'autocommit' field requires a transaction number to also be specified")
            }
            (Some(true), _) => reject("Specifying autocommit=true is not allowed."),
            (None, Some(_)) => {
                reject("'startTransaction' field requires 'autocommit' field to also be specified")
            }
            (_, Some(false)) => reject("Specifying startTransaction=false is not allowed."),
            (Some(false), starts) => {
                (self.in_transaction, self.starts_transaction) = (true, starts.is_some());
                Ok(())
            }
            (None, None) => Ok(()),
        }
    }

    pub fn time_limit(&self) -> Option<Duration> {
        self.max_time_millis.filter(|millis| *millis > 0).map(Duration::from_millis)
    }

    /// Returns whether the command is a retryable write: it has a `txnNumber` outside a
    /// transaction.
    pub fn is_retryable_write(&self) -> bool {
        self.transaction_number.is_some() && !self.in_transaction
    }
}

/// Parses the timestamp in `$clusterTime`. The signature is ignored, because Quire does not sign
/// cluster times.
fn cluster_time(gossip: RawDoc<'_>) -> Result<Timestamp> {
    match gossip.get("clusterTime") {
        Some(RawValue::Timestamp { time, increment }) => Ok(Timestamp { time, increment }),
        Some(wrong) => Err(fields::wrong_type("$clusterTime.clusterTime", wrong, "timestamp")),
        None => Err(fields::missing("$clusterTime.clusterTime")),
    }
}

fn uuid(value: RawValue<'_>) -> Option<[u8; 16]> {
    match value {
        RawValue::Binary { subtype: 4, bytes } => bytes.try_into().ok(),
        _ => None,
    }
}

fn flag(name: &str, value: RawValue<'_>) -> Result<bool> {
    value.as_bool().ok_or_else(|| fields::wrong_type(name, value, "bool"))
}

fn document<'a>(name: &str, value: RawValue<'a>) -> Result<RawDoc<'a>> {
    value.as_document().ok_or_else(|| fields::wrong_type(name, value, "object"))
}

fn max_time(value: RawValue<'_>) -> Result<u64> {
    if !value.is_number() {
        return Err(fields::wrong_type("maxTimeMS", value, "[long, int, decimal, double]"));
    }
    let Some(millis) = as_exact_i64(value) else {
        return Err(CommandError::failed_to_parse(format!(
            "Expected an integer: maxTimeMS: {}",
            quire_bson::shell_value(value)
        )));
    };
    u64::try_from(millis).ok().filter(|_| millis <= i64::from(i32::MAX)).ok_or_else(|| {
        CommandError::bad_value(format!(
            "{millis} value for maxTimeMS is out of range [0, 2147483647]"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::GenericArguments;
    use quire_bson::{Bson, DocBuf, doc};
    use std::time::Duration;

    #[test]
    fn txn_number_requires_session() {
        let body = DocBuf::from(&doc! {"insert": "c", "txnNumber": 1_i64});
        assert_eq!(GenericArguments::read(body.as_raw()).unwrap_err().code().number(), 72);
        let body = DocBuf::from(&doc! {"insert": "c", "lsid": {"id": 1}, "txnNumber": 1_i64});
        assert!(GenericArguments::read(body.as_raw()).unwrap().is_retryable_write());
    }

    #[test]
    fn transaction_flags_are_validated() {
        let table = [
            (doc! {"autocommit": false, "startTransaction": true}, Ok((true, true))),
            (doc! {"autocommit": false}, Ok((true, false))),
            (doc! {}, Ok((false, false))),
            (doc! {"autocommit": true}, Err(72)),
            (doc! {"startTransaction": true}, Err(72)),
            (doc! {"autocommit": false, "startTransaction": false}, Err(72)),
            (doc! {"autocommit": 0}, Err(14)),
        ];
        for (flags, wanted) in table {
            let mut body = doc! {"insert": "c", "lsid": {"id": 1}, "txnNumber": 1_i64};
            for (name, value) in flags.clone() {
                body.insert(name, value);
            }
            let read = GenericArguments::read(DocBuf::from(&body).as_raw());
            let read = read.map(|generic| (generic.in_transaction, generic.starts_transaction));
            assert_eq!(read.map_err(|error| error.code().number()), wanted, "{flags}");
        }
        let without_number = doc! {"insert": "c", "lsid": {"id": 1}, "autocommit": false};
        let refused = GenericArguments::read(DocBuf::from(&without_number).as_raw()).unwrap_err();
        assert_eq!(refused.code().number(), 72);
    }

    #[test]
    fn cluster_time_must_be_timestamp() {
        let time = quire_bson::Timestamp { time: 7, increment: 1 };
        let table = [
            (doc! {"clusterTime": time}, Ok(time)),
            (doc! {"clusterTime": 7}, Err(14)),
            (doc! {}, Err(40414)),
        ];
        for (gossip, wanted) in table {
            let body = DocBuf::from(&doc! {"ping": 1, "$clusterTime": gossip});
            let read = GenericArguments::read(body.as_raw());
            let read = read.map(|generic| generic.cluster_time.unwrap());
            assert_eq!(read.map_err(|error| error.code().number()), wanted);
        }
    }

    #[test]
    fn max_time_ms_must_be_integer_in_range() {
        let table: [(Bson, Result<Option<u64>, i32>); 12] = [
            (0.into(), Ok(None)),
            (Bson::Null, Ok(None)),
            (7.into(), Ok(Some(7))),
            (7.0.into(), Ok(Some(7))),
            (i32::MAX.into(), Ok(Some(2_147_483_647))),
            ((-1).into(), Err(2)),
            (2_147_483_648_i64.into(), Err(2)),
            (1.5.into(), Err(9)),
            (f64::NAN.into(), Err(9)),
            (f64::INFINITY.into(), Err(9)),
            ("7".into(), Err(14)),
            (true.into(), Err(14)),
        ];
        for (value, wanted) in table {
            let body = DocBuf::from(&doc! {"ping": 1, "maxTimeMS": value.clone()});
            let read = GenericArguments::read(body.as_raw()).map(|generic| generic.time_limit());
            let read = read.map_err(|error| error.code().number());
            assert_eq!(read, wanted.map(|limit| limit.map(Duration::from_millis)), "{value}");
        }
    }

    #[test]
    fn null_arguments_count_as_absent() {
        let body = doc! {
            "insert": "c", "lsid": null, "txnNumber": null, "maxTimeMS": null, "readConcern": null,
            "writeConcern": null, "$readPreference": null, "$clusterTime": null, "apiVersion": null,
            "comment": null,
        };
        let generic = GenericArguments::read(DocBuf::from(&body).as_raw()).unwrap();
        assert!(generic.lsid.is_none() && !generic.is_retryable_write());
        assert!(generic.read_concern.is_none() && generic.write_concern.is_none());
    }
}

//! The `$queryStats` stage: this member's query statistics by query shape.

use quire_bson::{DocBuf, FieldReader, RawValue};
use quire_errors::{CommandError, Result};
use quire_request::command::{AccessTarget, PrivilegeAction};
use quire_server_state::Context;
use quire_telemetry::query_stats::IdentifierHasher;

pub fn documents(context: &Context<'_>, options: RawValue<'_>) -> Result<Vec<DocBuf>> {
    let RawValue::Document(options) = options else {
        return Err(CommandError::failed_to_parse(format!(
            "$queryStats value must be an object. Found: {}",
            options.type_name()
        )));
    };
    let mut arguments = FieldReader::arguments("$queryStats", options)?;
    let transform = match arguments.take("transformIdentifiers") {
        None => None,
        Some(RawValue::Document(given)) => Some(IdentifierHasher::parse(given)?),
        Some(wrong) => return Err(arguments.wrong_type("transformIdentifiers", wrong, "object")),
    };
    arguments.finish()?;
    if context.database() != "admin" {
        return Err(CommandError::invalid_namespace(
            "$queryStats must be run against the 'admin' database with {aggregate: 1}",
        ));
    }
    let action = match transform {
        Some(_) => PrivilegeAction::QueryStatsReadTransformed,
        None => PrivilegeAction::QueryStatsRead,
    };
    context.require(AccessTarget::Cluster, &[action])?;
    Ok(context.server.query_stats().documents(context.server.now_millis(), transform.as_ref()))
}

#[cfg(test)]
mod tests {
    use quire_bson::{Binary, BinarySubtype, Document, doc};
    use quire_in_process::{Rig, first_batch};

    fn query_stats(rig: &Rig, options: Document) -> Vec<Document> {
        let stage = doc! {"$queryStats": options};
        let all = rig.ok("admin", doc! {"aggregate": 1, "pipeline": [stage], "cursor": {}});
        let mut all = first_batch(&all);
        all.retain(|entry| {
            let shape = entry.get_document("key").unwrap().get_document("queryShape").unwrap();
            shape.get_str("command").unwrap() != "aggregate"
        });
        all
    }

    fn metric(entry: &Document, name: &str, part: &str) -> i64 {
        let metrics = entry.get_document("metrics").unwrap();
        metrics.get_document(name).unwrap().get_i64(part).unwrap()
    }

    #[test]
    fn stats_accumulate_by_shape_across_batches() {
        let rig = Rig::new();
        let documents = (0..6).map(|n| doc! {"a": n}).collect::<Vec<_>>();
        rig.ok("db", doc! {"insert": "c", "documents": documents});
        for least in [0, 4] {
            let find = doc! {"find": "c", "filter": {"a": {"$gte": least}}, "batchSize": 3};
            let reply = rig.ok("db", find);
            let id = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
            if id != 0 {
                assert_eq!(
                    query_stats(&rig, doc! {}),
                    [],
                    "the query is not recorded while its cursor is open"
                );
                rig.ok("db", doc! {"getMore": id, "collection": "c"});
            }
        }
        assert_eq!(rig.rejected("db", doc! {"find": "c", "filter": {"$no": 1}}).0, 2);
        let all = query_stats(&rig, doc! {});
        assert_eq!(all.len(), 1, "{all:?}");
        let entry = &all[0];
        assert_eq!(entry.get_document("metrics").unwrap().get_i64("execCount").unwrap(), 2);
        let returned = ["sum", "max", "min"].map(|part| metric(entry, "docsReturned", part));
        assert_eq!(returned, [8, 6, 2]);
        assert!(metric(entry, "docsExamined", "sum") >= 12);
        let explain = doc! {"explain": {"find": "c", "filter": {"a": {"$gte": 9}}}};
        let explained = rig.ok("db", explain);
        let hash =
            |query_stats: &Document| query_stats.get_str("queryShapeHash").unwrap().to_owned();
        assert_eq!(hash(entry), hash(&explained));
    }

    #[test]
    fn transform_identifiers_hashes_names() {
        let rig = Rig::new();
        rig.ok("db", doc! {"find": "people", "filter": {"foo": "secret"}});
        let key = |subtype| {
            let bytes = b"23456789101112131415161718192021".to_vec();
            Binary { subtype, bytes }
        };
        let disguised = |key: Binary| {
            doc! {"transformIdentifiers": {"algorithm": "hmac-sha-256", "hmacKey": key}}
        };
        let plain = query_stats(&rig, doc! {})[0].to_string();
        assert!(plain.contains("people") && plain.contains("foo") && !plain.contains("secret"));
        let all = query_stats(&rig, disguised(key(BinarySubtype::Sensitive)));
        let shown = all[0].get("key").unwrap().to_string();
        assert!(shown.contains("fNWkKfogMv6MJ77LpBcuPrO7Nq+R+7TqtD+Lgu3Umc4="), "{shown}");
        assert!(!shown.contains("people") && !shown.contains("foo"), "{shown}");
        for (options, code) in [
            (disguised(key(BinarySubtype::Generic)), 14),
            (doc! {"transformIdentifiers": {"algorithm": "md5"}}, 2),
            (doc! {"transformIdentifiers": null}, 14),
            (doc! {"other": 1}, 40415),
        ] {
            let pipeline = [doc! {"$queryStats": options}];
            let command = doc! {"aggregate": 1, "pipeline": pipeline.to_vec(), "cursor": {}};
            assert_eq!(rig.rejected("admin", command.clone()).0, code, "{command}");
        }
    }

    #[test]
    fn zero_rate_limit_disables_query_stats() {
        let rig = Rig::new();
        rig.ok("admin", doc! {"setParameter": 1, "internalQueryStatsRateLimit": 0});
        rig.ok("db", doc! {"find": "c"});
        assert_eq!(query_stats(&rig, doc! {}), []);
        rig.ok("admin", doc! {"setParameter": 1, "internalQueryStatsRateLimit": -1});
        rig.ok("db", doc! {"find": "c", "filter": {"_id": 1}});
        assert_eq!(query_stats(&rig, doc! {}).len(), 1);
    }
}

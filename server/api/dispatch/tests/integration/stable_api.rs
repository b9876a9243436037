//! The Stable API.

use quire_bson::{Bson, Document, doc};
use quire_in_process::Rig;

fn rig(settings: &[(&str, &str)]) -> Rig {
    let all = [("enableTestCommands", "1")].into_iter().chain(settings.iter().copied());
    Rig::with_parameters(&all.collect::<Vec<_>>())
}

fn with(mut command: Document, declared: &Document) -> Document {
    command.extend(declared.clone());
    command
}

#[test]
fn invalid_api_parameters_are_rejected() {
    let table = [
        (doc! {"apiVersion": "3"}, 322, "API version must be \"1\""),
        (doc! {"apiVersion": "2"}, 322, "Cannot accept API version 2"),
        (doc! {"apiStrict": false}, 4_886_600, "without passing apiVersion"),
        (doc! {"apiDeprecationErrors": true}, 4_886_600, "without passing apiVersion"),
        (doc! {"apiVersion": 1}, 14, "BSON field 'apiVersion' is the wrong type 'int'"),
        (doc! {"apiVersion": "1", "apiStrict": 1}, 14, "expected type 'bool'"),
    ];
    let rig = rig(&[]);
    for (declared, code, text) in table {
        let refused = rig.rejected("test", with(doc! {"ping": 1}, &declared));
        assert_eq!(refused.0, code, "{declared}");
        assert!(refused.1.contains(text), "{declared}: {}", refused.1);
    }
    let second = self::rig(&[("acceptApiVersion2", "true")]);
    second.ok("test", doc! {"ping": 1, "apiVersion": "2"});
    let refused = second.rejected("test", doc! {"ping": 1, "apiVersion": "x"});
    assert_eq!(refused, (322, "API version must be \"1\"".to_owned()));
}

#[test]
fn api_strict_allows_only_commands_in_version() {
    let rig = rig(&[("acceptApiVersion2", "1")]);
    let table = [
        ("testVersion2", 323, 0),
        ("testVersions1And2", 0, 0),
        ("testDeprecation", 0, 323),
        ("testDeprecationInVersion2", 0, 0),
        ("testRemoval", 0, 323),
        ("isMaster", 323, 323),
        ("hello", 0, 323),
        ("buildInfo", 323, 323),
    ];
    for (name, in_first, in_second) in table {
        for (version, wanted) in [("1", in_first), ("2", in_second)] {
            let reply =
                rig.run("admin", doc! { name: 1, "apiVersion": version, "apiStrict": true });
            assert_eq!(reply.get_i32("code").unwrap_or(0), wanted, "{name} in {version}: {reply}");
            rig.ok("admin", doc! { name: 1, "apiVersion": version, "apiStrict": false });
        }
    }
    let (_, text) = rig
        .rejected("db", doc! {"distinct": "c", "key": "x", "apiVersion": "1", "apiStrict": true});
    assert!(text.contains("command distinct is not in API Version 1"), "{text}");
}

#[test]
fn deprecation_errors_are_opt_in_per_version() {
    let rig = rig(&[("acceptApiVersion2", "1")]);
    let table = [
        ("testDeprecation", "1", true),
        ("testDeprecation", "2", false),
        ("testDeprecationInVersion2", "1", false),
        ("testDeprecationInVersion2", "2", true),
    ];
    for (name, version, refused) in table {
        let command = doc! { name: 1, "apiVersion": version, "apiDeprecationErrors": true };
        if refused {
            let (code, text) = rig.rejected("db", command);
            let expected = format!("command {name} is deprecated in API Version {version}");
            assert!(code == 324 && text.contains(&expected), "{code} {text}");
        } else {
            rig.ok("db", command);
        }
        rig.ok("db", doc! { name: 1, "apiVersion": version });
    }
}

#[test]
fn api_strict_rejects_unstable_fields_and_stages() {
    let rig = rig(&[]);
    let text = vec![doc! {"key": {"a": "text"}, "name": "a"}];
    let sparse = vec![doc! {"key": {"a": 1}, "name": "a", "sparse": true}];
    let stage = |stage: Document| Bson::Array(vec![stage.into()]);
    let refused = [
        (doc! {"find": "c", "tailable": false}, "BSON field 'find.tailable'"),
        (doc! {"aggregate": "c", "pipeline": [], "cursor": {}, "explain": true}, "explain"),
        (
            doc! {"aggregate": 1, "pipeline": stage(doc! {"$listLocalSessions": {}}), "cursor": {}},
            "$listLocalSessions is not allowed with 'apiStrict: true' in API Version 1",
        ),
        (
            doc! {"aggregate": "c", "cursor": {}, "pipeline": stage(doc! {"$facet": {
                "a": [{"$unionWith": {"coll": "d", "pipeline": [{"$indexStats": {}}]}}],
            }})},
            "$indexStats",
        ),
        (
            doc! {"create": "v", "viewOn": "c", "pipeline": stage(doc! {"$indexStats": {}})},
            "$indexStats",
        ),
        (doc! {"create": "v", "capped": true, "size": 4096}, "create.capped"),
        (doc! {"createIndexes": "c", "indexes": text}, "text"),
        (doc! {"createIndexes": "c", "indexes": sparse}, "sparse"),
        (doc! {"explain": {"find": "c", "returnKey": true}}, "find.returnKey"),
        (doc! {"insert": "system.js", "documents": [{}]}, "insert attempts to write to system.js"),
        (
            doc! {"collMod": "c", "index": {"name": "a", "prepareUnique": true}},
            "collMod.index.prepareUnique",
        ),
    ];
    let strict = doc! {"apiVersion": "1", "apiStrict": true};
    for (command, words) in refused {
        let (code, message) = rig.rejected("db", with(command.clone(), &strict));
        assert!(code == 323 && message.contains(words), "{command}: {code} {message}");
    }
    rig.ok("db", with(doc! {"find": "c", "filter": {}, "batchSize": 1}, &strict));
    let count = stage(doc! {"$count": "n"});
    rig.ok("db", with(doc! {"aggregate": "c", "pipeline": count, "cursor": {}}, &strict));
}

#[test]
fn unknown_stages_differ_from_unstable_ones() {
    let (rig, strict) = (Rig::primary_as("8.0"), doc! {"apiVersion": "1", "apiStrict": true});
    for (name, code) in [("$unknown", 40324), ("$scoreFusion", 323)] {
        let stages = vec![doc! {name: {}}];
        let read = doc! {"aggregate": "c", "pipeline": stages.clone(), "cursor": {}};
        assert_eq!(rig.rejected("db", with(read, &strict)).0, code);
        // An unknown stage fails the whole command; a forbidden one fails only its statement.
        let reply = rig.run("db", doc! {"update": "c", "updates": [{"q": {}, "u": stages}]});
        assert_eq!(reply.get("writeErrors").is_some(), code == 323);
    }
}

#[test]
fn get_more_requires_same_api_parameters() {
    let rig = rig(&[]);
    rig.ok("db", doc! {"insert": "c", "documents": [{}, {}, {}]});
    let declared = doc! {"apiVersion": "1", "apiStrict": true};
    let open = || {
        let found = rig.ok("db", with(doc! {"find": "c", "batchSize": 1}, &declared));
        found.get_document("cursor").unwrap().get_i64("id").unwrap()
    };
    rig.ok("db", with(doc! {"getMore": open(), "collection": "c"}, &declared));
    let refused = rig.rejected("db", doc! {"getMore": open(), "collection": "c"});
    let text = "API parameter mismatch: getMore used params {}, the cursor-creating command used \
                 { apiVersion: \"1\", apiStrict: true }";
    assert_eq!(refused, (347, text.to_owned()));
}

#[test]
fn require_api_version_rejects_unversioned_commands() {
    let rig = rig(&[("requireApiVersion", "true")]);
    let (code, text) = rig.rejected("admin", doc! {"hello": 1});
    assert!(code == 498_870 && text.contains("apiVersion parameter is required"), "{text}");
    rig.ok("admin", doc! {"setParameter": 1, "requireApiVersion": false, "apiVersion": "1"});
    rig.ok("admin", doc! {"ping": 1});
    rig.ok("admin", doc! {"setParameter": 1, "requireApiVersion": true});
    assert_eq!(rig.rejected("admin", doc! {"ping": 1}).0, 498_870);
    rig.ok("admin", doc! {"ping": 1, "apiVersion": "1"});
}

#[test]
fn server_status_reports_api_versions() {
    let rig = rig(&[]);
    let client = doc! {
        "application": {"name": "shop"},
        "driver": {"name": "d", "version": "1"},
        "os": {"type": "Linux"},
    };
    rig.ok("admin", doc! {"hello": 1, "client": client});
    rig.ok("admin", doc! {"ping": 1, "apiVersion": "1"});
    let status = rig.ok("admin", doc! {"serverStatus": 1});
    let versions = status.get_document("metrics").unwrap().get_document("apiVersions").unwrap();
    assert_eq!(versions, &doc! {"shop": ["default", "1"]});
}

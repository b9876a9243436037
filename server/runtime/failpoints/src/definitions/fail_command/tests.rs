use super::{CommandOutcome, FailCommand};
use crate::fields::PointFields;
use crate::point::FailPointData;
use crate::requests::FailPointRequest;
use quire_bson::{DocBuf, Document, doc};
use std::time::Duration;

fn read(data: &Document) -> Result<FailCommand, i32> {
    let data = DocBuf::from(data);
    let mut fields = PointFields::new(data.as_raw());
    let read = FailCommand::read(&mut fields).and_then(|read| fields.finish().map(|()| read));
    read.map_err(|error| error.code().number())
}

const INSERT: FailPointRequest<'_> = FailPointRequest {
    command: "insert",
    aliases: &[],
    namespace: "db.c",
    app_name: Some("app"),
    thread: "conn1",
    is_internal: false,
};

const IS_MASTER: FailPointRequest<'_> = FailPointRequest {
    command: "isMaster",
    aliases: &["ismaster"],
    namespace: "admin.$cmd",
    ..INSERT
};

fn applies(mut data: Document, request: &FailPointRequest<'_>) -> bool {
    data.insert("errorCode", 1);
    read(&data).unwrap().applies_to(request, false)
}

#[test]
fn commands_match_by_name_or_alias() {
    for (names, request, wanted) in [
        (vec!["insert"], INSERT, true),
        (vec!["find", "insert", "saslContinue", "nonesuch"], INSERT, true),
        (vec!["find"], INSERT, false),
        (vec![], INSERT, false),
        (vec!["Insert"], INSERT, false),
        (vec!["isMaster"], IS_MASTER, true),
        (vec!["ismaster"], IS_MASTER, true),
        (vec!["hello"], IS_MASTER, false),
    ] {
        assert_eq!(applies(doc! { "failCommands": &names }, &request), wanted, "{names:?}");
    }
    assert!(applies(doc! { "failAllCommands": true }, &INSERT));
    assert!(!applies(doc! { "failAllCommands": false, "failCommands": [] }, &INSERT));
    assert!(!applies(doc! {}, &INSERT), "no command is listed");
}

#[test]
fn configure_fail_point_is_exempt() {
    let switching = FailPointRequest { command: "configureFailPoint", ..INSERT };
    assert!(!applies(doc! { "failCommands": ["configureFailPoint"] }, &switching));
    assert!(!applies(doc! { "failAllCommands": true }, &switching));
}

#[test]
fn request_must_match_every_filter() {
    let internal = FailPointRequest { is_internal: true, ..INSERT };
    let nameless = FailPointRequest { app_name: None, ..INSERT };
    for (filter, request, wanted) in [
        (doc! { "appName": "app" }, INSERT, true),
        (doc! { "appName": "ap" }, INSERT, false),
        (doc! { "appName": "app" }, nameless, false),
        (doc! { "namespace": "db.c" }, INSERT, true),
        (doc! { "namespace": "db.cc" }, INSERT, false),
        (doc! { "namespace": "db.$cmd" }, INSERT, false),
        (doc! { "threadName": "conn1" }, INSERT, true),
        (doc! { "threadName": "conn12" }, INSERT, false),
        (doc! {}, internal, false),
        (doc! { "failInternalCommands": true }, internal, true),
        (doc! { "failInternalCommands": true }, INSERT, true),
        (doc! { "failLocalClients": true }, INSERT, true),
        (doc! { "appName": "app", "namespace": "db.d" }, INSERT, false),
    ] {
        for commands in [doc! { "failCommands": ["insert"] }, doc! { "failAllCommands": true }] {
            let mut data = commands;
            data.extend(filter.clone());
            assert_eq!(applies(data, &request), wanted, "{filter} {request:?}");
        }
    }
}

#[test]
fn outcomes_follow_precedence_after_blocking() {
    let outcome = |mut data: Document| {
        data.insert("failCommands", ["insert"]);
        let read = read(&data).unwrap();
        let outcome = match read.outcome {
            CommandOutcome::Run => "run",
            CommandOutcome::CloseConnection => "close",
            CommandOutcome::Fail(_) => "fail",
            CommandOutcome::WriteConcernError(_) => "beside",
        };
        (outcome, read.block.map(|block| block.as_millis()))
    };
    let beside = doc! { "code": 64, "errmsg": "x" };
    for (data, wanted) in [
        (doc! {}, ("run", None)),
        (doc! { "closeConnection": false }, ("run", None)),
        (doc! { "closeConnection": true, "errorCode": 1 }, ("close", None)),
        (doc! { "closeConnection": true, "writeConcernError": &beside }, ("close", None)),
        (doc! { "closeConnection": false, "errorCode": 1 }, ("fail", None)),
        (doc! { "errorCode": 1, "writeConcernError": &beside }, ("fail", None)),
        (doc! { "writeConcernError": &beside }, ("beside", None)),
        (doc! { "blockConnection": true, "blockTimeMS": 15 }, ("run", Some(15))),
        (doc! { "blockConnection": true, "blockTimeMS": 0, "errorCode": 1 }, ("fail", Some(0))),
        (doc! { "blockConnection": false, "blockTimeMS": 15 }, ("run", None)),
    ] {
        assert_eq!(outcome(data.clone()), wanted, "{data}");
    }
}

#[test]
fn no_op_configuration_is_not_entered() {
    let applies = |data: Document, takes_write_concern| {
        read(&data).unwrap().applies_to(&INSERT, takes_write_concern)
    };
    let mut data = doc! { "failCommands": ["insert"] };
    assert!(!applies(data.clone(), true));
    data.insert("writeConcernError", doc! { "code": 64 });
    assert!(applies(data.clone(), true));
    assert!(!applies(data.clone(), false), "the command does not support a write concern");
    data.extend(doc! { "blockConnection": true, "blockTimeMS": 1 });
    assert!(applies(data, false));
}

#[test]
fn invalid_data_is_rejected_with_code() {
    let table = [
        (doc! { "failCommands": "insert" }, 14),
        (doc! { "failCommands": [1] }, 14),
        (doc! { "failCommands": [], "errorCode": "1" }, 14),
        (doc! { "failCommands": [], "errorCode": 0 }, 2),
        (doc! { "failCommands": [], "errorCode": 1_i64 << 40 }, 2),
        (doc! { "failCommands": [], "blockConnection": true }, 72),
        (doc! { "failCommands": [], "blockConnection": true, "blockTimeMS": -1 }, 72),
        (doc! { "failCommands": [], "errorLabels": "a" }, 14),
        (doc! { "failCommands": [], "writeConcernError": 64 }, 14),
        (doc! { "failCommands": [], "errorcode": 1 }, 2),
    ];
    for (data, code) in table {
        assert_eq!(read(&data).err(), Some(code), "{data}");
    }
}

#[test]
fn empty_error_labels_differ_from_absent() {
    let labels = |labels: Vec<&str>| {
        read(&doc! { "failCommands": [], "errorCode": 1, "errorLabels": labels }).unwrap().labels
    };
    assert_eq!(labels(vec![]), Some(vec![]));
    assert_eq!(labels(vec!["A", "B"]), Some(vec!["A".to_owned(), "B".to_owned()]));
    let block = doc! { "failCommands": [], "blockConnection": true, "blockTimeMS": 2_i64 };
    let read = read(&block).unwrap();
    assert_eq!((read.labels, read.block), (None, Some(Duration::from_millis(2))));
}

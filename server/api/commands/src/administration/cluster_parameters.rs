//! `getClusterParameter` and `setClusterParameter`: replicated parameters that apply to all
//! members.

use quire_bson::{DocBuf, Document, FieldReader, RawDoc, RawValue, Timestamp, doc, fields};
use quire_errors::{Code, CommandError, Result};
use quire_groups::shared_settings::SharedSetting;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler, Server};
use std::time::Duration;

pub const GET: Command = Command::new(
    "getClusterParameter",
    "Returns cluster parameters",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::GetClusterParameter]),
    Audit::None,
    DataUse::Lists,
    Handler::Sync(get),
)
.in_admin();

pub const SET: Command = Command::new(
    "setClusterParameter",
    "Sets a cluster parameter",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::SetClusterParameter]),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(set(context))),
)
.in_admin();

struct Parameter {
    setting: SharedSetting<'static>,
    defaults: fn() -> Document,
    /// Validates a new value and returns the fields to store.
    read: fn(RawDoc<'_>) -> Result<Document>,
}

const COLLECTION: &str = "clusterParameters";

/// `changeStreamOptions`: how long pre-images and post-images stay available.
const CHANGE_STREAMS: Parameter = Parameter {
    setting: SharedSetting { collection: COLLECTION, id: "changeStreamOptions" },
    defaults: || doc! { IMAGES: { EXPIRY: "off" } },
    read: read_change_streams,
};

const IMAGES: &str = "preAndPostImages";
const EXPIRY: &str = "expireAfterSeconds";

/// `defaultMaxTimeMS`: the time limit for reads without `maxTimeMS`.
const MAX_TIME: Parameter = Parameter {
    setting: SharedSetting { collection: COLLECTION, id: "defaultMaxTimeMS" },
    defaults: || doc! { READS: 0_i64 },
    read: read_max_time,
};

const READS: &str = "readOperations";

const PARAMETERS: [&Parameter; 2] = [&CHANGE_STREAMS, &MAX_TIME];

const TIME: &str = "clusterParameterTime";

/// Returns the time limit for reads without `maxTimeMS`.
pub fn default_read_limit(server: &Server) -> Result<Option<Duration>> {
    let millis = MAX_TIME
        .setting
        .read_with(server.groups(), |doc| doc.get(READS).and_then(quire_bson::as_exact_i64))?;
    let millis = millis.flatten().and_then(|millis| u64::try_from(millis).ok());
    Ok(millis.filter(|millis| *millis > 0).map(Duration::from_millis))
}

/// Returns for how many seconds change stream pre-images and post-images stay available; `None`
/// means for as long as the replicated log retains them.
pub fn image_lifetime(server: &Server) -> Result<Option<u32>> {
    let seconds = CHANGE_STREAMS.setting.read_with(server.groups(), |doc| {
        let seconds = doc.get(IMAGES)?.as_document()?.get(EXPIRY)?;
        u32::try_from(quire_bson::as_exact_i64(seconds)?).ok()
    })?;
    Ok(seconds.flatten())
}

fn find(name: &str) -> Result<&'static Parameter> {
    PARAMETERS.into_iter().find(|parameter| parameter.setting.id == name).ok_or_else(|| {
        CommandError::new(Code::NoSuchKey, format!("Unknown server parameter: {name}"))
    })
}

fn get(context: &Context<'_>) -> Result<Reply> {
    let wrong_type = |value: RawValue<'_>| {
        fields::wrong_type("getClusterParameter.getClusterParameter", value, "[string, array]")
    };
    let requested = match context.target() {
        RawValue::String("*") => PARAMETERS.to_vec(),
        RawValue::String(name) => vec![find(name)?],
        RawValue::Array(names) if names.is_empty() => {
            return Err(CommandError::bad_value("Must supply at least one cluster parameter name"));
        }
        RawValue::Array(names) => {
            let name = |value: RawValue<'_>| match value {
                RawValue::String(name) => find(name),
                other => Err(wrong_type(other)),
            };
            // Report a non-string element in preference to an unknown parameter name.
            if let Some(wrong) = names.iter().find(|name| name.value().as_str().is_none()) {
                return Err(wrong_type(wrong.value()));
            }
            names.iter().map(|element| name(element.value())).collect::<Result<_>>()?
        }
        other => return Err(wrong_type(other)),
    };
    let current: Vec<Document> = requested
        .into_iter()
        .map(|parameter| current(context.server, parameter))
        .collect::<Result<_>>()?;
    Ok(Reply::of(&doc! { "clusterParameters": current }))
}

fn current(server: &Server, parameter: &Parameter) -> Result<Document> {
    let stored = parameter.setting.read_with(server.groups(), |doc| doc.to_document())?;
    Ok(stored.unwrap_or_else(|| {
        let mut current = doc! { "_id": parameter.setting.id };
        current.insert(TIME, Timestamp { time: 0, increment: 0 });
        current.extend((parameter.defaults)());
        current
    }))
}

async fn set(context: &Context<'_>) -> Result<Reply> {
    // Extra fields of the command are ignored, as in MongoDB.
    let RawValue::Document(value_doc) = context.target() else {
        return Err(context.arguments()?.wrong_target(context.target(), "object"));
    };
    let (Some(named), 1) = (value_doc.nth(0), value_doc.count()) else {
        let (code, why) = match value_doc.is_empty() {
            true => (Code::NoSuchKey, "No cluster parameter provided"),
            false => (
                Code::InvalidOptions,
                "setClusterParameter only supports setting exactly one parameter",
            ),
        };
        return Err(CommandError::new(code, why));
    };
    let parameter = find(named.key())?;
    let value = named
        .value()
        .as_document()
        .ok_or_else(|| CommandError::bad_value("Cluster parameter value must be an object"))?;
    let mut setting = Document::new();
    let set = context.server.replica_set();
    let time = set.map_or(Timestamp { time: 0, increment: 0 }, |set| set.operation_time());
    setting.insert(TIME, time);
    setting.extend((parameter.read)(value)?);
    context.store_setting(&parameter.setting, DocBuf::from(&setting).as_raw()).await?;
    Ok(Reply::ok())
}

fn read_change_streams(value: RawDoc<'_>) -> Result<Document> {
    let mut arguments = FieldReader::arguments("changeStreamOptions", value)?;
    let images = arguments.doc(IMAGES)?;
    arguments.finish()?;
    let mut images = FieldReader::arguments("preAndPostImages", images)?;
    let expiry = images.take(EXPIRY).ok_or_else(|| images.missing(EXPIRY))?;
    images.finish()?;
    let expiry = match (expiry, quire_bson::as_exact_i64(expiry)) {
        (RawValue::String("off"), _) => expiry.to_bson(),
        (_, Some(seconds)) if (1..=i64::from(u32::MAX)).contains(&seconds) => seconds.into(),
        _ => {
            return Err(CommandError::bad_value(
                "changeStreamOptions.preAndPostImages.expireAfterSeconds must be 'off' or a whole \
                 number of seconds that is greater than 0",
            ));
        }
    };
    Ok(doc! { IMAGES: { EXPIRY: expiry } })
}

fn read_max_time(value: RawDoc<'_>) -> Result<Document> {
    let mut arguments = FieldReader::arguments("defaultMaxTimeMS", value)?;
    let millis = arguments.i64(READS)?;
    arguments.finish()?;
    if !(0..=i64::from(i32::MAX)).contains(&millis) {
        return Err(CommandError::bad_value(format!(
            "Invalid value for parameter defaultMaxTimeMS.readOperations: {millis} is not between 0 \
             and 2147483647"
        )));
    }
    Ok(doc! { READS: millis })
}

#[cfg(test)]
mod tests {
    use quire_bson::{Bson, Document, doc};
    use quire_in_process::Rig;

    fn current(rig: &Rig, requested: impl Into<Bson>) -> Vec<Document> {
        let reply = rig.ok("admin", doc! {"getClusterParameter": requested.into()});
        let current = reply.get_array("clusterParameters").unwrap();
        current.iter().map(|one| one.as_document().unwrap().clone()).collect()
    }

    #[test]
    fn parameters_are_returned_by_name() {
        let rig = Rig::new();
        assert_eq!(current(&rig, "*").len(), 2);
        let names = vec![Bson::from("defaultMaxTimeMS"), Bson::from("changeStreamOptions")];
        let both = current(&rig, names);
        assert_eq!(both[0].get_i64("readOperations").unwrap(), 0);
        assert_eq!(both[1].get_str("_id").unwrap(), "changeStreamOptions");
        let many = |names: Vec<Bson>| Bson::from(names);
        for (requested, code) in [
            (Bson::from("nonesuch"), 4),
            (Bson::from(1), 14),
            (many(vec![]), 2),
            (many(vec!["*".into()]), 4),
            (many(vec!["nonesuch".into(), 1.into()]), 14),
        ] {
            assert_eq!(rig.rejected("admin", doc! {"getClusterParameter": requested}).0, code);
        }
    }

    #[test]
    fn default_max_time_limits_reads() {
        let rig = Rig::with_scripts();
        rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}]});
        let limit = doc! {"defaultMaxTimeMS": {"readOperations": 20}};
        rig.ok("admin", doc! {"setClusterParameter": limit});
        assert_eq!(current(&rig, "defaultMaxTimeMS")[0].get_i64("readOperations").unwrap(), 20);
        let slow = doc! {"find": "c", "filter": {"$where": "sleep(200); return true"}};
        assert_eq!(rig.rejected("db", slow.clone()).0, 50);
        let mut patient = slow;
        patient.insert("maxTimeMS", 0);
        rig.ok("db", patient);
    }

    #[test]
    fn invalid_values_are_rejected() {
        let rig = Rig::new();
        let images = |expiry: Bson| {
            doc! {"changeStreamOptions": {"preAndPostImages": {"expireAfterSeconds": expiry}}}
        };
        for expiry in [Bson::from(5), "off".into()] {
            rig.ok("admin", doc! {"setClusterParameter": images(expiry)});
        }
        for (value_doc, code) in [
            (images(0.into()), 2),
            (images("on".into()), 2),
            (doc! {"changeStreamOptions": {}}, 40414),
            (doc! {"nonesuch": {}}, 4),
            (doc! {"defaultMaxTimeMS": 5}, 2),
            (doc! {"defaultMaxTimeMS": {"readOperations": -1}}, 2),
            (doc! {"defaultMaxTimeMS": {"other": 1}}, 40414),
            (doc! {}, 4),
            (doc! {"changeStreamOptions": {}, "defaultMaxTimeMS": {}}, 72),
        ] {
            let command = doc! {"setClusterParameter": value_doc};
            assert_eq!(rig.rejected("admin", command.clone()).0, code, "{command}");
        }
        assert_eq!(rig.rejected("admin", doc! {"setClusterParameter": 1}).0, 14);
    }
}

//! `quireMigrate` and `quireMigrationStatus`, which `quired migrate` and the console use.

use quire_bson::{DocBuf, Document, FieldReader, RawDoc};
use quire_errors::{CommandError, Result};
use quire_migration::{
    CutoverOptions, Definition, NamespaceFilter, QuerySample, Validator, control,
};
use quire_privileges::{AccessTarget, RoleRecord, UserRecord};
use quire_protocol::Request;
use quire_request::command::PrivilegeAction::{
    CreateUser, Find, GrantRole, Insert, ReplSetConfigure, ServerStatus,
};
use quire_request::command::{AccessRequest, Authorization, DataUse, RequiredPrivileges, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMANDS: &[&Command] = &[&MIGRATE, &STATUS];

const MIGRATE: Command = Command::new(
    "quireMigrate",
    "Controls a live migration from MongoDB",
    Authorization::ByRequest(Resource::Cluster, &[ReplSetConfigure], required_privileges),
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(migrate(context))),
)
.in_admin();

const STATUS: Command = Command::new(
    "quireMigrationStatus",
    "Reports the progress of a live migration",
    Authorization::On(Resource::Cluster, &[ServerStatus]),
    DataUse::Inspects,
    Handler::Sync(status),
)
.in_admin();

/// Limits the connection string and each list of namespaces, which are stored in one document.
const ARGUMENT_BYTES_MAX: usize = 64 << 10;

/// A migration creates users and opens network connections, so it amounts to full access.
fn required_privileges(_: &AccessRequest<'_>, required: &mut RequiredPrivileges) -> Result<()> {
    required.add(AccessTarget::Cluster, &[ReplSetConfigure]);
    required.add(AccessTarget::AnyNormal, &[Find, Insert, CreateUser, GrantRole]);
    Ok(())
}

async fn migrate(context: &Context<'_>) -> Result<Reply> {
    let (server, mut arguments) = (context.server, context.arguments()?);
    let is_long = |field: &quire_bson::RawElement<'_>| {
        field.key() != "queries" && field.value_bytes().len() > ARGUMENT_BYTES_MAX
    };
    if let Some(field) = context.body().iter().find(is_long) {
        return Err(CommandError::bad_value(format!(
            "'{}' exceeds {ARGUMENT_BYTES_MAX} bytes",
            field.key()
        )));
    }
    match context.target().as_str().unwrap_or_default() {
        action @ ("check" | "start") => {
            let uri = arguments.str("sourceUri")?;
            let filter = NamespaceFilter::new(
                strings(&mut arguments, "include")?,
                strings(&mut arguments, "exclude")?,
            )?;
            arguments.finish()?;
            return control::check(server, uri, filter, &DryRun(context), action == "start")
                .await
                .map(reply);
        }
        "verify" => {
            let mut sample = QuerySample::default();
            for entry in arguments.optional_array("queries")?.into_iter().flatten() {
                let entry = entry
                    .value()
                    .as_document()
                    .filter(|it| it.as_bytes().len() <= ARGUMENT_BYTES_MAX);
                entry.and_then(|entry| sample.add(&entry.to_document()));
            }
            arguments.finish()?;
            control::verify(server, sample).await?;
        }
        "cutover" => {
            let (lock, force) = (arguments.flag("lock")?, arguments.flag("force")?);
            let options =
                CutoverOptions { lock, force, keeps_way_back: !arguments.flag("noWayBack")? };
            let goes_back = arguments.flag("back")?;
            arguments.finish()?;
            match goes_back {
                true => control::cut_back(server).await?,
                false => control::cut_over(server, options).await?,
            }
        }
        "resume" => {
            let uri = arguments.optional_str("sourceUri")?;
            let (exclude, recopy) =
                (strings(&mut arguments, "exclude")?, strings(&mut arguments, "recopy")?);
            let unlocks = arguments.flag("unlock")?;
            arguments.finish()?;
            control::resume(server, uri, exclude, recopy, unlocks).await?;
        }
        "finish" => {
            let force = arguments.flag("force")?;
            arguments.finish()?;
            control::finish(server, force).await?;
        }
        _ => {
            return Err(CommandError::bad_value(
                "quireMigrate must be 'check', 'start', 'verify', 'cutover', 'resume' or 'finish'",
            ));
        }
    }
    Ok(Reply::ok())
}

fn status(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let mut status = control::status(context.server)?;
    // Errors and differences can quote documents.
    if !context.allows(&AccessTarget::AnyNormal, &[Find]) {
        status.remove("verification");
        for (_, value) in status
            .iter_mut()
            .filter(|(name, _)| ["error", "cutoverError", "retrying"].contains(&name.as_str()))
        {
            *value = "the details require the 'find' privilege on all databases".into();
        }
    }
    Ok(reply(status))
}

fn reply(fields: Document) -> Reply {
    Reply::with(|b| fields.iter().for_each(|(name, value)| _ = b.append_bson(name, value)))
}

fn strings(arguments: &mut FieldReader<'_>, name: &str) -> Result<Vec<String>> {
    let values = arguments.optional_array(name)?.into_iter().flatten().map(|it| it.value());
    values
        .map(|it| {
            it.as_str().map(str::to_owned).ok_or_else(|| arguments.wrong_type(name, it, "string"))
        })
        .collect()
}

struct DryRun<'a, 'c>(&'a Context<'c>);

impl Validator for DryRun<'_, '_> {
    fn definition(&self, definition: &Definition) -> Vec<String> {
        let create = DocBuf::from(&definition.create_command());
        let request = Request::embedded(definition.namespace.database(), create.as_raw());
        crate::catalog::rejections(&self.0.for_nested(&request), &definition.indexes)
    }

    fn search_index(&self, index: &Document) -> Result<()> {
        crate::search_indexes::validate(self.0, DocBuf::from(index).as_raw()).map(drop)
    }

    fn principal(&self, document: RawDoc<'_>) -> Result<()> {
        match document.get("role") {
            Some(_) => RoleRecord::read(document).map(drop),
            None => UserRecord::check(document).map(drop),
        }
    }
}

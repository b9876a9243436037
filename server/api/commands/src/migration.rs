//! The commands that control and monitor a live migration: `quireMigrate` and
//! `quireMigrationStatus`. The `quired migrate` tool and the web console send them.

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
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMANDS: &[&Command] = &[&MIGRATE, &STATUS];

const MIGRATE: Command = Command::new(
    "quireMigrate",
    "Controls a live migration from MongoDB",
    Authorization::ByRequest(Resource::Cluster, &[ReplSetConfigure], required_privileges),
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(migrate(context))),
)
.in_admin();

const STATUS: Command = Command::new(
    "quireMigrationStatus",
    "Reports the progress of a live migration",
    Authorization::On(Resource::Cluster, &[ServerStatus]),
    Audit::None,
    DataUse::Inspects,
    Handler::Sync(status),
)
.in_admin();

/// The size limit for each argument of `quireMigrate`, and for each sample query. The arguments
/// are stored in the migration's state, which must fit into one document.
const ARGUMENT_BYTES_MAX: usize = 64 << 10;

/// Adds the privileges that `quireMigrate` requires. They amount to full access, because a
/// migration creates users and connects to any host that the client names.
fn required_privileges(_: &AccessRequest<'_>, required: &mut RequiredPrivileges) -> Result<()> {
    required.add(AccessTarget::Cluster, &[ReplSetConfigure]);
    required.add(AccessTarget::AnyNormal, &[Find, Insert, CreateUser, GrantRole]);
    Ok(())
}

async fn migrate(context: &Context<'_>) -> Result<Reply> {
    let arguments = context.arguments()?;
    check_argument_sizes(context.body())?;

    match context.target().as_str().unwrap_or_default() {
        "check" => check(context, arguments).await,
        "start" => start(context, arguments).await,
        "verify" => verify(context, arguments).await,
        "cutover" => cut_over(context, arguments).await,
        "resume" => resume(context, arguments).await,
        "finish" => finish(context, arguments).await,
        _ => Err(CommandError::bad_value(
            "quireMigrate must be 'check', 'start', 'verify', 'cutover', 'resume' or 'finish'",
        )),
    }
}

/// Rejects an oversized argument. `queries` is exempt, because only a sample of it is stored.
fn check_argument_sizes(command: RawDoc<'_>) -> Result<()> {
    for field in command {
        let name = field.key();
        if name != "queries" && field.value_bytes().len() > ARGUMENT_BYTES_MAX {
            let message = format!("'{name}' exceeds {ARGUMENT_BYTES_MAX} bytes");
            return Err(CommandError::bad_value(message));
        }
    }
    Ok(())
}

async fn check(context: &Context<'_>, mut arguments: FieldReader<'_>) -> Result<Reply> {
    let uri = arguments.str("sourceUri")?;
    let filter = read_filter(&mut arguments)?;
    arguments.finish()?;

    let report = control::check(context.server, uri, filter, &DryRun { context }).await?;
    Ok(to_reply(&report))
}

async fn start(context: &Context<'_>, mut arguments: FieldReader<'_>) -> Result<Reply> {
    let uri = arguments.str("sourceUri")?;
    let filter = read_filter(&mut arguments)?;
    arguments.finish()?;

    let report = control::start(context.server, uri, filter, &DryRun { context }).await?;
    Ok(to_reply(&report))
}

async fn verify(context: &Context<'_>, mut arguments: FieldReader<'_>) -> Result<Reply> {
    let queries = arguments.optional_array("queries")?;
    arguments.finish()?;

    let mut sample = QuerySample::default();
    for element in queries.into_iter().flatten() {
        if let Some(entry) = element.value().as_document()
            && entry.as_bytes().len() <= ARGUMENT_BYTES_MAX
        {
            sample.add(&entry.to_document());
        }
    }

    control::verify(context.server, sample).await?;
    Ok(Reply::ok())
}

async fn cut_over(context: &Context<'_>, mut arguments: FieldReader<'_>) -> Result<Reply> {
    let options = CutoverOptions {
        lock: arguments.flag("lock")?,
        force: arguments.flag("force")?,
        keeps_way_back: !arguments.flag("noWayBack")?,
    };
    let returns_to_mongodb = arguments.flag("back")?;
    arguments.finish()?;

    if returns_to_mongodb {
        control::cut_back(context.server).await?;
    } else {
        control::cut_over(context.server, options).await?;
    }
    Ok(Reply::ok())
}

async fn resume(context: &Context<'_>, mut arguments: FieldReader<'_>) -> Result<Reply> {
    let options = control::MigrationResumeOptions {
        source_uri: arguments.optional_str("sourceUri")?,
        exclude: read_strings(&mut arguments, "exclude")?,
        recopy: read_strings(&mut arguments, "recopy")?,
        unlock: arguments.flag("unlock")?,
    };
    arguments.finish()?;

    control::resume(context.server, options).await?;
    Ok(Reply::ok())
}

async fn finish(context: &Context<'_>, mut arguments: FieldReader<'_>) -> Result<Reply> {
    let force = arguments.flag("force")?;
    arguments.finish()?;

    control::finish(context.server, force).await?;
    Ok(Reply::ok())
}

fn status(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;

    let mut status = control::status(context.server)?;
    if !context.allows(&AccessTarget::AnyNormal, &[Find]) {
        redact(&mut status);
    }
    Ok(to_reply(&status))
}

/// Hides a status reply's error messages and verification report, which can quote documents.
fn redact(status: &mut Document) {
    status.remove("verification");

    for name in ["error", "cutoverError", "retrying"] {
        if let Some(message) = status.get_mut(name) {
            *message = "the details require the 'find' privilege on all databases".into();
        }
    }
}

fn to_reply(fields: &Document) -> Reply {
    Reply::with(|reply| {
        for (name, value) in fields {
            reply.append_bson(name, value);
        }
    })
}

fn read_filter(arguments: &mut FieldReader<'_>) -> Result<NamespaceFilter> {
    let include = read_strings(arguments, "include")?;
    let exclude = read_strings(arguments, "exclude")?;
    NamespaceFilter::new(include, exclude)
}

/// Reads an argument that is an array of strings. A missing argument counts as an empty array.
fn read_strings(arguments: &mut FieldReader<'_>, name: &str) -> Result<Vec<String>> {
    let array = arguments.optional_array(name)?;

    let mut strings = Vec::new();
    for element in array.into_iter().flatten() {
        let value = element.value();
        let text = value.as_str().ok_or_else(|| arguments.wrong_type(name, value, "string"))?;
        strings.push(text.to_owned());
    }
    Ok(strings)
}

/// Validates MongoDB's collections, indexes, users and roles by the rules of Quire's own commands,
/// without creating anything.
struct DryRun<'a, 'c> {
    context: &'a Context<'c>,
}

impl Validator for DryRun<'_, '_> {
    fn definition_errors(&self, definition: &Definition) -> Vec<String> {
        let create = DocBuf::from(&definition.create_command());
        let request = Request::embedded(definition.namespace.database(), create.as_raw());
        crate::catalog::rejections(&self.context.for_nested(&request), &definition.indexes)
    }

    fn validate_search_index(&self, index: &Document) -> Result<()> {
        crate::search_indexes::validate(self.context, DocBuf::from(index).as_raw()).map(drop)
    }

    fn validate_principal(&self, document: RawDoc<'_>) -> Result<()> {
        match document.get("role") {
            Some(_) => RoleRecord::read(document).map(drop),
            None => UserRecord::check(document).map(drop),
        }
    }
}

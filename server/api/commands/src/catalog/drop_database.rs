//! The `dropDatabase` command: atomically drops all collections and views of a database.

use quire_compat::emulated_version::Behaviour;
use quire_compat::stable_api::Api;
use quire_documents::Effect;
use quire_errors::{CommandError, Result};
use quire_request::arguments::number;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "dropDatabase",
    "Drops a database and all its collections",
    Authorization::On(Resource::Database, &[PrivilegeAction::DropDatabase]),
    Audit::DropDatabase,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.dropping_definitions()
.in_api(Api::V1);

async fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let database = context.database();
    if number(context.target()) != Some(1.0) {
        return Err(CommandError::location(5_255_100, "Have to pass 1 as 'drop' parameter"));
    }
    if ["admin", "local"].contains(&database) {
        return Err(CommandError::illegal_operation(format!(
            "Dropping the '{database}' database is prohibited."
        )));
    }
    let existed = context
        .database_writer(database, &[PrivilegeAction::DropDatabase])?
        .change_catalog_within(context.concerns.deadline(), |catalog| {
            let collections = catalog.collections_of(database);
            let mut drops: Vec<Effect> =
                collections.map(|c| Effect::DropCollection { id: c.id }).collect();
            let existed = !drops.is_empty();
            if existed {
                drops.push(Effect::DropDatabase { name: database.into() });
            }
            Ok((drops, existed))
        })
        .await?;
    context.server.counters().top.remove_database(database);
    Ok(Reply::with(|reply| {
        if existed && context.server.info().emulated_version.has(Behaviour::DropNamesDatabase) {
            reply.append_str("dropped", database);
        }
    }))
}

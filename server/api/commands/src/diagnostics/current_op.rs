//! The `currentOp` command.

use crate::current_op::{self, CurrentOpFilter};
use quire_bson::{DocBuf, DocBuilder};
use quire_errors::Result;
use quire_query::filter::Filter;
use quire_request::arguments::is_true;
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::generic_arguments::is_generic;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "currentOp",
    "Returns the operations in progress",
    Authorization::ByRequest(Resource::Cluster, &[PrivilegeAction::Inprog], required_privileges),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.with_aliases(&["currentop"])
.in_admin()
.evaluating_filter();

/// The option that lists only the caller's own operations, which requires no privilege.
const OWN: &str = "$ownOps";

fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    if !request.has_flag(OWN) {
        privileges.add(AccessTarget::Cluster, &[PrivilegeAction::Inprog]);
    }
    Ok(())
}

fn run(context: &Context<'_>) -> Result<Reply> {
    let filter = filter(context)?;
    let mut matching = Vec::new();
    let own = context.body().get(OWN).is_some_and(is_true);
    let idle_connections = context.body().get("$all").is_some_and(is_true);
    let shown = CurrentOpFilter {
        idle_connections,
        truncate: true,
        all_users: !own,
        ..CurrentOpFilter::default()
    };
    for document in current_op::documents(context, shown)? {
        if filter.matches(document.as_raw())? {
            matching.push(document);
        }
    }
    let held = context.group().sequencer.fsync_lock_count() > 0;
    Ok(Reply::with(|b| {
        b.append_array("inprog", |list| {
            for document in &matching {
                list.push_doc(document.as_raw());
            }
        });
        if held {
            b.append_bool("fsyncLock", true);
            b.append_str("info", "use db.fsyncUnlock() to terminate the fsync write/snapshot lock");
        }
    }))
}

/// Builds a filter on operations from all fields that are not command options.
fn filter(context: &Context<'_>) -> Result<Filter> {
    let mut conditions = DocBuilder::new();
    for element in context.body().iter().skip(1) {
        let name = element.key();
        if !is_generic(name) && !matches!(name, "$all" | OWN | "$truncateOps") {
            conditions.append_element(element);
        }
    }
    let conditions: DocBuf = conditions.finish();
    Filter::parse(conditions.as_raw(), &context.constants(None, quire_query::ValueOrder::BYTES)?)
}

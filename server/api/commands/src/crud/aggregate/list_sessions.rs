//! The `$listSessions` stage, rewritten as a `$match` on `config.system.sessions`, which holds the
//! sessions of all members.

use quire_bson::{ArrayBuilder, DocBuf, RawDoc, doc};
use quire_documents::Namespace;
use quire_errors::{CommandError, Result};
use quire_security::access_control::own_digest;
use quire_server_state::Context;
use quire_server_state::views::{self, ResolvedNamespace};
use quire_transactions::sessions::{SessionListing, collection_namespace};

const STAGE: &str = "$listSessions";

/// Opens the sessions collection for `$listSessions`, and returns the pipeline with that stage
/// replaced by a filter. Returns `None` if the pipeline starts with another stage.
pub fn open(
    context: &Context<'_>,
    namespace: &Namespace,
    stages: RawDoc<'_>,
) -> Result<Option<(ResolvedNamespace, DocBuf)>> {
    let first = stages.nth(0).and_then(|first| first.value().as_document());
    let only = first.filter(|first| first.iter().count() == 1).and_then(|first| first.nth(0));
    let Some(stage) = only.filter(|stage| stage.key() == STAGE) else { return Ok(None) };
    let listing = SessionListing::parse(
        STAGE,
        stage.value(),
        own_digest(context.server.security(), context.client),
    )?;
    if *namespace != collection_namespace()? {
        return Err(CommandError::invalid_namespace(format!(
            "{STAGE} may only be run against config.system.sessions"
        )));
    }
    let filter = DocBuf::from(&doc! { "$match": listing.filter() });
    let mut all = ArrayBuilder::detached();
    all.push_doc(filter.as_raw());
    for stage in stages.iter().skip(1) {
        all.push(stage.value());
    }
    Ok(Some((views::resolve_sessions(context, &listing)?, all.finish())))
}

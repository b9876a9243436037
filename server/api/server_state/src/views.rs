//! Namespace resolution: maps a name to a collection, a view or a virtual collection.
//!
//! Follows views down to their base collection and concatenates their pipelines. The planner reads
//! only a resolved namespace, and every function that returns one checks the user's privileges. A
//! view needs the privilege on the view alone: the namespaces in its definition were checked when
//! it was defined.

use crate::context::Context;
use crate::virtual_collections::{self, Shape, VirtualCollection};
use quire_bson::{ArrayBuilder, RawDoc, RawValue};
use quire_documents::{Catalog, Collection, Documents, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_privileges::{AccessTarget, PrivilegeAction};
use quire_query::pipeline::{Pipeline, foreign_collections, nested_constants};
use quire_query::{Constants, ValueOrder};
use quire_request::query_settings::QuerySettings;
use quire_security::access_control::own_digest;
use quire_transactions::sessions::{SessionListing, collection_namespace};
use std::sync::Arc;

pub const DEPTH_MAX: usize = 20;

/// A namespace resolved for a query, after its privilege check.
#[derive(Debug)]
pub struct ResolvedNamespace {
    /// The base collection, after following all views.
    pub namespace: Namespace,
    pub collection: Option<Arc<Collection>>,
    /// The views that were resolved to reach the base collection, innermost first. Empty if the
    /// name refers to a collection.
    views: Vec<Arc<Collection>>,
    /// Set if the name refers to a virtual collection (generated on demand, like the oplog), which
    /// is read like a view.
    pub virtual_collection: Option<VirtualCollection>,
    pub is_view: bool,
    pub documents: Arc<Documents>,
    settings: Option<Arc<QuerySettings>>,
    /// Whether this is a view over collections that the user may not read directly.
    hides_source: bool,
}

/// A namespace opened only for its statistics. It cannot be used to query documents.
#[derive(Debug)]
#[non_exhaustive]
pub struct DescribedNamespace {
    pub namespace: Namespace,
    /// `None` if the collection does not exist or is virtual.
    pub collection: Option<Arc<Collection>>,
}

/// Opens a collection, view or virtual collection. Requires the `find` privilege.
pub fn resolve(context: &Context<'_>, requested: Namespace) -> Result<ResolvedNamespace> {
    resolve_for(context, requested, PrivilegeAction::Find)
}

/// Like `resolve`, but requires the given privilege instead of `find`.
pub fn resolve_for(
    context: &Context<'_>,
    requested: Namespace,
    action: PrivilegeAction,
) -> Result<ResolvedNamespace> {
    context.require_on(&requested, &[action])?;
    open(context, &*context.catalog()?, requested)
}

/// Opens a namespace that a stage such as `$lookup` reads. Requires the `find` privilege, unless
/// the stage is part of a view definition.
pub fn resolve_foreign(
    context: &Context<'_>,
    catalog: &Catalog,
    requested: Namespace,
    constants: &Constants,
) -> Result<ResolvedNamespace> {
    require_for_stage(context, &requested, PrivilegeAction::Find, constants)?;
    open(context, catalog, requested)
}

/// Opens `config.system.sessions` for `$listSessions`, after checking that the user may list the
/// requested sessions.
pub fn resolve_sessions(
    context: &Context<'_>,
    listing: &SessionListing,
) -> Result<ResolvedNamespace> {
    authorize_listing(context, listing)?;
    open(context, &*context.catalog()?, collection_namespace()?)
}

/// Requires the `listSessions` privilege, unless the request lists only the user's own sessions.
pub fn authorize_listing(context: &Context<'_>, listing: &SessionListing) -> Result<()> {
    let own = own_digest(context.server.security(), context.client);
    match listing {
        SessionListing::Users(users) if users.iter().all(|user| *user == own) => Ok(()),
        _ => context.require(AccessTarget::Cluster, &[PrivilegeAction::ListSessions]),
    }
}

/// Opens a namespace for a statistics stage such as `$collStats`. Requires the given privilege,
/// except inside a view definition.
pub fn describe(
    context: &Context<'_>,
    catalog: &Catalog,
    requested: Namespace,
    (stage, action): (&str, PrivilegeAction),
    constants: &Constants,
) -> Result<DescribedNamespace> {
    require_for_stage(context, &requested, action, constants)?;
    // `$collStats` reports on the view itself. Other statistics stages must be first in a pipeline,
    // so they fail on a view with stages.
    if action == PrivilegeAction::CollStats
        && let Some(view) = catalog.find(&requested).filter(|found| found.is_view())
    {
        return Ok(DescribedNamespace { collection: Some(view.clone()), namespace: requested });
    }
    let resolved = open(context, catalog, requested)?;
    if resolved.view_stages().next().is_some() {
        let message = format!("{stage} is only valid as the first stage in a pipeline");
        return Err(CommandError::location(40602, message));
    }
    Ok(resolved.described())
}

fn require_for_stage(
    context: &Context<'_>,
    requested: &Namespace,
    action: PrivilegeAction,
    constants: &Constants,
) -> Result<()> {
    match constants.origin.is_view_definition() {
        true => Ok(()),
        false => context.require_on(requested, &[action]),
    }
}

/// Resolves a namespace. The caller must have checked the privileges.
fn open(
    context: &Context<'_>,
    catalog: &Catalog,
    requested: Namespace,
) -> Result<ResolvedNamespace> {
    let documents = context.group().documents.clone();
    let settings = context.operation.query_settings.get().cloned();
    if let virtual_collection @ Some(_) = virtual_collections::find(context, &requested) {
        let stored = ResolvedNamespace::stored(requested, None, Vec::new(), documents);
        return Ok(ResolvedNamespace { virtual_collection, is_view: true, settings, ..stored });
    }
    let found = follow(catalog, requested, documents)?;
    let hides_source = found.is_view && !may_read_sources(context, &found);
    Ok(ResolvedNamespace { settings, hides_source, ..found })
}

/// Returns whether the user may read a view's base collection and every collection that its stages
/// name.
fn may_read_sources(context: &Context<'_>, view: &ResolvedNamespace) -> bool {
    let (database, base) = (view.namespace.database(), view.namespace.collection());
    let may_read =
        |name| context.allows(&AccessTarget::collection(database, name), &[PrivilegeAction::Find]);
    !context.server.security().is_enforced()
        || view.pipelines().flat_map(foreign_collections).chain([base]).all(may_read)
}

fn follow(
    catalog: &Catalog,
    requested: Namespace,
    documents: Arc<Documents>,
) -> Result<ResolvedNamespace> {
    let mut namespace = requested.clone();
    let mut views = Vec::new();
    loop {
        let found = catalog.find(&namespace);
        let Some(view) = found.filter(|collection| collection.is_view()) else {
            views.reverse();
            return Ok(ResolvedNamespace::stored(namespace, found.cloned(), views, documents));
        };
        if views.len() >= DEPTH_MAX {
            return Err(CommandError::new(
                Code::ViewDepthLimitExceeded,
                format!("View depth too deep or view cycle detected; maximum depth is {DEPTH_MAX}"),
            )
            .context(&format!("cannot resolve view '{requested}'")));
        }
        let on = view.option("viewOn").and_then(RawValue::as_str).unwrap_or_default();
        namespace = quire_request::namespaces::namespace(requested.database(), on)?;
        views.push(view.clone());
    }
}

impl ResolvedNamespace {
    fn stored(
        namespace: Namespace,
        collection: Option<Arc<Collection>>,
        views: Vec<Arc<Collection>>,
        documents: Arc<Documents>,
    ) -> ResolvedNamespace {
        let (is_view, virtual_collection, settings, hides_source) =
            (!views.is_empty(), None, None, false);
        ResolvedNamespace {
            namespace,
            collection,
            views,
            virtual_collection,
            is_view,
            documents,
            settings,
            hides_source,
        }
    }

    /// Returns the underlying collection, with access to its statistics only. Used when a view's
    /// pipeline reads those statistics.
    pub fn described(&self) -> DescribedNamespace {
        DescribedNamespace {
            namespace: self.namespace.clone(),
            collection: self.collection.clone(),
        }
    }

    /// Returns the indexes that query settings restrict the query to, if any.
    pub fn allowed_indexes(&self) -> Option<RawDoc<'_>> {
        self.settings.as_ref()?.allowed_indexes(&self.namespace)
    }

    /// Returns the virtual collection if it is a log, such as the oplog.
    pub fn log(&self) -> Option<&VirtualCollection> {
        self.virtual_collection
            .as_ref()
            .filter(|virtual_collection| virtual_collection.shape() == Shape::Log)
    }

    /// Returns the query's collation: the requested one, or the collection's default. A view's
    /// collation cannot be overridden.
    pub fn order(&self, requested: Option<ValueOrder>) -> Result<ValueOrder> {
        // Views are listed innermost first, so the last is the one that the query names.
        let Some(view) = self.views.last() else {
            let own = || self.collection.as_ref().map(|collection| collection.order());
            return Ok(requested.or_else(own).unwrap_or_default());
        };
        let own = view.order();
        match requested {
            Some(requested) if requested != own => Err(CommandError::new(
                Code::OptionNotSupportedOnView,
                format!("Cannot override default collation of view {}", view.namespace),
            )),
            _ => Ok(own),
        }
    }

    fn pipelines(&self) -> impl Iterator<Item = RawDoc<'_>> {
        self.views.iter().filter_map(|view| view.option("pipeline")?.as_array())
    }

    /// Returns the stages of all views in execution order.
    fn view_stages(&self) -> impl Iterator<Item = RawValue<'_>> {
        self.pipelines().flatten().map(|stage| stage.value())
    }

    /// Prepends the stages of the resolved views to a sub-pipeline. Returns the combined pipeline
    /// and the query context (collation and variables) to plan it with.
    pub fn prepend_to(
        &self,
        pipeline: Pipeline,
        constants: &Constants,
    ) -> Result<(Pipeline, Arc<Constants>)> {
        let constants = Arc::new(nested_constants(constants, self.view_stages().count())?);
        let pipeline = if self.hides_source { pipeline.with_security_barrier()? } else { pipeline };
        Ok((self.parse(RawDoc::EMPTY, &constants)?.then(pipeline), constants))
    }

    /// Parses the stages of all views, followed by the client's `stages`.
    pub fn parse(&self, stages: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Pipeline> {
        if self.views.is_empty() {
            return Pipeline::parse(stages, constants);
        }
        let mut definition = ArrayBuilder::detached();
        self.view_stages().for_each(|stage| _ = definition.push(stage));
        let definition = definition.finish();
        let (mut starts, mut next) = (Vec::new(), 0_usize);
        for pipeline in self.pipelines() {
            starts.push(next);
            next = next.saturating_add(pipeline.iter().count());
        }
        Pipeline::parse_on_view(definition.as_raw(), &starts, self.hides_source, stages, constants)
    }
}

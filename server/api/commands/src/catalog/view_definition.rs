//! Validation of view definitions (`viewOn` and `pipeline`).
//!
//! The pipeline must parse, and the dependency graph, including views that stages read, must be
//! acyclic and within the limits on depth and size.

use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_documents::{Catalog, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_query::pipeline::{Pipeline, foreign_collections};
use quire_query::{Constants, ValueOrder};
use quire_request::command::{AccessRequest, PrivilegeAction, RequiredPrivileges};
use quire_server_state::Server;
use std::collections::HashSet;
use std::sync::Arc;

const DEPTH_MAX: usize = 20;

/// The total size of the pipelines of the views that one view depends on. `collMod` visits them under the sequencer's lock.
const DEPENDENCY_BYTES_MAX: usize = 16 << 20;

#[derive(Clone, Debug)]
pub struct ViewDefinition {
    pub view_on: String,
    /// The stages, as a BSON array.
    pub pipeline: DocBuf,
}

/// Adds the privileges required to define a view. A user who can read the view must also be able to
/// read its source collections.
pub fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let view_on = request.body().get("viewOn").and_then(RawValue::as_str);
    let Some(view_on) =
        view_on.filter(|_| request.may(&request.target(), &[PrivilegeAction::Find]))
    else {
        return Ok(());
    };
    let stages = request.body().get("pipeline").and_then(RawValue::as_array);
    let stages = stages.unwrap_or(RawDoc::EMPTY);
    crate::crud::demand_stages(request, &request.collection(view_on), stages, privileges)
}

/// Validates `view` as the definition of the view `namespace`.
pub fn check(
    server: &Server,
    namespace: &Namespace,
    view: &ViewDefinition,
    order: &ValueOrder,
    constants: &Arc<Constants>,
) -> Result<()> {
    if namespace.is_system() {
        return Err(CommandError::invalid_namespace(format!(
            "Cannot create a view called '{namespace}': this is a reserved system namespace"
        )));
    }
    check_pipeline(server, namespace, view.pipeline.as_raw(), constants)?;
    let catalog = server.groups().of(namespace.database()).documents.catalog();
    check_base(&catalog, namespace, view, order)
}

/// Validates a view's pipeline without looking at other collections. Constant folding can be slow,
/// so do not call this while holding the catalog lock.
pub fn check_pipeline(
    server: &Server,
    namespace: &Namespace,
    stages: RawDoc<'_>,
    constants: &Arc<Constants>,
) -> Result<()> {
    let pipeline = Pipeline::parse(stages, constants)
        .map_err(|error| error.context("Invalid pipeline for view"))?;
    if let Some(sink) = pipeline.sink() {
        return Err(CommandError::new(
            Code::OptionNotSupportedOnView,
            format!(
                "The aggregation stage {} in location {} of the pipeline cannot be used in the \
                 view definition of {namespace} because it writes to disk",
                sink.name(),
                stages.count().saturating_sub(1)
            ),
        ));
    }
    if let Some(source) = pipeline.source() {
        crate::crud::check_in_view(server, source)
            .map_err(|error| error.context("Invalid pipeline for view"))?;
    }
    Ok(())
}

/// Checks a view's dependencies for collation conflicts, cycles, and excessive depth or size.
pub fn check_base(
    catalog: &Catalog,
    namespace: &Namespace,
    view: &ViewDefinition,
    order: &ValueOrder,
) -> Result<()> {
    let base = quire_request::namespaces::namespace(namespace.database(), &view.view_on)?;
    if let Some(below) = catalog.find(&base).filter(|below| below.is_view())
        && below.order() != *order
    {
        return Err(CommandError::new(
            Code::OptionNotSupportedOnView,
            format!("View {namespace} has conflicting collation with view {base}"),
        ));
    }
    let stages = view.pipeline.as_raw();
    let mut below = DependencyWalk {
        catalog,
        chain: vec![namespace.clone()],
        visited: HashSet::new(),
        pipeline_bytes: 0,
    };
    below.check(base)?;
    below.check_stages(stages)
}

/// Depth-first traversal of a view's dependencies: `viewOn` and the collections that its stages
/// read.
struct DependencyWalk<'a> {
    catalog: &'a Catalog,
    /// The chain of dependencies from the view being validated to the namespace being visited.
    chain: Vec<Namespace>,
    /// Views whose dependencies have been fully checked.
    visited: HashSet<Namespace>,
    /// The total size of the pipelines that have been reached.
    pipeline_bytes: usize,
}

impl DependencyWalk<'_> {
    fn check(&mut self, next: Namespace) -> Result<()> {
        let is_circular = self.chain.contains(&next);
        self.chain.push(next.clone());
        if is_circular {
            let names: Vec<String> = self.chain.iter().map(Namespace::to_string).collect();
            return Err(CommandError::new(
                Code::GraphContainsCycle,
                format!("View cycle detected: {}", names.join(" => ")),
            ));
        }
        let view = self.catalog.find(&next).filter(|found| found.is_view());
        if let Some(view) = view.filter(|_| !self.visited.contains(&next)) {
            if self.chain.len() > DEPTH_MAX {
                return Err(CommandError::new(
                    Code::ViewDepthLimitExceeded,
                    format!("View depth limit exceeded; maximum depth is {DEPTH_MAX}"),
                ));
            }

            let stages = view.option("pipeline").and_then(RawValue::as_array);
            let stages = stages.unwrap_or(RawDoc::EMPTY);
            self.pipeline_bytes += stages.as_bytes().len();
            if self.pipeline_bytes > DEPENDENCY_BYTES_MAX {
                return Err(CommandError::new(
                    Code::ViewPipelineMaxSizeExceeded,
                    format!(
                        "The pipelines of the views that this view depends on exceed \
                         {DEPENDENCY_BYTES_MAX} bytes"
                    ),
                ));
            }

            let view_on = view.option("viewOn").and_then(RawValue::as_str).unwrap_or_default();
            self.check(quire_request::namespaces::namespace(next.database(), view_on)?)?;
            self.check_stages(stages)?;
            self.visited.insert(next);
        }
        self.chain.pop();
        Ok(())
    }

    fn check_stages(&mut self, stages: RawDoc<'_>) -> Result<()> {
        let database = self.chain.first().map(|view| view.database().to_owned());
        for name in foreign_collections(stages) {
            let database = database.as_deref().unwrap_or_default();
            self.check(quire_request::namespaces::namespace(database, name)?)?;
        }
        Ok(())
    }
}

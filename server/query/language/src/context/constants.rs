//! Values that stay constant for the duration of one command.

use crate::context::clock::TickingClock;
use crate::context::metadata::RequestedMetadata;
use crate::context::random::RandomStream;
use crate::context::scripts::Scripting;
use crate::context::variable_scope::VariableScope;
use crate::context::vocabulary::Vocabulary;
use crate::context::workspace::Workspace;
use quire_bson::Bson;
use quire_collation::ValueOrder;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The inputs of a query other than its documents, such as `$$NOW` and `let` variables. They are
/// resolved once per command, so that re-evaluating the query on the same documents gives the same
/// result.
#[derive(Clone, Debug, Default)]
pub struct Constants {
    /// `$$NOW`, in milliseconds since the epoch.
    pub now_millis: i64,
    /// `$$CLUSTER_TIME` as (seconds, increment), if the server is in a replica set.
    pub cluster_time: Option<(u32, u32)>,
    /// `$$USER_ROLES`: the current user's roles, as documents. `None` for filters stored in the
    /// catalog, which are shared by all users.
    pub user_roles: Option<Arc<[Bson]>>,
    /// The command's evaluated `let` variables. `None` is a missing value.
    pub variables: VariableScope<Option<Bson>>,
    /// Maps each variable that is bound at execution time to its index in
    /// [`Variables`](crate::expression::Variables).
    pub unbound: VariableScope<usize>,
    /// Nesting depth of the sub-pipeline being parsed.
    pub nesting: usize,
    /// Number of stages in the enclosing pipelines, excluding the outermost.
    pub inner_stages: usize,
    /// Whether the stages being parsed come from a request or a view definition.
    pub origin: StageOrigin,
    /// The source of an independent seed for each random operator (`$rand`, `$sampleRate`,
    /// `$sample`).
    pub random: RandomStream,
    /// True if a test has set the seed. Random results must then not depend on record ids, which
    /// differ between runs.
    pub is_seeded: bool,
    /// Set when the command or `$lookup` sub-pipeline uses a random operator, to disable result
    /// caching and parallel scans. Shared between clones, because a view's stages are parsed later.
    pub uses_randomness: Option<Arc<AtomicBool>>,
    /// Whether an error in a constant expression is raised at evaluation instead of at parse time.
    pub defers_constant_errors: bool,
    /// The collation used to compare, sort and group values.
    pub order: ValueOrder,
    pub vocabulary: Vocabulary,
    /// A live clock for expressions that read the current time repeatedly. Without it, time is
    /// fixed.
    pub clock: Option<TickingClock>,
    /// The document metadata (`$meta`) that the query needs.
    pub metadata: RequestedMetadata,
    /// Whether JavaScript is allowed, and the engine that runs it.
    pub scripting: Scripting,
    /// The memory and disk resources available to the query's stages.
    pub workspace: Workspace,
}

/// Whether pipeline stages come from a client request (the default) or from a view definition.
/// Stages from a view definition skip privilege checks when they read other collections, so only
/// the pipeline parser may set this flag.
#[derive(Clone, Copy, Debug, Default)]
pub struct StageOrigin {
    is_view_definition: bool,
}

impl StageOrigin {
    pub fn is_view_definition(self) -> bool {
        self.is_view_definition
    }
}

impl Constants {
    /// Returns an independent random number generator for one operator, and records that the query
    /// uses randomness.
    pub(crate) fn random_stream(&self) -> RandomStream {
        if let Some(flag) = &self.uses_randomness {
            flag.store(true, Ordering::Relaxed);
        }
        self.random.clone()
    }

    /// Returns whether the query parsed so far uses neither random operators nor JavaScript, so
    /// that its documents may be evaluated in any order, and more than once.
    pub fn is_pure(&self) -> bool {
        let uses_scripts = matches!(&self.scripting, Scripting::On(scripts) if scripts.are_used());
        !uses_scripts && !self.is_random()
    }

    /// Returns whether the command, or the sub-pipeline of the enclosing `$lookup`, uses a random
    /// operator.
    pub(crate) fn is_random(&self) -> bool {
        self.uses_randomness.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed))
    }

    /// Returns the query context for the stages of a view's definition. They see none of the
    /// request's variables: by binding `CURRENT`, a client could otherwise change what the view's
    /// field paths refer to.
    pub(crate) fn for_view_definition(&self) -> Constants {
        Constants {
            origin: StageOrigin { is_view_definition: true },
            variables: VariableScope::default(),
            // Hide the request's variables but reserve their indexes: view variables are numbered
            // after them.
            unbound: self.unbound.without_names(),
            ..self.clone()
        }
    }

    /// Returns a command-level `let` variable. `Some(None)` means that it evaluated to missing.
    pub(crate) fn variable(&self, name: &str) -> Option<&Option<Bson>> {
        self.variables.get(name)
    }

    /// Returns the index of a variable whose value is supplied at execution time. Such a variable
    /// shadows a command-level `let` variable of the same name.
    pub(crate) fn slot(&self, name: &str) -> Option<usize> {
        self.unbound.get(name).copied()
    }

    /// Returns the query context for a filter stored in the catalog, which may use neither
    /// JavaScript nor `$$USER_ROLES`.
    pub fn for_catalog(&self) -> Constants {
        Constants { scripting: Scripting::InCatalog, user_roles: None, ..self.clone() }
    }
}

//! The values that are fixed for the whole run of one command.

use crate::context::clock::TickingClock;
use crate::context::details::AskedDetails;
use crate::context::random::RandomStream;
use crate::context::scripts::Scripting;
use crate::context::variable_scope::VariableScope;
use crate::context::vocabulary::Vocabulary;
use crate::context::workspace::Workspace;
use quire_bson::Bson;
use quire_collation::ValueOrder;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// What a query may know of the world. The leader resolves it once per command, so evaluating the
/// same query over the same documents always gives the same result.
#[derive(Clone, Debug, Default)]
pub struct Constants {
    /// `$$NOW`, in milliseconds since the epoch.
    pub now_millis: i64,
    /// `$$CLUSTER_TIME`, seconds and increment, where there is a replica set.
    pub cluster_time: Option<(u32, u32)>,
    /// `$$USER_ROLES`: those of the user who has sent the command, each as a document. What the catalogue keeps is
    /// the same for all users, and has none.
    pub user_roles: Option<Arc<[Bson]>>,
    /// The command's `let` variables, already evaluated; one may be missing.
    pub variables: VariableScope<Option<Bson>>,
    /// Names of variables that get their values with each run of what is parsed: as many
    /// [`Variables`](crate::expression::Variables), in this order.
    pub unbound: VariableScope<usize>,
    /// In how many stages of other pipelines that stands which is parsed.
    pub nesting: usize,
    /// How many stages the pipelines have that it stands in, without the outermost.
    pub inner_stages: usize,
    /// Where the stages come from that are parsed with these constants.
    pub origin: StageOrigin,
    /// Seeds `$rand`, `$sampleRate`, `$sample` and the like, each differently.
    pub random: RandomStream,
    /// Within a `$lookup`: set once a random operator has been parsed, so that the result is not cached. Clones
    /// share it, because the stages of a view are parsed only when the view is opened.
    pub uses_randomness: Option<Arc<AtomicBool>>,
    /// An error in a constant expression is raised when the expression is evaluated, not when it is parsed.
    pub defers_constant_errors: bool,
    /// By which values are compared, sorted and gathered.
    pub order: ValueOrder,
    pub vocabulary: Vocabulary,
    /// For the expressions that ask for the time again and again; without it, it stands still.
    pub clock: Option<TickingClock>,
    /// What has to be told of its documents.
    pub details: AskedDetails,
    /// Whether scripts may be run, and by whom.
    pub scripting: Scripting,
    /// What its stages may take of the server.
    pub workspace: Workspace,
}

/// Whether stages come from a request, which is the default, or from a view's definition. Only the pipeline parser
/// can create the second kind, whose reads need no privilege of the user.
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
    /// Returns an independent stream for one random operator, and records that the query has one.
    pub(crate) fn random_stream(&self) -> RandomStream {
        if let Some(flag) = &self.uses_randomness {
            flag.store(true, Ordering::Relaxed);
        }
        self.random.clone()
    }

    /// Whether [`Constants::random_stream`] has been called within the enclosing `$lookup`.
    pub(crate) fn is_random(&self) -> bool {
        self.uses_randomness.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed))
    }

    /// The constants for the stages of a view's definition. They see none of the request's variables: by binding
    /// `CURRENT`, a client could otherwise change what the view's field paths refer to.
    pub(crate) fn for_view_definition(&self) -> Constants {
        Constants {
            origin: StageOrigin { is_view_definition: true },
            variables: VariableScope::default(),
            // The slots remain, because the view's own variables are numbered after them.
            unbound: self.unbound.without_names(),
            ..self.clone()
        }
    }

    /// A variable that the command gave a value to; its value may be missing.
    pub(crate) fn variable(&self, name: &str) -> Option<&Option<Bson>> {
        self.variables.get(name)
    }

    /// The slot of a variable that gets its value later. It hides one of the same name that the command
    /// has.
    pub(crate) fn slot(&self, name: &str) -> Option<usize> {
        self.unbound.get(name).copied()
    }

    /// The same for a filter that a collection keeps: it may not bring scripts, nor ask for a user's roles.
    pub fn for_catalog(&self) -> Constants {
        Constants { scripting: Scripting::InCatalog, user_roles: None, ..self.clone() }
    }
}

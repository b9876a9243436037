//! The interface to server-side JavaScript (`$where`, `$function`, `$accumulator`).
//!
//! Filters and expressions compile and call scripts through these traits. This crate contains no
//! engine; the caller that runs the query supplies one, if scripting is enabled.

use quire_bson::{Bson, RawDoc};
use quire_errors::Result;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// An interruption check, polled while a script runs. It fails when the operation must stop.
pub type Check = Arc<dyn Fn() -> Result<()> + Send + Sync>;

/// A server-wide script engine.
pub trait ScriptEngine: fmt::Debug + Send + Sync {
    /// Creates the script context of one operation, which is cheap until a script is compiled. A
    /// single call that exceeds `call_timeout` fails with `Interrupted`.
    fn begin(&self, check: Check, call_timeout: Duration) -> Arc<dyn Scripts>;
}

/// The script context of one operation or cursor. Its scripts share global variables.
pub trait Scripts: fmt::Debug + Send + Sync {
    /// Compiles a function, an expression, or the body of a function.
    fn compile(self: Arc<Self>, source: &str) -> Result<Arc<dyn Script>>;

    fn are_used(&self) -> bool;

    /// Releases the script context's memory and detaches it from its operation. Compiled functions
    /// stay usable and are recompiled on their next call.
    fn suspend(&self);

    /// Attaches a suspended script context to a new operation, such as a `getMore`.
    fn resume(&self, check: Check);
}

pub trait Script: fmt::Debug + Send + Sync {
    /// Calls the function with `document` bound to `this` and `obj`, and returns whether the result
    /// is truthy.
    fn is_truthy_for(&self, document: RawDoc<'_>) -> Result<bool>;

    fn call(&self, arguments: &[Bson]) -> Result<Bson>;
}

/// Whether a query may contain scripts.
#[derive(Clone, Debug, Default)]
pub enum Scripting {
    /// Scripting is disabled on the server.
    #[default]
    Off,
    /// Scripts are not allowed, because the expression is stored in the catalog and outlives the
    /// command.
    InCatalog,
    On(Arc<dyn Scripts>),
}

pub(crate) const HOW_TO_ENABLE: &str =
    "start the server without --noscripting and without security.javascriptEnabled: false";

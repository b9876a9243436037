//! A QuickJS instance: a memory-limited heap, a context with MongoDB's globals, and compiled
//! functions.
//!
//! The engine polls an interrupt handler every few thousand steps, including inside regular
//! expressions and array loops, so that the operation can be killed.

use crate::failure::ScriptFailure;
use crate::from_js::FromJs;
use crate::natives::{self, PrintSink};
use crate::to_js::ToJs;
use quire_bson::{DocBuf, RawDoc};
use quire_errors::{CommandError, Result};
use quire_query::scripts::Check;
use rquickjs::context::EvalOptions;
use rquickjs::context::intrinsic::{
    Date, Eval, Json, MapSet, Proxy, RegExp, RegExpCompiler, TypedArrays,
};
use rquickjs::function::Args;
use rquickjs::{Array, Context, Ctx, Function, Object, Runtime, Value};

/// Maximum stack use by scripts. The calling thread must have more than this left.
const STACK_BYTES_MAX: usize = 512 << 10;

/// The built-ins available to query scripts, which exclude promises and proxies.
type Globals = (Date, Eval, Json, MapSet, RegExp, RegExpCompiler, TypedArrays);

/// The built-ins available to initialisation scripts. These include `Proxy`, so that `db.name` can
/// resolve to a collection.
type ShellGlobals = (Globals, Proxy);

/// JavaScript that defines MongoDB's additions to the language. It yields an object with the
/// helpers that this crate calls.
const PRELUDE: &str = include_str!("prelude.js");

pub(crate) const PRELUDE_NAME: &str = "prelude";

/// Whether scripts come from a client query or from the server's operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScriptOrigin {
    Query,
    Operator,
}

pub(crate) struct Machine {
    context: Context,
    check: Check,
}

impl Machine {
    /// Creates a JavaScript runtime. Its heap is unlimited until [`Machine::limit_heap`] is called.
    pub(crate) fn new(check: Check, print: PrintSink, origin: ScriptOrigin) -> Result<Machine> {
        let started = || -> rquickjs::Result<Context> {
            let runtime = Runtime::new()?;
            runtime.set_max_stack_size(STACK_BYTES_MAX);
            match origin {
                ScriptOrigin::Query => Context::custom::<Globals>(&runtime),
                ScriptOrigin::Operator => Context::custom::<ShellGlobals>(&runtime),
            }
        };
        let no_engine = |error: rquickjs::Error| {
            CommandError::internal(format!("failed to start the JavaScript engine: {error}"))
        };
        let context = started().map_err(no_engine)?;
        context.with(|ctx| prepare(&ctx, &check, print)).map_err(no_engine)?;
        let handler = check.clone();
        // Install the interrupt handler only after the setup script (the prelude) has run, because
        // that script must not be interrupted.
        context.runtime().set_interrupt_handler(Some(Box::new(move || handler().is_err())));
        Ok(Machine { context, check })
    }

    pub(crate) fn limit_heap(&self, bytes: usize) {
        self.context.runtime().set_memory_limit(bytes);
    }

    /// Compiles a function and registers it under the given id.
    pub(crate) fn compile(&self, number: u32, source: &str) -> Result<()> {
        self.run(|_, host| {
            let compile: Function<'_> = host.get("compile")?;
            Ok(compile.call::<_, ()>((number, source))?)
        })
    }

    pub(crate) fn is_truthy_for(&self, number: u32, document: RawDoc<'_>) -> Result<bool> {
        self.run(|ctx, host| {
            let document = ToJs::new(ctx, host)?.document(document)?;
            let test: Function<'_> = host.get("test")?;
            Ok(test.call((number, document))?)
        })
    }

    /// Calls a compiled function and returns its result in a single-field document.
    pub(crate) fn call(&self, number: u32, arguments: RawDoc<'_>) -> Result<DocBuf> {
        self.run(|ctx, host| {
            let to_js = ToJs::new(ctx, host)?;
            let functions: Array<'_> = host.get("functions")?;
            let function: Function<'_> = functions.get(number as usize)?;
            let mut args = Args::new(ctx.clone(), arguments.count());
            args.this(Object::new(ctx.clone())?)?;
            for argument in arguments {
                args.push_arg(to_js.value(argument.value())?)?;
            }
            FromJs::new(host)?.convert(function.call_arg(args)?)
        })
    }

    /// Runs `work` in the context, and converts any failure to a client error.
    pub(crate) fn run<T>(
        &self,
        work: impl for<'js> FnOnce(&Ctx<'js>, &Object<'js>) -> std::result::Result<T, ScriptFailure>,
    ) -> Result<T> {
        (self.check)()?;
        self.context.with(|ctx| {
            let Some(host) = ctx.userdata::<Object<'_>>() else {
                return Err(CommandError::internal(
                    "the JavaScript engine's built-in helper script (prelude) is not loaded",
                ));
            };
            work(&ctx, &host).map_err(|failed| {
                let script_error = failed.into_error(&ctx);
                // If the operation was interrupted, report its reason rather than the engine's
                // error.
                (self.check)().err().unwrap_or(script_error)
            })
        })
    }
}

/// Evaluates the setup script that defines MongoDB's JavaScript globals, and stores the helper
/// object that it returns in the context.
fn prepare(ctx: &Ctx<'_>, check: &Check, print: PrintSink) -> rquickjs::Result<()> {
    let mut options = EvalOptions::default();
    options.filename = Some(PRELUDE_NAME.to_owned());
    let prelude: Function<'_> = ctx.eval_with_options(PRELUDE, options)?;
    let host: Object<'_> = prelude.call((natives::object(ctx, check, print)?,))?;
    // Make the C library load the time zone now, because it cannot read files once the sandbox is
    // active.
    ctx.eval::<Value<'_>, _>("new Date().getTimezoneOffset()")?;
    ctx.store_userdata(host).map(drop).map_err(|_| rquickjs::Error::Unknown)
}

//! Initialisation scripts: operator-supplied JavaScript with a shell-like `db` object.
//!
//! A script runs to completion on the caller's thread, and blocks on each command that it issues.

use crate::failure::ScriptFailure;
use crate::from_js::FromJs;
use crate::machine::{Machine, PRELUDE_NAME, ScriptOrigin};
use crate::session::HEAP_BYTES_MAX;
use crate::to_js::ToJs;
use quire_bson::{Bson, DocBuf, Document};
use quire_errors::Result;
use quire_query::scripts::Check;
use rquickjs::context::EvalOptions;
use rquickjs::prelude::Func;
use rquickjs::{Ctx, Exception, Function, Object, Value};
use std::sync::Arc;

const SHELL: &str = include_str!("shell.js");

/// Runs a command on a database and returns its reply, including error replies.
pub type RunCommand = Arc<dyn Fn(&str, &Document) -> DocBuf + Send + Sync>;

/// An initialisation script and its environment.
#[derive(Clone, Copy, Debug)]
pub struct ShellScript<'a> {
    pub name: &'a str,
    pub source: &'a str,
    pub database: &'a str,
    pub environment: &'a [(String, String)],
}

impl ShellScript<'_> {
    /// Runs the script in this process. Fails with any uncaught exception, including that of a failed command.
    pub fn run(&self, check: Check, run: &RunCommand) -> Result<()> {
        // No output callback is needed, because `shell.js` defines its own `print`.
        let machine = Machine::new(check, Arc::new(|_| {}), ScriptOrigin::Operator)?;
        machine.limit_heap(HEAP_BYTES_MAX);
        machine.run(|ctx, _| {
            let mut options = EvalOptions::default();
            options.filename = Some(PRELUDE_NAME.to_owned());
            let shell: Function<'_> = ctx.eval_with_options(SHELL, options)?;
            let environment = Object::new(ctx.clone())?;
            for (name, value) in self.environment {
                environment.set(name.as_str(), value.as_str())?;
            }
            let natives = natives(ctx, self.name, run)?;
            shell.call::<_, ()>((natives, self.database, environment))?;
            let mut options = EvalOptions::default();
            options.filename = Some(self.name.to_owned());
            options.strict = false;
            ctx.eval_with_options::<Value<'_>, _>(self.source, options)?;
            Ok(())
        })
    }
}

fn natives<'js>(ctx: &Ctx<'js>, name: &str, run: &RunCommand) -> rquickjs::Result<Object<'js>> {
    let natives = Object::new(ctx.clone())?;
    let (name, run) = (name.to_owned(), run.clone());
    let print = move |text: String| {
        tracing::info!(target: "CONTROL", id = 7_100_104, script = name, text, "Initialisation script output");
    };
    let run = move |ctx: Ctx<'js>, database: String, command: Value<'js>| {
        run_command(&ctx, &run, &database, command)
    };
    natives.set("print", Func::from(print))?;
    natives.set("run", Func::from(run))?;
    Ok(natives)
}

fn run_command<'js>(
    ctx: &Ctx<'js>,
    run: &RunCommand,
    database: &str,
    command: Value<'js>,
) -> rquickjs::Result<Value<'js>> {
    let Some(host) = ctx.userdata::<Object<'_>>() else { return Err(rquickjs::Error::Unknown) };
    let read = FromJs::new(&host).and_then(|read| read.with_integers().convert(command));
    let read = read.map(|wrapper| wrapper.as_raw().nth(0).map(|only| only.value().to_bson()));
    let command = match read {
        Ok(Some(Bson::Document(command))) => command,
        Ok(_) => return Err(Exception::throw_type(ctx, "a command must be an object")),
        Err(ScriptFailure::Engine(error)) => return Err(error),
        Err(ScriptFailure::Rejected(error)) => {
            return Err(Exception::throw_message(ctx, error.message()));
        }
    };
    let reply = run(database, &command);
    ToJs::new(ctx, &host)?.document(reply.as_raw())
}

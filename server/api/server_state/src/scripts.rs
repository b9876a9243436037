//! Connects the script engine to a running command.

use crate::context::Context;
use quire_query::interruption::checkpoint;
use quire_query::scripts::{Check, Scripting, Scripts};
use quire_request::operations::Operation;
use std::sync::Arc;

/// Returns the callback with which a running script checks for interruption and yields the CPU.
pub fn check(operation: &Arc<Operation>) -> Check {
    let operation = operation.clone();
    Arc::new(move || {
        checkpoint()?;
        operation.check()
    })
}

impl Context<'_> {
    /// Returns the command's JavaScript context, or `Off` if scripting is disabled.
    pub fn scripting(&self) -> Scripting {
        match self.server.script_engine() {
            Some(engine) => {
                let begin = || {
                    engine.begin(check(self.operation), self.server.parameters().script_timeout())
                };
                Scripting::On(self.scripts.get_or_init(begin).clone())
            }
            None => Scripting::Off,
        }
    }

    /// Returns the command's JavaScript context if it has compiled any script.
    pub fn scripts_used(&self) -> Option<Arc<dyn Scripts>> {
        self.scripts.get().filter(|scripts| scripts.are_used()).cloned()
    }
}

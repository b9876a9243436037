//! Converts script failures into client errors, with the exception's name, message and stack trace.

use crate::from_js::coerce_to_string;
use quire_errors::{Code, CommandError};
use rquickjs::{Ctx, Error, Value};

/// Maximum length of a script-supplied error message.
pub(crate) const MESSAGE_BYTES_MAX: usize = 2_000;

/// MongoDB's codes for a result that is too large or nested too deeply.
pub(crate) const RESULT_TOO_LARGE: i32 = 17260;
pub(crate) const RESULT_TOO_DEEP: i32 = 17279;

pub(crate) enum ScriptFailure {
    Engine(Error),
    Rejected(CommandError),
}

impl From<Error> for ScriptFailure {
    fn from(error: Error) -> ScriptFailure {
        ScriptFailure::Engine(error)
    }
}

impl ScriptFailure {
    /// Converts the failure to a client error, taking the pending exception from the context.
    pub(crate) fn into_error(self, ctx: &Ctx<'_>) -> CommandError {
        match self {
            ScriptFailure::Rejected(error) => error,
            ScriptFailure::Engine(Error::Exception) => exception(ctx.catch()),
            ScriptFailure::Engine(Error::Allocation) => interpreter("out of memory".to_owned()),
            ScriptFailure::Engine(other) => interpreter(other.to_string()),
        }
    }
}

fn interpreter(mut message: String) -> CommandError {
    message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
    CommandError::new(Code::JSInterpreterFailure, message)
}

fn exception(thrown: Value<'_>) -> CommandError {
    let Some(object) = thrown.as_object().filter(|_| thrown.is_error()) else {
        let text = coerce_to_string(thrown)
            .unwrap_or_else(|| "(value cannot be converted to a string)".to_owned());
        return interpreter(format!("uncaught exception: {text}"));
    };
    let text = |field: &str| object.get::<_, Value<'_>>(field).ok().and_then(coerce_to_string);
    let name = text("name").unwrap_or_else(|| "Error".to_owned());
    let message = text("message").unwrap_or_default();
    let stack = text("stack").map(|stack| format_stack(&stack)).unwrap_or_default();
    interpreter(format!("{name}: {message} :\n{stack}"))
}

/// Formats a stack trace with one `function@:line:column` frame per line.
fn format_stack(stack: &str) -> String {
    stack.lines().filter_map(format_frame).map(|format_frame| format_frame + "\n").collect()
}

/// Formats one `    at function (file:line:column)` stack frame. Frames in the server's own
/// JavaScript helper code (the prelude) are omitted.
fn format_frame(line: &str) -> Option<String> {
    let line = line.trim().strip_prefix("at ")?;
    let (function, rest) = line.split_once(" (")?;
    let (file, position) = rest.strip_suffix(')')?.split_once(':')?;
    let function = if function == "<anonymous>" || function == "<eval>" { "" } else { function };
    (file != crate::machine::PRELUDE_NAME).then(|| format!("{function}@:{position}"))
}

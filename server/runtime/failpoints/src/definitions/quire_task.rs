//! The `quireTask` fail point: makes the rounds of a background task fail, panic or leak memory.
//! Specific to Quire.
//!
//! Evaluated at the start of each round. Enabling it wakes the task.

use crate::fields::PointFields;
use crate::point::FailPointData;
use quire_errors::{CommandError, Result};

pub const NAME: &str = "quireTask";

const LEAK_BYTES_MAX: i64 = 64 << 20;

#[derive(Debug)]
pub struct TaskFault {
    /// The name of the task, as in `serverStatus`.
    pub task: String,
    pub action: TaskAction,
}

#[derive(Clone, Copy, Debug)]
pub enum TaskAction {
    Fail,
    Panic,
    Leak { bytes: usize },
}

impl FailPointData for TaskFault {
    fn read(fields: &mut PointFields<'_>) -> Result<TaskFault> {
        let missing = || CommandError::bad_value("'task' is required");
        let task = fields.string("task")?.ok_or_else(missing)?;

        let actions = [("fail", TaskAction::Fail), ("panic", TaskAction::Panic)];
        let action = match fields.integer("leakBytes")? {
            None => fields.required_choice("action", &actions)?,
            Some(bytes @ 1..=LEAK_BYTES_MAX) => TaskAction::Leak { bytes: bytes as usize },
            Some(bytes) => {
                return Err(CommandError::bad_value(format!(
                    "'leakBytes' must be between 1 and {LEAK_BYTES_MAX}, not {bytes}"
                )));
            }
        };
        Ok(TaskFault { task, action })
    }
}

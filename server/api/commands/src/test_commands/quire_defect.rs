//! The `quireDefect` test command: behaves like code whose author forgot the server's limits.
//!
//! It neither accounts for memory nor checks for interruption, so tests can show that the memory limit
//! and the stall detector work without that cooperation.

use super::quire_snapshot::OVER_ALL_DATABASES;
use quire_bson::{DocBuf, RawValue, doc};
use quire_errors::{CommandError, Result};
use quire_execution::{spin, thread_cpu_time};
use quire_query::interruption::checkpoint;
use quire_request::command::{Audit, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::future::pending;
use std::hint::black_box;
use std::time::Duration;

/// Less than an operation may allocate between two checks of the memory limit.
const BUFFER_BYTES: usize = 512 << 10;

pub const COMMAND: Command = Command::new(
    "quireDefect",
    "With 'allocate' or 'copy', decodes documents or copies a string without accounting; with 'hold', keeps 512 KiB until it is killed; with 'leak', leaks 512 KiB; with 'spin', computes for afterMillis with checkpoints, and then for forMillis without",
    OVER_ALL_DATABASES,
    Audit::None,
    DataUse::Inspects,
    Handler::Async(|context| Box::pin(run(context))),
)
.for_tests();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let cooperative = Duration::from_millis(arguments.optional_count("afterMillis")?.unwrap_or(0));
    let stalled = Duration::from_millis(arguments.optional_count("forMillis")?.unwrap_or(0));
    arguments.finish()?;

    match context.target() {
        RawValue::String("allocate") => allocate(),
        RawValue::String("copy") => {
            black_box(vec!["x".repeat(1000); 2_000_000]);
        }
        RawValue::String("hold") => {
            let _buffer = black_box(vec![1_u8; BUFFER_BYTES]);
            pending::<()>().await;
        }
        RawValue::String("leak") => {
            black_box(vec![1_u8; BUFFER_BYTES].leak());
        }
        RawValue::String("spin") => {
            spin_with_checkpoints(cooperative)?;
            spin(stalled);
        }
        _ => {
            return Err(CommandError::bad_value(
                r#"quireDefect must be "allocate", "copy", "hold", "leak" or "spin""#,
            ));
        }
    }
    Ok(Reply::with(|_| {}))
}

fn spin_with_checkpoints(cpu_time: Duration) -> Result<()> {
    let started = thread_cpu_time();
    while thread_cpu_time() - started < cpu_time {
        checkpoint()?;
        spin(Duration::from_micros(50));
    }
    Ok(())
}

/// Collects 2 GB of decoded documents.
fn allocate() {
    let document = DocBuf::from(&doc! { "text": "x".repeat(1000) });
    black_box(Vec::from_iter((0..2_000_000).map(|_| document.as_raw().to_document())));
}

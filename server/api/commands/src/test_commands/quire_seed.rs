//! The `quireSeed` test command: makes the server's randomness reproducible.

use quire_bson::RawValue;
use quire_errors::Result;
use quire_request::arguments::integer;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "quireSeed",
    "Seeds the randomness of $sample, $rand, $sampleRate and elections; null removes the seed",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin()
.for_tests();

fn run(context: &Context<'_>) -> Result<Reply> {
    let args = context.arguments()?;
    let seed = match context.target() {
        RawValue::Null => None,
        value => match integer(value) {
            Some(seed) => Some(seed.cast_unsigned()),
            None => {
                return Err(args.wrong_type("quireSeed", value, "[long, int, decimal, double]"));
            }
        },
    };
    args.finish()?;
    context.server.query_randomness().seed(seed);
    if let Some(set) = context.server.replica_set() {
        set.seed_elections(seed);
    }
    Ok(Reply::ok())
}

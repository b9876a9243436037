//! The `quireQueryShapes` command.

use quire_bson::{Document, doc};
use quire_errors::Result;
use quire_privileges::AccessTarget;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use quire_telemetry::query_stats::QueryShapeSummary;

const SHAPES_MAX: usize = 100;

pub const COMMAND: Command = Command::new(
    "quireQueryShapes",
    "Returns the query shapes with the highest total execution time",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::QueryStatsRead]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let top = context.server.query_stats().top_shapes(SHAPES_MAX);
    let shapes: Vec<Document> = top.iter().map(|summary| describe(context, summary)).collect();
    Ok(Reply::of(&doc! { "shapes": shapes }))
}

fn describe(context: &Context<'_>, summary: &QueryShapeSummary) -> Document {
    let whole = summary.key.shape().document();
    let namespace = whole.get_document("cmdNs").cloned().unwrap_or_default();
    let database = namespace.get_str("db").unwrap_or_default();
    let collection = namespace.get_str("coll").unwrap_or_default();
    let fields = whole.clone().into_iter();
    let shape: Document = fields.filter(|(name, _)| name != "cmdNs" && name != "command").collect();
    let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    let mut entry = doc! {
        "id": summary.key.shape().hash(),
        "database": database,
        "collection": collection,
        "command": whole.get_str("command").unwrap_or_default(),
        "shape": shape,
        "count": number(summary.count),
        "totalMicros": number(summary.total.micros),
        "maxMicros": number(summary.max_micros),
        "docsExamined": number(summary.total.docs_examined),
        "keysExamined": number(summary.total.keys_examined),
        "returned": number(summary.total.returned),
    };
    // An example reveals another user's operation, and values that the collection may contain.
    if let Some(example) = &summary.example
        && context.allows(&AccessTarget::Cluster, &[PrivilegeAction::Inprog])
        && context.allows(&AccessTarget::collection(database, collection), &[PrivilegeAction::Find])
    {
        entry.insert("example", example.command.as_raw().to_document());
    }
    entry
}

//! Translates a `mapReduce` request into an aggregation pipeline.

use super::request::{MapReduceRequest, MapReduceTarget, OutputAction};
use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, RawValue};

/// JavaScript that installs `scope` as globals. It runs once, since an operation's scripts share
/// one context.
const SCOPE: &str = "if (!globalThis.$scope) Object.assign(globalThis, { $scope: true }, scope);";

pub(super) fn of(request: &MapReduceRequest<'_>) -> DocBuf {
    let mut stages = ArrayBuilder::detached();
    for (name, operand) in [("$match", request.query), ("$sort", request.sort)] {
        if !operand.is_empty() {
            stages.push_with(|stage| {
                stage.append_doc(name, operand);
            });
        }
    }
    if request.limit > 0 {
        stages.push_with(|stage| {
            stage.append_i64("$limit", i64::try_from(request.limit).unwrap_or(i64::MAX));
        });
    }
    stages.push_with(|stage| {
        stage.append_with("$project", |fields| {
            fields.append_i32("_id", 0);
            fields.append_with("emitted", |emitted| {
                append_call(emitted, &map(request), &[RawValue::String("$$ROOT")], request);
            });
        });
    });
    stages.push_with(|stage| {
        stage.append_str("$unwind", "$emitted");
    });
    stages.push_with(|stage| {
        stage.append_with("$group", |group| {
            group.append_str("_id", "$emitted.k");
            group.append_with("value", |value| {
                value.append_with("$_internalJsReduce", |reduce| {
                    reduce.append_str("eval", request.reduce).append_str("data", "$emitted.v");
                });
            });
        });
    });
    push_finalize(&mut stages, request);
    push_target(&mut stages, request);
    stages.finish()
}

/// Returns a JavaScript function that calls the client's `map` on a document and returns the
/// emitted pairs.
fn map(request: &MapReduceRequest<'_>) -> String {
    let map = request.map.trim().trim_end_matches(';');
    format!(
        "function (document, scope) {{
            {SCOPE}
            const emitted = [];
            const emit = (k, v) => {{ emitted.push({{ k, v }}); }};
            const map = ({map}\n);
            map.call(document);
            return emitted;
        }}"
    )
}

fn push_finalize(stages: &mut ArrayBuilder, request: &MapReduceRequest<'_>) {
    let Some(finalize) = request.finalize else { return };
    stages.push_with(|stage| {
        stage.append_with("$project", |fields| {
            fields.append_with("value", |value| {
                let arguments = [RawValue::String("$_id"), RawValue::String("$value")];
                append_call(value, finalize, &arguments, request);
            });
        });
    });
}

fn push_target(stages: &mut ArrayBuilder, request: &MapReduceRequest<'_>) {
    let MapReduceTarget::Collection { database, name, action } = &request.target else { return };
    stages.push_with(|stage| match action {
        OutputAction::Replace => match database {
            None => _ = stage.append_str("$out", name),
            Some(database) => {
                stage.append_with("$out", |out| {
                    out.append_str("db", database).append_str("coll", name);
                });
            }
        },
        OutputAction::Merge | OutputAction::Reduce => {
            stage.append_with("$merge", |merge| {
                merge.append_with("into", |into| {
                    if let Some(database) = database {
                        into.append_str("db", database);
                    }
                    into.append_str("coll", name);
                });
                match action {
                    OutputAction::Reduce => merge.append_array("whenMatched", |again| {
                        reduce_again(again, request);
                    }),
                    _ => merge.append_str("whenMatched", "replace"),
                };
            });
        }
    });
}

/// Appends the `whenMatched` stages of `$merge`, which call the `reduce` function on the existing
/// value and the new value.
fn reduce_again(stages: &mut ArrayBuilder, request: &MapReduceRequest<'_>) {
    let mut values = ArrayBuilder::detached();
    values.push(RawValue::String("$value")).push(RawValue::String("$$new.value"));
    let values = values.finish();
    stages.push_with(|stage| {
        stage.append_with("$project", |fields| {
            fields.append_with("value", |value| {
                let arguments = [RawValue::String("$_id"), RawValue::Array(values.as_raw())];
                append_call(value, request.reduce, &arguments, request);
            });
        });
    });
    push_finalize(stages, request);
}

/// Appends a `$function` call, passing the scope as an extra last argument.
fn append_call(
    b: &mut DocBuilder,
    body: &str,
    arguments: &[RawValue<'_>],
    request: &MapReduceRequest<'_>,
) {
    b.append_with("$function", |function| {
        function.append_str("body", body);
        function.append_array("args", |args| {
            for argument in arguments {
                args.push(*argument);
            }
            args.push_with(|literal| {
                literal.append_doc("$literal", request.scope);
            });
        });
        function.append_str("lang", "js");
    });
}

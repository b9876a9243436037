//! The `getParameter` command.

use quire_bson::fields::is_absent;
use quire_bson::{DocBuilder, RawDoc, RawValue, fields};
use quire_compat::parameters::ParameterReport;
use quire_errors::{CommandError, Result};
use quire_request::arguments::is_true;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::generic_arguments::is_generic;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "getParameter",
    "Returns the values of server parameters",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::GetParameter]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

struct Selection {
    all: bool,
    details: bool,
    set_at: Option<SetAt>,
}

#[derive(Clone, Copy)]
enum SetAt {
    Start,
    RunTime,
}

fn run(context: &Context<'_>) -> Result<Reply> {
    let selection = selection(context.target())?;
    let parameters = context.server.parameters();
    let shown: Vec<ParameterReport> = if selection.all {
        let all = parameters.report_all().into_iter();
        all.filter(|shown| match selection.set_at {
            None => true,
            Some(SetAt::Start) => shown.settable.at_start(),
            Some(SetAt::RunTime) => shown.settable.at_run_time(),
        })
        .collect()
    } else {
        let names = context.body().iter().skip(1).map(|element| element.key());
        names.filter(|name| !is_generic(name)).filter_map(|name| parameters.report(name)).collect()
    };
    if shown.is_empty() {
        return Err(CommandError::invalid_options("no option found to get"));
    }
    Ok(Reply::with(|b| {
        for parameter in &shown {
            append(b, parameter, selection.details);
        }
    }))
}

fn selection(target: RawValue<'_>) -> Result<Selection> {
    match target {
        RawValue::String(text) => Ok(Selection { all: text == "*", details: false, set_at: None }),
        RawValue::Document(options) => options_of(options),
        _ => Ok(Selection { all: false, details: false, set_at: None }),
    }
}

fn options_of(options: RawDoc<'_>) -> Result<Selection> {
    let mut selection = Selection { all: false, details: false, set_at: None };
    for element in options {
        let (name, value) = (element.key(), element.value());
        match name {
            _ if is_absent(value) => {}
            "showDetails" | "allParameters" if value.as_bool().is_none() && !value.is_number() => {
                return Err(wrong_type(name, value, "[bool, long, int, decimal, double]"));
            }
            "setAt" if value.as_str().is_none() => {
                return Err(wrong_type(name, value, "string"));
            }
            "showDetails" => selection.details = is_true(value),
            "allParameters" => selection.all = is_true(value),
            "setAt" => {
                selection.set_at = Some(match value {
                    RawValue::String("startup") => SetAt::Start,
                    RawValue::String("runtime") => SetAt::RunTime,
                    _ => {
                        return Err(CommandError::bad_value(
                            "setAt must be either 'startup' or 'runtime'",
                        ));
                    }
                });
                selection.all = true;
            }
            unknown => {
                return Err(fields::unknown(&format!("getParameter.{unknown}")));
            }
        }
    }
    Ok(selection)
}

fn wrong_type(name: &str, value: RawValue<'_>, expected: &str) -> CommandError {
    fields::wrong_type(&format!("getParameter.{name}"), value, expected)
}

fn append(b: &mut DocBuilder, parameter: &ParameterReport, details: bool) {
    if !details {
        b.append_bson(&parameter.name, &parameter.value);
        return;
    }
    b.append_with(&parameter.name, |b| {
        b.append_bson("value", &parameter.value);
        b.append_bool("settableAtRuntime", parameter.settable.at_run_time());
        b.append_bool("settableAtStartup", parameter.settable.at_start());
    });
}

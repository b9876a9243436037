//! Fail points as startup parameters: `--setParameter failpoint.NAME={"mode": "alwaysOn"}`.
//!
//! `getParameter` reports them under the same names. At runtime, use `configureFailPoint`.

use crate::emulated_version::{EmulatedVersion, fail_point_data};
use quire_bson::{Bson, DocBuf, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_failpoints::{FailPointMode, FailPoints, registered};

const PREFIX: &str = "failpoint.";

pub(super) fn is_fail_point(name: &str) -> bool {
    name.starts_with(PREFIX)
}

pub(super) fn names() -> impl Iterator<Item = String> {
    registered().map(|known| format!("{PREFIX}{}", known.name))
}

pub(super) fn report(points: &FailPoints, name: &str) -> Option<Bson> {
    let point = points.find(name.strip_prefix(PREFIX)?).ok()?;
    Some(Bson::Document(point.report()))
}

pub(super) fn configure(
    points: &FailPoints,
    version: EmulatedVersion,
    name: &str,
    value: &Bson,
) -> Result<()> {
    let own = name.strip_prefix(PREFIX);
    let Some((own, point)) = own.and_then(|own| Some((own, points.find(own).ok()?))) else {
        return Err(CommandError::bad_value(format!("Unknown --setParameter '{name}'")));
    };
    let bad = |why: &str| {
        let message = format!("Bad value for parameter \"{name}\": {why}");
        CommandError::bad_value(message)
    };
    let Bson::Document(setting) = value else { return Err(bad("it must be a JSON object")) };
    let setting = DocBuf::from(setting);
    let mode = FailPointMode::parse(setting.as_raw().get("mode"));
    let data = match setting.as_raw().get("data") {
        None => RawDoc::EMPTY,
        Some(RawValue::Document(data)) => data,
        Some(_) => return Err(bad("the 'data' option must be a JSON object")),
    };
    let known = fail_point_data::check(version, own, data);
    let set = known.and(mode).and_then(|mode| point.configure(mode, data));
    set.map(|_| ()).map_err(|error| bad(error.message()))
}

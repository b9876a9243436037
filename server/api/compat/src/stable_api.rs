//! The Stable API: enforces `apiVersion`, `apiStrict` and `apiDeprecationErrors`.
//!
//! Each command and each aggregation stage declares the API versions that include it.

use crate::parameters::Parameters;
use quire_bson::{RawDoc, RawValue, fields};
use quire_errors::{Code, CommandError, Result};
use quire_query::pipeline;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiVersion {
    One,
    /// API version 2, which exists only for driver tests of deprecated and removed commands.
    Two,
    Unknown,
}

impl ApiVersion {
    fn of(text: &str) -> ApiVersion {
        match text {
            "1" => ApiVersion::One,
            "2" => ApiVersion::Two,
            _ => ApiVersion::Unknown,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            ApiVersion::One => "1",
            ApiVersion::Two => "2",
            ApiVersion::Unknown => "unknown",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ApiParameters {
    version: Option<ApiVersion>,
    strict: Option<bool>,
    deprecation_errors: Option<bool>,
}

impl ApiParameters {
    pub fn version(&self) -> Option<ApiVersion> {
        self.version
    }

    /// Parses `apiVersion`, `apiStrict` or `apiDeprecationErrors`.
    pub fn read(&mut self, name: &str, value: RawValue<'_>) -> Result<()> {
        let flag = |value: RawValue<'_>| {
            value.as_bool().ok_or_else(|| fields::wrong_type(name, value, "bool")).map(Some)
        };
        match name {
            "apiVersion" => {
                let text =
                    value.as_str().ok_or_else(|| fields::wrong_type(name, value, "string"))?;
                self.version = Some(ApiVersion::of(text));
            }
            "apiStrict" => self.strict = flag(value)?,
            _ => self.deprecation_errors = flag(value)?,
        }
        Ok(())
    }

    fn is_strict(&self) -> bool {
        self.strict == Some(true)
    }

    /// Rejects a `getMore` whose API parameters differ from those of the originating command.
    pub fn check_same(&self, original: &ApiParameters) -> Result<()> {
        if self == original {
            return Ok(());
        }
        Err(CommandError::new(
            Code::APIMismatchError,
            format!(
                "API parameter mismatch: getMore used params {self}, the cursor-creating command \
                 used {original}"
            ),
        ))
    }
}

impl fmt::Display for ApiParameters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version.map(|version| format!("apiVersion: \"{}\"", version.name()));
        let strict = self.strict.map(|flag| format!("apiStrict: {flag}"));
        let errors = self.deprecation_errors.map(|flag| format!("apiDeprecationErrors: {flag}"));
        let fields: Vec<String> = [version, strict, errors].into_iter().flatten().collect();
        if fields.is_empty() {
            return f.write_str("{}");
        }
        write!(f, "{{ {} }}", fields.join(", "))
    }
}

/// A check that rejects nested parts of a command that are not in the Stable API.
type NestedApiCheck = fn(RawDoc<'_>) -> Result<()>;

/// A command's membership in Stable API versions.
#[derive(Clone, Copy)]
pub struct Api {
    pub versions: &'static [ApiVersion],
    pub deprecated_in: &'static [ApiVersion],
    /// Fields that are rejected with `apiStrict`.
    unstable: &'static [&'static str],
    nested_check: NestedApiCheck,
}

impl Api {
    /// Marks a command that is in no Stable API version, and so is allowed only without
    /// `apiStrict`.
    pub const NONE: Api =
        Api { versions: &[], deprecated_in: &[], unstable: &[], nested_check: |_| Ok(()) };

    pub const V1: Api = Api { versions: &[ApiVersion::One], ..Api::NONE };

    pub const V2: Api = Api { versions: &[ApiVersion::Two], ..Api::NONE };

    pub const BOTH: Api = Api { versions: &[ApiVersion::One, ApiVersion::Two], ..Api::NONE };

    /// Excludes these fields from the Stable API.
    pub const fn without(self, unstable: &'static [&'static str]) -> Api {
        Api { unstable, ..self }
    }

    /// Adds an `apiStrict` check for the command's nested values.
    pub const fn with_nested_check(self, nested_check: NestedApiCheck) -> Api {
        Api { nested_check, ..self }
    }

    pub const fn deprecated_in(self, versions: &'static [ApiVersion]) -> Api {
        Api { deprecated_in: versions, ..self }
    }

    /// Rejects fields of a command that are not in the Stable API.
    pub fn check_fields(&self, command: &str, body: RawDoc<'_>) -> Result<()> {
        for element in body.iter().skip(1) {
            if self.unstable.contains(&element.key()) {
                return Err(not_stable(&format!("{command}.{}", element.key())));
            }
        }
        (self.nested_check)(body)
    }
}

/// Checks a command against the request's Stable API parameters.
pub fn check(
    parameters: &Parameters,
    name: &str,
    api: &Api,
    declared: &ApiParameters,
    body: RawDoc<'_>,
) -> Result<()> {
    let Some(version) = declared.version else { return check_undeclared(parameters, declared) };
    check_version(parameters, version)?;
    let shown = version.name();
    if declared.is_strict() {
        if !api.versions.contains(&version) {
            return Err(CommandError::new(
                Code::APIStrictError,
                format!(
                    "Provided apiStrict:true, but the command {name} is not in API Version \
                     {shown}. Information on supported commands and migrations in API Version \
                     {shown} can be found at https://dochub.mongodb.org/core/manual-versioned-api."
                ),
            ));
        }
        api.check_fields(name, body)?;
    }
    let deprecated = api.deprecated_in.contains(&version);
    if deprecated && declared.deprecation_errors == Some(true) {
        return Err(CommandError::new(
            Code::APIDeprecationError,
            format!(
                "Provided apiDeprecationErrors:true, but the command {name} is deprecated in API \
                 Version {shown}."
            ),
        ));
    }
    Ok(())
}

fn check_undeclared(parameters: &Parameters, declared: &ApiParameters) -> Result<()> {
    if declared.strict.is_some() || declared.deprecation_errors.is_some() {
        return Err(CommandError::location(
            4_886_600,
            "Provided apiStrict and/or apiDeprecationErrors without passing apiVersion",
        ));
    }
    if !parameters.requires_api_version() {
        return Ok(());
    }
    Err(CommandError::location(
        498_870,
        "The apiVersion parameter is required, please configure your MongoClient's API version",
    ))
}

fn check_version(parameters: &Parameters, version: ApiVersion) -> Result<()> {
    let message = match version {
        ApiVersion::One => return Ok(()),
        ApiVersion::Two if parameters.accepts_api_version_2() => return Ok(()),
        ApiVersion::Two => "Cannot accept API version 2",
        ApiVersion::Unknown => "API version must be \"1\"",
    };
    Err(CommandError::new(Code::APIVersionError, message))
}

/// Rejects pipeline stages that are not in the Stable API, including those in sub-pipelines.
pub fn check_pipeline(stages: RawDoc<'_>) -> Result<()> {
    let stages = stages.iter().filter_map(|stage| stage.value().as_document());
    for stage in stages.filter_map(|stage| stage.nth(0)) {
        let name = stage.key();
        if name == "$collStats" {
            check_collection_statistics(stage.value())?;
        } else if !pipeline::is_in_stable_api(name) {
            return Err(CommandError::new(
                Code::APIStrictError,
                format!("{name} is not allowed with 'apiStrict: true' in API Version 1"),
            ));
        }
        let mut inner = pipeline::sub_pipelines(stage);
        inner.try_for_each(check_pipeline)?;
    }
    Ok(())
}

fn check_collection_statistics(options: RawValue<'_>) -> Result<()> {
    let others = ["latencyStats", "queryExecStats", "storageStats"];
    let options = options.as_document().unwrap_or(RawDoc::EMPTY);
    if others.iter().all(|other| options.get(other).is_none()) {
        return Ok(());
    }
    Err(CommandError::new(
        Code::APIStrictError,
        "only the 'count' option to $collStats is supported in API Version 1",
    ))
}

/// Rejects writes to `system.js` under `apiStrict`, since stored JavaScript is not in the Stable
/// API.
pub fn check_written(body: RawDoc<'_>) -> Result<()> {
    let target = body.nth(0).filter(|target| target.value().as_str() == Some("system.js"));
    let Some(target) = target else { return Ok(()) };
    let message = format!(
        "Provided apiStrict:true, but the command {} attempts to write to system.js",
        target.key()
    );
    Err(CommandError::new(Code::APIStrictError, message))
}

pub fn not_stable(path: &str) -> CommandError {
    CommandError::new(
        Code::APIStrictError,
        format!("BSON field '{path}' is not allowed with apiStrict:true."),
    )
}

#[cfg(test)]
mod tests {
    use super::check_pipeline;
    use quire_bson::{DocBuf, doc};

    #[test]
    fn only_coll_stats_count_is_stable() {
        for (options, stable) in [(doc! {"count": {}}, true), (doc! {"storageStats": {}}, false)] {
            let stages = DocBuf::from(&doc! {"0": {"$collStats": options}});
            let checked = check_pipeline(stages.as_raw());
            assert_eq!(checked.is_ok(), stable);
        }
    }
}

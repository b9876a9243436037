//! Parses the MongoDB version arguments of the recording tools.

use crate::process::exit::FatalError;
use quire_compat::emulated_version::EmulatedVersion;
use quire_config::exit::BAD_OPTIONS;

pub(super) fn resolve(requested: &[String]) -> Result<Vec<String>, FatalError> {
    let all = EmulatedVersion::names();
    if requested.is_empty() {
        return Ok(all.split(", ").map(str::to_owned).collect());
    }
    let mut versions = Vec::new();
    for name in requested {
        let Some(persona) = EmulatedVersion::named(name) else {
            let why = format!("unsupported MongoDB version {name}; expected one of {all}");
            return Err(FatalError::new(BAD_OPTIONS, why));
        };
        let version = persona.feature_compatibility_version();
        if !versions.contains(&version) {
            versions.push(version);
        }
    }
    Ok(versions)
}

#[cfg(test)]
mod tests {
    use super::resolve;

    #[test]
    fn versions_are_normalised_and_deduplicated() {
        let named =
            |names: &[&str]| resolve(&names.iter().map(ToString::to_string).collect::<Vec<_>>());
        assert_eq!(named(&["9.0", "4.2.24", "9.0"]).unwrap(), ["9.0", "4.2"]);
        let all = named(&[]).unwrap();
        assert_eq!((all.first().unwrap(), all.last().unwrap()), (&"4.0".into(), &"9.0".into()));
        assert!(named(&["3.6"]).unwrap_err().message.contains("3.6"));
    }
}

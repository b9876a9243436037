//! Versions as people name them to a tool.

use crate::process::exit::FatalError;
use quire_compat::persona::Persona;
use quire_config::exit::BAD_OPTIONS;

/// The versions that were named, each once; all there are if none was.
pub(super) fn known(given: &[String]) -> Result<Vec<String>, FatalError> {
    let all = Persona::names();
    if given.is_empty() {
        return Ok(all.split(", ").map(str::to_owned).collect());
    }
    let mut versions = Vec::new();
    for name in given {
        let Some(persona) = Persona::named(name) else {
            let why = format!("there is no version {name} to be had; it is one of {all}");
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
    use super::known;

    #[test]
    fn versions_are_known_by_any_of_their_names_and_come_once() {
        let named =
            |names: &[&str]| known(&names.iter().map(ToString::to_string).collect::<Vec<_>>());
        assert_eq!(named(&["9.0", "4.2.24", "9.0"]).unwrap(), ["9.0", "4.2"]);
        let all = named(&[]).unwrap();
        assert_eq!((all.first().unwrap(), all.last().unwrap()), (&"4.0".into(), &"9.0".into()));
        assert!(named(&["3.6"]).unwrap_err().message.contains("3.6"));
    }
}

//! The MongoDB version that this server emulates (`--emulateVersion`).
//!
//! Every version-dependent behaviour is a [`Behaviour`]. Other code tests for behaviours and never
//! compares version numbers.

pub mod arguments;
mod behaviours;
pub mod dollar_names;
pub mod error_wording;
pub mod fail_point_data;

pub use behaviours::Behaviour;

use quire_query::Vocabulary;

pub type ServerVersion = (u8, u8);

#[derive(Debug, PartialEq, Eq)]
struct Release {
    version: ServerVersion,
    /// The reported patch version. It must be recent, because drivers use it to detect bug fixes.
    patch: u8,
    wire_version: i32,
}

static RELEASES: &[Release] = &[
    Release { version: (4, 0), patch: 28, wire_version: 7 },
    Release { version: (4, 2), patch: 24, wire_version: 8 },
    Release { version: (4, 4), patch: 29, wire_version: 9 },
    Release { version: (5, 0), patch: 31, wire_version: 13 },
    Release { version: (6, 0), patch: 20, wire_version: 17 },
    Release { version: (7, 0), patch: 16, wire_version: 21 },
    DEFAULT,
    Release { version: (8, 2), patch: 1, wire_version: 27 },
    Release { version: (8, 3), patch: 2, wire_version: 28 },
    Release { version: (9, 0), patch: 0, wire_version: 29 },
];

const DEFAULT: Release = Release { version: (8, 0), patch: 4, wire_version: 25 };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EmulatedVersion(&'static Release);

impl Default for EmulatedVersion {
    fn default() -> EmulatedVersion {
        EmulatedVersion(&DEFAULT)
    }
}

impl EmulatedVersion {
    /// Parses a version such as `4.2` or `4.2.24`; the patch number is ignored.
    pub fn named(text: &str) -> Option<EmulatedVersion> {
        let mut numbers = text.split('.').map(str::parse::<u8>);
        let (Some(Ok(major)), Some(Ok(minor))) = (numbers.next(), numbers.next()) else {
            return None;
        };
        let rest_is_a_patch = numbers.next().is_none_or(|patch| patch.is_ok());
        if !rest_is_a_patch || numbers.next().is_some() {
            return None;
        }
        RELEASES.iter().find(|release| release.version == (major, minor)).map(EmulatedVersion)
    }

    /// Lists the supported versions, for error messages.
    pub fn names() -> String {
        let name = |release: &Release| format!("{}.{}", release.version.0, release.version.1);
        RELEASES.iter().map(name).collect::<Vec<_>>().join(", ")
    }

    pub fn has(self, behaviour: Behaviour) -> bool {
        let (since, before) = behaviour.span();
        since <= self.0.version && self.0.version < before
    }

    /// Returns the query language features of this version.
    pub fn vocabulary(self) -> Vocabulary {
        let later = [
            (Behaviour::Vocabulary9_0, Vocabulary::V9_0),
            (Behaviour::Vocabulary8_3, Vocabulary::V8_3),
            (Behaviour::Vocabulary8_2, Vocabulary::V8_2),
            (Behaviour::Vocabulary8_1, Vocabulary::V8_1),
        ];
        let newest = later.into_iter().find(|(behaviour, _)| self.has(*behaviour));
        newest.map_or(Vocabulary::V8_0, |(_, vocabulary)| vocabulary)
    }

    /// Returns the full version, such as `8.0.4`.
    pub fn version(self) -> String {
        let [major, minor, patch, _] = self.version_array();
        format!("{major}.{minor}.{patch}")
    }

    pub fn version_array(self) -> [i32; 4] {
        let (major, minor) = self.0.version;
        [i32::from(major), i32::from(minor), i32::from(self.0.patch), 0]
    }

    /// Returns the feature compatibility version, such as `8.0`.
    pub fn feature_compatibility_version(self) -> String {
        format!("{}.{}", self.0.version.0, self.0.version.1)
    }

    /// Returns the previous supported release, from which this one is upgraded.
    pub fn predecessor(self) -> Option<EmulatedVersion> {
        let earlier = RELEASES.iter().rev().filter(|release| release.version < self.0.version);
        earlier.map(EmulatedVersion).next()
    }

    pub fn wire_version(self) -> i32 {
        self.0.wire_version
    }
}

#[cfg(test)]
mod tests {
    use super::{Behaviour, EmulatedVersion, RELEASES};

    #[test]
    fn version_is_selected_by_major_and_minor() {
        let version = |text| EmulatedVersion::named(text).map(EmulatedVersion::version);
        assert_eq!(version("4.0").as_deref(), Some("4.0.28"));
        assert_eq!(version("8.0.4").as_deref(), Some("8.0.4"));
        assert_eq!(EmulatedVersion::named("8.0"), Some(EmulatedVersion::default()));
        for unknown in ["", "4", "3.6", "8.0.x", "8.0.1.2", "8.0 ", "-1.0"] {
            assert_eq!(version(unknown), None, "{unknown}");
        }
    }

    #[test]
    fn wire_versions_increase_with_releases() {
        assert!(RELEASES.windows(2).all(|pair| pair[0].version < pair[1].version));
        assert!(RELEASES.windows(2).all(|pair| pair[0].wire_version < pair[1].wire_version));
    }

    #[test]
    fn every_behaviour_distinguishes_versions() {
        for behaviour in Behaviour::ALL {
            let have =
                RELEASES.iter().filter(|release| EmulatedVersion(release).has(*behaviour)).count();
            assert!((1..RELEASES.len()).contains(&have), "{behaviour:?}");
        }
    }

    #[test]
    fn code_names_depend_on_version() {
        use super::error_wording::code_name;
        use quire_errors::Code;
        let name =
            |version, code| code_name(EmulatedVersion::named(version).unwrap(), code).into_owned();
        assert_eq!(name("8.0", Code::WriteConcernFailed), "WriteConcernFailed");
        assert_eq!(name("8.2", Code::WriteConcernFailed), "WriteConcernTimeout");
        assert_eq!(name("4.0", Code::UnsatisfiableWriteConcern), "CannotSatisfyWriteConcern");
        assert_eq!(name("4.2", Code::UnsatisfiableWriteConcern), "UnsatisfiableWriteConcern");
        assert_eq!(name("4.4", Code::NotPrimaryNoSecondaryOk), "NotMasterNoSlaveOk");
        assert_eq!(name("5.0", Code::NotPrimaryNoSecondaryOk), "NotPrimaryNoSecondaryOk");
    }
}

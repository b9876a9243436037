use super::{MemberRequirement, ReadPreference, ReadPreferenceMode, check_may_serve};
use crate::state::MemberState;
use quire_bson::{DocBuf, Document, doc};
use quire_errors::Result;

fn parse(doc: &Document) -> Result<ReadPreference> {
    ReadPreference::parse(DocBuf::from(doc).as_raw())
}

#[test]
fn all_modes_are_parsed() {
    let table = [
        (doc! { "mode": "primary" }, ReadPreferenceMode::Primary),
        (
            doc! { "mode": "primary", "tags": [{}], "hedge": { "enabled": false } },
            ReadPreferenceMode::Primary,
        ),
        (doc! { "mode": "primaryPreferred" }, ReadPreferenceMode::PrimaryPreferred),
        (
            doc! { "mode": "secondary", "tags": [{ "dc": "east" }, {}] },
            ReadPreferenceMode::Secondary,
        ),
        (
            doc! { "mode": "secondaryPreferred", "maxStalenessSeconds": 90 },
            ReadPreferenceMode::SecondaryPreferred,
        ),
        (
            doc! { "mode": "nearest", "maxStalenessSeconds": 0, "hedge": {} },
            ReadPreferenceMode::Nearest,
        ),
    ];
    for (doc, mode) in table {
        let preference = parse(&doc).unwrap();
        assert_eq!(preference.mode, mode);
        assert_eq!(preference.allows_secondary(), mode != ReadPreferenceMode::Primary);
    }
}

#[test]
fn invalid_read_preferences_are_rejected() {
    let table = [
        (doc! {}, 40414, "BSON field '$readPreference.mode' is missing"),
        (doc! { "mode": 1 }, 14, "BSON field '$readPreference.mode' is the wrong type 'int'"),
        (
            doc! { "mode": "foo" },
            2,
            "Enumeration value 'foo' for field '$readPreference.mode' is not a valid value.",
        ),
        (doc! { "mode": "nearest", "x": 1 }, 40415, "BSON field '$readPreference.x' is an unknown"),
        (
            doc! { "mode": "primary", "tags": [{ "a": "b" }] },
            2,
            "Only empty tags are allowed with primary read preference",
        ),
        (
            doc! { "mode": "primary", "maxStalenessSeconds": 90 },
            2,
            "maxStalenessSeconds can not be set for the primary mode",
        ),
        (doc! { "mode": "primary", "hedge": {} }, 2, "cannot enable hedging"),
        (doc! { "mode": "nearest", "maxStalenessSeconds": 89 }, 160, "maxStalenessSeconds value"),
        (doc! { "mode": "nearest", "maxStalenessSeconds": -1 }, 2, "maxStalenessSeconds must be"),
        (doc! { "mode": "nearest", "maxStalenessSeconds": "x" }, 14, "BSON field '$readPref"),
        (doc! { "mode": "nearest", "tags": {} }, 14, "BSON field '$readPreference.tags'"),
        (doc! { "mode": "nearest", "tags": [1] }, 14, "Tags for a read preference"),
        (doc! { "mode": "nearest", "tags": [{ "a": 1 }] }, 14, "Tag a of a read preference"),
        (doc! { "mode": "nearest", "hedge": 1 }, 14, "BSON field '$readPreference.hedge'"),
    ];
    for (doc, code, message) in table {
        let error = parse(&doc).unwrap_err();
        let is_as_wanted = error.code().number() == code && error.message().starts_with(message);
        assert!(is_as_wanted, "{doc}: {error:?}");
    }
}

#[test]
fn member_state_determines_allowed_commands() {
    use MemberState::{Arbiter, Primary, Recovering, Secondary, Startup, Startup2};
    let primary = ReadPreference::default();
    let nearest = ReadPreference { mode: ReadPreferenceMode::Nearest };
    // Columns: requirement, read preference, state, writable, expected error code.
    let table = [
        (MemberRequirement::Primary, primary, Primary, true, None),
        (MemberRequirement::Primary, primary, Primary, false, Some(10107)),
        (MemberRequirement::Primary, nearest, Secondary, false, Some(10107)),
        (MemberRequirement::Primary, nearest, Startup, false, Some(10107)),
        (MemberRequirement::SecondaryIfAllowed, primary, Primary, true, None),
        (MemberRequirement::SecondaryIfAllowed, primary, Primary, false, Some(13435)),
        (MemberRequirement::SecondaryIfAllowed, nearest, Primary, false, None),
        (MemberRequirement::SecondaryIfAllowed, primary, Secondary, false, Some(13435)),
        (MemberRequirement::SecondaryIfAllowed, nearest, Secondary, false, None),
        (MemberRequirement::SecondaryIfAllowed, primary, Recovering, false, Some(13435)),
        (MemberRequirement::SecondaryIfAllowed, nearest, Recovering, false, Some(13436)),
        (MemberRequirement::SecondaryIfAllowed, nearest, Startup2, false, Some(13436)),
        (MemberRequirement::SecondaryIfAllowed, nearest, Startup, false, Some(13436)),
        (MemberRequirement::SecondaryIfAllowed, nearest, Arbiter, false, Some(13436)),
        (MemberRequirement::DataBearing, primary, Secondary, false, None),
        (MemberRequirement::DataBearing, primary, Startup2, false, Some(13436)),
        (MemberRequirement::Anywhere, primary, Startup, false, None),
    ];
    for (requirement, preference, state, is_writable, code) in table {
        let got = check_may_serve(requirement, preference, state, is_writable);
        let got = got.err().map(|error| error.code().number());
        assert_eq!(got, code, "{requirement:?} {preference:?} {state}");
    }
}

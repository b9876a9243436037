//! Parsing of `validate` options.
//!
//! All checks always run and none blocks other operations, so most options have no effect.
//! Conflicting combinations are still rejected, as in MongoDB.

use quire_bson::{FieldReader, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_request::arguments::is_true;
use quire_server_state::Context;

/// The server's replica set membership, which determines the allowed options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SetMembership {
    Standalone,
    /// A standalone advertised as a replica set. Accepts both standalone and replica set options.
    Advertised,
    Member,
}

impl SetMembership {
    pub(super) fn of(context: &Context<'_>) -> SetMembership {
        match context.server.replica_set() {
            Some(set) if !set.is_standalone() => SetMembership::Member,
            Some(set) if set.is_advertised_at(context.client.local_address) => {
                SetMembership::Advertised
            }
            _ => SetMembership::Standalone,
        }
    }
}

/// The requested repair mode. Nothing is ever repaired: multikey flags are always accurate, and
/// corrupt data must be restored from elsewhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repair {
    None,
    AdjustMultikey,
    FixErrors,
}

impl Repair {
    /// Parses the options. As in MongoDB, any truthy value enables a flag and unknown fields are
    /// ignored.
    pub(super) fn read(arguments: &mut FieldReader<'_>, set: SetMembership) -> Result<Repair> {
        let in_a_set = set == SetMembership::Member;
        let mut given = |name| arguments.take(name);
        let [conformance, multikey] = ["checkBSONConformance", "fixMultikey"].map(&mut given);
        let [full, background, repair, metadata, fast_count] =
            ["full", "background", "repair", "metadata", "enforceFastCount"]
                .map(|name| given(name).is_some_and(is_true));
        let is_off = |given: Option<RawValue<'_>>| given.is_some_and(|value| !is_true(value));
        let conforms = conformance.is_some_and(is_true);
        let fix_multikey = multikey.is_some_and(is_true);
        let with_others = full || background || repair || fast_count || conforms;
        let conflicts = [
            (background && full, "both { background: true } and { full: true }"),
            (background && fast_count, "both { background: true } and { enforceFastCount: true }"),
            (
                is_off(conformance) && (full || fast_count),
                "{ checkBSONConformance: false } and full validation",
            ),
            (background && repair, "both { background: true } and { repair: true }"),
            (fast_count && repair, "both { enforceFastCount: true } and { repair: true }"),
            (conforms && repair, "both { checkBSONConformance: true } and { repair: true }"),
            (in_a_set && repair, "{ repair: true } in a replica set"),
            (in_a_set && fix_multikey, "{ fixMultikey: true } in a replica set"),
            (is_off(multikey) && repair, "both { fixMultikey: false } and { repair: true }"),
            (metadata && with_others, "{ metadata: true } and any other options"),
        ];
        if let Some((_, what)) = conflicts.iter().find(|(is_conflict, _)| *is_conflict) {
            return Err(not_supported(Code::InvalidOptions, what));
        }
        if background && set == SetMembership::Standalone {
            return Err(not_supported(
                Code::CommandNotSupported,
                "{ background: true } in standalone mode",
            ));
        }
        Ok(match (repair, fix_multikey) {
            (true, _) => Repair::FixErrors,
            (false, true) => Repair::AdjustMultikey,
            (false, false) => Repair::None,
        })
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Repair::None => "None",
            Repair::AdjustMultikey => "AdjustMultikey",
            Repair::FixErrors => "FixErrors",
        }
    }
}

fn not_supported(code: Code, what: &str) -> CommandError {
    CommandError::new(code, format!("Running the validate command with {what} is not supported"))
}

#[cfg(test)]
mod tests {
    use super::{Repair, SetMembership};
    use quire_bson::{DocBuf, Document, doc};
    use quire_request::arguments::read_arguments;

    #[test]
    fn conflicting_options_are_rejected() {
        let code = |options: &Document, set: SetMembership| {
            let mut command = doc! {"validate": "c"};
            command.extend(options.clone());
            let command = DocBuf::from(&command);
            let mut arguments = read_arguments("validate", command.as_raw()).unwrap();
            Repair::read(&mut arguments, set).map_or_else(|error| error.code().number(), |_| 0)
        };
        for (options, alone, in_a_set) in [
            (doc! {"full": 1, "x": 1}, 0, 0),
            (doc! {"repair": true, "fixMultikey": true}, 0, 72),
            (doc! {"fixMultikey": true}, 0, 72),
            (doc! {"background": true}, 115, 0),
            (doc! {"background": true, "checkBSONConformance": true}, 115, 0),
            (doc! {"background": true, "full": true}, 72, 72),
            (doc! {"background": true, "enforceFastCount": true}, 72, 72),
            (doc! {"background": true, "repair": true}, 72, 72),
            (doc! {"full": true, "checkBSONConformance": false}, 72, 72),
            (doc! {"full": true, "checkBSONConformance": true}, 0, 0),
            (doc! {"repair": true, "enforceFastCount": true}, 72, 72),
            (doc! {"repair": true, "checkBSONConformance": true}, 72, 72),
            (doc! {"repair": true, "fixMultikey": false}, 72, 72),
            (doc! {"metadata": true}, 0, 0),
            (doc! {"metadata": true, "full": true}, 72, 72),
            (doc! {"metadata": true, "checkBSONConformance": true}, 72, 72),
        ] {
            assert_eq!(
                (code(&options, SetMembership::Standalone), code(&options, SetMembership::Member)),
                (alone, in_a_set),
                "{options}"
            );
        }
    }
}

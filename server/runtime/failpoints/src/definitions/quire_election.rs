//! The `quireElection` fail point: forces or forbids elections on this node, overriding the replica
//! set's rules. Specific to Quire.
//!
//! | `action` | meaning | counts as one hit of the fail point |
//! |---|---|---|
//! | `forbid` | The node never starts an election, whether after a timeout, a step-up or a leadership transfer. A current leader stays leader. | each check of the fail point |
//! | `force` | The node starts an election whenever it is a follower. | each forced election |

use crate::fields::PointFields;
use crate::point::FailPointData;
use quire_errors::Result;

pub const NAME: &str = "quireElection";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    Forbid,
    Force,
}

const ACTIONS: &[(&str, Election)] = &[("forbid", Election::Forbid), ("force", Election::Force)];

impl FailPointData for Election {
    fn read(fields: &mut PointFields<'_>) -> Result<Election> {
        fields.required_choice("action", ACTIONS)
    }
}

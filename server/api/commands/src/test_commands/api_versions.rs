//! No-op commands in various versions of the Stable API, for drivers' API version tests.

use quire_compat::emulated_version::Behaviour;
use quire_compat::stable_api::{Api, ApiVersion};
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Handler};

const NO_OP: Handler = Handler::Sync(|context| {
    context.arguments()?.finish()?;
    Ok(Reply::ok())
});

pub const TEST_DEPRECATION: Command = Command::new(
    "testDeprecation",
    "Does nothing; deprecated in Stable API version 1 (for tests)",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    NO_OP,
)
.in_api(Api::V1.deprecated_in(&[ApiVersion::One]))
.for_tests()
.available_with(Behaviour::StableApi);

pub const TEST_DEPRECATION_IN_VERSION_2: Command = Command::new(
    "testDeprecationInVersion2",
    "Does nothing; deprecated in Stable API version 2 (for tests)",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    NO_OP,
)
.in_api(Api::BOTH.deprecated_in(&[ApiVersion::Two]))
.for_tests()
.available_with(Behaviour::StableApi);

pub const TEST_REMOVAL: Command = Command::new(
    "testRemoval",
    "Does nothing; in Stable API version 1 but not version 2 (for tests)",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    NO_OP,
)
.in_api(Api::V1)
.for_tests()
.available_with(Behaviour::StableApi);

pub const TEST_VERSION_2: Command = Command::new(
    "testVersion2",
    "Does nothing; only in Stable API version 2 (for tests)",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    NO_OP,
)
.in_api(Api::V2)
.for_tests()
.available_with(Behaviour::StableApi);

pub const TEST_VERSIONS_1_AND_2: Command = Command::new(
    "testVersions1And2",
    "Does nothing; in Stable API versions 1 and 2 (for tests)",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    NO_OP,
)
.in_api(Api::BOTH)
.for_tests()
.available_with(Behaviour::StableApi);

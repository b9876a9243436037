//! Commands that do nothing and stand each in other versions of the Stable API, so that a driver's
//! tests can see what a client is told that declares one.

use quire_compat::persona::Behaviour;
use quire_compat::stable_api::{Api, ApiVersion};
use quire_context::{Command, Handler};
use quire_request::command::{Authorization, DataUse};
use quire_request::reply::Reply;

const NOTHING: Handler = Handler::Now(|context| {
    context.arguments()?.finish()?;
    Ok(Reply::ok())
});

pub const TEST_DEPRECATION: Command = Command::new(
    "testDeprecation",
    "is in version 1 of the Stable API, deprecated",
    Authorization::AnyUser,
    DataUse::None,
    NOTHING,
)
.in_api(Api::V1.deprecated_in(&[ApiVersion::One]))
.for_tests()
.known_with(Behaviour::StableApi);

pub const TEST_DEPRECATION_IN_VERSION_2: Command = Command::new(
    "testDeprecationInVersion2",
    "is in version 2 of the Stable API, deprecated",
    Authorization::AnyUser,
    DataUse::None,
    NOTHING,
)
.in_api(Api::BOTH.deprecated_in(&[ApiVersion::Two]))
.for_tests()
.known_with(Behaviour::StableApi);

pub const TEST_REMOVAL: Command = Command::new(
    "testRemoval",
    "is in version 1 of the Stable API, but not in 2",
    Authorization::AnyUser,
    DataUse::None,
    NOTHING,
)
.in_api(Api::V1)
.for_tests()
.known_with(Behaviour::StableApi);

pub const TEST_VERSION_2: Command = Command::new(
    "testVersion2",
    "is in version 2 of the Stable API alone",
    Authorization::AnyUser,
    DataUse::None,
    NOTHING,
)
.in_api(Api::V2)
.for_tests()
.known_with(Behaviour::StableApi);

pub const TEST_VERSIONS_1_AND_2: Command = Command::new(
    "testVersions1And2",
    "is in versions 1 and 2 of the Stable API",
    Authorization::AnyUser,
    DataUse::None,
    NOTHING,
)
.in_api(Api::BOTH)
.for_tests()
.known_with(Behaviour::StableApi);

//! SCRAM authentication for the in-process test server, performed as a driver does it.

use crate::Rig;
use quire_bson::{Binary, BinarySubtype, Document, doc};
pub use quire_sasl::provider::TestProvider;
use quire_sasl::{ScramClientFirst, ScramMechanism};

impl Rig {
    pub fn log_in(
        &self,
        mechanism: ScramMechanism,
        database: &str,
        (user, password): (&str, &str),
    ) -> Result<(), i32> {
        let (conversation, first) =
            ScramClientFirst::start(mechanism, (user, password), "nonce").unwrap();
        let begin = doc! {
            "saslStart": 1,
            "mechanism": mechanism.name(),
            "payload": binary(first),
            "options": {"skipEmptyExchange": true},
        };
        let answer = payload(&self.run(database, begin))?;
        let (proving, proof) = conversation.prove(&answer).unwrap();
        let continuation = doc! {"saslContinue": 1, "conversationId": 1, "payload": binary(proof)};
        let last = payload(&self.run(database, continuation))?;
        proving.confirm(&last).unwrap();
        Ok(())
    }

    /// Opens another connection and authenticates as a user of `admin`. Panics on failure.
    #[track_caller]
    pub fn connect_as(&self, user: &str, password: &str) -> Rig {
        let rig = self.connect();
        let result = rig.log_in(ScramMechanism::Sha256, "admin", (user, password));
        assert_eq!(result, Ok(()), "{user}");
        rig
    }
}

pub fn binary(bytes: Vec<u8>) -> Binary {
    Binary { subtype: BinarySubtype::Generic, bytes }
}

fn payload(reply: &Document) -> Result<Vec<u8>, i32> {
    match reply.get_i32("code") {
        Ok(code) => Err(code),
        Err(_) => Ok(reply.get_binary_generic("payload").unwrap().clone()),
    }
}

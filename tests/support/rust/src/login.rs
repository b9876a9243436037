//! SCRAM authentication for test connections.

use crate::connection::{Connection, failure};
use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_sasl::{ScramClientFirst, ScramMechanism};
use std::io;

/// The user name and database with which replica set members authenticate to each other.
const MEMBER: (&str, &str) = ("__system", "local");

#[derive(Clone, Copy, Debug)]
pub struct TestLogin {
    pub database: &'static str,
    pub user: &'static str,
    pub password: &'static str,
}

impl TestLogin {
    pub fn of_member(key: &'static str) -> TestLogin {
        let (user, database) = MEMBER;
        TestLogin { database, user, password: key }
    }

    pub fn of_user(user: &'static str, password: &'static str) -> TestLogin {
        TestLogin { database: "admin", user, password }
    }
}

type LoginRejection = (i32, String);

impl Connection {
    /// Authenticates with SCRAM-SHA-256, returning the server's error on rejection.
    ///
    /// # Panics
    ///
    /// Panics if the connection breaks or the server's signature is invalid.
    pub fn log_in(&mut self, login: TestLogin) -> Result<(), LoginRejection> {
        self.try_log_in(login).expect("the connection stays open")
    }

    /// Authenticates with SCRAM-SHA-256. The outer error is an I/O failure.
    ///
    /// # Panics
    ///
    /// Panics if the server's signature is invalid.
    pub fn try_log_in(&mut self, login: TestLogin) -> io::Result<Result<(), LoginRejection>> {
        let TestLogin { database, user, password } = login;
        let mechanism = ScramMechanism::Sha256;
        let nonce = format!("{:p}{}", self, self.last_id());
        let (asking, first) =
            ScramClientFirst::start(mechanism, (user, password), &nonce).expect("a valid password");
        let sasl_start = doc! {
            "saslStart": 1,
            "mechanism": mechanism.name(),
            "payload": binary(first),
            "options": { "skipEmptyExchange": true },
        };
        let answer = match payload(&self.command(database, sasl_start)?) {
            Ok(answer) => answer,
            Err(rejection) => return Ok(Err(rejection)),
        };
        let (proving, proof) = asking.prove(&answer).expect("a valid server-first message");
        let sasl_continue =
            doc! { "saslContinue": 1, "conversationId": 1, "payload": binary(proof) };
        Ok(payload(&self.command(database, sasl_continue)?).map(|last| {
            proving.confirm(&last).expect("a valid server signature");
        }))
    }
}

fn binary(bytes: Vec<u8>) -> Binary {
    Binary { subtype: BinarySubtype::Generic, bytes }
}

fn payload(reply: &Document) -> Result<Vec<u8>, LoginRejection> {
    match failure(reply) {
        Some(failure) => Err(failure),
        None => Ok(reply.get_binary_generic("payload").expect("a payload").clone()),
    }
}

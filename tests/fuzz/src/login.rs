//! Fuzz target for authentication. No input authenticates without credentials, and user and role
//! documents are parsed or rejected without a panic.
//!
//! The first input byte selects what follows: two NUL-separated SCRAM messages, a JWT, or a
//! document.

use quire_bson::{DocumentLimits, RawDoc, validate};
use quire_privileges::{IdentityProviders, RoleRecord, UserRecord};
use quire_sasl::{
    ScramCredentials, ScramMechanism, ScramServerStart, TokenClaims, TokenKeys, TokenRules,
};

const KEYS: &str = r#"{"keys":[{"kty":"EC","crv":"P-256",
    "x":"OQj9xGPKSD3d_54oOLo927sWrLfnH_fTOp9TqhFQvDE",
    "y":"Rm9E6-gJDeBRS9fnGTa70EEOFl-6bwQvwsMtHkZz7Dw"}]}"#;

pub(crate) fn check(input: &[u8]) {
    let (&kind, rest) = input.split_first().unwrap_or((&0, &[]));
    match kind % 3 {
        0 => check_scram(rest),
        1 => check_token(rest),
        _ => {
            if let Ok(doc) = validate(rest, DocumentLimits::default()) {
                check_documents(doc);
            }
        }
    }
}

fn check_scram(input: &[u8]) {
    let at = input.iter().position(|byte| *byte == 0).unwrap_or(input.len());
    let (first, proof) = input.split_at(at);
    let proof = proof.get(1..).unwrap_or_default();
    let Ok(opening) = ScramServerStart::read(first) else { return };
    assert!(!opening.user().is_empty());
    let mechanism = ScramMechanism::Sha256;
    let credentials =
        ScramCredentials::for_unknown_user(mechanism, opening.user(), &[7; 32], 15_000);
    let credentials = credentials.expect("credentials for any name");
    let (answered, answer) =
        opening.answer(vec![credentials], "nonce").expect("server-first message");
    assert!(answer.starts_with(b"r="));
    assert!(answered.verify(proof).is_err(), "authenticated without the password");
}

fn check_token(input: &[u8]) {
    let keys = TokenKeys::read(KEYS).expect("keys");
    let rules = TokenRules { issuer: "https://id.example", audience: "db", now: 1 };
    let token = String::from_utf8_lossy(input);
    assert!(TokenClaims::read(&token, &keys, &rules).is_err(), "accepted an unsigned token");
    let _ = TokenKeys::read(&token);
}

fn check_documents(doc: RawDoc<'_>) {
    let _ = UserRecord::read(doc);
    let _ = IdentityProviders::read(doc);
    if let Ok(role) = RoleRecord::read(doc) {
        let again = RoleRecord::read(role.document().as_raw());
        assert_eq!(again.ok(), Some(role), "role document round trip");
    }
}

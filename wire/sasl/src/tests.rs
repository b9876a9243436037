//! SCRAM tests: the RFC and MongoDB driver test vectors, and invalid conversations.

use crate::attributes::{decode, encode};
use crate::{
    ScramClientFirst, ScramCredentials, ScramError, ScramMechanism, ScramServerStart, SecretBytes,
    saslprep,
};
use proptest::prelude::*;

struct TestVector {
    mechanism: ScramMechanism,
    prepared: String,
    iterations: u32,
    salt: &'static str,
    client_nonce: &'static str,
    server_nonce: &'static str,
    proof: &'static str,
    signature: &'static str,
}

/// Returns the vectors of RFC 5802 section 5, MongoDB's driver specification and RFC 7677 section
/// 3. All use the user `user` and the password `pencil`.
fn test_vectors() -> [TestVector; 3] {
    [
        TestVector {
            mechanism: ScramMechanism::Sha1,
            prepared: "pencil".to_owned(),
            iterations: 4096,
            salt: "QSXCR+Q6sek8bf92",
            client_nonce: "fyko+d2lbbFgONRv9qkxdawL",
            server_nonce: "3rfcNHYJY1ZVvWVs7j",
            proof: "v0X8v3Bz2T0CJGbJQyF0X+HI4Ts=",
            signature: "rmF9pqV8S7suAoZWja4dJRkFsKQ=",
        },
        TestVector {
            mechanism: ScramMechanism::Sha1,
            prepared: prepared(ScramMechanism::Sha1),
            iterations: 10_000,
            salt: "rQ9ZY3MntBeuP3E1TDVC4w==",
            client_nonce: "fyko+d2lbbFgONRv9qkxdawL",
            server_nonce: "Ho+Vgk7qvUOKUwuWLIWg4l/9SraGMHEE",
            proof: "MC2T8BvbmWRckDw8oWl5IVghwCY=",
            signature: "UMWeI25JD1yNYZRMpZ4VHvhZ9e0=",
        },
        TestVector {
            mechanism: ScramMechanism::Sha256,
            prepared: prepared(ScramMechanism::Sha256),
            iterations: 4096,
            salt: "W22ZaJ0SNY7soEsUEjb6gQ==",
            client_nonce: "rOprNGfwEbeRWgbNEkqO",
            server_nonce: "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0",
            proof: "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
            signature: "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
        },
    ]
}

fn prepared(mechanism: ScramMechanism) -> String {
    mechanism.prepare("user", "pencil").unwrap().to_string()
}

fn credentials(mechanism: ScramMechanism, password: &str) -> ScramCredentials {
    let salt = vec![7; mechanism.salt_bytes()];
    ScramCredentials::from_password(mechanism, ("user", password), &salt, 4096).unwrap()
}

#[test]
fn server_matches_test_vectors() {
    for one in test_vectors() {
        let nonce = format!("{}{}", one.client_nonce, one.server_nonce);
        let salt = decode(one.salt).unwrap();
        let known =
            ScramCredentials::from_prepared(one.mechanism, &one.prepared, &salt, one.iterations);
        let opening = format!("n,,n=user,r={}", one.client_nonce);
        let opening = ScramServerStart::read(opening.as_bytes()).unwrap();
        assert_eq!(opening.user(), "user");
        let (answered, answer) = opening.answer(vec![known.unwrap()], one.server_nonce).unwrap();
        let expected = format!("r={nonce},s={},i={}", one.salt, one.iterations);
        assert_eq!(String::from_utf8(answer).unwrap(), expected);
        let proof = format!("c=biws,r={nonce},p={}", one.proof);
        let last = answered.verify(proof.as_bytes()).unwrap();
        assert_eq!(String::from_utf8(last).unwrap(), format!("v={}", one.signature));
    }
}

#[test]
fn client_matches_test_vectors() {
    for one in test_vectors().into_iter().skip(1) {
        let (asking, first) =
            ScramClientFirst::start(one.mechanism, ("user", "pencil"), one.client_nonce).unwrap();
        assert_eq!(first, format!("n,,n=user,r={}", one.client_nonce).into_bytes());
        let nonce = format!("{}{}", one.client_nonce, one.server_nonce);
        let answer = format!("r={nonce},s={},i={}", one.salt, one.iterations);
        let (proving, proof) = asking.prove(answer.as_bytes()).unwrap();
        assert_eq!(proof, format!("c=biws,r={nonce},p={}", one.proof).into_bytes());
        assert_eq!(proving.confirm(format!("v={}", one.signature).as_bytes()), Ok(()));
    }
}

fn converse(
    mechanism: ScramMechanism,
    (user, password): (&str, &str),
    known: Vec<ScramCredentials>,
) -> Result<(), ScramError> {
    let (asking, first) = ScramClientFirst::start(mechanism, (user, password), "client")?;
    let opening = ScramServerStart::read(&first)?;
    assert_eq!(opening.user(), user);
    let (answered, answer) = opening.answer(known, "server")?;
    let (proving, proof) = asking.prove(&answer)?;
    proving.confirm(&answered.verify(&proof)?)
}

#[test]
fn rotation_accepts_old_and_new_passwords() {
    for mechanism in ScramMechanism::ALL {
        let new = || credentials(mechanism, "new");
        let both = || vec![new(), credentials(mechanism, "old")];
        for (password, known, outcome) in [
            ("new", vec![new()], Ok(())),
            ("old", vec![new()], Err(ScramError::WrongProof)),
            ("new", both(), Ok(())),
            ("old", both(), Ok(())),
            ("older", both(), Err(ScramError::WrongProof)),
            ("new", Vec::new(), Err(ScramError::WrongProof)),
        ] {
            assert_eq!(converse(mechanism, ("user", password), known), outcome, "{password}");
        }
    }
}

#[test]
fn unknown_user_gets_stable_mock_credentials() {
    for mechanism in ScramMechanism::ALL {
        let unknown_user =
            || ScramCredentials::for_unknown_user(mechanism, "user", b"secret", 10_000).unwrap();
        assert_eq!(unknown_user().salt(), unknown_user().salt(), "the mock salt must be stable");
        assert_eq!(unknown_user().salt().len(), credentials(mechanism, "p").salt().len());
        let other =
            ScramCredentials::for_unknown_user(mechanism, "other", b"secret", 10_000).unwrap();
        assert_ne!(unknown_user().salt(), other.salt());
        let outcome = converse(mechanism, ("user", "p"), vec![unknown_user()]);
        assert_eq!(outcome, Err(ScramError::WrongProof));
    }
}

#[test]
fn user_names_may_contain_delimiters() {
    let mechanism = ScramMechanism::Sha256;
    for user in ["a,b", "a=b", "=2C", "=", ",", "ü"] {
        let salt = [1; 28];
        let known = ScramCredentials::from_password(mechanism, (user, "p"), &salt, 4096).unwrap();
        assert_eq!(converse(mechanism, (user, "p"), vec![known]), Ok(()), "{user}");
    }
}

#[test]
fn saslprep_normalises_passwords() {
    let prepared = |password: &str| ScramMechanism::Sha256.prepare("u", password);
    assert_eq!(prepared("\u{2168}").unwrap().as_str(), "IX");
    assert_eq!(prepared("I\u{ad}X").unwrap().as_str(), "IX");
    for wrong in ["", "a\u{7}b", "\u{ad}"] {
        assert_eq!(prepared(wrong).err(), Some(ScramError::InvalidPassword), "{wrong:?}");
    }
    assert_eq!(saslprep("user").unwrap(), "user");
}

#[test]
fn malformed_client_first_is_rejected() {
    for message in [
        "",
        "n",
        "n,,",
        "n,,n=user",
        "n,,r=nonce",
        "n,,n=,r=nonce",
        "n,,n=user,r=",
        "n,,n=a=b,r=n",
        "x,,n=user,r=nonce",
        "n,a=other,n=user,r=nonce",
        "n,b=user,n=user,r=nonce",
        "n,,m=ext,n=user,r=nonce",
    ] {
        let fault = ScramServerStart::read(message.as_bytes()).unwrap_err();
        assert!(matches!(fault, ScramError::Malformed(_)), "{message}: {fault}");
    }
    let bound = ScramServerStart::read(b"p=tls-unique,,n=user,r=nonce").unwrap_err();
    assert_eq!(bound, ScramError::ChannelBinding);
    let long = format!("n,,n=user,r={}", "n".repeat(5000));
    assert!(ScramServerStart::read(long.as_bytes()).is_err());
    for message in ["y,,n=user,r=nonce", "n,a=user,n=user,r=nonce", "n,,n=user,r=nonce,x=later"] {
        assert!(ScramServerStart::read(message.as_bytes()).is_ok(), "{message}");
    }
}

#[test]
fn mismatched_client_final_is_rejected() {
    let judge = |message: &str| {
        let opening = ScramServerStart::read(b"n,,n=user,r=client").unwrap();
        let known = vec![credentials(ScramMechanism::Sha256, "p")];
        opening.answer(known, "server").unwrap().0.verify(message.as_bytes()).unwrap_err()
    };
    let proof = encode(&[0; 32]);
    let ends = |begin: &str| judge(&format!("{begin},p={proof}"));
    assert_eq!(ends("c=biws,r=clientserver"), ScramError::WrongProof);
    assert_eq!(ends("c=biws,r=clientother"), ScramError::WrongNonce);
    assert_eq!(ends("c=eSws,r=clientserver"), ScramError::ChannelBinding);
    assert!(matches!(ends("r=clientserver"), ScramError::Malformed(_)));
    assert!(matches!(judge("c=biws,r=clientserver"), ScramError::Malformed(_)));
    assert_eq!(judge("c=biws,r=clientserver,p=AAAA"), ScramError::WrongProof);
}

#[test]
fn client_validates_nonce_and_iteration_count() {
    let prove = |answer: &str| {
        let begun = ScramClientFirst::start(ScramMechanism::Sha256, ("user", "p"), "client");
        begun.unwrap().0.prove(answer.as_bytes()).err()
    };
    assert_eq!(prove("r=client,s=QUJD,i=4096"), Some(ScramError::WrongNonce));
    assert_eq!(prove("r=other,s=QUJD,i=4096"), Some(ScramError::WrongNonce));
    assert_eq!(prove("r=clientx,s=QUJD,i=1"), Some(ScramError::Iterations(1)));
    assert_eq!(prove("r=clientx,s=QUJD,i=4000000000"), Some(ScramError::Iterations(4_000_000_000)));
    assert_eq!(prove("r=clientx,s=QUJD,i=4096"), None);
}

#[test]
fn stored_credentials_are_validated() {
    let keys = |bytes: usize| (vec![1; bytes], vec![2; bytes]);
    for mechanism in ScramMechanism::ALL {
        let stored = |iterations, salt: Vec<u8>, keys| {
            ScramCredentials::from_stored(mechanism, iterations, salt, keys).is_some()
        };
        let right = mechanism.digest_bytes();
        assert!(stored(10_000, vec![1; 16], keys(right)));
        assert!(!stored(10_000, vec![1; 16], keys(right - 1)));
        assert!(!stored(10_000, Vec::new(), keys(right)));
        assert!(!stored(0, vec![1; 16], keys(right)));
    }
}

proptest! {
    #[test]
    fn arbitrary_input_does_not_panic(first in any::<Vec<u8>>(), second in any::<Vec<u8>>()) {
        let _ = ScramServerStart::read(&first);
        let _ = ScramServerStart::read(&[b"n,,n=", &first[..], b",r=", &second[..]].concat());
        let opening = ScramServerStart::read(b"n,,n=user,r=client").unwrap();
        let key = || SecretBytes::new(vec![1; 32]).to_vec();
        let known = ScramCredentials::from_stored(ScramMechanism::Sha256, 4096, vec![1], (key(), key()));
        let (answered, _) = opening.answer(vec![known.unwrap()], "server").unwrap();
        let message = [b"c=biws,r=clientserver,p=", &second[..]].concat();
        prop_assert!(answered.verify(&message).is_err());
    }
}

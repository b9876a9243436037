//! Key file authentication between members: an HMAC-SHA-256 challenge-response over the handshake
//! transcript.
//!
//! The keys themselves are never sent, logged or compared.

use crate::key_file::SecretKey;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::sync::Arc;

pub(crate) const NONCE_BYTES: usize = 32;
pub(crate) type Nonce = [u8; NONCE_BYTES];
pub(crate) type Proof = [u8; 32];

/// Domain separation tag, so that a proof is not valid in any other protocol.
const DOMAIN: &[u8] = b"quire peer link 1";

/// The replica set's keys. The first key signs, and all keys verify. Does not implement `Debug`, to
/// keep keys out of logs.
#[derive(Clone, Default)]
pub struct Keys {
    keys: Arc<[SecretKey]>,
    /// Whether to accept a peer that does not try to prove that it knows the key. An incorrect
    /// proof is still rejected.
    is_optional: bool,
}

/// Which side of the handshake made a proof. Binding a proof to its side prevents reflection
/// attacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Opener,
    Acceptor,
}

/// The handshake values that both sides sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Transcript {
    pub(crate) opener: u64,
    pub(crate) acceptor: u64,
    pub(crate) opener_nonce: Nonce,
    pub(crate) acceptor_nonce: Nonce,
}

impl Keys {
    /// Creates a key set that requires every peer to prove that it knows one of `keys`. If `keys`
    /// is empty, authentication is off and every peer is accepted.
    pub fn new(keys: &[SecretKey]) -> Keys {
        Keys { keys: keys.into(), is_optional: false }
    }

    /// Creates a key set that also accepts peers without a key, for a rolling transition to
    /// authentication.
    pub fn optional(keys: &[SecretKey]) -> Keys {
        Keys { keys: keys.into(), is_optional: true }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub(crate) fn are_required(&self) -> bool {
        !self.keys.is_empty() && !self.is_optional
    }

    pub(crate) fn prove(&self, side: Side, transcript: &Transcript) -> Option<Proof> {
        let mac = transcript_mac(self.keys.first()?, side, transcript)?;
        Some(mac.finalize().into_bytes().into())
    }

    /// Returns whether `proof` was made with one of the keys. The comparison takes constant time.
    pub(crate) fn verify(&self, side: Side, transcript: &Transcript, proof: Option<&[u8]>) -> bool {
        let Some(proof) = proof else { return !self.are_required() };
        let proves = |key: &SecretKey| {
            transcript_mac(key, side, transcript).is_some_and(|mac| mac.verify_slice(proof).is_ok())
        };
        self.keys.is_empty() || self.keys.iter().any(proves)
    }
}

fn transcript_mac(key: &str, side: Side, transcript: &Transcript) -> Option<Hmac<Sha256>> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key.as_bytes()).ok()?;
    mac.update(DOMAIN);
    mac.update(match side {
        Side::Opener => b"o",
        Side::Acceptor => b"a",
    });
    mac.update(&transcript.opener.to_be_bytes());
    mac.update(&transcript.acceptor.to_be_bytes());
    mac.update(&transcript.opener_nonce);
    mac.update(&transcript.acceptor_nonce);
    Some(mac)
}

/// Returns a cryptographically random nonce, or `None` if the operating system's generator fails.
pub(crate) fn nonce() -> Option<Nonce> {
    let mut nonce = [0; NONCE_BYTES];
    getrandom::fill(&mut nonce).ok()?;
    Some(nonce)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(keys: &[&str]) -> Keys {
        Keys::new(&keys.iter().map(|key| (*key).to_owned().into()).collect::<Vec<_>>())
    }

    fn transcript() -> Transcript {
        Transcript { opener: 1, acceptor: 2, opener_nonce: [3; 32], acceptor_nonce: [4; 32] }
    }

    #[test]
    fn proof_verifies_against_any_matching_key() {
        let cases: [(&[&str], &[&str], bool); 6] = [
            (&["secret"], &["secret"], true),
            (&["secret"], &["another", "secret"], true),
            (&["secret", "another"], &["secret"], true),
            (&["another", "secret"], &["secret"], false),
            (&["secret"], &["Secret"], false),
            (&[], &["secret"], false),
        ];
        for (prover, checker, expected) in cases {
            let proof = keys(prover).prove(Side::Opener, &transcript());
            let proof = proof.as_ref().map(Proof::as_slice);
            let verified = keys(checker).verify(Side::Opener, &transcript(), proof);
            assert_eq!(verified, expected, "{prover:?} to {checker:?}");
        }
    }

    #[test]
    fn optional_keys_reject_only_wrong_proofs() {
        let checker = Keys::optional(&["secret".to_owned().into()]);
        for (prover, expected) in [(&[][..], true), (&["secret"], true), (&["another"], false)] {
            let proof = keys(prover).prove(Side::Opener, &transcript());
            let proof = proof.as_ref().map(Proof::as_slice);
            let verified = checker.verify(Side::Opener, &transcript(), proof);
            assert_eq!(verified, expected, "{prover:?}");
        }
    }

    #[test]
    fn proof_is_bound_to_transcript_and_side() {
        let known = keys(&["secret"]);
        let proof = known.prove(Side::Opener, &transcript()).expect("invalid HMAC key");
        assert!(!known.verify(Side::Acceptor, &transcript(), Some(&proof)));
        let t = transcript();
        for other in [
            Transcript { opener: 9, ..t },
            Transcript { acceptor: 9, ..t },
            Transcript { opener_nonce: [9; 32], ..t },
            Transcript { acceptor_nonce: [9; 32], ..t },
        ] {
            assert!(!known.verify(Side::Opener, &other, Some(&proof)), "{other:?}");
        }
        assert!(!known.verify(Side::Opener, &t, Some(&proof[..31])));
        assert!(!known.verify(Side::Opener, &t, None));
    }

    #[test]
    fn empty_key_set_accepts_every_peer() {
        assert_eq!(keys(&[]).prove(Side::Opener, &transcript()), None);
        assert!(keys(&[]).verify(Side::Opener, &transcript(), None));
    }

    #[test]
    fn nonces_are_unique() {
        assert_ne!(
            nonce().expect("key generation failed"),
            nonce().expect("key generation failed")
        );
    }
}

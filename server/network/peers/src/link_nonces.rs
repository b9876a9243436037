//! The nonces by which this process recognises its own links when a peer calls back to verify one.

use crate::proof::Nonce;
use parking_lot::Mutex;
use std::sync::Arc;

/// The nonces of the links that this process has opened or is opening.
#[derive(Clone, Default)]
pub(crate) struct LinkNonces(Arc<Mutex<Vec<Nonce>>>);

/// A guard that keeps a link's nonce registered, so that callbacks can confirm the link.
pub(crate) struct LinkNonceGuard {
    openings: LinkNonces,
    pub(crate) nonce: Nonce,
}

impl LinkNonces {
    pub(crate) fn register(&self, nonce: Nonce) -> LinkNonceGuard {
        self.0.lock().push(nonce);
        LinkNonceGuard { openings: self.clone(), nonce }
    }

    pub(crate) fn contains(&self, nonce: &Nonce) -> bool {
        self.0.lock().contains(nonce)
    }
}

impl Drop for LinkNonceGuard {
    fn drop(&mut self) {
        self.openings.0.lock().retain(|nonce| *nonce != self.nonce);
    }
}

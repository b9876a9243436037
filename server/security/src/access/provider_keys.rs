//! The cache of OIDC identity providers' signing keys (JWKS).
//!
//! Keys are refreshed periodically, and early when a token names an unknown key. Anyone can forge
//! such a token, so early refreshes are rate-limited. A background task does the fetching, so a
//! client that disconnects cancels nothing.

use parking_lot::Mutex;
use quire_access::{IdentityProvider, IdentityProviders};
use quire_auth::{TokenKeys, TokenOrigin};
use quire_execution::wait::{Either, Signal, race};
use quire_request::host::Host;
use serde_json::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Retry interval after a failed fetch.
const AGAIN_AFTER: Duration = Duration::from_secs(10);

/// How long cached keys stay valid while their provider is unreachable, since it may have revoked
/// one.
const KEPT_WITHOUT_ANSWER: Duration = Duration::from_secs(24 * 3600);

/// Maximum time that a client waits for a key fetch.
const PATIENCE: Duration = Duration::from_secs(15);

/// The OIDC identity providers and their cached signing keys.
pub struct ProviderKeys {
    pub(super) providers: IdentityProviders,
    /// One entry per distinct issuer, which providers with different audiences may share.
    issuers: Vec<IssuerKeys>,
}

/// The cached keys and refresh state of one issuer.
struct IssuerKeys {
    issuer: String,
    asked_every: Duration,
    published: Mutex<PublishedKeys>,
    /// Signalled to request an early refresh, such as for a token with an unknown key.
    wanted: Signal,
    /// Signalled when a fetch finishes, successfully or not.
    answered: Signal,
}

#[derive(Default)]
struct PublishedKeys {
    keys: Arc<TokenKeys>,
    came: Option<Instant>,
    /// When the last fetch finished.
    asked: Option<Instant>,
    is_asking: bool,
    /// The error of the last fetch, if it failed.
    failure: Option<String>,
}

impl ProviderKeys {
    pub(super) fn new(providers: IdentityProviders) -> ProviderKeys {
        let mut issuers: Vec<IssuerKeys> = Vec::new();
        for provider in &providers.providers {
            if issuers.iter().all(|known| known.issuer != provider.issuer) {
                issuers.push(IssuerKeys::of(provider));
            }
        }
        ProviderKeys { providers, issuers }
    }

    fn issuer(&self, name: &str) -> Option<&IssuerKeys> {
        self.issuers.iter().find(|known| known.issuer == name)
    }

    /// Returns a provider's cached keys.
    pub(super) fn of(&self, provider: &IdentityProvider) -> Arc<TokenKeys> {
        let issuer = self.issuer(&provider.issuer);
        issuer.map(|issuer| issuer.published.lock().keys.clone()).unwrap_or_default()
    }

    /// Waits for a refresh if the token's key is unknown. No refresh is triggered within `cooldown`
    /// of the previous one.
    pub(super) async fn await_key(&self, host: &dyn Host, rest: Duration, origin: &TokenOrigin) {
        if let Some(issuer) = self.providers.of(origin).and_then(|one| self.issuer(&one.issuer)) {
            issuer.await_key(host, rest, origin.key.as_deref()).await;
        }
    }

    /// Returns each issuer with its cached keys.
    pub fn known(&self) -> impl Iterator<Item = (&str, Arc<TokenKeys>)> {
        self.issuers.iter().map(|issuer| (&*issuer.issuer, issuer.published.lock().keys.clone()))
    }

    /// Refreshes all issuers concurrently and waits for them. Returns the issuers that failed, with
    /// the reasons.
    pub async fn refresh(&self, host: &dyn Host) -> Vec<(&str, String)> {
        let awaited: Vec<u64> = self.issuers.iter().map(IssuerKeys::want).collect();
        let deadline = Instant::now() + PATIENCE;
        let mut failed = Vec::new();
        for (issuer, awaited) in self.issuers.iter().zip(awaited) {
            let left = deadline.saturating_duration_since(Instant::now());
            let answered = issuer.answered.changed_since(awaited);
            let failure = match race(answered, host.sleep(left)).await {
                Either::First(()) => issuer.published.lock().failure.clone(),
                Either::Second(()) => Some("timed out waiting for the identity provider".to_owned()),
            };
            failed.extend(failure.map(|why| (&*issuer.issuer, why)));
        }
        failed
    }

    /// Fetches the keys of every issuer once.
    pub async fn ask_all(&self, host: &dyn Host) {
        for issuer in &self.issuers {
            issuer.ask(host).await;
        }
    }

    /// Returns the number of distinct issuers.
    pub(super) fn issuers_count(&self) -> usize {
        self.issuers.len()
    }

    /// Runs the endless refresh loop for the issuer at the given list index.
    pub(super) async fn keep(&self, place: usize, host: &dyn Host) {
        let Some(issuer) = self.issuers.get(place) else { return };
        loop {
            let (wanted, pause) = issuer.ask(host).await;
            race(host.sleep(pause), issuer.wanted.changed_since(wanted)).await;
        }
    }
}

impl IssuerKeys {
    fn of(provider: &IdentityProvider) -> IssuerKeys {
        let seconds = u64::try_from(provider.keys_kept_seconds).unwrap_or(u64::MAX);
        IssuerKeys {
            issuer: provider.issuer.clone(),
            asked_every: Duration::from_secs(seconds).min(KEPT_WITHOUT_ANSWER),
            published: Mutex::default(),
            wanted: Signal::default(),
            answered: Signal::default(),
        }
    }

    /// Requests a refresh. Returns the fetch generation that precedes its result.
    fn want(&self) -> u64 {
        let published = self.published.lock();
        // A fetch already in flight may predate a key rotation, so wait for the next one.
        let before = self.answered.generation() + u64::from(published.is_asking);
        self.wanted.notify();
        before
    }

    async fn await_key(&self, host: &dyn Host, rest: Duration, key: Option<&str>) {
        let answers = {
            let published = self.published.lock();
            let is_resting = published.asked.is_some_and(|asked| asked.elapsed() < rest);
            if published.keys.has(key) || is_resting && !published.is_asking {
                return;
            }
            if !published.is_asking {
                self.wanted.notify();
            }
            self.answered.generation()
        };
        race(self.answered.changed_since(answers), host.sleep(PATIENCE)).await;
    }

    /// Fetches the keys. Returns the refresh request generation at the start, and the delay until
    /// the next fetch.
    async fn ask(&self, host: &dyn Host) -> (u64, Duration) {
        let wanted = {
            let mut published = self.published.lock();
            published.is_asking = true;
            self.wanted.generation()
        };
        let answer = keys_of(host, &self.issuer).await;
        (wanted, self.take(answer))
    }

    fn take(&self, answer: Result<TokenKeys, String>) -> Duration {
        let now = Instant::now();
        let mut published = self.published.lock();
        (published.is_asking, published.asked) = (false, Some(now));
        published.failure = answer.as_ref().err().cloned();
        // Notifying first is safe, because woken waiters block on the lock.
        self.answered.notify();
        match answer {
            Ok(keys) => {
                (published.keys, published.came) = (Arc::new(keys), Some(now));
                self.asked_every
            }
            Err(why) => {
                tracing::warn!(
                    target: "ACCESS",
                    id = 7_100_245,
                    issuer = self.issuer,
                    error = why,
                    "Failed to fetch an identity provider's signing keys"
                );
                if published.came.is_some_and(|came| came.elapsed() > KEPT_WITHOUT_ANSWER) {
                    (published.keys, published.came) = (Arc::default(), None);
                }
                AGAIN_AFTER
            }
        }
    }
}

/// Fetches an issuer's keys through OpenID Connect Discovery.
async fn keys_of(host: &dyn Host, issuer: &str) -> Result<TokenKeys, String> {
    let about = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let about = host.fetch(about).await?;
    let about: Value = serde_json::from_slice(&about).map_err(|error| error.to_string())?;
    let text = |name: &str| about.get(name).and_then(Value::as_str);
    if text("issuer") != Some(issuer) {
        return Err("the discovery document names a different issuer".to_owned());
    }
    let place = text("jwks_uri").ok_or("the discovery document has no jwks_uri")?;
    if issuer.starts_with("https://") && !place.starts_with("https://") {
        return Err("jwks_uri must be an https:// URL".to_owned());
    }
    let keys = host.fetch(place.to_owned()).await?;
    let keys = std::str::from_utf8(&keys).ok().and_then(TokenKeys::read);
    keys.ok_or_else(|| "the jwks_uri response is not a valid JSON Web Key Set".to_owned())
}

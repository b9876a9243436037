//! The cache of OIDC identity providers' signing keys (JWKS).
//!
//! Keys are refreshed periodically, and early when a token names an unknown key. Anyone can forge
//! such a token, so early refreshes are rate-limited. A background task does the fetching, so a
//! client that disconnects cancels nothing.

use parking_lot::Mutex;
use quire_execution::wait::{Either, Signal, race};
use quire_privileges::{IdentityProvider, IdentityProviders};
use quire_request::host::Host;
use quire_sasl::{TokenKeys, TokenOrigin};
use quire_tasks::{RoundResult, repeat_on};
use serde_json::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long cached signing keys stay valid while their identity provider is unreachable. The time
/// is limited because the provider may have revoked a key.
const STALE_KEYS_TTL: Duration = Duration::from_secs(24 * 3600);

/// Maximum time that a client waits for a key fetch.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(15);

pub struct ProviderKeys {
    pub(super) providers: IdentityProviders,
    /// One entry per distinct issuer, which providers with different audiences may share.
    issuers: Vec<Arc<IssuerKeys>>,
}

/// The cached keys and refresh state of one issuer.
pub struct IssuerKeys {
    issuer: String,
    refresh_interval: Duration,
    published: Mutex<PublishedKeys>,
    /// Signalled to request an early refresh, such as for a token with an unknown key.
    refresh_requested: Signal,
    /// Signalled when a fetch finishes, successfully or not.
    fetch_finished: Signal,
}

#[derive(Default)]
struct PublishedKeys {
    keys: Arc<TokenKeys>,
    fetched_at: Option<Instant>,
    attempted_at: Option<Instant>,
    is_fetching: bool,
    failure: Option<String>,
}

impl ProviderKeys {
    pub(super) fn new(providers: IdentityProviders) -> ProviderKeys {
        let mut issuers: Vec<Arc<IssuerKeys>> = Vec::new();
        for provider in &providers.providers {
            if issuers.iter().all(|known| known.issuer != provider.issuer) {
                issuers.push(Arc::new(IssuerKeys::of(provider)));
            }
        }
        ProviderKeys { providers, issuers }
    }

    fn issuer(&self, name: &str) -> Option<&Arc<IssuerKeys>> {
        self.issuers.iter().find(|known| known.issuer == name)
    }

    pub(super) fn of(&self, provider: &IdentityProvider) -> Arc<TokenKeys> {
        let issuer = self.issuer(&provider.issuer);
        issuer.map(|issuer| issuer.published.lock().keys.clone()).unwrap_or_default()
    }

    /// Returns the keys of the provider that a token claims to come from.
    pub(super) fn issuer_of(&self, origin: &TokenOrigin) -> Option<&Arc<IssuerKeys>> {
        self.issuer(&self.providers.of(origin)?.issuer)
    }

    pub fn known(&self) -> impl Iterator<Item = (&str, Arc<TokenKeys>)> {
        self.issuers.iter().map(|issuer| (&*issuer.issuer, issuer.published.lock().keys.clone()))
    }

    /// Refreshes all issuers concurrently and waits for them. Returns the issuers that failed, with
    /// the reasons.
    pub async fn refresh(&self, host: &dyn Host) -> Vec<(&str, String)> {
        let awaited: Vec<u64> =
            self.issuers.iter().map(|issuer| issuer.request_refresh()).collect();
        let deadline = Instant::now() + FETCH_WAIT_MAX;
        let mut failed = Vec::new();
        for (issuer, awaited) in self.issuers.iter().zip(awaited) {
            let left = deadline.saturating_duration_since(Instant::now());
            let fetch_finished = issuer.fetch_finished.changed_since(awaited);
            let failure = match race(fetch_finished, host.sleep(left)).await {
                Either::First(()) => issuer.published.lock().failure.clone(),
                Either::Second(()) => {
                    Some("timed out waiting for the identity provider".to_owned())
                }
            };
            failed.extend(failure.map(|why| (&*issuer.issuer, why)));
        }
        failed
    }

    pub fn issuers(&self) -> &[Arc<IssuerKeys>] {
        &self.issuers
    }
}

impl IssuerKeys {
    fn of(provider: &IdentityProvider) -> IssuerKeys {
        let seconds = u64::try_from(provider.key_cache_seconds).unwrap_or(u64::MAX);
        IssuerKeys {
            issuer: provider.issuer.clone(),
            refresh_interval: Duration::from_secs(seconds).min(STALE_KEYS_TTL),
            published: Mutex::default(),
            refresh_requested: Signal::default(),
            fetch_finished: Signal::default(),
        }
    }

    /// Requests a refresh of the signing keys. The refresh is complete once the count of finished
    /// fetches exceeds the returned value.
    fn request_refresh(&self) -> u64 {
        let published = self.published.lock();
        // A fetch already in flight may predate a key rotation, so wait for the next one.
        let before = self.fetch_finished.generation() + u64::from(published.is_fetching);
        self.refresh_requested.notify();
        before
    }

    /// Waits for a refresh if the key is unknown. No refresh is triggered within `cooldown` of the previous one.
    pub(super) async fn await_key(&self, host: &dyn Host, cooldown: Duration, key: Option<&str>) {
        let answers = {
            let published = self.published.lock();
            let is_cooling_down = published
                .attempted_at
                .is_some_and(|attempted_at| attempted_at.elapsed() < cooldown);
            if published.keys.has(key) || is_cooling_down && !published.is_fetching {
                return;
            }
            if !published.is_fetching {
                self.refresh_requested.notify();
            }
            self.fetch_finished.generation()
        };
        race(self.fetch_finished.changed_since(answers), host.sleep(FETCH_WAIT_MAX)).await;
    }

    /// Runs one round of the background task that fetches the issuer's signing keys.
    pub async fn fetch(self: Arc<Self>, host: Arc<dyn Host>) -> RoundResult {
        let requests_seen = {
            let mut published = self.published.lock();
            published.is_fetching = true;
            self.refresh_requested.generation()
        };
        let outcome = self.record_result(fetch_keys(&*host, &self.issuer).await);

        let due = async move {
            let requested = self.refresh_requested.changed_since(requests_seen);
            race(host.sleep(self.refresh_interval), requested).await;
        };
        repeat_on(due, outcome)
    }

    fn record_result(&self, answer: Result<TokenKeys, String>) -> Result<(), String> {
        let now = Instant::now();
        let mut published = self.published.lock();
        (published.is_fetching, published.attempted_at) = (false, Some(now));
        published.failure = answer.as_ref().err().cloned();
        // Notifying before storing the keys is safe: waiters need the lock, which is still held.
        self.fetch_finished.notify();
        match answer {
            Ok(keys) => {
                (published.keys, published.fetched_at) = (Arc::new(keys), Some(now));
                Ok(())
            }
            Err(why) => {
                if published
                    .fetched_at
                    .is_some_and(|fetched_at| fetched_at.elapsed() > STALE_KEYS_TTL)
                {
                    (published.keys, published.fetched_at) = (Arc::default(), None);
                }
                Err(format!("cannot fetch the signing keys of {}: {why}", self.issuer))
            }
        }
    }
}

/// Fetches an issuer's keys through OpenID Connect Discovery.
async fn fetch_keys(host: &dyn Host, issuer: &str) -> Result<TokenKeys, String> {
    let discovery = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let discovery = host.fetch(discovery).await?;
    let discovery: Value = serde_json::from_slice(&discovery).map_err(|error| error.to_string())?;
    let text = |name: &str| discovery.get(name).and_then(Value::as_str);
    if text("issuer") != Some(issuer) {
        return Err("the OIDC discovery document names a different issuer than the configured one"
            .to_owned());
    }
    let location = text("jwks_uri").ok_or("the OIDC discovery document has no jwks_uri")?;
    if issuer.starts_with("https://") && !location.starts_with("https://") {
        return Err("jwks_uri must be an https:// URL".to_owned());
    }
    let keys = host.fetch(location.to_owned()).await?;
    let keys = std::str::from_utf8(&keys).ok().and_then(TokenKeys::read);
    keys.ok_or_else(|| "the jwks_uri response is not a valid JSON Web Key Set".to_owned())
}

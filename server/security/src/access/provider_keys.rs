//! The keys by which identity providers sign.
//!
//! Owns when a provider is asked for them: now and then, and sooner when a token names one that is not known. Anybody
//! can make up such a token, so that the provider has its rest between two questions all the same. Who asks is a
//! task of its own: a client that leaves calls nothing off.

use parking_lot::Mutex;
use quire_access::{IdentityProvider, IdentityProviders};
use quire_auth::{TokenKeys, TokenOrigin};
use quire_execution::wait::{Either, Signal, race};
use quire_request::host::Host;
use serde_json::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// When a provider is asked again that did not answer.
const AGAIN_AFTER: Duration = Duration::from_secs(10);

/// For how long keys count while their provider does not answer: it may have taken one back.
const KEPT_WITHOUT_ANSWER: Duration = Duration::from_secs(24 * 3600);

/// How long a client waits for keys.
const PATIENCE: Duration = Duration::from_secs(15);

/// Who vouches for whom, and by which keys.
pub struct ProviderKeys {
    pub(super) providers: IdentityProviders,
    /// Providers for several audiences may be one and the same.
    issuers: Vec<IssuerKeys>,
}

/// What one of them has published.
struct IssuerKeys {
    issuer: String,
    asked_every: Duration,
    published: Mutex<PublishedKeys>,
    /// Somebody came with a token whose key is not known.
    wanted: Signal,
    /// There was an answer, or there was none.
    answered: Signal,
}

#[derive(Default)]
struct PublishedKeys {
    keys: Arc<TokenKeys>,
    came: Option<Instant>,
    /// When the last question was over.
    asked: Option<Instant>,
    is_asking: bool,
    /// Why the last question brought no keys.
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

    /// The keys of a provider as they are known now.
    pub(super) fn of(&self, provider: &IdentityProvider) -> Arc<TokenKeys> {
        let issuer = self.issuer(&provider.issuer);
        issuer.map(|issuer| issuer.published.lock().keys.clone()).unwrap_or_default()
    }

    /// Waits for an answer of a token's provider where it may bring the key of the token. Whom strangers have asked
    /// lately, they do not have asked again before his `rest` is over.
    pub(super) async fn await_key(&self, host: &dyn Host, rest: Duration, origin: &TokenOrigin) {
        if let Some(issuer) = self.providers.of(origin).and_then(|one| self.issuer(&one.issuer)) {
            issuer.await_key(host, rest, origin.key.as_deref()).await;
        }
    }

    /// Each provider with its keys as they are known now.
    pub fn known(&self) -> impl Iterator<Item = (&str, Arc<TokenKeys>)> {
        self.issuers.iter().map(|issuer| (&*issuer.issuer, issuer.published.lock().keys.clone()))
    }

    /// Has all of them asked at once, and waits for their answers. Gives from whom there are no new keys, and why.
    pub async fn refresh(&self, host: &dyn Host) -> Vec<(&str, String)> {
        let awaited: Vec<u64> = self.issuers.iter().map(IssuerKeys::want).collect();
        let deadline = Instant::now() + PATIENCE;
        let mut failed = Vec::new();
        for (issuer, awaited) in self.issuers.iter().zip(awaited) {
            let left = deadline.saturating_duration_since(Instant::now());
            let answered = issuer.answered.changed_since(awaited);
            let failure = match race(answered, host.sleep(left)).await {
                Either::First(()) => issuer.published.lock().failure.clone(),
                Either::Second(()) => Some("it does not answer".to_owned()),
            };
            failed.extend(failure.map(|why| (&*issuer.issuer, why)));
        }
        failed
    }

    /// Asks all providers once.
    pub async fn ask_all(&self, host: &dyn Host) {
        for issuer in &self.issuers {
            issuer.ask(host).await;
        }
    }

    /// How many there are to be asked.
    pub(super) fn issuers_count(&self) -> usize {
        self.issuers.len()
    }

    /// Keeps the keys of one of them at hand, for as long as it runs.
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

    /// Has the provider asked. Gives how many answers there are before the one to that.
    fn want(&self) -> u64 {
        let published = self.published.lock();
        // What is on its way already may have left before the keys were changed.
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

    /// Asks for the keys. Gives how long that will do, unless somebody has wanted them since it began, by how often
    /// that had happened.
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
        // Whoever wakes up waits for the lock.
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
                    "The keys of an identity provider cannot be had"
                );
                if published.came.is_some_and(|came| came.elapsed() > KEPT_WITHOUT_ANSWER) {
                    (published.keys, published.came) = (Arc::default(), None);
                }
                AGAIN_AFTER
            }
        }
    }
}

/// What a provider publishes, by way of the place where all of them say where that is (OpenID Connect Discovery).
async fn keys_of(host: &dyn Host, issuer: &str) -> Result<TokenKeys, String> {
    let about = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let about = host.fetch(about).await?;
    let about: Value = serde_json::from_slice(&about).map_err(|error| error.to_string())?;
    let text = |name: &str| about.get(name).and_then(Value::as_str);
    if text("issuer") != Some(issuer) {
        return Err("it has another name for itself".to_owned());
    }
    let place = text("jwks_uri").ok_or("it does not say where its keys are")?;
    if issuer.starts_with("https://") && !place.starts_with("https://") {
        return Err("its keys come by a way that is not encrypted".to_owned());
    }
    let keys = host.fetch(place.to_owned()).await?;
    let keys = std::str::from_utf8(&keys).ok().and_then(TokenKeys::read);
    keys.ok_or_else(|| "what it publishes are no keys".to_owned())
}

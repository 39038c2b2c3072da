//! Finds out who calls. What a caller may do is decided in `raftwerk_node::access`.
//!
//! A node remembers the credentials that it has accepted, for as long as they are in use. So a
//! browser that sends its password with each request costs one hash, and use renews a token at that
//! node, which etcd's clients rely on. It also remembers wrong passwords, so that services which keep
//! trying an old one cost one hash.
//!
//! A password change invalidates the old password and its logins, but not a [`Caller`] that was already
//! authenticated. Streams therefore continue, and so do the tokens that stand for running work: those
//! with which nodes proxy a request, and those of a lease (`lease_token`).

mod queue;
pub(crate) mod secrets;
pub mod supervisor;
#[cfg(test)]
mod tests;

use crate::lease_token::LeaseToken;
use base64::prelude::{BASE64_STANDARD, Engine};
use queue::{HASHING, Permit};
use raftwerk_node::access::{Access, Caller, Password};
use raftwerk_wire::access::AccessError;
use secrets::Purpose;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

/// Life of a token without `--token-seconds`.
const TOKEN_SECONDS: u64 = 300;

/// A lease token covers at most this much of its lease's TTL.
const LEASE_TOKEN_SECONDS: u64 = 86_400;

/// Credentials that a node remembers; further ones are checked each time.
const REMEMBERED: usize = 16_384;

/// The delay before a known wrong password is rejected, which slows down retry loops.
const WRONG_PAUSE: Duration = Duration::from_millis(200);

/// What a request shows.
#[derive(Clone, Default)]
pub(crate) enum Credentials {
    /// Nothing.
    #[default]
    None,
    /// A token.
    Token(String),
    /// A name, a password, and the address from which they come.
    Password(String, String, Option<IpAddr>),
    /// The name in a verified certificate.
    Certificate(String),
}

impl Credentials {
    /// The value of a header: `Basic`, `Bearer`, or a bare token. Without one, the certificate counts.
    #[must_use]
    pub fn new(
        header: Option<&[u8]>,
        common_name: Option<&str>,
        from: Option<IpAddr>,
    ) -> Credentials {
        let Some(header) = header.filter(|header| !header.is_empty()) else {
            return common_name.map_or(Credentials::None, |name| {
                Credentials::Certificate(name.into())
            });
        };
        let header = String::from_utf8_lossy(header);
        let (scheme, value) = header.split_once(' ').unwrap_or(("", &header));
        if !scheme.eq_ignore_ascii_case("basic") {
            return Credentials::Token(value.trim().into());
        }
        let pair = BASE64_STANDARD.decode(value.trim()).unwrap_or_default();
        let pair = String::from_utf8_lossy(&pair);
        let (name, password) = pair.split_once(':').unwrap_or_default();
        Credentials::Password(name.into(), password.into(), from)
    }

    /// Whether they stay valid for new requests after their user's password has changed.
    pub fn survive_password_change(&self, access: &Access) -> bool {
        match self {
            Credentials::Certificate(_) => true,
            // A stream outlasts its token, so the expiry does not count.
            Credentials::Token(token) => {
                // The suffix is cheaper to check than the signature.
                token.contains(".proxy.")
                    && matches!(
                        secrets::read_token(access, token),
                        Some((_, _, Purpose::Proxy))
                    )
            }
            Credentials::None | Credentials::Password(..) => false,
        }
    }

    /// The user and scope of a valid lease token.
    pub fn lease_token(&self, access: &Access) -> Option<(Caller, LeaseToken)> {
        match self {
            Credentials::Token(token) if access.enabled && !token.starts_with("token.") => {
                match valid_token(access, token)? {
                    (caller, Purpose::Lease(scope)) => Some((caller, scope)),
                    _ => None,
                }
            }
            _ => None,
        }
    }
}

/// The logins at one node.
pub(crate) struct Logins {
    /// Life of a token.
    pub seconds: u64,
    /// By signing secret and credentials: their user, and when they are forgotten.
    recent: Mutex<HashMap<String, (Caller, u128)>>,
    /// The signatures of wrong passwords, each with the time since which its user has had the right one.
    wrong: Mutex<HashSet<(String, u64)>>,
}

impl Logins {
    /// None yet; tokens last this long.
    #[must_use]
    pub fn new(seconds: Option<u64>) -> Logins {
        Logins {
            seconds: seconds.unwrap_or(TOKEN_SECONDS),
            recent: Mutex::default(),
            wrong: Mutex::default(),
        }
    }

    /// Identifies a caller. Credentials are ignored while authentication is disabled.
    ///
    /// # Errors
    /// They are missing or wrong.
    pub(crate) async fn identify(
        &self,
        access: &Access,
        shown: Credentials,
    ) -> Result<Caller, AccessError> {
        match shown {
            Credentials::Password(name, text, from) if access.enabled => {
                Box::pin(self.check_password(access, name, text, from)).await
            }
            shown => self.recognize(access, shown),
        }
    }

    /// Identifies a caller without hashing, so it rejects any password that is not cached.
    pub(crate) fn recognize(
        &self,
        access: &Access,
        shown: Credentials,
    ) -> Result<Caller, AccessError> {
        match shown {
            _ if !access.enabled => Ok(Caller::Anonymous),
            Credentials::None => Err(AccessError::Anonymous),
            Credentials::Certificate(name) => {
                let unknown = || {
                    AccessError::Denied(format!("the certificate's user {name:?} does not exist"))
                };
                let user = access.users.get(&name).ok_or_else(unknown)?;
                Ok(Caller::User(name, user.since))
            }
            Credentials::Token(token) => self.check_token(access, &token),
            Credentials::Password(name, text, _) => self
                .recall(access, &password_key(access, &name, &text))
                .ok_or(AccessError::BadPassword),
        }
    }

    fn check_token(&self, access: &Access, token: &str) -> Result<Caller, AccessError> {
        // Unlike a password, a token reveals nothing beyond the secret, so it needs no HMAC.
        let key = BASE64_STANDARD.encode(access.secret.0) + token;
        if let Some(caller) = self.recall(access, &key) {
            return Ok(caller);
        }
        let (caller, purpose) = valid_token(access, token).ok_or(AccessError::BadToken)?;
        match purpose {
            Purpose::Login if access.has_current_password(&caller) => {
                Ok(self.remember(key, caller))
            }
            Purpose::Proxy => Ok(self.remember(key, caller)),
            Purpose::Login | Purpose::Lease(_) => Err(AccessError::BadToken),
        }
    }

    /// A token for a user.
    ///
    /// # Errors
    /// Authentication is disabled, so the caller is not a user.
    pub fn token(&self, access: &Access, caller: &Caller) -> Result<String, AccessError> {
        token(access, caller, self.end(), Purpose::Login)
    }

    /// A token for a lease with a TTL of `seconds`. `None` if authentication is disabled.
    pub fn lease_token(
        &self,
        access: &Access,
        caller: &Caller,
        scope: LeaseToken,
        seconds: u64,
    ) -> Option<String> {
        let end = self.end() + u128::from(seconds.min(LEASE_TOKEN_SECONDS)) * 1_000;
        token(access, caller, end, Purpose::Lease(scope)).ok()
    }

    /// A token with which this node passes on a new request. A node that knows of a password change rejects
    /// it, just as it would reject the client's own credentials.
    ///
    /// # Errors
    /// As for [`Logins::token`].
    pub(crate) fn relay_token(
        access: &Access,
        caller: &Caller,
        shown: &Credentials,
    ) -> Result<String, AccessError> {
        if shown.survive_password_change(access) {
            return Logins::proxy_token(access, caller);
        }
        token(access, caller, period_end(), Purpose::Login)
    }

    /// A token with which this node continues a user's running work at another node.
    ///
    /// # Errors
    /// As for [`Logins::token`].
    pub(crate) fn proxy_token(access: &Access, caller: &Caller) -> Result<String, AccessError> {
        token(
            access,
            &access.refreshed(caller),
            period_end(),
            Purpose::Proxy,
        )
    }

    async fn check_password(
        &self,
        access: &Access,
        name: String,
        text: String,
        from: Option<IpAddr>,
    ) -> Result<Caller, AccessError> {
        let key = password_key(access, &name, &text);
        if let Some(caller) = self.recall(access, &key) {
            return Ok(caller);
        }
        let user = access.users.get(&name).cloned().unwrap_or_default();
        let attempt = (key, user.since);
        let wrong = || self.wrong.lock().unwrap_or_else(PoisonError::into_inner);
        if wrong().contains(&attempt) {
            tokio::time::sleep(WRONG_PAUSE).await;
            return Err(AccessError::BadPassword);
        }
        let permit = HASHING.acquire(from, &name).await?;
        // Many clients may have come with the same password at once.
        if let Some(caller) = self.recall(access, &attempt.0) {
            return Ok(caller);
        }
        if wrong().contains(&attempt) {
            return Err(AccessError::BadPassword);
        }
        let password = user.password.unwrap_or_else(secrets::decoy);
        let (matches, _permit) = hash(permit, move || secrets::matches(&password, &text)).await?;
        if matches {
            return Ok(self.remember(attempt.0, Caller::User(name, user.since)));
        }
        let mut wrong = wrong();
        if wrong.len() >= REMEMBERED {
            wrong.clear();
        }
        wrong.insert(attempt);
        Err(AccessError::BadPassword)
    }

    fn recall(&self, access: &Access, key: &str) -> Option<Caller> {
        let mut recent = self.lock();
        let (caller, end) = recent.get_mut(key).filter(|(_, end)| now() < *end)?;
        access.has_current_password(caller).then_some(())?;
        *end = self.end();
        Some(caller.clone())
    }

    fn remember(&self, key: String, caller: Caller) -> Caller {
        let (mut recent, now) = (self.lock(), now());
        if recent.len() >= REMEMBERED {
            recent.retain(|_, (_, end)| now < *end);
        }
        if recent.len() < REMEMBERED {
            recent.insert(key, (caller.clone(), self.end()));
        }
        caller
    }

    fn end(&self) -> u128 {
        now() + u128::from(self.seconds) * 1_000
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, (Caller, u128)>> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Hashes a new password.
///
/// # Errors
/// Too many others are waiting.
pub(crate) async fn hash_password(text: String) -> Result<Password, AccessError> {
    // Only root sets passwords, and it shares no line with clients that log in.
    let permit = HASHING.acquire(None, "").await?;
    Ok(hash(permit, move || secrets::new_password(&text)).await?.0)
}

fn token(
    access: &Access,
    caller: &Caller,
    end: u128,
    purpose: Purpose,
) -> Result<String, AccessError> {
    match caller {
        Caller::User(name, since) => Ok(secrets::token(access, name, *since, end, purpose)),
        Caller::Anonymous | Caller::Supervisor => Err(AccessError::NotEnabled),
    }
}

/// The user and purpose of a genuine token, unless it has expired or its user was deleted.
fn valid_token(access: &Access, token: &str) -> Option<(Caller, Purpose)> {
    let (caller, end, purpose) = secrets::read_token(access, token)?;
    (now() < end && access.permissions(&caller).is_ok()).then_some((caller, purpose))
}

/// The end of a token between nodes. It stays the same for a while, so the receiver remembers only one.
fn period_end() -> u128 {
    let period = u128::from(TOKEN_SECONDS) * 1_000;
    now().next_multiple_of(period) + period
}

/// The thread holds the permit, because it continues if the client disconnects.
async fn hash<T: Send + 'static>(
    permit: Permit,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<(T, Permit), AccessError> {
    // Low-priority threads starve on a busy host, and logins would time out. The caller may be on one, and
    // new threads inherit its priority, so go through a task.
    let task = tokio::spawn(async { tokio::task::spawn_blocking(move || (work(), permit)).await });
    task.await
        .and_then(|done| done)
        .map_err(|_| AccessError::Busy)
}

/// Milliseconds since 1970: the only time that all nodes share.
fn now() -> u128 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_millis()
}

fn password_key(access: &Access, name: &str, text: &str) -> String {
    secrets::sign(&access.secret, &format!("password {name:?} {text}"))
}

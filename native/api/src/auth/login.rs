//! Authenticates callers. Authorization is in `raftwerk_node::access`.
//!
//! A node caches accepted credentials while they are in use. A browser that sends its password with
//! every request therefore costs one hash, and using a token extends it on that node, which etcd
//! clients rely on. Wrong passwords are cached too, so a service that retries an old one costs one
//! hash.
//!
//! A password change invalidates the old password and its logins, but not a [`Caller`] that was already
//! authenticated. Applications' streams therefore continue, as do the tokens for work in progress:
//! proxy tokens and lease tokens (`lease_token`). The exception is `root`, who cannot be deleted: its
//! new password ends everything that the old one has started ([`Caller::with_password`]).

mod queue;
pub(crate) mod secrets;
pub mod supervisor;
#[cfg(test)]
mod tests;

use crate::auth::audit::Logins;
use crate::auth::lease_token::LeaseToken;
use base64::prelude::{BASE64_STANDARD, Engine};
use parking_lot::Mutex;
use queue::{HASHING, Permit};
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::{Access, Caller, Password};
use raftwerk_node::eviction::evict_oldest;
use raftwerk_wire::access::AccessError;
use raftwerk_wire::problem::ErrorKind;
use secrets::Purpose;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

/// The default token lifetime (`--token-seconds`).
const TOKEN_SECONDS: u64 = 300;

/// A lease token covers at most this much of its lease's TTL.
const LEASE_TOKEN_SECONDS: u64 = 86_400;

/// The capacity of each credential cache. Credentials that do not fit are verified every time.
const CACHE_CAPACITY: usize = 16_384;

/// The delay before a known wrong password is rejected, which slows down retry loops.
const WRONG_PASSWORD_DELAY: Duration = Duration::from_millis(200);

/// The credentials presented with a request.
#[derive(Clone, Default)]
pub(crate) enum Credentials {
    /// No credentials.
    #[default]
    None,
    /// A bearer token.
    Token(String),
    /// A user name, a password, and the client's address.
    Password(String, String, Option<IpAddr>),
    /// The common name of a verified client certificate, and the client's address.
    Certificate(String, Option<IpAddr>),
}

impl Credentials {
    /// Parses an authorization header: `Basic`, `Bearer`, or a bare token. Without one, uses the
    /// client certificate.
    #[must_use]
    pub fn new(
        header: Option<&[u8]>,
        common_name: Option<&str>,
        from: Option<IpAddr>,
    ) -> Credentials {
        let Some(header) = header.filter(|header| !header.is_empty()) else {
            return common_name.map_or(Credentials::None, |name| {
                Credentials::Certificate(name.into(), from)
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

    /// Whether these credentials stay valid for new requests after their user's password changes.
    pub fn survive_password_change(&self, access: &Access) -> bool {
        match self {
            Credentials::Certificate(..) => true,
            // The expiry is ignored, because a stream may stay open for longer than its token
            // lasts.
            Credentials::Token(token) => {
                // Only a proxy token survives. Look for its marker first, which is cheaper than
                // verifying the signature.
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
            // Login and proxy tokens start with `token.`, so skip the signature check for them.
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

/// One node's authentication caches.
pub(crate) struct Authenticator {
    /// The lifetime of login tokens and of cache entries.
    pub token_seconds: u64,
    /// The recently accepted tokens and passwords, each with its user and the time at which the
    /// cache entry expires. Every key depends on the signing secret, so a new secret invalidates
    /// all entries.
    accepted: Mutex<HashMap<String, (Caller, u128)>>,
    /// The rejected passwords: each one's [`password_key`], and the revision at which the user's
    /// real password was set. After a password change, the old entries no longer match. Each has
    /// the time of its latest attempt.
    rejected: Mutex<BTreeMap<(String, u64), u128>>,
    audit: Logins,
}

impl Authenticator {
    /// Creates empty caches. `token_seconds` is the lifetime of login tokens.
    #[must_use]
    pub fn new(token_seconds: Option<u64>) -> Authenticator {
        Authenticator {
            token_seconds: token_seconds.unwrap_or(TOKEN_SECONDS),
            accepted: Mutex::default(),
            rejected: Mutex::default(),
            audit: Logins::default(),
        }
    }

    /// Identifies a caller, and logs a first or failed login. Credentials are ignored while authentication
    /// is disabled.
    ///
    /// # Errors
    /// The credentials are missing or invalid.
    pub(crate) async fn identify(
        &self,
        access: &Access,
        credentials: Credentials,
    ) -> Result<Caller, AccessError> {
        match credentials {
            Credentials::Password(name, plaintext, from) if access.enabled => {
                let checked = self.check_password(access, name.clone(), plaintext, from);
                let result = Box::pin(checked).await;
                match (&result, from) {
                    (Ok(caller), _) => self.audit.record_success(access, caller, from),
                    (Err(AccessError::BadPassword), Some(from)) => {
                        self.audit.record_failure(access, &name, from)
                    }
                    (Err(_), _) => {}
                }
                result
            }
            Credentials::Certificate(ref name, Some(from))
                if access.enabled && !access.users.contains_key(name) =>
            {
                self.audit.record_failure(access, name, from);
                self.recognize(access, credentials)
            }
            credentials => self.recognize(access, credentials),
        }
    }

    /// Identifies a caller without hashing, so it rejects any password that is not cached.
    pub(crate) fn recognize(
        &self,
        access: &Access,
        credentials: Credentials,
    ) -> Result<Caller, AccessError> {
        let record = |caller: &Caller, from| self.audit.record_success(access, caller, from);
        match credentials {
            _ if !access.enabled => Ok(Caller::Anonymous),
            Credentials::None => Err(AccessError::Anonymous),
            Credentials::Certificate(name, from) => {
                let unknown = || {
                    AccessError::Denied(format!("the certificate's user {name:?} does not exist"))
                };
                let user = access.users.get(&name).ok_or_else(unknown)?;
                Ok(Caller::without_password(name, user.since))
                    .inspect(|caller| record(caller, from))
            }
            Credentials::Token(token) => self.check_token(access, &token),
            // The password may have been cached for a client at another address.
            Credentials::Password(name, plaintext, from) => self
                .cache_lookup(access, &password_key(access, &name, &plaintext))
                .inspect(|caller| record(caller, from))
                .ok_or(AccessError::BadPassword),
        }
    }

    fn check_token(&self, access: &Access, token: &str) -> Result<Caller, AccessError> {
        // The cache key includes the signing secret, so a new secret invalidates the entry. Unlike
        // a password, a token is cached unhashed: anyone who can read this process's memory has the
        // secret, and can forge tokens anyway.
        let key = BASE64_STANDARD.encode(access.secret.0) + token;
        if let Some(caller) = self.cache_lookup(access, &key) {
            return Ok(caller);
        }
        let (caller, purpose) = valid_token(access, token).ok_or(AccessError::BadToken)?;
        match purpose {
            Purpose::Login if access.has_current_password(&caller) => {
                Ok(self.cache_insert(key, caller))
            }
            Purpose::Proxy => Ok(self.cache_insert(key, caller)),
            Purpose::Login | Purpose::Lease(_) => Err(AccessError::BadToken),
        }
    }

    /// Issues a login token.
    ///
    /// # Errors
    /// Authentication is disabled, so the caller is not a user.
    pub fn token(&self, access: &Access, caller: &Caller) -> Result<String, AccessError> {
        token(access, caller, self.next_expiry(), Purpose::Login)
    }

    /// A token for a lease with a TTL of `seconds`. It lasts as long as a login token plus that
    /// TTL, up to a limit. Returns `None` if authentication is disabled.
    pub fn lease_token(
        &self,
        access: &Access,
        caller: &Caller,
        scope: LeaseToken,
        seconds: u64,
    ) -> Option<String> {
        let expiry = self.next_expiry() + u128::from(seconds.min(LEASE_TOKEN_SECONDS)) * 1_000;
        token(access, caller, expiry, Purpose::Lease(scope)).ok()
    }

    /// The token that replaces a client's `credentials` when this node passes a new request on to
    /// another node.
    ///
    /// A password change invalidates it only if it also invalidates those credentials. For example,
    /// if the client sent a password and the other node knows that this password has changed, that
    /// node rejects the token.
    ///
    /// # Errors
    /// As for [`Authenticator::token`].
    pub(crate) fn relay_token(
        access: &Access,
        caller: &Caller,
        credentials: &Credentials,
    ) -> Result<String, AccessError> {
        if credentials.survive_password_change(access) {
            return Authenticator::proxy_token(access, caller);
        }
        token(access, caller, node_token_expiry(), Purpose::Login)
    }

    /// A token that a password change ends only if it ends `caller`. This node uses it to continue
    /// work that has already been admitted, such as an open watch, at another node.
    ///
    /// # Errors
    /// As for [`Authenticator::token`].
    pub(crate) fn proxy_token(access: &Access, caller: &Caller) -> Result<String, AccessError> {
        token(access, caller, node_token_expiry(), Purpose::Proxy)
    }

    async fn check_password(
        &self,
        access: &Access,
        name: String,
        plaintext: String,
        from: Option<IpAddr>,
    ) -> Result<Caller, AccessError> {
        let key = password_key(access, &name, &plaintext);
        if let Some(caller) = self.cache_lookup(access, &key) {
            return Ok(caller);
        }
        let user = access.users.get(&name).cloned().unwrap_or_default();
        // `since` is the revision at which the user's password was set.
        let attempt = (key.clone(), user.since);
        if self.was_rejected(&attempt, now()) {
            // A repeated wrong password needs no hashing, so slow the client down with a delay.
            tokio::time::sleep(WRONG_PASSWORD_DELAY).await;
            return Err(AccessError::BadPassword);
        }
        let permit = HASHING.acquire(from, &name).await?;
        // Another request may have verified the same password while this one waited.
        if let Some(caller) = self.cache_lookup(access, &key) {
            return Ok(caller);
        }
        if self.was_rejected(&attempt, now()) {
            return Err(AccessError::BadPassword);
        }
        // Without a password to compare with, check a decoy hash. That takes the usual time, and so
        // does not reveal whether the user exists.
        let password = user.password.unwrap_or_else(secrets::decoy);
        let (matches, _permit) =
            hash(permit, move || secrets::matches(&password, &plaintext)).await?;
        if matches {
            return Ok(self.cache_insert(key, Caller::with_password(name, user.since)));
        }
        self.remember_rejected(attempt, now());
        Err(AccessError::BadPassword)
    }

    /// Whether a password is known to be wrong. It stays cached for as long as a client repeats it.
    fn was_rejected(&self, attempt: &(String, u64), now: u128) -> bool {
        let mut rejected = self.rejected.lock();
        rejected.get_mut(attempt).map(|time| *time = now).is_some()
    }

    fn remember_rejected(&self, attempt: (String, u64), now: u128) {
        let mut rejected = self.rejected.lock();
        evict_oldest(&mut rejected, CACHE_CAPACITY, |time| *time);
        rejected.insert(attempt, now);
    }

    /// Looks up cached credentials, and extends their expiry. Ignores an entry that is older than
    /// its user's current password.
    fn cache_lookup(&self, access: &Access, key: &str) -> Option<Caller> {
        let mut accepted = self.accepted.lock();
        let (caller, expiry) = accepted
            .get_mut(key)
            .filter(|(_, expiry)| now() < *expiry)?;
        if !access.has_current_password(caller) {
            return None;
        }
        *expiry = self.next_expiry();
        Some(caller.clone())
    }

    fn cache_insert(&self, key: String, caller: Caller) -> Caller {
        let mut accepted = self.accepted.lock();
        let now = now();
        if accepted.len() >= CACHE_CAPACITY {
            accepted.retain(|_, (_, expiry)| now < *expiry);
        }
        if accepted.len() < CACHE_CAPACITY {
            accepted.insert(key, (caller.clone(), self.next_expiry()));
        }
        caller
    }

    /// One token lifetime from now, in milliseconds since the Unix epoch.
    fn next_expiry(&self) -> u128 {
        now() + u128::from(self.token_seconds) * 1_000
    }
}

/// Whether a user's password has changed since it logged in as `caller`.
pub(crate) fn has_changed_password(access: &Access, caller: &Caller) -> bool {
    access.enabled && matches!(caller, Caller::User(..)) && !access.has_current_password(caller)
}

/// Hashes a new password.
///
/// # Errors
/// The password is too long, or the hashing queue is full.
pub(crate) async fn hash_password(text: String) -> Result<Password, ApiError> {
    if text.len() > secrets::MAX_PASSWORD_BYTES {
        let message = format!(
            "the password has more than {} bytes, which etcd could not check. Nothing was changed; \
             choose a shorter one",
            secrets::MAX_PASSWORD_BYTES
        );
        return Err(ApiError::new(ErrorKind::BadChange, message));
    }
    // Only root sets passwords. Pass no address and no user name, so that this does not wait in the
    // queue of any client that is logging in.
    let permit = HASHING.acquire(None, "").await?;
    let (password, _permit) = hash(permit, move || secrets::new_password(&text)).await?;
    Ok(password)
}

fn token(
    access: &Access,
    caller: &Caller,
    expiry: u128,
    purpose: Purpose,
) -> Result<String, AccessError> {
    match caller {
        Caller::User(name, since, until) => Ok(secrets::token(
            access, name, *since, *until, expiry, purpose,
        )),
        Caller::Anonymous | Caller::Supervisor => Err(AccessError::NotEnabled),
    }
}

/// The user and purpose of a correctly signed token, unless it or its caller has expired.
fn valid_token(access: &Access, token: &str) -> Option<(Caller, Purpose)> {
    let (caller, expiry, purpose) = secrets::read_token(access, token)?;
    (now() < expiry && access.permissions(&caller).is_ok()).then_some((caller, purpose))
}

/// The expiry of a token that one node sends to another: between one and two default lifetimes from
/// now. Rounding it makes a user's tokens identical for a whole period, so that they take up only
/// one entry in the receiver's cache.
fn node_token_expiry() -> u128 {
    let period = u128::from(TOKEN_SECONDS) * 1_000;
    now().next_multiple_of(period) + period
}

/// Runs `work` on a blocking thread. The thread holds the permit, because it keeps running even if
/// the client disconnects.
async fn hash<T: Send + 'static>(
    permit: Permit,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<(T, Permit), AccessError> {
    // The caller may be running on a low-priority thread, and a blocking thread started from there
    // would inherit that priority. On a busy host it would starve, and logins would time out. So
    // start the blocking thread from a new task, which runs at normal priority.
    let task = tokio::spawn(async { tokio::task::spawn_blocking(move || (work(), permit)).await });
    task.await
        .and_then(|done| done)
        .map_err(|_| AccessError::Busy)
}

/// Milliseconds since the Unix epoch, the only clock that all nodes share.
fn now() -> u128 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_millis()
}

/// The cache key for a user name and password. It is an HMAC, so the cache holds no plaintext.
fn password_key(access: &Access, name: &str, text: &str) -> String {
    secrets::sign(&access.secret, &format!("password {name:?} {text}"))
}

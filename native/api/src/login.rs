//! Finds out who calls. What a caller may do is decided in `raftwerk_node::access`.
//!
//! A node remembers the credentials that it has accepted, for as long as they are in use. So a
//! browser that sends its password with each request costs one hash, and use renews a token at that
//! node, which etcd's clients rely on.

pub(crate) mod secrets;
pub mod supervisor;
#[cfg(test)]
mod tests;

use base64::prelude::{BASE64_STANDARD, Engine};
use raftwerk_node::access::{Access, Caller, Password};
use raftwerk_wire::access::AccessError;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};
use tokio::sync::{Semaphore, SemaphorePermit};

/// Life of a token without `--token-seconds`.
const TOKEN_SECONDS: u64 = 300;

/// Credentials that a node remembers; further ones are checked each time.
const REMEMBERED: usize = 16_384;

/// One password is hashed at a time, so that guessing cannot take more than one core.
static HASHING: Semaphore = Semaphore::const_new(1);

/// A password waits this long for its turn.
const HASH_WAIT: Duration = Duration::from_secs(3);

/// What a request shows.
#[derive(Clone, Default)]
pub(crate) enum Credentials {
    /// Nothing.
    #[default]
    None,
    /// A token.
    Token(String),
    /// A name and a password.
    Password(String, String),
    /// The name in a verified certificate.
    Certificate(String),
}

impl Credentials {
    /// The value of a header: `Basic`, `Bearer`, or a bare token. Without one, the certificate counts.
    #[must_use]
    pub fn new(header: Option<&[u8]>, common_name: Option<&str>) -> Credentials {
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
        Credentials::Password(name.into(), password.into())
    }
}

/// The logins at one node.
pub(crate) struct Logins {
    /// Life of a token.
    pub seconds: u64,
    /// By the signature of the credentials: their user, and when they are forgotten.
    recent: Mutex<HashMap<String, (Caller, u128)>>,
}

impl Logins {
    /// None yet; tokens last this long.
    #[must_use]
    pub fn new(seconds: Option<u64>) -> Logins {
        Logins {
            seconds: seconds.unwrap_or(TOKEN_SECONDS),
            recent: Mutex::default(),
        }
    }

    /// Who has these credentials. They are ignored while users are not enabled.
    ///
    /// # Errors
    /// They are missing or wrong.
    pub(crate) async fn identify(
        &self,
        access: &Access,
        shown: Credentials,
    ) -> Result<Caller, AccessError> {
        match shown {
            _ if !access.enabled => Ok(Caller::Anonymous),
            Credentials::None => Err(AccessError::Anonymous),
            Credentials::Certificate(name) => {
                let user = access.users.get(&name).ok_or(AccessError::Denied)?;
                Ok(Caller::User(name, user.since))
            }
            Credentials::Token(token) => {
                let key = secrets::sign(&access.secret, &format!("bearer {token}"));
                if let Some(caller) = self.recall(access, &key) {
                    return Ok(caller);
                }
                let (caller, end) =
                    secrets::read_token(access, &token).ok_or(AccessError::BadToken)?;
                if now() >= end {
                    return Err(AccessError::BadToken);
                }
                access.rights(&caller)?;
                Ok(self.remember(key, caller))
            }
            Credentials::Password(name, text) => self.check_password(access, name, text).await,
        }
    }

    /// A token for a user.
    ///
    /// # Errors
    /// The caller is none, since users are not enabled.
    pub fn token(&self, access: &Access, caller: &Caller) -> Result<String, AccessError> {
        token(access, caller, self.end())
    }

    /// A token with which this node asks another in the name of a user. It stays the same for a
    /// while, so that the other node has to remember only one.
    ///
    /// # Errors
    /// As for [`Logins::token`].
    pub(crate) fn proxy_token(access: &Access, caller: &Caller) -> Result<String, AccessError> {
        let period = u128::from(TOKEN_SECONDS) * 1_000;
        token(access, caller, now().next_multiple_of(period) + period)
    }

    async fn check_password(
        &self,
        access: &Access,
        name: String,
        text: String,
    ) -> Result<Caller, AccessError> {
        let key = secrets::sign(&access.secret, &format!("password {name:?} {text}"));
        if let Some(caller) = self.recall(access, &key) {
            return Ok(caller);
        }
        let turn = turn().await?;
        // Many clients may have come with the same password at once.
        if let Some(caller) = self.recall(access, &key) {
            return Ok(caller);
        }
        let user = access.users.get(&name).cloned().unwrap_or_default();
        let password = user.password.unwrap_or_else(secrets::decoy);
        let (matches, _turn) = hash(turn, move || secrets::matches(&password, &text)).await?;
        if !matches {
            return Err(AccessError::BadPassword);
        }
        Ok(self.remember(key, Caller::User(name, user.since)))
    }

    fn recall(&self, access: &Access, key: &str) -> Option<Caller> {
        let mut recent = self.lock();
        let (caller, end) = recent.get_mut(key).filter(|(_, end)| now() < *end)?;
        access.rights(caller).ok()?;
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
    Ok(hash(turn().await?, move || secrets::new_password(&text))
        .await?
        .0)
}

fn token(access: &Access, caller: &Caller, end: u128) -> Result<String, AccessError> {
    match caller {
        Caller::User(name, since) => Ok(secrets::token(access, name, *since, end)),
        Caller::Anonymous | Caller::Supervisor => Err(AccessError::NotEnabled),
    }
}

type Turn = SemaphorePermit<'static>;

async fn turn() -> Result<Turn, AccessError> {
    let turn = tokio::time::timeout(HASH_WAIT, HASHING.acquire()).await;
    turn.ok().and_then(Result::ok).ok_or(AccessError::Busy)
}

/// The thread holds the turn, since it goes on even if the client leaves.
async fn hash<T: Send + 'static>(
    turn: Turn,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<(T, Turn), AccessError> {
    let done = tokio::task::spawn_blocking(move || (work(), turn)).await;
    done.map_err(|_| AccessError::Busy)
}

/// Milliseconds since 1970: the only time that all nodes share.
fn now() -> u128 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_millis()
}

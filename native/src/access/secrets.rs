//! Hashes of passwords, signed tokens, and the numbers by which users know their sessions.

use super::{Access, Caller};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use ring::{hmac, pbkdf2};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::NonZeroU32;

/// Rounds of PBKDF2 for a new password. A build without optimization would need seconds for as many.
const ROUNDS: u32 = if cfg!(debug_assertions) {
    6_000
} else {
    600_000
};

/// Bits in each half of a session's number, so that JavaScript can hold both.
const HALF: u32 = 26;

/// Bytes that no log line shows.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret([u8; 32]);

impl Secret {
    /// A new one.
    ///
    /// # Panics
    /// If the system has no random numbers, without which no node starts.
    #[must_use]
    pub fn random() -> Secret {
        let mut secret = Secret::default();
        getrandom::fill(&mut secret.0).expect("random numbers");
        secret
    }

    /// The signature of a text, whose first word has to say what it is for.
    #[must_use]
    pub fn sign(&self, text: &str) -> String {
        BASE64.encode(hmac::sign(&self.key(), text.as_bytes()))
    }

    fn key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

/// The salted hash of a password. Making or checking one blocks the thread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password {
    rounds: NonZeroU32,
    salt: Secret,
    hash: Secret,
}

impl Password {
    /// One that nothing matches, and whose check takes as long as any other.
    pub(super) fn decoy() -> Password {
        let rounds = NonZeroU32::new(ROUNDS).expect("not zero");
        Password {
            rounds,
            salt: Secret::random(),
            hash: Secret::default(),
        }
    }

    pub(super) fn new(text: &str) -> Password {
        let mut new = Password::decoy();
        let (method, text) = (pbkdf2::PBKDF2_HMAC_SHA256, text.as_bytes());
        pbkdf2::derive(method, new.rounds, &new.salt.0, text, &mut new.hash.0);
        new
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        let (method, text) = (pbkdf2::PBKDF2_HMAC_SHA256, text.as_bytes());
        pbkdf2::verify(method, self.rounds, &self.salt.0, text, &self.hash.0).is_ok()
    }
}

impl Access {
    /// A token that all nodes accept until `end`, in milliseconds since 1970.
    pub(super) fn token(&self, name: &str, since: u64, end: u128) -> String {
        let claim = format!("token.{}.{since}.{end}", BASE64.encode(name));
        format!("{claim}.{}", self.secret.sign(&claim))
    }

    /// The user and the end of a genuine token.
    pub(super) fn read_token(&self, token: &str) -> Option<(Caller, u128)> {
        let (claim, signature) = token.rsplit_once('.')?;
        let signature = BASE64.decode(signature).ok()?;
        hmac::verify(&self.secret.key(), claim.as_bytes(), &signature).ok()?;
        let mut parts = claim.strip_prefix("token.")?.split('.');
        let name = String::from_utf8(BASE64.decode(parts.next()?).ok()?).ok()?;
        let caller = Caller::User(name, parts.next()?.parse().ok()?);
        Some((caller, parts.next()?.parse().ok()?))
    }

    /// The number by which a caller knows a session of the store.
    ///
    /// The store's ids are easy to guess, and whoever names a session can fetch its last answer or
    /// close it. So each user gets the ids encrypted with a key of its own.
    #[must_use]
    pub fn hide_session(&self, caller: &Caller, id: u64) -> u64 {
        self.feistel(caller, id, 0..8)
    }

    /// The reverse. For another user, the same number means another session, which does not exist.
    #[must_use]
    pub fn find_session(&self, caller: &Caller, number: u64) -> u64 {
        self.feistel(caller, number, (0..8).rev())
    }

    /// Each round changes one half by a signature of the other, so it undoes itself.
    fn feistel(&self, caller: &Caller, number: u64, rounds: impl Iterator<Item = u32>) -> u64 {
        let Caller::User(name, _) = caller else {
            return number;
        };
        let (key, mask) = (self.secret.key(), (1 << HALF) - 1);
        rounds.fold(number, |number, round| {
            let kept = round % 2 * HALF;
            let text = format!("session {round} {} {name}", (number >> kept) & mask);
            let signature = hmac::sign(&key, text.as_bytes());
            let noise = signature
                .as_ref()
                .iter()
                .fold(0, |all, byte| (all << 8) | u64::from(*byte));
            number ^ ((noise & mask) << (HALF - kept))
        })
    }
}

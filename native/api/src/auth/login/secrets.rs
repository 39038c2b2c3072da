//! Password hashes, signed tokens, and per-user encryption of session IDs.

use crate::auth::lease_token::LeaseToken;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use raftwerk_node::access::{Access, Caller, Password, ROOT, Secret, ValidUntil};
use ring::hmac;
use ring::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use std::num::NonZeroU32;

/// The bcrypt cost of a new password, which is etcd's default. An unoptimized build would take
/// seconds at that cost, so it uses the minimum.
const BCRYPT_COST: u32 = if cfg!(debug_assertions) { 4 } else { 10 };

/// The limit for a new password, as in etcd. bcrypt ignores any further bytes.
pub(super) const MAX_PASSWORD_BYTES: usize = 72;

/// PBKDF2 iterations for a new password that bcrypt cannot represent. Also lower in a debug build.
const PBKDF2_ROUNDS: u32 = if cfg!(debug_assertions) {
    6_000
} else {
    600_000
};

/// Bits in each half of a session ID. The 52-bit total is exact in JavaScript.
const HALF_BITS: u32 = 26;

/// Generates a random secret.
///
/// # Panics
/// If the system's random number generator fails. No node can start without it.
#[must_use]
pub fn random_secret() -> Secret {
    let mut secret = Secret::default();
    getrandom::fill(&mut secret.0).expect("the system random number generator works");
    secret
}

/// The HMAC of `text`. Its first word must identify its purpose, for domain separation.
#[must_use]
pub fn sign(secret: &Secret, text: &str) -> String {
    BASE64.encode(hmac::sign(&key(secret), text.as_bytes()))
}

fn key(secret: &Secret) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &secret.0)
}

/// A hash that no password matches. Checking it takes the usual time, which hides whether a user
/// exists.
pub(super) fn decoy() -> Password {
    // The 22 characters of the salt and the 31 of the digest, all encoding zero.
    let zeros = ".".repeat(22 + 31);
    Password::Bcrypt(format!("$2a${BCRYPT_COST:02}${zeros}"))
}

/// Hashes a password, which blocks the thread. Every supported peer version verifies both kinds of
/// hash.
pub(super) fn new_password(text: &str) -> Password {
    // bcrypt repeats a password and its terminating NUL, so "a\0a" would equal "a".
    let fits_bcrypt = text.len() <= MAX_PASSWORD_BYTES && !text.contains('\0');
    if fits_bcrypt {
        hash_with_bcrypt(text)
    } else {
        hash_with_pbkdf2(text)
    }
}

fn hash_with_bcrypt(text: &str) -> Password {
    let mut salt = [0; 16];
    salt.copy_from_slice(&random_secret().0[..16]);
    let hash = bcrypt::hash_with_salt(text, BCRYPT_COST, salt).expect("the cost is valid");
    // `$2a$` is the variant that etcd writes.
    Password::Bcrypt(hash.format_for_version(bcrypt::Version::TwoA))
}

fn hash_with_pbkdf2(text: &str) -> Password {
    let rounds = NonZeroU32::new(PBKDF2_ROUNDS).expect("not zero");
    let salt = random_secret();
    let mut hash = Secret::default();
    pbkdf2::derive(
        PBKDF2_HMAC_SHA256,
        rounds,
        &salt.0,
        text.as_bytes(),
        &mut hash.0,
    );
    Password::Pbkdf2 { rounds, salt, hash }
}

/// Checks a password, which blocks the thread.
pub(crate) fn matches(password: &Password, text: &str) -> bool {
    match password {
        Password::Pbkdf2 { rounds, salt, hash } => pbkdf2::verify(
            PBKDF2_HMAC_SHA256,
            *rounds,
            &salt.0,
            text.as_bytes(),
            &hash.0,
        )
        .is_ok(),
        Password::Bcrypt(hash) => bcrypt::verify(text, hash).unwrap_or(false),
    }
}

/// What a token is valid for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Any request, until the user's password changes.
    Login,
    /// A request that one node makes to another, for work that is already running or for a client
    /// with a certificate. Such a token is valid as long as its caller, and is never given to a client.
    Proxy,
    /// Only the requests that keep one lease's work running.
    Lease(LeaseToken),
}

/// Ends the claim of a token for `root` that no password has led to, so that it survives a password
/// change. Nodes of 0.11.0 ignore this part.
const WITHOUT_PASSWORD: &str = ".certificate";

/// Creates a token that all nodes accept until `expiry`, in milliseconds since the Unix epoch.
/// `since` is the revision at which the user's password was set.
pub(super) fn token(
    access: &Access,
    name: &str,
    since: u64,
    until: ValidUntil,
    expiry: u128,
    purpose: Purpose,
) -> String {
    let fields = format!("{}.{since}.{expiry}", BASE64.encode(name));
    let mut claim = match purpose {
        Purpose::Login => format!("token.{fields}"),
        Purpose::Proxy => format!("token.{fields}.proxy"),
        Purpose::Lease(LeaseToken::Renewal(lease)) => format!("renewal.{fields}.{lease}"),
        Purpose::Lease(LeaseToken::Holder(lease)) => format!("holder.{fields}.{lease}"),
    };
    if name == ROOT && until == ValidUntil::Deletion && purpose != Purpose::Login {
        claim += WITHOUT_PASSWORD;
    }
    format!("{claim}.{}", sign(&access.secret, &claim))
}

/// Verifies a token's signature, and returns its user, expiry and purpose.
pub(super) fn read_token(access: &Access, token: &str) -> Option<(Caller, u128, Purpose)> {
    let (claim, signature) = token.rsplit_once('.')?;
    let signature = BASE64.decode(signature).ok()?;
    hmac::verify(&key(&access.secret), claim.as_bytes(), &signature).ok()?;
    let mut parts = claim.split('.');
    let prefix = parts.next()?;
    let name = String::from_utf8(BASE64.decode(parts.next()?).ok()?).ok()?;
    let since = parts.next()?.parse().ok()?;
    let caller = match claim.ends_with(WITHOUT_PASSWORD) {
        true => Caller::without_password(name, since),
        false => Caller::with_password(name, since),
    };
    let expiry = parts.next()?.parse().ok()?;
    let purpose = match (prefix, parts.next()) {
        ("token", None) => Purpose::Login,
        ("token", Some("proxy")) => Purpose::Proxy,
        ("renewal", Some(lease)) => Purpose::Lease(LeaseToken::Renewal(lease.parse().ok()?)),
        ("holder", Some(lease)) => Purpose::Lease(LeaseToken::Holder(lease.parse().ok()?)),
        _ => return None,
    };
    Some((caller, expiry, purpose))
}

/// Converts a store session ID to the ID that the caller sees.
///
/// The store's session IDs are guessable, and an ID is enough to replay a session's last response or
/// close it. So IDs are encrypted with a per-user key.
#[must_use]
pub fn encrypt_session_id(access: &Access, caller: &Caller, id: u64) -> u64 {
    feistel(access, caller, id, 0..8)
}

/// The inverse of [`encrypt_session_id`]. Another user's ID decrypts to a session that does not exist.
#[must_use]
pub fn decrypt_session_id(access: &Access, caller: &Caller, number: u64) -> u64 {
    feistel(access, caller, number, (0..8).rev())
}

/// A Feistel network. Each round XORs one half with an HMAC of the other, so running the rounds in
/// reverse decrypts.
fn feistel(
    access: &Access,
    caller: &Caller,
    number: u64,
    rounds: impl Iterator<Item = u32>,
) -> u64 {
    // Without a user, there is no key, so the ID is used as it is.
    let Caller::User(name, ..) = caller else {
        return number;
    };
    let key = key(&access.secret);
    let mask = (1 << HALF_BITS) - 1;
    rounds.fold(number, |number, round| {
        // Even rounds hash the low half and change the high half. Odd rounds do the opposite.
        let source_shift = round % 2 * HALF_BITS;
        let text = format!("session {round} {} {name}", (number >> source_shift) & mask);
        let signature = hmac::sign(&key, text.as_bytes());
        let round_output = signature
            .as_ref()
            .iter()
            .fold(0, |acc, byte| (acc << 8) | u64::from(*byte));
        number ^ ((round_output & mask) << (HALF_BITS - source_shift))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cost of a well-formed bcrypt hash.
    fn bcrypt_cost(password: &Password) -> Option<u32> {
        let Password::Bcrypt(hash) = password else {
            return None;
        };
        Some(hash.parse::<bcrypt::HashParts>().ok()?.get_cost())
    }

    #[test]
    fn new_password_is_salted_bcrypt() {
        let password = new_password("secret");
        assert_eq!(bcrypt_cost(&password), Some(BCRYPT_COST));
        assert!(matches(&password, "secret") && !matches(&password, "Secret"));
        assert_ne!(password, new_password("secret"));
    }

    #[test]
    fn long_password_is_never_truncated() {
        for length in [71, 72, 73] {
            let text = "x".repeat(length);
            let password = new_password(&text);
            assert_eq!(bcrypt_cost(&password).is_some(), length <= 72);
            assert!(matches(&password, &text), "{length}");
            assert!(!matches(&password, &text[1..]), "{length}");
            assert!(!matches(&password, &format!("{}y", &text[1..])), "{length}");
        }
    }

    /// bcrypt repeats a password and its terminator, so it would give these two the same hash.
    #[test]
    fn password_with_nul_differs_from_its_prefix() {
        let password = new_password("ab\0ab");
        assert!(matches(&password, "ab\0ab") && !matches(&password, "ab"));
    }

    #[test]
    fn existing_pbkdf2_hash_still_verifies() {
        let password = hash_with_pbkdf2("secret");
        assert!(matches(&password, "secret") && !matches(&password, "Secret"));
    }

    /// A malformed decoy would be rejected at once, and so reveal that the user does not exist.
    #[test]
    fn decoy_costs_as_much_as_a_real_hash() {
        assert_eq!(bcrypt_cost(&decoy()), Some(BCRYPT_COST));
        assert!(!matches(&decoy(), ""));
    }
}

//! Tests tokens and session IDs without a cluster.

use super::*;
use proptest::prelude::*;
use raftwerk_node::access::{Change, ROOT};

fn enabled() -> Access {
    let mut access = Access::default();
    for change in [
        Change::AddUser(ROOT.into(), None),
        Change::GrantRole(ROOT.into(), ROOT.into()),
        Change::Enable(secrets::random_secret()),
    ] {
        access.change(change).unwrap();
    }
    access
}

#[tokio::test]
async fn token_is_invalidated_by_expiry_password_or_secret() {
    let mut access = enabled();
    let logins = Authenticator::new(None);
    let identify = async |access: &Access, token: &str| {
        logins
            .identify(access, Credentials::Token(token.into()))
            .await
    };
    let root = Caller::with_password(ROOT.into(), 1);
    let expiring_at = |millis| super::token(&access, &root, millis, Purpose::Login).unwrap();
    let token = expiring_at(u128::MAX);
    assert_eq!(identify(&access, &token).await, Ok(root.clone()));
    let expired = expiring_at(7);
    // Editing the expiry breaks the signature.
    let prolonged = expired.replace(".7.", ".99999999999999.");
    for bad in [&expired, &prolonged, "", "...."] {
        assert_eq!(identify(&access, bad).await, Err(AccessError::BadToken));
    }
    // `enabled()` generates a new signing secret.
    assert_eq!(
        identify(&enabled(), &token).await,
        Err(AccessError::BadToken)
    );
    access
        .change(Change::SetPassword(ROOT.into(), secrets::decoy()))
        .unwrap();
    assert_eq!(identify(&access, &token).await, Err(AccessError::BadToken));
}

#[test]
fn proxy_and_lease_tokens_survive_password_change_but_not_deletion() {
    let mut access = enabled();
    let logins = Authenticator::new(None);
    access.change(Change::AddUser("ada".into(), None)).unwrap();
    let ada = Caller::with_password("ada".into(), access.revision);
    let proxy = Authenticator::proxy_token(&access, &ada).unwrap();
    let relayed = |credentials| Authenticator::relay_token(&access, &ada, &credentials).unwrap();
    let lease = logins.lease_token(&access, &ada, LeaseToken::Holder(7), /* seconds */ 5);
    let tokens = [
        proxy,
        relayed(Credentials::Certificate("ada".into(), None)),
        relayed(Credentials::Password("ada".into(), String::new(), None)),
        lease.unwrap(),
    ]
    .map(Credentials::Token);
    let accepted = |access: &Access| {
        tokens
            .clone()
            .map(|token| logins.recognize(access, token).is_ok())
    };
    // In order: proxy token, relayed certificate, relayed password, lease token. `recognize` never
    // accepts a lease token, which is valid only for requests about its lease.
    assert_eq!(accepted(&access), [true, true, true, false]);
    access
        .change(Change::SetPassword("ada".into(), secrets::decoy()))
        .unwrap();
    // The password change invalidates only the token that stands in for the old password.
    assert_eq!(accepted(&access), [true, true, false, false]);
    let [.., lease_token] = &tokens;
    assert!(lease_token.lease_token(&access).is_some());
    // A new user with the same name inherits none of the tokens.
    access.change(Change::DeleteUser("ada".into())).unwrap();
    access.change(Change::AddUser("ada".into(), None)).unwrap();
    assert_eq!(accepted(&access), [false; 4]);
    assert!(lease_token.lease_token(&access).is_none());
}

#[tokio::test]
async fn new_root_password_ends_the_old_ones_work_but_not_a_certificates() {
    let mut access = enabled();
    let logins = Authenticator::new(None);
    let set_password = |text| Change::SetPassword(ROOT.into(), secrets::new_password(text));
    access.change(set_password("old")).unwrap();
    for (credentials, survives) in [
        (
            Credentials::Password(ROOT.into(), "old".into(), None),
            false,
        ),
        (Credentials::Certificate(ROOT.into(), None), true),
    ] {
        let root = logins.identify(&access, credentials).await.unwrap();
        let proxy = Credentials::Token(Authenticator::proxy_token(&access, &root).unwrap());
        let lease_token = |caller| {
            let token = logins.lease_token(&access, caller, LeaseToken::Holder(7), 5);
            Credentials::Token(token.unwrap())
        };
        // A renewal with a lease token returns the next token.
        let (holder, _) = lease_token(&root).lease_token(&access).unwrap();
        let renewed = lease_token(&holder);
        let validity = |access: &Access| {
            [
                access.permissions(&root).is_ok(),
                logins.recognize(access, proxy.clone()).is_ok(),
                renewed.lease_token(access).is_some(),
            ]
        };
        assert_eq!(validity(&access), [true; 3]);
        let mut changed = access.clone();
        changed.change(set_password("new")).unwrap();
        assert_eq!(validity(&changed), [survives; 3]);
    }
}

#[tokio::test]
async fn rejected_password_works_once_it_is_set() {
    let mut access = enabled();
    let logins = Authenticator::new(None);
    let log_in = async |access: &Access| {
        let credentials = Credentials::Password(ROOT.into(), "new".into(), None);
        logins.identify(access, credentials).await
    };
    assert_eq!(log_in(&access).await, Err(AccessError::BadPassword));
    // The rejection is cached, so a second attempt needs no hashing permit.
    let permit = HASHING.acquire(None, ROOT).await.unwrap();
    assert_eq!(log_in(&access).await, Err(AccessError::BadPassword));
    drop(permit);
    let change = Change::SetPassword(ROOT.into(), secrets::new_password("new"));
    access.change(change).unwrap();
    assert!(log_in(&access).await.is_ok());
}

proptest! {
    #[test]
    fn session_id_decrypts_only_for_its_user(id in 1..1u64 << 52) {
        let access = enabled();
        let [ada, bob] = ["ada", "bob"].map(|name| Caller::with_password(name.into(), 1));
        let number = secrets::encrypt_session_id(&access, &ada, id);
        prop_assert!(number < 1 << 52);
        prop_assert_eq!(secrets::decrypt_session_id(&access, &ada, number), id);
        prop_assert_ne!(secrets::decrypt_session_id(&access, &bob, number), id);
    }
}

#[tokio::test]
async fn passwords_are_not_hashed_on_low_priority_threads() {
    let thread_name = || std::thread::current().name().map(str::to_string);
    let permit = HASHING.acquire(None, "").await.unwrap();
    let (hashing_thread, _) = hash(permit, thread_name).await.unwrap();
    let low_priority_thread = raftwerk_net::background::run(thread_name).await.unwrap();
    assert_ne!(hashing_thread, low_priority_thread);
}

#[test]
fn full_cache_drops_only_expired_credentials() {
    let authenticator = Authenticator::new(None);
    authenticator.cache_insert("old".to_string(), Caller::Anonymous);
    let expired = (1..CACHE_CAPACITY).map(|key| (key.to_string(), (Caller::Anonymous, 0)));
    authenticator.accepted.lock().extend(expired);
    authenticator.cache_insert("new".to_string(), Caller::Anonymous);
    let accepted = authenticator.accepted.lock();
    assert!(accepted.len() == 2 && accepted.contains_key("old") && accepted.contains_key("new"));
}

#[test]
fn repeated_wrong_password_outlasts_many_single_ones() {
    let authenticator = Authenticator::new(None);
    let repeated = ("repeated".to_string(), 1);
    authenticator.remember_rejected(repeated.clone(), 0);
    for time in 1..2 * CACHE_CAPACITY as u128 {
        authenticator.remember_rejected((time.to_string(), 1), time);
        assert!(authenticator.was_rejected(&repeated, time));
    }
    assert!(authenticator.rejected.lock().len() <= CACHE_CAPACITY);
}

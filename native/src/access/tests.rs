//! Intervals, tokens and sessions, without a cluster.

use super::*;
use proptest::prelude::*;
use raftwerk_kv::Keys;

fn enabled() -> Access {
    let mut access = Access::default();
    for change in [
        Change::AddUser(ROOT.into(), None),
        Change::GrantRole(ROOT.into(), ROOT.into()),
        Change::Enable(Secret::random()),
    ] {
        access.change(change).unwrap();
    }
    access
}

#[tokio::test]
async fn a_token_ends_with_its_time_its_password_or_its_secret() {
    let (mut access, logins) = (enabled(), Logins::new(None));
    let shown = async |access: &Access, token: &str| {
        logins
            .identify(access, Credentials::Token(token.into()))
            .await
    };
    let token = access.token(ROOT, 1, u128::MAX);
    assert_eq!(
        shown(&access, &token).await,
        Ok(Caller::User(ROOT.into(), 1))
    );
    let expired = access.token(ROOT, 1, 7);
    let prolonged = expired.replace(".7.", ".99999999999999.");
    for bad in [&expired, &prolonged, "", "...."] {
        assert_eq!(shown(&access, bad).await, Err(AccessError::BadToken));
    }
    assert_eq!(shown(&enabled(), &token).await, Err(AccessError::BadToken));
    access
        .change(Change::SetPassword(ROOT.into(), Password::decoy()))
        .unwrap();
    assert_eq!(shown(&access, &token).await, Err(AccessError::BadToken));
}

proptest! {
    #[test]
    fn an_interval_is_allowed_if_each_of_its_keys_is(
        mut granted in prop::collection::vec((1..6u8, prop::option::of(0..7u8), any::<bool>()), 0..6),
        first in 1..6u8,
        length in 1..4u8,
    ) {
        granted.sort_unstable();
        let permissions: Vec<_> = granted.iter().map(|(key, end, reads)| Permission {
            key: vec![*key],
            end: Vec::from_iter(*end),
            right: if *reads { Right::Read } else { Right::Write },
        }).collect();
        let covered = |byte| granted.iter().any(|(key, end, reads)| {
            *reads && *key <= byte && end.is_some_and(|end| end == 0 || byte < end)
        });
        let keys = Keys::Between([first].into(), [first + length].into());
        let allowed = Rights::Only(permissions.iter().collect()).keys(Right::Read, &keys);
        prop_assert_eq!(allowed.is_ok(), (first..first + length).all(covered));
    }

    #[test]
    fn only_its_user_finds_a_session(id in 1..1u64 << 52) {
        let access = enabled();
        let [ada, bob] = ["ada", "bob"].map(|name| Caller::User(name.into(), 1));
        let number = access.hide_session(&ada, id);
        prop_assert!(number < 1 << 52);
        prop_assert_eq!(access.find_session(&ada, number), id);
        prop_assert_ne!(access.find_session(&bob, number), id);
    }
}

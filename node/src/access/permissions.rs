//! Permission checks. A [`Caller`] holds no permissions itself: each check looks them up, so an open
//! stream loses access as soon as its user does.

use super::{Access, ROOT, User};
use raftwerk_kv::{Command, KeyValue, Keys, Operation, Payload, Store, Transaction};
use raftwerk_wire::access::{AccessError, Right};
use serde::{Deserialize, Serialize};
use std::fmt::Display;

/// Who has sent a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Caller {
    /// Anybody, which is enough while users are not enabled.
    #[default]
    Anonymous,
    /// A user, with the revision of its password when it was authenticated. It stays valid when the
    /// password changes, so that running work continues.
    User(String, u64),
    /// The node itself, or the `raftwerk play` that has started it.
    Supervisor,
}

impl Caller {
    /// Whether it is nobody in particular.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        matches!(self, Caller::Anonymous)
    }
}

/// A right for an interval of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permission {
    /// The first key.
    pub key: Vec<u8>,
    /// The key after the last. As in etcd, empty: only the first key; one zero: there is no end.
    pub end: Vec<u8>,
    /// What may be done.
    pub right: Right,
}

/// The permissions of one caller at one moment. Each check fails with [`AccessError::Denied`].
#[derive(Debug, PartialEq, Eq)]
pub enum Permissions<'a> {
    /// It has the role `root`, or users are not enabled.
    All,
    /// The user's name, and the permissions of all its roles in key order.
    Only(&'a str, Vec<&'a Permission>),
}

type Checked = Result<(), AccessError>;

impl Access {
    /// The user that a caller was authenticated as, unless it has been deleted.
    fn user_of(&self, name: &str, since: u64) -> Option<(&String, &User)> {
        let (name, user) = self.users.get_key_value(name)?;
        let lifetime = user.first_since.unwrap_or(user.since)..=user.since;
        lifetime.contains(&since).then_some((name, user))
    }

    /// The same caller with the revision of its current password, which older nodes require.
    #[must_use]
    pub fn refreshed(&self, caller: &Caller) -> Caller {
        match caller {
            Caller::User(name, since) => {
                let user = self.user_of(name, *since);
                Caller::User(name.clone(), user.map_or(*since, |(_, user)| user.since))
            }
            _ => caller.clone(),
        }
    }

    /// Whether a caller was authenticated since its password last changed.
    #[must_use]
    pub fn has_current_password(&self, caller: &Caller) -> bool {
        matches!(caller, Caller::User(name, since)
            if self.users.get(name).is_some_and(|user| user.since == *since))
    }

    /// The permissions of a caller.
    ///
    /// # Errors
    /// It is not a user, or not any more.
    pub fn permissions(&self, caller: &Caller) -> Result<Permissions<'_>, AccessError> {
        let user = match caller {
            _ if !self.enabled => return Ok(Permissions::All),
            Caller::Supervisor => return Ok(Permissions::All),
            Caller::Anonymous => return Err(AccessError::Anonymous),
            Caller::User(name, since) => self.user_of(name, *since),
        };
        let (name, user) = user.ok_or(AccessError::BadToken)?;
        let roles = &user.roles;
        if roles.contains(ROOT) {
            return Ok(Permissions::All);
        }
        let mut all: Vec<_> = roles
            .iter()
            .filter_map(|role| self.roles.get(role))
            .flatten()
            .collect();
        all.sort_by_key(|permission| &permission.key);
        Ok(Permissions::Only(name, all))
    }
}

impl Permissions<'_> {
    /// Checks for the role `root`.
    pub fn root(&self) -> Checked {
        self.require(false, "the root role")
    }

    /// Fails with the missing permission, unless it is granted or the caller is unrestricted.
    fn require(&self, is_granted: bool, permission: impl Display) -> Checked {
        match self {
            Permissions::Only(user, _) if !is_granted => Err(AccessError::Denied(format!(
                "user {user:?} lacks {permission}"
            ))),
            _ => Ok(()),
        }
    }

    /// Checks a right for all keys of an interval. Several permissions may cover it together.
    pub fn keys(&self, right: Right, keys: &Keys) -> Checked {
        let Some(denied) = self.first_denied(right, keys.first()) else {
            return Ok(());
        };
        let is_after = match keys {
            Keys::One(key) => denied[..] > key[..],
            Keys::Between(first, end) => denied[..] > first[..] && denied[..] >= end[..],
            Keys::From(_) => false,
        };
        self.require(
            is_after,
            format_args!("{} permission on {keys}", right.name()),
        )
    }

    /// The first key from this one on for which the caller lacks a right.
    fn first_denied(&self, right: Right, from: &[u8]) -> Option<Vec<u8>> {
        let Permissions::Only(_, permissions) = self else {
            return None;
        };
        if right == Right::ReadWrite {
            let each = [Right::Read, Right::Write].map(|one| self.first_denied(one, from));
            return each.into_iter().flatten().min();
        }
        // No key is empty.
        let mut open = from.max(&[0]).to_vec();
        for one in permissions {
            if one.key > open {
                break;
            }
            if [right, Right::ReadWrite].contains(&one.right) {
                open = open.max(match one.end[..] {
                    [] => [&one.key[..], &[0]].concat(),
                    [0] => return None,
                    _ => one.end.clone(),
                });
            }
        }
        Some(open)
    }

    /// The parts of an interval that may be read, in order and without overlaps.
    #[must_use]
    pub fn readable(&self, keys: &Keys) -> Vec<Keys> {
        let Permissions::Only(_, permissions) = self else {
            return vec![keys.clone()];
        };
        // The first key that no part has reached yet.
        let (mut parts, mut open) = (Vec::new(), Vec::new());
        for one in permissions.iter().filter(|one| one.right != Right::Write) {
            let first = Payload::from(one.key.as_slice().max(&open));
            let end = match one.end[..] {
                [] => [&one.key[..], &[0]].concat(),
                [0] => {
                    parts.extend(Keys::From(first).overlap(keys));
                    break;
                }
                _ => one.end.clone(),
            };
            parts.extend(Keys::Between(first, end[..].into()).overlap(keys));
            open = open.max(end);
        }
        parts
    }

    /// Checks a right for one key.
    pub fn key(&self, right: Right, key: &Payload) -> Checked {
        self.keys(right, &Keys::One(key.clone()))
    }

    /// Checks a right for all keys of a lease: a lease has no owner but theirs.
    pub fn lease(&self, right: Right, lease: i64, store: &Store) -> Checked {
        self.each_key(right, |from| store.key_of_lease(lease, from))
    }

    /// Checks a right for keys that were read from a lease, in ascending order.
    pub fn lease_items(&self, right: Right, items: &[KeyValue]) -> Checked {
        self.each_key(right, |from| {
            let first = items.partition_point(|item| item.key[..] < *from);
            items.get(first).map(|item| &item.key)
        })
    }

    /// Checks the right to end a lease, or to give it another key. Keys that are being handed over count.
    pub fn change_lease(&self, lease: i64, store: &Store) -> Checked {
        self.lease(Right::Write, lease, store)?;
        self.each_key(Right::Write, |from| store.staged_key_of_lease(lease, from))
    }

    /// Checks a right for a set of keys, of which `next` finds the first from a given key on. It passes over
    /// all that a permission covers, so the time grows with the permissions, and not with the keys.
    fn each_key<'k>(&self, right: Right, next: impl Fn(&[u8]) -> Option<&'k Payload>) -> Checked {
        let mut from = Vec::new();
        while let Some(key) = next(&from)
            && let Some(denied) = self.first_denied(right, key)
        {
            // The caller may not be allowed to know the key's name.
            self.require(
                denied[..] > key[..],
                format_args!("{} permission on a key of the lease", right.name()),
            )?;
            from = denied;
        }
        Ok(())
    }

    /// Checks the keys that a command names. The keys of its leases need a [`LeaseGuard`](super::LeaseGuard).
    /// Whoever passes on the previous value of a plain put or delete has to check that, too.
    pub fn command(&self, command: &Command) -> Checked {
        match command {
            Command::Put { key, .. } | Command::Delete { key } => self.key(Right::Write, key),
            Command::CompareAndSet { key, .. } => self.key(Right::ReadWrite, key),
            Command::Transaction(transaction) => self.transaction(transaction),
            Command::OpenSession
            | Command::CloseSession { .. }
            | Command::GrantLease { .. }
            | Command::RevokeLeases { .. } => Ok(()),
            Command::Compact { .. }
            | Command::SetSettings { .. }
            | Command::Import { .. }
            | Command::SharedLeases { .. }
            | Command::HandOver { .. } => self.root(),
        }
    }

    /// Checks the comparisons and both branches of a transaction.
    fn transaction(&self, transaction: &Transaction) -> Checked {
        let writing = |previous| {
            if previous {
                Right::ReadWrite
            } else {
                Right::Write
            }
        };
        for compare in &transaction.compares {
            self.keys(Right::Read, &compare.keys)?;
        }
        let mut operations = transaction.success.iter().chain(&transaction.failure);
        operations.try_for_each(|operation| match operation {
            Operation::Range(range) => self.keys(Right::Read, &range.keys),
            Operation::Put(put) => self.key(writing(put.previous), &put.key),
            Operation::Delete { keys, previous } => self.keys(writing(*previous), keys),
            Operation::Transaction(inner) => self.transaction(inner),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_sealed_keys_of_a_lease_still_guard_it() {
        use raftwerk_kv::{HandOverStep, Put, Request};
        let (lease, parts, whole) = (7, vec![Keys::all()], false);
        let put = Put {
            lease: Some(lease),
            ..Put::new("k", "v")
        };
        let step = HandOverStep::Seal {
            parts,
            whole,
            home: Payload::default(),
        };
        let mut store = Store::new();
        for (index, command) in (1..).zip([
            Command::GrantLease { lease, seconds: 9 },
            Command::Transaction(Transaction {
                compares: Vec::new(),
                success: vec![Operation::Put(put)],
                failure: Vec::new(),
            }),
            Command::HandOver { id: 1, step },
        ]) {
            store.apply(index, 0, &Request::from(command).encode());
        }
        assert_eq!(store.keys_of_lease(lease).count(), 0);
        let ada = Permissions::Only("ada", Vec::new());
        assert!(ada.change_lease(lease, &store).is_err());
        assert!(Permissions::All.change_lease(lease, &store).is_ok());
    }

    #[test]
    fn a_caller_outlives_its_password_but_not_its_user() {
        use crate::access::{Change, Password};
        let mut access = Access {
            enabled: true,
            ..Access::default()
        };
        let add = Change::AddUser("ada".into(), None);
        let rotate = Change::SetPassword("ada".into(), Password::Bcrypt(String::new()));
        let mut callers = Vec::new();
        for change in [&add, &rotate, &rotate] {
            access.change(change.clone()).unwrap();
            callers.push(Caller::User("ada".into(), access.revision));
        }
        for caller in &callers {
            assert!(access.permissions(caller).is_ok());
            assert_eq!(access.refreshed(caller), callers[2]);
            assert_eq!(access.has_current_password(caller), *caller == callers[2]);
        }
        for change in [Change::DeleteUser("ada".into()), add, rotate] {
            access.change(change).unwrap();
            for caller in &callers {
                let refreshed = access.refreshed(caller);
                assert_eq!(access.permissions(&refreshed), Err(AccessError::BadToken));
            }
        }
    }

    fn may_write(key: u8, end: Option<u8>) -> Permission {
        Permission {
            key: vec![key],
            end: Vec::from_iter(end),
            right: Right::Write,
        }
    }

    proptest! {
        #[test]
        fn a_set_of_keys_is_checked_with_one_search_for_each_permission(
            mut granted in prop::collection::vec((1..40u8, prop::option::of(0..60u8)), 0..6),
            keys in prop::collection::btree_set(prop::collection::vec(1..30u8, 1..3), 0..40),
        ) {
            granted.sort_unstable();
            let permissions = Vec::from_iter(granted.iter().map(|(key, end)| may_write(*key, *end)));
            let rights = Permissions::Only("ada", permissions.iter().collect());
            let keys = Vec::from_iter(keys.into_iter().map(Payload::from));
            let searches = std::cell::Cell::new(0);
            let all = rights.each_key(Right::Write, |from| {
                searches.set(searches.get() + 1);
                keys.iter().find(|key| key[..] >= *from)
            });
            prop_assert_eq!(all.is_ok(), keys.iter().all(|key| rights.key(Right::Write, key).is_ok()));
            prop_assert!(searches.get() <= permissions.len() + 1);
        }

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
            let allowed = Permissions::Only("ada", permissions.iter().collect()).keys(Right::Read, &keys);
            prop_assert_eq!(allowed.is_ok(), (first..first + length).all(covered));
        }
    }
}

//! Permission checks. A [`Caller`] holds no permissions itself: each check looks them up, so an open
//! stream loses access as soon as its user does.

use super::grants::Grants;
use super::{Access, ROOT, User};
use raftwerk_kv::{Command, KeyValue, Keys, Operation, Payload, Store, Transaction};
use raftwerk_wire::access::{AccessError, PermissionType};
use serde::{Deserialize, Serialize};
use std::fmt::Display;
use std::sync::Arc;

/// The identity behind a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Caller {
    /// No credentials. Accepted only while authentication is disabled.
    #[default]
    Anonymous,
    /// A user name, the revision at which the password that it logged in with was set, and how long
    /// the caller is valid. Nodes of 0.11.0 read only the first two, so a forwarded request has the
    /// last in a field of its own.
    User(String, u64, #[serde(skip)] ValidUntil),
    /// The node itself, or the `raftwerk play` process that started it.
    Supervisor,
}

/// The change to its user that ends a caller's access.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValidUntil {
    /// Running work continues after a password change.
    #[default]
    Deletion,
    /// For a login with the password of `root`, who cannot be deleted.
    PasswordChange,
}

impl ValidUntil {
    /// Whether this is the default, which need not be sent.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == ValidUntil::default()
    }
}

impl Caller {
    /// A user who has logged in with the password that was set at revision `since`.
    #[must_use]
    pub fn with_password(name: String, since: u64) -> Caller {
        let until = match name == ROOT {
            true => ValidUntil::PasswordChange,
            false => ValidUntil::Deletion,
        };
        Caller::User(name, since, until)
    }

    /// A user who has proved its identity without a password, such as with a client certificate.
    #[must_use]
    pub fn without_password(name: String, since: u64) -> Caller {
        Caller::User(name, since, ValidUntil::Deletion)
    }

    /// The change to its user that ends this caller's access, if it has a user.
    #[must_use]
    pub fn valid_until(&self) -> ValidUntil {
        match self {
            Caller::User(.., until) => *until,
            Caller::Anonymous | Caller::Supervisor => ValidUntil::default(),
        }
    }

    /// Whether the caller has no credentials.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        matches!(self, Caller::Anonymous)
    }
}

/// Read or write access to a key interval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permission {
    /// The first key.
    pub key: Vec<u8>,
    /// The exclusive end. As in etcd, empty means only `key`, and a single zero byte means
    /// unbounded.
    pub end: Vec<u8>,
    /// The type of access.
    pub right: PermissionType,
}

impl Permission {
    /// Whether it permits nothing, or starts before all keys. etcd rejects both.
    #[must_use]
    pub fn is_void(&self) -> bool {
        self.key.is_empty() || (!matches!(self.end[..], [] | [0]) && self.end <= self.key)
    }
}

/// The permissions of one caller at one moment. Each check fails with [`AccessError::Denied`].
#[derive(Debug, PartialEq, Eq)]
pub enum Permissions<'a> {
    /// The caller has the `root` role, or authentication is disabled.
    All,
    /// The user's name, and what its roles permit.
    Only(&'a str, Arc<Grants>),
}

type CheckResult = Result<(), AccessError>;

impl Access {
    /// The user that a caller was authenticated as, unless the caller has expired. `since` is the
    /// revision at which the caller's password was set. It tells this user from a deleted one of
    /// the same name.
    fn user_of(&self, name: &str, since: u64, until: ValidUntil) -> Option<(&String, &User)> {
        let (name, user) = self.users.get_key_value(name)?;
        // The user was added at `first_since`, and its password was last set at `user.since`.
        let oldest = match until {
            ValidUntil::Deletion => user.first_since.unwrap_or(user.since),
            ValidUntil::PasswordChange => user.since,
        };
        (oldest..=user.since)
            .contains(&since)
            .then_some((name, user))
    }

    /// Whether a caller was authenticated since its password last changed.
    #[must_use]
    pub fn has_current_password(&self, caller: &Caller) -> bool {
        matches!(caller, Caller::User(name, since, _)
            if self.users.get(name).is_some_and(|user| user.since == *since))
    }

    /// Whether the callers of a user, or those without one, certainly have the same permissions in
    /// `other`.
    #[must_use]
    pub fn treats_alike(&self, other: &Access, user: Option<&str>) -> bool {
        let here = user.and_then(|name| self.users.get(name));
        let mut roles = here.into_iter().flat_map(|user| &user.roles);
        self.enabled == other.enabled
            && here == user.and_then(|name| other.users.get(name))
            && roles.all(|role| self.roles.get(role) == other.roles.get(role))
    }

    /// The current permissions of a caller.
    ///
    /// # Errors
    ///
    /// The caller is anonymous, or no longer valid ([`ValidUntil`]).
    pub fn permissions(&self, caller: &Caller) -> Result<Permissions<'_>, AccessError> {
        let user = match caller {
            _ if !self.enabled => return Ok(Permissions::All),
            Caller::Supervisor => return Ok(Permissions::All),
            Caller::Anonymous => return Err(AccessError::Anonymous),
            Caller::User(name, since, until) => self.user_of(name, *since, *until),
        };
        let (name, user) = user.ok_or(AccessError::BadToken)?;
        let roles = &user.roles;
        if roles.contains(ROOT) {
            return Ok(Permissions::All);
        }
        Ok(Permissions::Only(name, self.grants.get(roles, &self.roles)))
    }
}

impl Permissions<'_> {
    /// Requires the `root` role.
    pub fn root(&self) -> CheckResult {
        // No key permission grants this, so only an unrestricted caller passes.
        let is_granted = false;
        self.require(is_granted, "the root role")
    }

    /// Fails with the missing permission, unless it is granted or the caller is unrestricted.
    fn require(&self, is_granted: bool, permission: impl Display) -> CheckResult {
        match self {
            Permissions::Only(user, _) if !is_granted => Err(AccessError::Denied(format!(
                "user {user:?} lacks {permission}"
            ))),
            _ => Ok(()),
        }
    }

    /// Checks access to every key in an interval. Several permissions may cover it together.
    pub fn keys(&self, right: PermissionType, keys: &Keys) -> CheckResult {
        let Some(denied) = self.first_denied(right, keys.first()) else {
            return Ok(());
        };
        // The interval is covered if the first denied key lies beyond its end.
        let is_covered = match keys {
            Keys::One(key) => denied[..] > key[..],
            Keys::Between(first, end) => denied[..] > first[..] && denied[..] >= end[..],
            Keys::From(_) => false,
        };
        let right = right.name();
        match keys {
            // An open interval ends with two dots, which read as an ellipsis.
            Keys::From(first) if matches!(first[..], [] | [0]) => {
                self.require(is_covered, format_args!("{right} permission on all keys"))
            }
            Keys::From(first) => {
                let first = Keys::One(first.clone());
                self.require(
                    is_covered,
                    format_args!("{right} permission on all keys from {first}"),
                )
            }
            _ => self.require(is_covered, format_args!("{right} permission on {keys}")),
        }
    }

    /// The first key at or after `from` that the caller may not access.
    fn first_denied<'a>(&'a self, right: PermissionType, from: &'a [u8]) -> Option<&'a [u8]> {
        match self {
            Permissions::All => None,
            Permissions::Only(_, grants) => grants.first_denied(right, from),
        }
    }

    /// The parts of an interval that may be read, in order and without overlaps.
    #[must_use]
    pub fn readable(&self, keys: &Keys) -> Vec<Keys> {
        match self {
            Permissions::All => vec![keys.clone()],
            Permissions::Only(_, grants) => grants.readable(keys),
        }
    }

    /// Checks access to one key.
    pub fn key(&self, right: PermissionType, key: &Payload) -> CheckResult {
        self.keys(right, &Keys::One(key.clone()))
    }

    /// Checks access to all keys attached to a lease. Leases have no owner, so their keys protect
    /// them.
    pub fn lease(&self, right: PermissionType, lease: i64, store: &Store) -> CheckResult {
        self.check_each_key(right, |from| store.key_of_lease(lease, from))
    }

    /// Checks access to sorted keys that were read from a lease.
    pub fn lease_items(&self, right: PermissionType, items: &[KeyValue]) -> CheckResult {
        self.check_each_key(right, |from| {
            let first = items.partition_point(|item| item.key[..] < *from);
            items.get(first).map(|item| &item.key)
        })
    }

    /// Checks that the caller may revoke a lease or attach a key to it. Migrating keys count too.
    pub fn change_lease(&self, lease: i64, store: &Store) -> CheckResult {
        self.lease(PermissionType::Write, lease, store)?;
        self.check_each_key(PermissionType::Write, |from| {
            store.staged_key_of_lease(lease, from)
        })
    }

    /// Checks access to a sorted key set, where `next` returns the first key at or after its
    /// argument. Each step skips a whole permission, so the cost does not depend on the number of
    /// keys.
    fn check_each_key<'k>(
        &self,
        right: PermissionType,
        next: impl Fn(&[u8]) -> Option<&'k Payload>,
    ) -> CheckResult {
        let mut from = &[][..];
        while let Some(key) = next(from)
            && let Some(denied) = self.first_denied(right, key)
        {
            // `denied` is the first inaccessible key at or after `key`, so `key` is accessible if
            // `denied` lies beyond it. The error omits the key, whose name may be a secret.
            self.require(
                denied[..] > key[..],
                format_args!("{} permission on a key of the lease", right.name()),
            )?;
            from = denied;
        }
        Ok(())
    }

    /// Checks the keys that a command names. The keys of its leases need a
    /// [`LeaseGuard`](super::LeaseGuard). A caller that returns the previous value of a plain put
    /// or delete must also check read access.
    pub fn command(&self, command: &Command) -> CheckResult {
        match command {
            Command::Put { key, .. } | Command::Delete { key } => {
                self.key(PermissionType::Write, key)
            }
            Command::CompareAndSet { key, .. } => self.key(PermissionType::ReadWrite, key),
            Command::Transaction(transaction) => self.transaction(transaction),
            Command::OpenSession
            | Command::CloseSession { .. }
            | Command::GrantLease { .. }
            | Command::RevokeLeases { .. } => Ok(()),
            Command::Compact { .. }
            | Command::SetSettings { .. }
            | Command::Import { .. }
            | Command::SharedLeases { .. }
            | Command::Migration { .. } => self.root(),
        }
    }

    /// Checks the comparisons and both branches of a transaction.
    fn transaction(&self, transaction: &Transaction) -> CheckResult {
        let right_for_write = |returns_previous_value| {
            if returns_previous_value {
                PermissionType::ReadWrite
            } else {
                PermissionType::Write
            }
        };
        for compare in &transaction.compares {
            self.keys(PermissionType::Read, &compare.keys)?;
        }
        let mut operations = transaction.success.iter().chain(&transaction.failure);
        operations.try_for_each(|operation| match operation {
            Operation::Range(range) => self.keys(PermissionType::Read, &range.keys),
            Operation::Put(put) => self.key(right_for_write(put.previous), &put.key),
            Operation::Delete { keys, previous } => self.keys(right_for_write(*previous), keys),
            Operation::Transaction(inner) => self.transaction(inner),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn sealed_keys_still_protect_their_lease() {
        use raftwerk_kv::{MigrationStep, Put, Request};
        let lease = 7;
        let put = Put {
            lease: Some(lease),
            ..Put::new("k", "v")
        };
        let step = MigrationStep::Seal {
            parts: vec![Keys::all()],
            retires_source: false,
            source_anchor: Payload::default(),
        };
        let mut store = Store::new();
        for (index, command) in (1..).zip([
            Command::GrantLease { lease, seconds: 9 },
            Command::Transaction(Transaction {
                compares: Vec::new(),
                success: vec![Operation::Put(put)],
                failure: Vec::new(),
            }),
            Command::Migration { id: 1, step },
        ]) {
            store.apply(index, 0, &Request::from(command).encode());
        }
        // The migration has set the key aside, but Ada, who has no permissions, is still rejected.
        assert_eq!(store.keys_of_lease(lease).count(), 0);
        let ada = Permissions::Only("ada", Grants::of([]).into());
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
        // Authenticate once after the user is added, and once after each password change.
        let mut callers = Vec::new();
        for change in [&add, &rotate, &rotate] {
            access.change(change.clone()).unwrap();
            callers.push(Caller::with_password("ada".into(), access.revision));
        }
        for caller in &callers {
            assert!(access.permissions(caller).is_ok());
            assert_eq!(access.has_current_password(caller), *caller == callers[2]);
        }
        // A new user with the same name must not revive the old callers.
        for change in [Change::DeleteUser("ada".into()), add, rotate] {
            access.change(change).unwrap();
            for caller in &callers {
                assert_eq!(access.permissions(caller), Err(AccessError::BadToken));
            }
        }
    }

    #[test]
    fn change_of_a_role_reaches_a_user_who_was_checked_before() {
        use crate::access::Change;
        let mut access = Access {
            enabled: true,
            ..Access::default()
        };
        let ada = Caller::with_password("ada".into(), 1);
        for (change, may_write_key) in [
            (Change::AddUser("ada".into(), None), false),
            (Change::AddRole("app".into()), false),
            (Change::GrantRole("ada".into(), "app".into()), false),
            (
                Change::GrantPermission("app".into(), may_write(1, None)),
                true,
            ),
            (
                Change::RevokePermission("app".into(), vec![1], Vec::new()),
                false,
            ),
        ] {
            access.change(change).unwrap();
            let check = access
                .permissions(&ada)
                .unwrap()
                .key(PermissionType::Write, &[1].into());
            assert_eq!(check.is_ok(), may_write_key);
        }
    }

    #[test]
    fn change_concerns_only_the_users_of_its_role() {
        use crate::access::Change;
        let mut before = Access::default();
        for change in [
            Change::AddUser("ada".into(), None),
            Change::AddUser("bob".into(), None),
            Change::AddRole("app".into()),
            Change::GrantRole("ada".into(), "app".into()),
        ] {
            before.change(change).unwrap();
        }
        for change in [
            Change::GrantPermission("app".into(), may_write(1, None)),
            Change::RevokeRole("ada".into(), "app".into()),
            Change::DeleteRole("app".into()),
            Change::DeleteUser("ada".into()),
        ] {
            let mut after = before.clone();
            after.change(change).unwrap();
            let alike =
                [Some("ada"), Some("bob"), None].map(|user| before.treats_alike(&after, user));
            assert_eq!(alike, [false, true, true]);
        }
    }

    fn may_write(key: u8, end: Option<u8>) -> Permission {
        Permission {
            key: vec![key],
            end: Vec::from_iter(end),
            right: PermissionType::Write,
        }
    }

    proptest! {
        /// `granted` lists write permissions as (first key, optional end).
        #[test]
        fn key_set_needs_one_search_per_permission(
            mut granted in prop::collection::vec((1..40u8, prop::option::of(0..60u8)), 0..6),
            keys in prop::collection::btree_set(prop::collection::vec(1..30u8, 1..3), 0..40),
        ) {
            granted.sort_unstable();
            let permissions = Vec::from_iter(granted.iter().map(|(key, end)| may_write(*key, *end)));
            let checker = Permissions::Only("ada", Grants::of(&permissions).into());
            let keys = Vec::from_iter(keys.into_iter().map(Payload::from));
            let searches = std::cell::Cell::new(0);
            let result = checker.check_each_key(PermissionType::Write, |from| {
                searches.set(searches.get() + 1);
                keys.iter().find(|key| key[..] >= *from)
            });
            prop_assert_eq!(result.is_ok(), keys.iter().all(|key| checker.key(PermissionType::Write, key).is_ok()));
            prop_assert!(searches.get() <= permissions.len() + 1);
        }

        /// `granted` lists permissions as (first key, optional end, read rather than write).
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
                right: if *reads { PermissionType::Read } else { PermissionType::Write },
            }).collect();
            // As in etcd, an end of 0 is unbounded. A permission without an end covers only one
            // key, which is never all keys that start with `byte`.
            let covered = |byte| granted.iter().any(|(key, end, reads)| {
                *reads && *key <= byte && end.is_some_and(|end| end == 0 || byte < end)
            });
            let keys = Keys::Between([first].into(), [first + length].into());
            let allowed = Permissions::Only("ada", Grants::of(&permissions).into()).keys(PermissionType::Read, &keys);
            prop_assert_eq!(allowed.is_ok(), (first..first + length).all(covered));
        }
    }

    /// Nodes of 0.11.0 read this form in forwarded requests and lease tickets.
    #[test]
    fn caller_is_sent_as_a_name_and_a_revision() {
        let sent = serde_json::to_string(&Caller::with_password(ROOT.into(), 7)).unwrap();
        assert_eq!(sent, r#"{"User":["root",7]}"#);
        let received: Caller = serde_json::from_str(&sent).unwrap();
        assert_eq!(received, Caller::without_password(ROOT.into(), 7));
    }
}

//! Makes users, roles, grants and limits match a file. The user `root`, the role `root`, passwords and
//! the authentication state never change.

use super::{Access, Change, Permission, ROOT};
use raftwerk_wire::access::DifferenceAction::{self, Add, Keep, Remove};
use raftwerk_wire::client::Problem;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// What a file asks for.
#[derive(Clone, Debug, Default)]
pub struct Desired {
    /// Roles by user name.
    pub users: BTreeMap<String, BTreeSet<String>>,
    /// Permissions by role name.
    pub roles: BTreeMap<String, Vec<Permission>>,
    /// Byte limits by prefix.
    pub byte_limits: BTreeMap<String, u64>,
    /// Watch limits by role name.
    pub watch_limits: BTreeMap<String, u64>,
    /// Remove what the file lacks.
    pub prunes: bool,
}

/// One thing that a file can list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// A role.
    Role(String),
    /// A role's permission.
    Permission(String, Permission),
    /// A role's watch limit.
    WatchLimit(String, u64),
    /// A user.
    User(String),
    /// `(user, role)`.
    Grant(String, String),
    /// The byte limit of a prefix.
    ByteLimit(String, u64),
}

/// An item that differs between the cluster and a file, and what is done about it.
pub type Difference = (DifferenceAction, Item);

/// What makes two items the same, even if their values differ. A role or user sorts before the items
/// that need it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Identity<'a> {
    Role(&'a str),
    Permission(&'a str, &'a [u8], &'a [u8]),
    WatchLimit(&'a str),
    User(&'a str),
    Grant(&'a str, &'a str),
    ByteLimit(&'a str),
}

impl Item {
    fn identity(&self) -> Identity<'_> {
        match self {
            Item::Role(role) => Identity::Role(role),
            Item::Permission(role, it) => Identity::Permission(role, &it.key, &it.end),
            Item::WatchLimit(role, _) => Identity::WatchLimit(role),
            Item::User(user) => Identity::User(user),
            Item::Grant(user, role) => Identity::Grant(user, role),
            Item::ByteLimit(prefix, _) => Identity::ByteLimit(prefix),
        }
    }

    /// The role that the item defines, in whole or in part.
    fn defined_role(&self) -> Option<&String> {
        match self {
            Item::Role(role) | Item::Permission(role, _) | Item::WatchLimit(role, _) => Some(role),
            Item::User(_) | Item::Grant(..) | Item::ByteLimit(..) => None,
        }
    }

    /// The change that carries out an action.
    #[must_use]
    pub fn change(&self, action: DifferenceAction) -> Option<Change> {
        Some(match (action, self.clone()) {
            (Keep, _) => return None,
            (Remove, Item::Role(role)) => Change::DeleteRole(role),
            (Remove, Item::Permission(role, it)) => Change::RevokePermission(role, it.key, it.end),
            (Remove, Item::WatchLimit(role, _)) => Change::LimitWatches(role, None),
            (Remove, Item::User(user)) => Change::DeleteUser(user),
            (Remove, Item::Grant(user, role)) => Change::RevokeRole(user, role),
            (Remove, Item::ByteLimit(prefix, _)) => Change::LimitBytes(prefix, None),
            (_, Item::Role(role)) => Change::AddRole(role),
            (_, Item::Permission(role, permission)) => Change::GrantPermission(role, permission),
            (_, Item::WatchLimit(role, limit)) => Change::LimitWatches(role, Some(limit)),
            (_, Item::User(user)) => Change::AddUser(user, None),
            (_, Item::Grant(user, role)) => Change::GrantRole(user, role),
            (_, Item::ByteLimit(prefix, limit)) => Change::LimitBytes(prefix, Some(limit)),
        })
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Item::Role(role) => write!(f, "role {role:?}"),
            Item::Permission(role, permission) => {
                let key = String::from_utf8_lossy(&permission.key);
                write!(f, "the permission of role {role:?} on {key:?}")
            }
            Item::WatchLimit(role, _) => write!(f, "the watch limit of role {role:?}"),
            Item::User(user) => write!(f, "user {user:?}"),
            Item::Grant(user, role) => write!(f, "role {role:?} of user {user:?}"),
            Item::ByteLimit(prefix, _) => write!(f, "the byte limit of {prefix:?}"),
        }
    }
}

impl Desired {
    /// The file that describes `access`.
    fn of(access: &Access) -> Desired {
        let users = access.users.iter();
        Desired {
            users: users
                .map(|(name, user)| (name.clone(), user.roles.clone()))
                .collect(),
            roles: access.roles.clone(),
            byte_limits: access.byte_limits.clone(),
            watch_limits: access.watch_limits.clone(),
            prunes: false,
        }
    }

    /// Everything in the file, except for the user and the role `root`.
    fn items(&self) -> Vec<Item> {
        let mut items = Vec::new();
        for (role, permissions) in self.roles.iter().filter(|(role, _)| *role != ROOT) {
            items.push(Item::Role(role.clone()));
            items.extend(
                permissions
                    .iter()
                    .map(|it| Item::Permission(role.clone(), it.clone())),
            );
        }
        for (user, roles) in self.users.iter().filter(|(user, _)| *user != ROOT) {
            items.push(Item::User(user.clone()));
            items.extend(
                roles
                    .iter()
                    .map(|role| Item::Grant(user.clone(), role.clone())),
            );
        }
        for (role, limit) in &self.watch_limits {
            items.push(Item::WatchLimit(role.clone(), *limit));
        }
        for (prefix, limit) in &self.byte_limits {
            items.push(Item::ByteLimit(prefix.clone(), *limit));
        }
        items
    }
}

impl Access {
    /// Changes everything that differs from a file, and returns the differences.
    ///
    /// # Errors
    /// The file is invalid, for this reason. Some changes may have been made, so pass a copy.
    pub(crate) fn match_file(&mut self, file: &Desired) -> Result<Vec<Difference>, String> {
        let wanted = file.items();
        let differences = self.differences(&wanted, file.prunes)?;
        // Remove an item before the role or user that it needs.
        let removals = differences
            .iter()
            .rev()
            .filter(|(action, _)| *action == Remove);
        let others = differences.iter().filter(|(action, _)| *action != Remove);
        for (action, item) in removals.chain(others) {
            if let Some(change) = item.change(*action) {
                let result = self.change(change);
                result.map_err(|err| format!("{item}: {}", Problem::from(err).detail))?;
            }
        }
        // An unchanged grant or limit has gone with its role, if the file lacks that role.
        for item in &wanted {
            if let Item::Grant(_, role) | Item::WatchLimit(role, _) = item
                && role != ROOT
                && !self.roles.contains_key(role)
            {
                return Err(format!("{item}: the file does not define that role"));
            }
        }
        Ok(differences)
    }

    fn differences(&self, wanted: &[Item], prunes: bool) -> Result<Vec<Difference>, String> {
        let existing = Desired::of(self).items();
        let mut pairs = BTreeMap::<Identity, (Option<&Item>, Option<&Item>)>::new();
        for item in &existing {
            pairs.insert(item.identity(), (Some(item), None));
        }
        for item in wanted {
            let (_, new) = pairs.entry(item.identity()).or_default();
            if new.replace(item).is_some_and(|other| other != item) {
                return Err(format!("{item} is listed twice, with different types"));
            }
        }
        // Deleting a role would revoke it from `root`.
        let is_kept_for_root = |role: &String| {
            let is_listed = pairs
                .get(&Identity::Role(role))
                .is_some_and(|(_, new)| new.is_some());
            !is_listed
                && self
                    .users
                    .get(ROOT)
                    .is_some_and(|root| root.roles.contains(role))
        };
        let mut differences = Vec::new();
        for pair in pairs.values() {
            let (action, item) = match *pair {
                (None, Some(new @ Item::Permission(_, permission))) if permission.is_void() => {
                    return Err(format!("{new} covers no key"));
                }
                (None, Some(new)) => (Add, new),
                (Some(old), Some(new)) if old != new => (DifferenceAction::Change, new),
                (Some(old), None)
                    if !prunes || old.defined_role().is_some_and(is_kept_for_root) =>
                {
                    (Keep, old)
                }
                (Some(old), None) => (Remove, old),
                _ => continue,
            };
            differences.push((action, item.clone()));
        }
        Ok(differences)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::Password;
    use proptest::prelude::*;
    use raftwerk_wire::access::PermissionType::{Read, Write};

    /// Few names, so that two files overlap.
    fn file() -> impl Strategy<Value = Desired> {
        let permissions = prop::collection::btree_map(1..4u8, any::<bool>(), 0..3);
        let roles =
            prop::collection::btree_map("[a-c]", (permissions, any::<Option<bool>>()), 0..3);
        let users =
            prop::collection::btree_map("[u-w]", prop::collection::btree_set("[a-c]", 0..3), 0..3);
        let limits = prop::collection::btree_map("[p-q]", 0..2u64, 0..2);
        (roles, users, limits).prop_map(|(roles, mut users, byte_limits)| {
            users
                .values_mut()
                .for_each(|granted| granted.retain(|role| roles.contains_key(role)));
            let mut file = Desired {
                users,
                byte_limits,
                ..Desired::default()
            };
            for (role, (permissions, limit)) in roles {
                let permissions = permissions.into_iter().map(|(key, reads)| Permission {
                    key: vec![key],
                    end: Vec::new(),
                    right: if reads { Read } else { Write },
                });
                file.watch_limits
                    .extend(limit.map(|limit| (role.clone(), u64::from(limit))));
                file.roles.insert(role, permissions.collect());
            }
            file
        })
    }

    proptest! {
        #[test]
        fn result_matches_the_file_and_only_pruning_removes(old in file(), mut new in file(), prunes: bool) {
            let mut access = Access::default();
            access.match_file(&old).unwrap();
            new.prunes = prunes;
            access.match_file(&new).unwrap();
            let result = Desired::of(&access).items();
            if prunes {
                prop_assert_eq!(&result, &new.items());
            } else {
                let is_present = |item: &Item| result.iter().any(|it| it.identity() == item.identity());
                prop_assert!(old.items().iter().all(is_present));
                prop_assert!(new.items().iter().all(|item| result.contains(item)));
            }
            let before = access.clone();
            prop_assert!(access.match_file(&new).unwrap().iter().all(|(action, _)| *action == Keep));
            prop_assert_eq!(access, before);
        }
    }

    fn with_root() -> Access {
        let mut access = Access::default();
        for change in [
            Change::AddRole("ops".into()),
            Change::AddRole("app".into()),
            Change::AddUser(ROOT.into(), None),
            Change::GrantRole(ROOT.into(), "ops".into()),
            Change::AddUser("ada".into(), Some(Password::Bcrypt("hash".into()))),
            Change::GrantRole("ada".into(), "app".into()),
        ] {
            access.change(change).unwrap();
        }
        access
    }

    #[test]
    fn pruning_spares_root_its_roles_and_passwords() {
        let mut access = with_root();
        let file = Desired {
            users: [
                ("ada".into(), [].into()),
                (ROOT.into(), ["app".into()].into()),
            ]
            .into(),
            prunes: true,
            ..Desired::default()
        };
        let differences = access.match_file(&file).unwrap();
        assert!(differences.contains(&(Keep, Item::Role("ops".into()))));
        assert_eq!(access.users[ROOT], with_root().users[ROOT]);
        assert_eq!(
            access.users["ada"].password,
            with_root().users["ada"].password
        );
        assert_eq!(Vec::from_iter(access.roles.keys()), ["ops"]);
    }

    #[test]
    fn grant_of_a_pruned_role_is_an_error() {
        let mut file = Desired::of(&with_root());
        file.roles.remove("app");
        assert!(with_root().match_file(&file).is_ok());
        file.prunes = true;
        let message = with_root().match_file(&file).unwrap_err();
        assert!(
            message.starts_with(r#"role "app" of user "ada""#),
            "{message}"
        );
    }
}

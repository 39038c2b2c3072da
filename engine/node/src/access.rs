//! Role-based access control, as in etcd: a user has roles, a role may read or write key intervals, and
//! the role `root` may do everything. All APIs share these users, and this module is protocol-independent.
//!
//! This file has the data and its changes. `permissions` decides what a caller may do, and
//! [`freshness`](crate::freshness) keeps those decisions current. `limits` finds the limits that apply,
//! and `file` compares everything with a file. Authentication needs cryptography and a clock, so it is
//! left to the API.

mod file;
mod grants;
mod limits;
mod permissions;

pub use file::{Desired, Difference, Item};
pub use limits::OverfullPrefixes;
pub use permissions::{Caller, Permission, Permissions, ValidUntil};

use grants::GrantCache;
use raftwerk_kv::MAX_KEY_BYTES;
use raftwerk_wire::access::{AccessError, MAX_NAME_BYTES};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::num::NonZeroU32;

/// The role that may do everything, and the user that always has it.
pub const ROOT: &str = "root";

/// The users, roles and authentication state of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Access {
    /// Whether authentication is enabled.
    pub enabled: bool,
    /// Incremented by each change to users or roles.
    pub revision: u64,
    /// The users, by name.
    pub users: BTreeMap<String, User>,
    /// The roles by name, each with its permissions sorted by key.
    pub roles: BTreeMap<String, Vec<Permission>>,
    /// The token signing key. It is regenerated whenever authentication is enabled.
    pub secret: Secret,
    /// The most bytes of keys and values that each group may hold under a prefix. 0.11.0 drops this
    /// field and the next when it changes the settings.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub byte_limits: BTreeMap<String, u64>,
    /// By role, the most watches that each of its users may have on one node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub watch_limits: BTreeMap<String, u64>,
    /// Built from `roles` on first use. Once a caller has been checked, only [`Access::change`] may
    /// change them.
    #[serde(skip)]
    grants: GrantCache,
}

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// The names of its roles.
    pub roles: BTreeSet<String>,
    /// Without a password, the user can authenticate only with a client certificate.
    pub password: Option<Password>,
    /// The [`Access::revision`] at which the password was last set. Older tokens are invalid.
    pub since: u64,
    /// The revision at which the user was added, or `None` if that is still `since`. A caller that
    /// was authenticated before this revision belongs to a deleted user of the same name. If an
    /// older node drops this field, streams that were opened with an earlier password end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_since: Option<u64>,
}

/// Bytes that are redacted in `Debug` output.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret(pub [u8; 32]);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

/// The salted hash of a password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Password {
    /// A password that bcrypt cannot hash because it contains a NUL byte, or one that an
    /// earlier release set.
    Pbkdf2 {
        /// The number of rounds.
        rounds: NonZeroU32,
        /// A random salt, unique to this password.
        salt: Secret,
        /// The derived key.
        hash: Secret,
    },
    /// A bcrypt hash in text form, as in etcd: the default for a new password, and the format in an
    /// etcd backup.
    Bcrypt(String),
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(password)")
    }
}

/// A change to users or roles.
#[derive(Clone, Debug)]
pub enum Change {
    /// Enable authentication, and sign tokens with this secret.
    Enable(Secret),
    /// Disable authentication.
    Disable,
    /// Add a user.
    AddUser(String, Option<Password>),
    /// Change a user's password.
    SetPassword(String, Password),
    /// Delete a user.
    DeleteUser(String),
    /// Grant a role: `(user, role)`.
    GrantRole(String, String),
    /// Revoke a role: `(user, role)`.
    RevokeRole(String, String),
    /// Add a role.
    AddRole(String),
    /// Delete a role, and revoke it from all users.
    DeleteRole(String),
    /// Grant a role a permission, replacing any for the same interval.
    GrantPermission(String, Permission),
    /// Revoke a permission: `(role, key, range end)`.
    RevokePermission(String, Vec<u8>, Vec<u8>),
    /// Set or remove the byte limit of a prefix.
    LimitBytes(String, Option<u64>),
    /// Set or remove the watch limit of a role.
    LimitWatches(String, Option<u64>),
}

impl Access {
    /// Applies a change.
    ///
    /// # Errors
    /// The change is invalid. Nothing was changed.
    pub fn change(&mut self, change: Change) -> Result<(), AccessError> {
        // Every arm validates before it mutates, so an error leaves the state unchanged.
        let next_revision = self.revision + 1;
        let is_protected = |name: &str| self.enabled && name == ROOT;
        match change {
            Change::DeleteUser(name) | Change::DeleteRole(name) if is_protected(&name) => {
                return Err(AccessError::RootRequired);
            }
            Change::RevokeRole(user, role) if is_protected(&user) && role == ROOT => {
                return Err(AccessError::RootRequired);
            }
            Change::AddUser(name, _) | Change::AddRole(name) if name.len() > MAX_NAME_BYTES => {
                return Err(AccessError::NameTooLong);
            }
            Change::Enable(_) if self.enabled => return Ok(()),
            Change::Disable if !self.enabled => return Ok(()),
            Change::Enable(secret) => {
                let root = self.users.get(ROOT).ok_or(AccessError::NoRootUser)?;
                require(root.roles.contains(ROOT), AccessError::NoRootRole)?;
                self.enabled = true;
                self.secret = secret;
                // As in etcd, enabling authentication does not increment the revision.
                return Ok(());
            }
            Change::Disable => self.enabled = false,
            Change::AddUser(name, password) => {
                require(!name.is_empty(), AccessError::EmptyUser)?;
                require(!self.users.contains_key(&name), AccessError::UserExists)?;
                let user = self.users.entry(name).or_default();
                user.password = password;
                user.since = next_revision;
            }
            Change::SetPassword(name, password) => {
                let user = self.user(&name)?;
                user.first_since.get_or_insert(user.since);
                user.password = Some(password);
                user.since = next_revision;
            }
            Change::DeleteUser(name) => {
                self.users.remove(&name).ok_or(AccessError::NoSuchUser)?;
            }
            Change::GrantRole(user, role) => {
                let exists = role == ROOT || self.roles.contains_key(&role);
                let user = self.user(&user)?;
                require(exists, AccessError::NoSuchRole)?;
                user.roles.insert(role);
            }
            Change::RevokeRole(user, role) => {
                require(
                    self.user(&user)?.roles.remove(&role),
                    AccessError::RoleNotGranted,
                )?;
            }
            Change::AddRole(name) => {
                require(!name.is_empty(), AccessError::EmptyRole)?;
                require(!self.roles.contains_key(&name), AccessError::RoleExists)?;
                self.roles.insert(name, Vec::new());
            }
            Change::DeleteRole(name) => {
                self.roles.remove(&name).ok_or(AccessError::NoSuchRole)?;
                self.watch_limits.remove(&name);
                for user in self.users.values_mut() {
                    user.roles.remove(&name);
                }
            }
            Change::GrantPermission(role, new) => {
                let permissions = self.role(&role)?;
                match position(permissions, &new.key, &new.end) {
                    Ok(index) => permissions[index] = new,
                    Err(index) => permissions.insert(index, new),
                }
            }
            Change::RevokePermission(role, key, end) => {
                let permissions = self.role(&role)?;
                let index = position(permissions, &key, &end);
                permissions.remove(index.map_err(|_| AccessError::PermissionNotGranted)?);
            }
            Change::LimitBytes(prefix, Some(bytes)) => {
                let is_valid = (1..=MAX_KEY_BYTES).contains(&prefix.len());
                require(is_valid, AccessError::BadLimitPrefix)?;
                self.byte_limits.insert(prefix, bytes);
            }
            Change::LimitBytes(prefix, None) => {
                self.byte_limits
                    .remove(&prefix)
                    .ok_or(AccessError::NoSuchLimit)?;
            }
            Change::LimitWatches(role, Some(watches)) => {
                require(role != ROOT, AccessError::RootUnlimited)?;
                self.role(&role)?;
                self.watch_limits.insert(role, watches);
            }
            Change::LimitWatches(role, None) => {
                self.watch_limits
                    .remove(&role)
                    .ok_or(AccessError::NoSuchLimit)?;
            }
        }
        self.revision = next_revision;
        self.grants = GrantCache::default();
        Ok(())
    }

    /// A caller who may do everything.
    #[must_use]
    pub fn root(&self) -> Caller {
        let root = self.users.get(ROOT).filter(|_| self.enabled);
        root.map_or(Caller::Anonymous, |root| {
            Caller::without_password(ROOT.into(), root.since)
        })
    }

    fn user(&mut self, name: &str) -> Result<&mut User, AccessError> {
        self.users.get_mut(name).ok_or(AccessError::NoSuchUser)
    }

    fn role(&mut self, name: &str) -> Result<&mut Vec<Permission>, AccessError> {
        self.roles.get_mut(name).ok_or(AccessError::NoSuchRole)
    }
}

/// The index of an interval's permission, or its insertion point.
fn position(permissions: &[Permission], key: &[u8], end: &[u8]) -> Result<usize, usize> {
    permissions.binary_search_by_key(&(key, end), |permission| (&permission.key, &permission.end))
}

fn require(condition: bool, error: AccessError) -> Result<(), AccessError> {
    condition.then_some(()).ok_or(error)
}

//! Users and roles, as in etcd: a user has roles, a role may read or write intervals of keys, and the
//! role `root` may do everything. One set serves all APIs. Nothing here knows a protocol.
//!
//! This file has the data and its changes. `permissions` decides what a caller may do. `freshness`, `reads`
//! and `tickets` keep those decisions current. Authentication needs cryptography and a clock, so it is left
//! to the API.

mod freshness;
mod permissions;
mod reads;
mod tickets;

pub(crate) use freshness::PendingChanges;
pub use freshness::{LEASE_GUARD_LEVEL, LeaseGuard, leases_of};
pub use permissions::{Caller, Permission, Permissions};
pub use reads::{KnownSettings, ServedRead, enabling_revision, permissions_changed};
pub use tickets::{LeaseTicket, TicketStep};

use raftwerk_wire::access::{AccessError, NAME_BYTES};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::num::NonZeroU32;

/// The role that may do everything, and the user that always has it.
pub const ROOT: &str = "root";

/// Who may do what.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Access {
    /// Whether requests need a user.
    pub enabled: bool,
    /// Counts the changes of users and roles.
    pub revision: u64,
    /// The users, by name.
    pub users: BTreeMap<String, User>,
    /// The roles by name, each with its permissions in the order of their keys.
    pub roles: BTreeMap<String, Vec<Permission>>,
    /// Signs tokens. It is new each time that users are enabled.
    pub secret: Secret,
}

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// The names of its roles.
    pub roles: BTreeSet<String>,
    /// Without one, only a certificate identifies the user.
    pub password: Option<Password>,
    /// The revision at which it got this password. Tokens from before are invalid.
    pub since: u64,
    /// The first value of `since`, once the password has changed. Callers from that revision on are this
    /// user, and not a deleted one of the same name. If an older node drops the field, their streams end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_since: Option<u64>,
}

/// Bytes that no log line shows.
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
    /// One that was set here.
    Pbkdf2 {
        /// The number of rounds.
        rounds: NonZeroU32,
        /// Random bytes of this password alone.
        salt: Secret,
        /// The result.
        hash: Secret,
    },
    /// One from etcd, in the text form of bcrypt. Only a restore brings it, which needs feature level 6.
    Bcrypt(String),
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(password)")
    }
}

/// A change of users and roles.
#[derive(Clone, Debug)]
pub enum Change {
    /// Require users, and sign their tokens with this secret.
    Enable(Secret),
    /// Admit everybody.
    Disable,
    /// Add a user.
    AddUser(String, Option<Password>),
    /// Give a user another password.
    SetPassword(String, Password),
    /// Delete a user.
    DeleteUser(String),
    /// Give a user (first) a role (second).
    GrantRole(String, String),
    /// Take from a user (first) a role (second).
    RevokeRole(String, String),
    /// Add a role.
    AddRole(String),
    /// Delete a role, and take it from all users.
    DeleteRole(String),
    /// Give a role a permission, in place of one for the same interval.
    Permit(String, Permission),
    /// Take from a role the permission with this key and end.
    Forbid(String, Vec<u8>, Vec<u8>),
}

impl Access {
    /// Makes a change.
    ///
    /// # Errors
    /// It is not possible; nothing was changed.
    pub fn change(&mut self, change: Change) -> Result<(), AccessError> {
        let next = self.revision + 1;
        let is_needed = |name: &str| self.enabled && name == ROOT;
        match change {
            Change::DeleteUser(name) | Change::DeleteRole(name) if is_needed(&name) => {
                return Err(AccessError::RootIsNeeded);
            }
            Change::RevokeRole(user, role) if is_needed(&user) && role == ROOT => {
                return Err(AccessError::RootIsNeeded);
            }
            Change::AddUser(name, _) | Change::AddRole(name) if name.len() > NAME_BYTES => {
                return Err(AccessError::LongName);
            }
            Change::Enable(_) if self.enabled => return Ok(()),
            Change::Disable if !self.enabled => return Ok(()),
            Change::Enable(secret) => {
                let root = self.users.get(ROOT).ok_or(AccessError::NoRootUser)?;
                require(root.roles.contains(ROOT), AccessError::NoRootRole)?;
                (self.enabled, self.secret) = (true, secret);
                // etcd does not count it.
                return Ok(());
            }
            Change::Disable => self.enabled = false,
            Change::AddUser(name, password) => {
                require(!name.is_empty(), AccessError::EmptyUser)?;
                require(!self.users.contains_key(&name), AccessError::UserExists)?;
                let user = self.users.entry(name).or_default();
                (user.password, user.since) = (password, next);
            }
            Change::SetPassword(name, password) => {
                let user = self.user(&name)?;
                user.first_since.get_or_insert(user.since);
                (user.password, user.since) = (Some(password), next);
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
                for user in self.users.values_mut() {
                    user.roles.remove(&name);
                }
            }
            Change::Permit(role, new) => {
                let permissions = self.role(&role)?;
                match position(permissions, &new.key, &new.end) {
                    Ok(at) => permissions[at] = new,
                    Err(at) => permissions.insert(at, new),
                }
            }
            Change::Forbid(role, key, end) => {
                let permissions = self.role(&role)?;
                let at = position(permissions, &key, &end);
                permissions.remove(at.map_err(|_| AccessError::NotPermitted)?);
            }
        }
        self.revision = next;
        Ok(())
    }

    /// A caller who may do everything.
    #[must_use]
    pub fn root(&self) -> Caller {
        let root = self.users.get(ROOT).filter(|_| self.enabled);
        root.map_or(Caller::Anonymous, |root| {
            Caller::User(ROOT.into(), root.since)
        })
    }

    fn user(&mut self, name: &str) -> Result<&mut User, AccessError> {
        self.users.get_mut(name).ok_or(AccessError::NoSuchUser)
    }

    fn role(&mut self, name: &str) -> Result<&mut Vec<Permission>, AccessError> {
        self.roles.get_mut(name).ok_or(AccessError::NoSuchRole)
    }
}

/// Where the permission for an interval is, or where it belongs.
fn position(permissions: &[Permission], key: &[u8], end: &[u8]) -> Result<usize, usize> {
    permissions.binary_search_by_key(&(key, end), |one| (&one.key, &one.end))
}

fn require(holds: bool, otherwise: AccessError) -> Result<(), AccessError> {
    holds.then_some(()).ok_or(otherwise)
}

//! The JSON of `/v1/tokens` and `/v1/access`. The changes are also the verbs of `raftwerk access`.
//! [`AccessError`] says why a caller or a change is refused.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What may be done with keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum), value(rename_all = "lower"))]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// Get, list, compare and watch.
    Read,
    /// Put and delete.
    Write,
    /// Both.
    ReadWrite,
}

/// Body of `POST /v1/tokens`.
#[derive(Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// The name of the user.
    pub user: String,
    /// Its password.
    pub password: String,
}

/// A token for the header `Authorization: Bearer`.
#[derive(Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Token {
    /// The token.
    pub token: String,
    /// All nodes accept it for this long, and each for this long after its last use there.
    pub seconds: u64,
}

/// Body of `POST /v1/access`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "clap", derive(clap::Subcommand))]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum AccessChange {
    /// Require a user for every request. The user root must have the role root.
    Enable {},
    /// Admit everybody again.
    Disable {},
    /// Add a user. Without a password, only a certificate identifies it.
    AddUser {
        /// Its name.
        user: String,
        /// Its password.
        #[cfg_attr(feature = "openapi", schema(min_length = 1))]
        password: Option<String>,
    },
    /// Change the password of a user, which ends its tokens.
    SetPassword {
        /// The user.
        user: String,
        /// The new password.
        #[cfg_attr(feature = "openapi", schema(min_length = 1))]
        password: String,
    },
    /// Delete a user.
    DeleteUser {
        /// The user.
        user: String,
    },
    /// Add a role.
    AddRole {
        /// Its name.
        role: String,
    },
    /// Delete a role, and take it from all users.
    DeleteRole {
        /// The role.
        role: String,
    },
    /// Give a user a role.
    Grant {
        /// The user.
        user: String,
        /// The role.
        role: String,
    },
    /// Take a role from a user.
    Revoke {
        /// The user.
        user: String,
        /// The role.
        role: String,
    },
    /// Let a role read or write a key.
    Permit {
        /// The role.
        role: String,
        /// What it may do.
        right: Right,
        /// The key.
        key: String,
        /// All keys that begin with it.
        #[serde(default)]
        #[cfg_attr(feature = "clap", arg(long))]
        prefix: bool,
        /// With --prefix: allow an empty KEY, which matches every key.
        #[serde(skip)]
        #[cfg_attr(feature = "clap", arg(long, requires = "prefix"))]
        all: bool,
    },
    /// Take back a permission.
    Forbid {
        /// The role.
        role: String,
        /// The key, as it was permitted.
        key: String,
        /// It was permitted as a prefix.
        #[serde(default)]
        #[cfg_attr(feature = "clap", arg(long))]
        prefix: bool,
    },
}

/// Answer of `GET /v1/access`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AccessList {
    /// Whether requests need a user.
    pub enabled: bool,
    /// Each user with its roles.
    pub users: BTreeMap<String, Vec<String>>,
    /// Each role with its permissions.
    pub roles: BTreeMap<String, Vec<KeyPermission>>,
}

/// A right for an interval of keys.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyPermission {
    /// What may be done.
    pub right: Right,
    /// The first key.
    pub key: String,
    /// The key after the last. Empty: only the first key; U+0000: there is no end.
    pub end: String,
}

/// Longest name of a user or role, in bytes: a token contains it, and has to fit into a header.
pub const NAME_BYTES: usize = 256;

/// Why a caller or a change is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessError {
    /// The request names no user.
    Anonymous,
    /// The token is forged, has expired, or is older than the user's password.
    BadToken,
    /// The name or the password is wrong.
    BadPassword,
    /// The user lacks the right.
    Denied,
    /// Too many passwords are being hashed.
    Busy,
    /// There are no tokens while users are not enabled.
    NotEnabled,
    /// The name of a new user is empty.
    EmptyUser,
    /// The name of a new role is empty.
    EmptyRole,
    /// A name is longer than [`NAME_BYTES`].
    LongName,
    /// A user has this name.
    UserExists,
    /// A role has this name.
    RoleExists,
    /// No user has this name.
    NoSuchUser,
    /// No role has this name.
    NoSuchRole,
    /// The user does not have the role.
    RoleNotGranted,
    /// The role does not have the permission.
    NotPermitted,
    /// Users cannot be enabled without the user `root`.
    NoRootUser,
    /// Nor if that lacks the role `root`.
    NoRootRole,
    /// While users are enabled, `root` stays.
    RootIsNeeded,
}

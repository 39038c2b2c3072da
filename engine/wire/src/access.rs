//! The JSON bodies of `/v1/tokens` and `/v1/access`. [`AccessChange`] also defines the subcommands
//! of `raftwerk access`.

mod file;

pub use file::{
    AccessDifference, AccessDifferences, AccessFile, DifferenceAction, DifferenceKind,
    FilePermission, MAX_ACCESS_FILE_BYTES,
};

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Permission type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum), value(rename_all = "lower"))]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "openapi", schema(as = Right))]
pub enum PermissionType {
    /// Get, list, compare and watch.
    Read,
    /// Put and delete.
    Write,
    /// Read and write.
    ReadWrite,
}

impl PermissionType {
    /// Its name in JSON and on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            PermissionType::Read => "read",
            PermissionType::Write => "write",
            PermissionType::ReadWrite => "readwrite",
        }
    }
}

/// Body of `POST /v1/tokens`.
#[derive(Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// User name.
    pub user: String,
    /// Password.
    pub password: String,
}

/// A token for the `Authorization: Bearer` header.
#[derive(Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Token {
    /// The token.
    pub token: String,
    /// Token TTL. Each use restarts the TTL on the node that receives it.
    pub seconds: u64,
}

/// Body of `POST /v1/access`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "clap", derive(clap::Subcommand))]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum AccessChange {
    /// Enable authentication. The root user must have the root role.
    Enable {},
    /// Disable authentication.
    Disable {},
    /// Add a user. A user without a password can authenticate only with a client certificate.
    AddUser {
        /// User name.
        user: String,
        /// Password. Must not be empty.
        #[cfg_attr(feature = "openapi", schema(min_length = 1))]
        password: Option<String>,
    },
    /// Change a user's password and invalidate their tokens.
    SetPassword {
        /// User name.
        user: String,
        /// The new password.
        #[cfg_attr(feature = "openapi", schema(min_length = 1))]
        password: String,
    },
    /// Delete a user.
    DeleteUser {
        /// User name.
        user: String,
    },
    /// Add a role.
    AddRole {
        /// Role name.
        role: String,
    },
    /// Delete a role and revoke it from all users.
    DeleteRole {
        /// Role name.
        role: String,
    },
    /// Grant a role to a user.
    Grant {
        /// User name.
        user: String,
        /// Role name.
        role: String,
    },
    /// Revoke a role from a user.
    Revoke {
        /// User name.
        user: String,
        /// Role name.
        role: String,
    },
    /// Grant a role permission on a key or prefix.
    Permit {
        /// Role name.
        role: String,
        /// Permission type.
        #[cfg_attr(feature = "clap", arg(value_name = "PERMISSION"))]
        right: PermissionType,
        /// The key.
        key: String,
        /// Treat the key as a prefix.
        #[serde(default)]
        #[cfg_attr(feature = "clap", arg(long))]
        prefix: bool,
        /// With --prefix, allow an empty KEY, which matches every key.
        #[serde(skip)]
        #[cfg_attr(feature = "clap", arg(long, requires = "prefix"))]
        all: bool,
        /// With --prefix, accept a KEY without a final slash that also matches other folders.
        #[serde(skip)]
        #[cfg_attr(feature = "clap", arg(long, requires = "prefix"))]
        literal_prefix: bool,
    },
    /// Revoke a permission from a role.
    Forbid {
        /// Role name.
        role: String,
        /// Key, exactly as it was granted.
        key: String,
        /// Treat the key as a prefix.
        #[serde(default)]
        #[cfg_attr(feature = "clap", arg(long))]
        prefix: bool,
    },
    /// Limit the bytes of the keys and values under a prefix, in each range.
    #[cfg_attr(feature = "clap", command(skip))]
    LimitBytes {
        /// The prefix. Must not be empty.
        #[cfg_attr(feature = "openapi", schema(min_length = 1))]
        prefix: String,
        /// The limit.
        #[cfg_attr(feature = "openapi", schema(format = "uint64"))]
        bytes: u64,
    },
    /// Remove the byte limit of a prefix.
    #[cfg_attr(feature = "clap", command(skip))]
    UnlimitBytes {
        /// The prefix, exactly as it was limited.
        prefix: String,
    },
    /// Limit the watches that each user with a role may open on one node.
    #[cfg_attr(feature = "clap", command(skip))]
    LimitWatches {
        /// Role name.
        role: String,
        /// The limit.
        #[cfg_attr(feature = "openapi", schema(format = "uint64"))]
        watches: u64,
    },
    /// Remove the watch limit of a role.
    #[cfg_attr(feature = "clap", command(skip))]
    UnlimitWatches {
        /// Role name.
        role: String,
    },
}

/// Response to `GET /v1/access`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AccessList {
    /// Whether authentication is enabled.
    pub enabled: bool,
    /// Roles by user name.
    pub users: BTreeMap<String, Vec<String>>,
    /// Permissions by role name.
    pub roles: BTreeMap<String, Vec<KeyPermission>>,
    /// Byte limits by prefix.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub byte_limits: BTreeMap<String, u64>,
    /// Watch limits by role name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub watch_limits: BTreeMap<String, u64>,
}

/// A permission on a key interval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyPermission {
    /// Permission type.
    pub right: PermissionType,
    /// Start key (inclusive).
    pub key: String,
    /// End key (exclusive). Empty for a single key; U+0000 for no upper bound.
    pub end: String,
}

/// The limit on user and role names. A token contains the user name, and must fit in a header.
pub const MAX_NAME_BYTES: usize = 256;

/// Why authentication, authorization or an access change failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessError {
    /// The request has no credentials.
    Anonymous,
    /// The token is forged, has expired, or is older than the user's password.
    BadToken,
    /// The name or the password is wrong.
    BadPassword,
    /// Permission is denied for this reason.
    Denied(String),
    /// Too many passwords are being hashed.
    Busy,
    /// Tokens are not issued while authentication is disabled.
    NotEnabled,
    /// The name of a new user is empty.
    EmptyUser,
    /// The name of a new role is empty.
    EmptyRole,
    /// A name is longer than [`MAX_NAME_BYTES`].
    NameTooLong,
    /// The user already exists.
    UserExists,
    /// The role already exists.
    RoleExists,
    /// The user does not exist.
    NoSuchUser,
    /// The role does not exist.
    NoSuchRole,
    /// The user does not have the role.
    RoleNotGranted,
    /// The role does not have the permission.
    PermissionNotGranted,
    /// Enabling authentication requires a `root` user.
    NoRootUser,
    /// Enabling authentication requires the `root` user to have the `root` role.
    NoRootRole,
    /// The `root` user and role cannot be removed while authentication is enabled.
    RootRequired,
    /// The prefix of a byte limit is empty, or longer than a key.
    BadLimitPrefix,
    /// The `root` role cannot have a watch limit.
    RootUnlimited,
    /// The prefix or role has no limit.
    NoSuchLimit,
}

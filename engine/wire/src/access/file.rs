//! The bodies of `POST /v1/access/apply`.

use super::{KeyPermission, PermissionType};
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

/// The largest file. The largest settings fit, even with indentation and escapes.
pub const MAX_ACCESS_FILE_BYTES: usize = 8 << 20;

/// Body of `POST /v1/access/apply`. The response to `GET /v1/access` is valid as such a body.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct AccessFile {
    /// Ignored.
    #[serde(default)]
    pub enabled: Option<bool>,
    /// Roles by user name.
    #[serde(deserialize_with = "without_repeats")]
    pub users: BTreeMap<String, Vec<String>>,
    /// Permissions by role name.
    #[serde(deserialize_with = "without_repeats")]
    pub roles: BTreeMap<String, Vec<FilePermission>>,
    /// Byte limits by prefix.
    #[serde(default, deserialize_with = "without_repeats")]
    pub byte_limits: BTreeMap<String, u64>,
    /// Watch limits by role name.
    #[serde(default, deserialize_with = "without_repeats")]
    pub watch_limits: BTreeMap<String, u64>,
}

/// A permission on a key, a prefix or a key interval.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct FilePermission {
    /// Permission type.
    pub right: PermissionType,
    /// Start key (inclusive).
    pub key: String,
    /// End key (exclusive). Empty for a single key; U+0000 for no upper bound.
    #[serde(default)]
    pub end: String,
    /// Treat the key as a prefix. Cannot be combined with `end`.
    #[serde(default)]
    pub prefix: bool,
}

/// Reads a map, and rejects a repeated name. Merging two branches of a file easily leaves one, and
/// only its last value would count.
fn without_repeats<'de, D, V>(deserializer: D) -> Result<BTreeMap<String, V>, D::Error>
where
    D: Deserializer<'de>,
    V: Deserialize<'de>,
{
    struct Entries<V>(PhantomData<V>);

    impl<'de, V: Deserialize<'de>> Visitor<'de> for Entries<V> {
        type Value = BTreeMap<String, V>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
            let mut map = BTreeMap::new();
            while let Some(name) = entries.next_key::<String>()? {
                if map.contains_key(&name) {
                    return Err(A::Error::custom(format!("{name:?} is listed twice")));
                }
                map.insert(name, entries.next_value()?);
            }
            Ok(map)
        }
    }

    deserializer.deserialize_map(Entries(PhantomData))
}

/// Response to `POST /v1/access/apply`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AccessDifferences {
    /// How the cluster differed from the file.
    pub differences: Vec<AccessDifference>,
    /// The differences that are never applied, as sentences.
    pub ignored: Vec<String>,
}

/// One user, role, grant, permission or limit that differed from the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AccessDifference {
    /// What was done about it, or would be.
    pub action: DifferenceAction,
    /// What differed.
    pub kind: DifferenceKind,
    /// For a user or grant, the user name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// For a role, grant, permission or watch limit, the role name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The permission. After a change, it has the new type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permission: Option<KeyPermission>,
    /// For a byte limit, the prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// The limit. After a change, it is the new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
}

/// What is done about a difference. `keep` means that the file lacks something that stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum DifferenceAction {
    /// Only the file has it, so it is added.
    Add,
    /// The file has another permission type or limit, which replaces it.
    Change,
    /// The file lacks it, so it is removed.
    Remove,
    /// The file lacks it, but it stays.
    Keep,
}

/// What differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum DifferenceKind {
    /// A user.
    User,
    /// A role.
    Role,
    /// A user's role.
    Grant,
    /// A role's permission.
    Permission,
    /// The byte limit of a prefix.
    ByteLimit,
    /// The watch limit of a role.
    WatchLimit,
}

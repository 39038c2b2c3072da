//! Snapshots of etcd 3.4 to 3.6: a bbolt file followed by its SHA-256. `import` converts one to a
//! backup, and `export` does the reverse.
//!
//! | bucket      | key                                                  | value                   |
//! |-------------|------------------------------------------------------|-------------------------|
//! | `key`       | revision, `_`, sub-revision, `t` if deleted          | a version of a key      |
//! | `meta`      | names, such as that of the last compaction           | a revision as above     |
//! | `lease`     | the id                                               | [`StoredLease`]         |
//! | `auth`      | whether authentication is enabled; the auth revision | a byte; a number        |
//! | `authUsers` | the name                                             | [`StoredUser`]          |
//! | `authRoles` | the name                                             | [`StoredRole`]          |
//! | `raftwerk`  | `head`; only in our files, and ignored by etcd       | the header of a backup  |
//!
//! Numbers are big-endian. Members and alarms belong to a cluster, so neither direction keeps them.

mod export;
mod import;
#[cfg(test)]
mod tests;

pub use export::Snapshot;
pub use import::to_backup;

use super::proto::authpb::{Permission, UserAddOptions};
use bytes::Bytes;
use prost::Message;

/// The etcd storage version of an exported file.
pub(super) const STORAGE_VERSION: &str = "3.5.0";

/// The names of the buckets (tables) in the file.
const KEYS: &str = "key";
const META: &str = "meta";
const LEASES: &str = "lease";
const AUTH: &str = "auth";
const USERS: &str = "authUsers";
const ROLES: &str = "authRoles";
const RAFTWERK_BUCKET: &str = "raftwerk";

/// The keys in the `meta` bucket that hold the revision of the last compaction.
const COMPACTIONS: [&[u8]; 2] = [b"finishedCompactRev", b"scheduledCompactRev"];
const AUTH_ENABLED: &[u8] = b"authEnabled";
const AUTH_REVISION: &[u8] = b"authRevision";

/// The suffix of a deletion's key.
const TOMBSTONE: u8 = b't';

/// The length of the SHA-256 at the end.
pub(super) const CHECKSUM_BYTES: u64 = 32;

/// etcd's `leasepb.Lease`.
#[derive(Message)]
struct StoredLease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    seconds: i64,
}

/// etcd's `authpb.User`.
#[derive(Message)]
struct StoredUser {
    #[prost(string, tag = "1")]
    name: String,
    /// A bcrypt hash in text form. A PBKDF2 hash is stored as JSON, which never matches in etcd.
    #[prost(bytes = "bytes", tag = "2")]
    password: Bytes,
    #[prost(string, repeated, tag = "3")]
    roles: Vec<String>,
    #[prost(message, optional, tag = "4")]
    options: Option<UserAddOptions>,
}

/// etcd's `authpb.Role`.
#[derive(Message)]
struct StoredRole {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    permissions: Vec<Permission>,
}

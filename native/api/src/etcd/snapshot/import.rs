//! Converts an etcd snapshot to a backup: the latest version of each key, plus leases, users and
//! roles.
//!
//! etcd sorts by revision and a backup by key, so a first pass locates each key's latest version
//! and a second pass copies them. Keys are held in memory, but values are not.

use super::{
    AUTH, AUTH_ENABLED, AUTH_REVISION, CHECKSUM_BYTES, COMPACTIONS, KEYS, LEASES, META,
    RAFTWERK_BUCKET, ROLES, StoredLease, StoredRole, StoredUser, TOMBSTONE, USERS,
};
use crate::etcd::auth;
use crate::etcd::proto::mvccpb;
use prost::Message;
use raftwerk_disk::backup::bolt::Database;
use raftwerk_disk::backup::{BackupError, BackupHeader, Preamble, Writer};
use raftwerk_kv::{
    KeyValue, Lease, Limits, MAX_KEY_BYTES, MAX_LARGE_VALUE_BYTES, MAX_LEASE_SECONDS,
};
use raftwerk_node::access::{Access, Password, Permission, User};
use raftwerk_wire::access::PermissionType;
use ring::digest::{Context, SHA256};
use std::collections::BTreeMap;
use std::io::{Read, Seek, SeekFrom, Write};

/// The database size, excluding the checksum, is a multiple of this.
const SECTOR: u64 = 512;

/// Space reserved in the settings for everything except users and roles.
const OTHER_SETTINGS_BYTES: usize = 64 << 10;

const UNREADABLE: BackupError = BackupError::Corrupt("cannot decode an etcd record");

/// The file offset and length of each key's latest version.
type Locations = BTreeMap<Box<[u8]>, (u64, usize)>;

/// Writes the backup, calling `progress(done, total)` for each key. Returns whether the snapshot
/// has a checksum, which a copy of etcd's `member/snap/db` lacks.
///
/// # Errors
/// The snapshot is corrupt, or exceeds the store's limits.
pub fn to_backup(
    mut snapshot: impl Read + Seek,
    to: impl Write,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<bool, BackupError> {
    let has_checksum = verify_checksum(&mut snapshot)?;
    let mut database = Database::open(snapshot)?;
    let (locations, newest) = locate_keys(&mut database)?;
    // A store that was never written is at revision 1.
    let revision = newest.max(compaction(&mut database)?).max(1);
    let keys = locations.len() as u64;
    let preamble = Preamble {
        header: BackupHeader {
            keys,
            ..backup_header(&mut database, revision)?
        },
        users: users(&mut database)?,
        leases: leases(&mut database)?,
    };
    let mut writer = Writer::new(to, &preamble)?;
    for (done, (offset, length)) in (1..).zip(locations.into_values()) {
        let mut item = item(decode(&database.bytes_at(offset, length)?)?)?;
        // If the key's lease is not in the snapshot, detach the key (lease 0 means none). etcd also
        // keeps such a key permanently.
        if !preamble.has_lease(item.lease) {
            item.lease = 0;
        }
        writer.push(&item)?;
        progress(done, keys);
    }
    writer.finish()?;
    Ok(has_checksum)
}

/// Verifies the trailing SHA-256. Returns false if the file has none.
fn verify_checksum(snapshot: &mut (impl Read + Seek)) -> Result<bool, BackupError> {
    let length = snapshot.seek(SeekFrom::End(0))?;
    // The database fills whole sectors, so any bytes beyond them must be the checksum.
    match length % SECTOR {
        0 => return Ok(false),
        CHECKSUM_BYTES => snapshot.rewind()?,
        _ => {
            return Err(BackupError::Corrupt(
                "invalid size for an etcd snapshot; the file may be incomplete",
            ));
        }
    }
    let mut left = length - CHECKSUM_BYTES;
    let mut sum = Context::new(&SHA256);
    let mut buffer = vec![0; left.min(64 << 10) as usize];
    while left > 0 {
        buffer.truncate(left.min(64 << 10) as usize);
        snapshot.read_exact(&mut buffer)?;
        sum.update(&buffer);
        left -= buffer.len() as u64;
    }
    let mut written = [0; CHECKSUM_BYTES as usize];
    snapshot.read_exact(&mut written)?;
    if sum.finish().as_ref() != written {
        return Err(BackupError::Corrupt("the checksum does not match"));
    }
    Ok(true)
}

/// Locates each key's latest version. Also returns the revision of the last change.
fn locate_keys(database: &mut Database<impl Read + Seek>) -> Result<(Locations, u64), BackupError> {
    let mut locations = Locations::new();
    // The key of a bucket entry is the revision of a change, and its value holds the changed key.
    let mut last_revision_key = Vec::new();
    let has_bucket = database.scan_bucket(KEYS, &mut |entry| {
        if *entry.key <= *last_revision_key {
            return Err(BackupError::Corrupt("the revisions are out of order"));
        }
        entry.key.clone_into(&mut last_revision_key);
        let key: Box<[u8]> = decode::<mvccpb::KeyValue>(entry.value)?.key[..].into();
        // An entry's key has 17 bytes for the revision, `_` and the sub-revision. After those, a
        // put has nothing, and a deletion has a tombstone marker.
        match entry.key.get(17..) {
            // `etcdutl snapshot restore --bump-revision` writes a record without a key.
            Some([]) if key.is_empty() => None,
            Some([]) => locations.insert(key, (entry.offset, entry.value.len())),
            Some([TOMBSTONE]) => locations.remove(&key),
            _ => return Err(UNREADABLE),
        };
        Ok(())
    })?;
    if !has_bucket {
        let message = "it is a bbolt database, but not an etcd snapshot";
        return Err(BackupError::Incompatible(message.to_string()));
    }
    Ok((locations, number(&last_revision_key).unwrap_or(0)))
}

/// The revision of the last compaction, or 0. It can be higher than that of any remaining change,
/// because a compaction removes deletions.
fn compaction(database: &mut Database<impl Read + Seek>) -> Result<u64, BackupError> {
    let mut revision = 0;
    database.scan_bucket(META, &mut |entry| {
        if COMPACTIONS.contains(&entry.key) {
            revision = number(entry.value)?.max(revision);
        }
        Ok(())
    })?;
    Ok(revision)
}

/// Builds the backup header. A snapshot that Raftwerk exported stores the original header in an
/// extra bucket. That header is reused unless etcd has since changed the revision.
fn backup_header(
    database: &mut Database<impl Read + Seek>,
    revision: u64,
) -> Result<BackupHeader, BackupError> {
    let mut original = None;
    database.scan_bucket(RAFTWERK_BUCKET, &mut |entry| {
        original = serde_json::from_slice::<BackupHeader>(entry.value).ok();
        Ok(())
    })?;
    let original = original.filter(|header| header.revision == revision);
    Ok(BackupHeader {
        revision,
        ..original.unwrap_or_default()
    })
}

fn leases(database: &mut Database<impl Read + Seek>) -> Result<Vec<Lease>, BackupError> {
    let mut leases = BTreeMap::new();
    database.scan_bucket(LEASES, &mut |entry| {
        let StoredLease { id, seconds } = decode(entry.value)?;
        // Clamp the TTL to what the store accepts.
        let seconds = seconds.max(1).cast_unsigned().min(MAX_LEASE_SECONDS);
        leases.insert(id, Lease::new(id, seconds));
        Ok(())
    })?;
    Ok(leases.into_values().filter(Lease::is_valid).collect())
}

/// Reads the users and roles, and encodes them for the backup.
fn users(database: &mut Database<impl Read + Seek>) -> Result<Vec<u8>, BackupError> {
    let mut access = Access::default();
    database.scan_bucket(AUTH, &mut |entry| {
        match entry.key {
            AUTH_ENABLED => access.enabled = entry.value == [1],
            // Cap the revision, so that later increments cannot overflow.
            AUTH_REVISION => access.revision = number(entry.value)?.min(u64::MAX / 2),
            _ => {}
        }
        Ok(())
    })?;
    database.scan_bucket(USERS, &mut |entry| {
        let stored: StoredUser = decode(entry.value)?;
        let no_password = stored.options.is_some_and(|options| options.no_password);
        let user = User {
            roles: stored.roles.into_iter().collect(),
            password: password(&stored.password).filter(|_| !no_password),
            // etcd does not record when a password was set, so use the current revision.
            since: access.revision,
            first_since: None,
        };
        access.users.insert(stored.name, user);
        Ok(())
    })?;
    database.scan_bucket(ROLES, &mut |entry| {
        let stored: StoredRole = decode(entry.value)?;
        let mut permissions = BTreeMap::new();
        for permission in stored.permissions {
            let right: PermissionType =
                auth::access_level(permission.perm_type).ok_or(UNREADABLE)?;
            // etcd can hold several grants for one interval, and all of them apply.
            let granted = permissions
                .entry((permission.key.to_vec(), permission.range_end.to_vec()))
                .or_insert(right);
            if *granted != right {
                *granted = PermissionType::ReadWrite;
            }
        }
        let permissions = permissions.into_iter();
        let permissions = permissions.map(|((key, end), right)| Permission { key, end, right });
        access.roles.insert(stored.name, permissions.collect());
        Ok(())
    })?;
    let users = crate::service::backup::users(access);
    if users.len() > MAX_LARGE_VALUE_BYTES - OTHER_SETTINGS_BYTES {
        let message = "its users and roles exceed the limit of 1.5 MiB: delete some in etcd and \
             take a new snapshot";
        return Err(BackupError::Incompatible(message.to_string()));
    }
    Ok(users)
}

/// Parses a stored password hash: bcrypt from etcd, or JSON from a Raftwerk export. Returns `None`
/// for anything else, which would not match any password in etcd either.
fn password(stored: &[u8]) -> Option<Password> {
    match str::from_utf8(stored).ok()? {
        hash if hash.starts_with("$2") => Some(Password::Bcrypt(hash.to_string())),
        json => serde_json::from_str(json).ok(),
    }
}

/// Converts one of etcd's keys. Fails if the key or its value is too large for the store.
fn item(stored: mvccpb::KeyValue) -> Result<KeyValue, BackupError> {
    let key = stored.key.len();
    let value = stored.value.len();
    let max_value_bytes = Limits::MAX.value_bytes;
    if key > MAX_KEY_BYTES || value > max_value_bytes {
        let start = stored.key[..key.min(200)].escape_ascii();
        return Err(BackupError::Incompatible(format!(
            "the key starting with \"{start}\" has {key} bytes and a value of {value} bytes, but \
             the limits are {MAX_KEY_BYTES} and {max_value_bytes}: delete it in etcd and take a \
             new snapshot"
        )));
    }
    Ok(KeyValue {
        key: stored.key[..].into(),
        value: stored.value[..].into(),
        create_revision: stored.create_revision.cast_unsigned(),
        mod_revision: stored.mod_revision.cast_unsigned(),
        version: stored.version.cast_unsigned(),
        lease: stored.lease,
    })
}

fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, BackupError> {
    M::decode(bytes).map_err(|_| UNREADABLE)
}

/// Reads the big-endian number in the first 8 bytes.
fn number(bytes: &[u8]) -> Result<u64, BackupError> {
    Ok(u64::from_be_bytes(*bytes.first_chunk().ok_or(UNREADABLE)?))
}

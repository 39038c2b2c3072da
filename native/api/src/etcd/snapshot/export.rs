//! Converts a backup to an etcd snapshot. To etcd, it looks like a store that was just compacted at
//! its latest revision.

use super::{
    AUTH, AUTH_ENABLED, AUTH_REVISION, CHECKSUM_BYTES, COMPACTIONS, KEYS, LEASES, META,
    RAFTWERK_BUCKET, ROLES, StoredLease, StoredRole, StoredUser, TOMBSTONE, USERS,
};
use crate::etcd::proto::authpb::UserAddOptions;
use crate::etcd::{auth, responses};
use crate::service::backup::users_of;
use prost::Message;
use raftwerk_disk::backup::StoreBackup;
use raftwerk_disk::backup::bolt::{Bucket, Layout, Value};
use raftwerk_kv::Change;
use raftwerk_node::access::{Access, Password};
use ring::digest::{Context, SHA256};
use std::io::{self, Write};

/// Buckets that etcd's tools expect, but for which a backup has no data.
const EMPTY_BUCKETS: [&str; 4] = ["alarm", "cluster", "members", "members_removed"];

/// A snapshot that is ready to be written.
pub struct Snapshot(Layout<Stored>);

/// A bucket value. Changes are encoded only when written, to avoid copying all values up front.
enum Stored {
    Bytes(Vec<u8>),
    Change(Change),
}

type Entries = Vec<(Vec<u8>, Stored)>;

impl Value for Stored {
    fn length(&self) -> usize {
        match self {
            Stored::Bytes(bytes) => bytes.len(),
            Stored::Change(change) => responses::record(change.clone()).encoded_len(),
        }
    }

    fn append_to(&self, out: &mut Vec<u8>) {
        match self {
            Stored::Bytes(bytes) => out.extend(bytes),
            Stored::Change(change) => out.extend(responses::record(change.clone()).encode_to_vec()),
        }
    }
}

impl Snapshot {
    /// The most common page size. etcd reads the actual size from the file.
    pub const PAGE_SIZE: usize = 4_096;

    /// Computes the file layout for a full backup. This is slow with millions of keys.
    #[must_use]
    pub fn from_backup(backup: &StoreBackup, page_size: usize) -> Snapshot {
        let preamble = backup.preamble();
        let leases = preamble.leases.iter().map(|lease| {
            let id = lease.id;
            let seconds = lease.seconds.cast_signed();
            entry(
                &id.to_be_bytes(),
                StoredLease { id, seconds }.encode_to_vec(),
            )
        });
        let head = serde_json::to_vec(&preamble.header).expect("a backup header always serializes");
        let access = users_of(preamble).expect("this node serialized the users");
        let mut buckets = vec![
            (KEYS, keys(backup)),
            (META, meta(preamble.header.revision)),
            (LEASES, leases.collect()),
            (RAFTWERK_BUCKET, vec![entry(b"head", head)]),
        ];
        buckets.extend(users_and_roles(access.unwrap_or_default()));
        buckets.extend(EMPTY_BUCKETS.map(|name| (name, Vec::new())));
        Snapshot(Layout::new(page_size, buckets))
    }

    /// The file size in bytes.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.0.length() + CHECKSUM_BYTES
    }

    /// Writes the snapshot. `to` is flushed before the checksum, which etcd sends as a separate
    /// chunk.
    ///
    /// # Errors
    /// Any error from `to`.
    pub fn write(&self, to: impl Write) -> io::Result<()> {
        let mut hashing = HashingWriter(to, Context::new(&SHA256));
        self.0.write(&mut hashing)?;
        let HashingWriter(mut to, sum) = hashing;
        to.flush()?;
        to.write_all(sum.finish().as_ref())?;
        to.flush()
    }
}

fn entry(key: &[u8], value: Vec<u8>) -> (Vec<u8>, Stored) {
    (key.to_vec(), Stored::Bytes(value))
}

fn revision_key(revision: u64, sub_revision: u64) -> Vec<u8> {
    [
        &revision.to_be_bytes()[..],
        b"_",
        &sub_revision.to_be_bytes(),
    ]
    .concat()
}

/// The `key` bucket: the current version of every key, plus the deletions of the newest revision. A
/// watch may still start at that revision, and must then see them.
fn keys(backup: &StoreBackup) -> Entries {
    let store = backup.store();
    let newest = store.changes_after(store.revision() - 1, /* limit */ usize::MAX);
    // If the newest revision is already compacted, its deletions are no longer known.
    let newest = newest.map_or_default(|changes| changes.items);
    let mut changes = Vec::from_iter(backup.items().map(Change::Put));
    changes.extend(
        newest
            .into_iter()
            .filter(|change| !matches!(change, Change::Put(_))),
    );
    changes.sort_by_key(Change::revision);
    // etcd numbers the changes within one revision from 0.
    let mut revision = 0;
    let mut sub_revision = 0;
    let entries = changes.into_iter().map(|change| {
        sub_revision = if change.revision() == revision {
            sub_revision + 1
        } else {
            0
        };
        revision = change.revision();
        let mut key = revision_key(revision, sub_revision);
        key.extend(matches!(change, Change::Deleted { .. }).then_some(TOMBSTONE));
        (key, Stored::Change(change))
    });
    entries.collect()
}

/// The `meta` bucket, which marks the store as compacted at `revision`. etcd also derives its
/// current revision from that, if no key was changed at `revision`.
fn meta(revision: u64) -> Entries {
    let mut entries = vec![
        // etcd 3.6.0 to 3.6.4 detect the storage version by the presence of this key.
        entry(b"confState", br#"{"auto_leave":false}"#.to_vec()),
        // The index of the last Raft entry that etcd has applied: none.
        entry(b"consistent_index", vec![0; 8]),
    ];
    // Revision 1 is that of a store that was never written.
    if revision > 1 {
        entries.extend(COMPACTIONS.map(|name| entry(name, revision_key(revision, 0))));
    }
    entries
}

fn users_and_roles(access: Access) -> [Bucket<Stored>; 3] {
    let state = vec![
        entry(AUTH_ENABLED, vec![access.enabled.into()]),
        // etcd counts from 1.
        entry(AUTH_REVISION, access.revision.max(1).to_be_bytes().to_vec()),
    ];
    let users = access.users.into_iter().map(|(name, user)| {
        let no_password = user.password.is_none();
        let password = match user.password {
            None => Vec::new(),
            Some(Password::Bcrypt(hash)) => hash.into_bytes(),
            Some(pbkdf2) => serde_json::to_vec(&pbkdf2).expect("a password hash always serializes"),
        };
        let user = StoredUser {
            name,
            password: password.into(),
            roles: Vec::from_iter(user.roles),
            options: Some(UserAddOptions { no_password }),
        };
        entry(user.name.as_bytes(), user.encode_to_vec())
    });
    let roles = access.roles.into_iter().map(|(name, permissions)| {
        let permissions = permissions
            .into_iter()
            .map(auth::permission_to_proto)
            .collect();
        let role = StoredRole { name, permissions };
        entry(role.name.as_bytes(), role.encode_to_vec())
    });
    [
        (AUTH, state),
        (USERS, users.collect()),
        (ROLES, roles.collect()),
    ]
}

/// A writer that hashes everything written through it.
struct HashingWriter<W>(W, Context);

impl<W: Write> Write for HashingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let HashingWriter(output, hash) = self;
        let written = output.write(bytes)?;
        hash.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

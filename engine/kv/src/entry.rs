//! The binary encoding of requests.
//!
//! A request consists of a version, an optional session tag, the command, the result detail (since
//! version 3) and a checksum. The encoding is canonical, and decoding rejects anything above
//! [`Limits::MAX`]. The first request of version 4 enables MVCC history, and the first of
//! version 6 lifts its fixed limits.
//!
//! **To change the format**, a limit or the effect of an entry, add a version, and use it only for
//! requests that older versions cannot express. Old entries must keep their exact meaning, because
//! logs are replayed. A node halts at an unknown version, and versions are not negotiated. So one
//! release learns to read the new version, and only the next one writes it.
//!
//! The checksum is end-to-end: the node that accepts a request computes it, and every replica
//! verifies it before execution. It therefore also detects bit flips in memory, which the checksums
//! of WAL records and frames do not.

mod import;
mod lease;
mod lease_log;
mod migration;
mod result;
mod transaction;

use crate::codec::{DecodeError, Reader, Sink};
use crate::command::{
    Command, Detail, Expect, Payload, Request, SessionTag, check_key, check_value,
};
use crate::digest::Digest;
use crate::lease_log::LeaseStep;
use crate::limits::{Limits, MAX_LARGE_VALUE_BYTES, MAX_SHORT_KEY_BYTES, MAX_VALUE_BYTES};
pub(crate) use import::{read_staged, write_chunk};
use import::{read_step, write_step};
pub(crate) use lease::{read_lease, write_lease};
pub(crate) use lease_log::{read_lease_log, write_lease_log};
pub(crate) use migration::{read_migrations, write_migrations};
pub(crate) use result::{KeyFormat, read_key_value, read_result, write_key_value, write_result};
pub(crate) use transaction::{read_keys, write_keys};
use transaction::{read_transaction, write_transaction};

/// The newest request format that this build reads. Use it only as an upper bound: a feature must
/// test for the version that introduced it, or raising this constant would reinterpret stored data.
pub const REQUEST_VERSION: u8 = 8;
/// From the first request of this version on, a key migration compacts only the intervals that it moves.
pub const MIGRATED_VERSION: u8 = 8;
/// The version with the [lease log](crate::LeaseLog), which renews and ends the leases that several
/// stores share. From the first request of this version on, the store rejects
/// [`Command::RevokeLeases`] for such a lease.
pub const LEASE_LOG_VERSION: u8 = 7;
/// The version with imports, key migrations, keys above [`MAX_SHORT_KEY_BYTES`], and commands above
/// [`Limits::DEFAULT`].
pub const IMPORT_VERSION: u8 = 6;
/// The version with settings, and values above [`MAX_VALUE_BYTES`].
pub const SETTINGS_VERSION: u8 = 5;
/// The version with transactions, leases and compaction. From the first request of this or a later
/// version on, the store keeps past versions.
pub const TRANSACTION_VERSION: u8 = 4;
/// The version that added [`Detail`].
const DETAIL_VERSION: u8 = 3;
/// The version that added the checksum. It implies [`Detail::Unbounded`].
const UNBOUNDED_VERSION: u8 = 2;
/// The original version, which is still read but never written.
const NO_CHECKSUM_VERSION: u8 = 1;
/// Length of the checksum, which ends every entry from version 2 on.
const CHECKSUM_BYTES: usize = 4;

// Command tags. They are stored in logs, so they never change.
const PUT: u8 = 1;
const DELETE: u8 = 2;
const COMPARE_AND_SET: u8 = 3;
const OPEN_SESSION: u8 = 4;
const CLOSE_SESSION: u8 = 5;
const TRANSACTION: u8 = 6;
const COMPACT: u8 = 7;
const GRANT_LEASE: u8 = 8;
const REVOKE_LEASES: u8 = 9;
const SET_SETTINGS: u8 = 10;
const IMPORT: u8 = 11;
const MIGRATION: u8 = 12;
const SHARED_LEASES: u8 = 13;

impl Request {
    /// Encodes a log entry with [`Detail::Unbounded`], in the oldest writable version that can
    /// express it.
    pub fn encode(&self) -> Vec<u8> {
        self.encode_with(Detail::Unbounded)
    }

    /// Like [`Request::encode`], with the given result detail.
    pub fn encode_with(&self, detail: Detail) -> Vec<u8> {
        let version = match (&self.command, detail) {
            (Command::SharedLeases { .. }, _) => LEASE_LOG_VERSION,
            (Command::Import { .. } | Command::Migration { .. }, _) => IMPORT_VERSION,
            (command, _)
                if command.longest_key() > MAX_SHORT_KEY_BYTES
                    || !command.is_within_default_limits() =>
            {
                IMPORT_VERSION
            }
            (
                Command::Transaction(_)
                | Command::Compact { .. }
                | Command::GrantLease { .. }
                | Command::RevokeLeases { .. },
                _,
            ) => TRANSACTION_VERSION,
            (Command::SetSettings { .. }, _) => SETTINGS_VERSION,
            (_, Detail::Unbounded) => UNBOUNDED_VERSION,
            _ => DETAIL_VERSION,
        };
        let entry = self.encode_as(version, detail);
        // A value above `MAX_VALUE_BYTES` needs `SETTINGS_VERSION`. Instead of searching nested
        // transactions for such a value, test whether the entry decodes in the older version.
        if version < SETTINGS_VERSION
            && entry.len() > MAX_VALUE_BYTES
            && Request::decode(&entry).is_err()
        {
            return self.encode_as(SETTINGS_VERSION, detail);
        }
        entry
    }

    /// Re-encodes an entry in `version` (4 or later), so that applying it enables that version's
    /// features. Returns `None` if the entry is undecodable or already has at least that version.
    #[must_use]
    pub fn upgrade_format(entry: &[u8], version: u8) -> Option<Vec<u8>> {
        if Request::version_of(entry) >= version {
            return None;
        }
        let (request, detail) = Request::decode_with_detail(entry).ok()?;
        Some(request.encode_as(version, detail))
    }

    fn encode_as(&self, version: u8, detail: Detail) -> Vec<u8> {
        let payload_len = match &self.command {
            Command::Put { key, value } => key.len() + value.len(),
            _ => 0,
        };
        let estimated_overhead = 64;
        let mut out = Vec::with_capacity(estimated_overhead + payload_len);
        out.byte(version);
        out.flag(self.session.is_some());
        if let Some(tag) = self.session {
            out.number(tag.session);
            out.number(tag.sequence);
        }
        write_command(&mut out, &self.command);
        if version >= DETAIL_VERSION {
            out.byte(match detail {
                Detail::Unbounded => 0,
                Detail::Value => 1,
                Detail::Revisions => 2,
            });
        }
        Request::with_checksum(out)
    }

    /// The version of an entry; 0 if it is empty.
    #[must_use]
    pub fn version_of(entry: &[u8]) -> u8 {
        entry.first().copied().unwrap_or_default()
    }

    /// Whether the entry has a valid checksum but cannot be decoded, which means that a newer build
    /// wrote it. A replica that skipped it would diverge.
    #[must_use]
    pub fn is_newer(entry: &[u8]) -> bool {
        Request::is_intact(entry) && Request::decode(entry).is_err()
    }

    /// Appends the checksum to hand-built request bytes, as in tests.
    #[must_use]
    pub fn with_checksum(mut content: Vec<u8>) -> Vec<u8> {
        let sum = checksum(&content);
        content.raw(&sum);
        content
    }

    /// Whether the checksum is valid, even if this build does not know the entry's version. If not,
    /// the entry was corrupted on this node. The peers have the intact entry, so this node must not
    /// apply anything in its place.
    #[must_use]
    pub fn is_intact(entry: &[u8]) -> bool {
        match entry.split_last_chunk() {
            // Version 1 has no checksum, so decoding is the only possible check.
            _ if entry.first() == Some(&NO_CHECKSUM_VERSION) => Request::decode(entry).is_ok(),
            Some((content, sum)) => *sum == checksum(content),
            None => false,
        }
    }

    /// Decodes a log entry.
    ///
    /// # Errors
    ///
    /// The bytes are not the canonical encoding of a valid request.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Request::decode_with_detail(bytes).map(|(request, _)| request)
    }

    /// Decodes a log entry and its result detail.
    ///
    /// # Errors
    ///
    /// As for [`Request::decode`].
    pub fn decode_with_detail(bytes: &[u8]) -> Result<(Self, Detail), DecodeError> {
        match Reader::new(bytes).byte()? {
            NO_CHECKSUM_VERSION => return Request::read(bytes),
            UNBOUNDED_VERSION..=REQUEST_VERSION => {}
            found => return Err(DecodeError::Version { found }),
        }
        let (content, sum) = bytes.split_last_chunk().ok_or(DecodeError::Truncated)?;
        if *sum != checksum(content) {
            return Err(DecodeError::BadChecksum);
        }
        Request::read(content)
    }

    /// The leases that an entry revokes. For any other command, only the header is read.
    #[must_use]
    pub fn revoked_leases(entry: &[u8]) -> Vec<i64> {
        if !matches!(command_tag(entry), Some(REVOKE_LEASES | SHARED_LEASES)) {
            return Vec::new();
        }
        match Request::decode(entry).map(|request| request.command) {
            Ok(Command::RevokeLeases { leases }) => leases,
            Ok(Command::SharedLeases {
                step: LeaseStep::Release,
                leases,
            }) => leases.iter().map(|lease| lease.id).collect(),
            _ => Vec::new(),
        }
    }

    /// Whether an entry renews or ends shared leases. Only the header is read.
    #[must_use]
    pub fn updates_shared_leases(entry: &[u8]) -> bool {
        command_tag(entry) == Some(SHARED_LEASES)
    }

    /// Whether an entry may replace the settings. Only the header is read.
    #[must_use]
    pub fn sets_settings(entry: &[u8]) -> bool {
        command_tag(entry) == Some(SET_SETTINGS)
    }

    /// Reads a request without its checksum.
    fn read(content: &[u8]) -> Result<(Self, Detail), DecodeError> {
        let mut from = Reader::new(content);
        let (version, session) = read_header(&mut from)?;
        let command = read_command(&mut from, version)?;
        let detail = match version {
            DETAIL_VERSION.. => read_detail(&mut from, version)?,
            _ => Detail::Unbounded,
        };
        // An entry must not contain a key, value or lease that its version does not allow. Older
        // builds reject such an entry, so this build must not execute it either.
        if (from.needs_format_5 && version < SETTINGS_VERSION)
            || (from.needs_format_6 && version < IMPORT_VERSION)
        {
            return Err(DecodeError::Inconsistent("format version"));
        }
        from.end()?;
        Ok((Self { session, command }, detail))
    }
}

/// The low 32 bits of the digest.
fn checksum(content: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let mut digest = Digest::new(0);
    digest.raw(content);
    (digest.finish() as u32).to_le_bytes()
}

/// Writes a command's tag, then its fields.
fn write_command(out: &mut impl Sink, command: &Command) {
    match command {
        Command::Put { key, value } => {
            out.byte(PUT);
            out.string(key);
            out.string(value);
        }
        Command::Delete { key } => {
            out.byte(DELETE);
            out.string(key);
        }
        Command::CompareAndSet { key, expect, value } => {
            out.byte(COMPARE_AND_SET);
            out.string(key);
            match expect {
                Expect::Absent => out.byte(0),
                Expect::Value(expected) => {
                    out.byte(1);
                    out.string(expected);
                }
                Expect::Revision(revision) => {
                    out.byte(2);
                    out.number(*revision);
                }
            }
            out.flag(value.is_some());
            if let Some(value) = value {
                out.string(value);
            }
        }
        Command::OpenSession => out.byte(OPEN_SESSION),
        Command::CloseSession { session } => {
            out.byte(CLOSE_SESSION);
            out.number(*session);
        }
        Command::Transaction(transaction) => {
            out.byte(TRANSACTION);
            write_transaction(out, transaction);
        }
        Command::Compact { revision } => {
            out.byte(COMPACT);
            out.number(*revision);
        }
        Command::GrantLease { lease, seconds } => {
            out.byte(GRANT_LEASE);
            out.signed(*lease);
            out.number(*seconds);
        }
        Command::RevokeLeases { leases } => {
            out.byte(REVOKE_LEASES);
            out.number(leases.len() as u64);
            leases.iter().for_each(|lease| out.signed(*lease));
        }
        Command::SetSettings { expect, value } => {
            out.byte(SET_SETTINGS);
            out.number(*expect);
            out.string(value);
        }
        Command::Import { id, step } => {
            out.byte(IMPORT);
            out.number(*id);
            write_step(out, step);
        }
        Command::Migration { id, step } => {
            out.byte(MIGRATION);
            out.number(*id);
            migration::write_step(out, step);
        }
        Command::SharedLeases { step, leases } => {
            out.byte(SHARED_LEASES);
            lease_log::write_command(out, *step, leases);
        }
    }
}

fn command_tag(entry: &[u8]) -> Option<u8> {
    let mut from = Reader::new(entry);
    read_header(&mut from).and_then(|_| from.byte()).ok()
}

/// Reads the format version and the session tag.
fn read_header(from: &mut Reader) -> Result<(u8, Option<SessionTag>), DecodeError> {
    let version = from.byte()?;
    let session = if from.flag("session flag")? {
        Some(SessionTag {
            session: from.number()?,
            sequence: from.number()?,
        })
    } else {
        None
    };
    Ok((version, session))
}

/// Reads a command. A tag that is newer than `version` is invalid.
fn read_command(from: &mut Reader, version: u8) -> Result<Command, DecodeError> {
    Ok(match from.byte()? {
        PUT => Command::Put {
            key: read_key(from)?,
            value: read_value(from)?,
        },
        DELETE => Command::Delete {
            key: read_key(from)?,
        },
        COMPARE_AND_SET => {
            let key = read_key(from)?;
            let expect = match from.byte()? {
                0 => Expect::Absent,
                1 => Expect::Value(read_value(from)?),
                2 => Expect::Revision(from.number()?),
                found => {
                    return Err(DecodeError::InvalidTag {
                        of: "expectation",
                        found,
                    });
                }
            };
            let value = if from.flag("value flag")? {
                Some(read_value(from)?)
            } else {
                None
            };
            Command::CompareAndSet { key, expect, value }
        }
        OPEN_SESSION => Command::OpenSession,
        CLOSE_SESSION => Command::CloseSession {
            session: from.number()?,
        },
        TRANSACTION if version >= TRANSACTION_VERSION => {
            let limits = match version {
                IMPORT_VERSION.. => Limits::MAX,
                _ => Limits::DEFAULT,
            };
            let transaction = read_transaction(from, limits.operations)?;
            transaction.validate_within(limits)?;
            Command::Transaction(transaction)
        }
        COMPACT if version >= TRANSACTION_VERSION => Command::Compact {
            revision: from.number()?,
        },
        GRANT_LEASE if version >= TRANSACTION_VERSION => {
            let lease = from.signed()?;
            let seconds = from.number()?;
            let grant = Command::GrantLease { lease, seconds };
            grant.validate()?;
            grant
        }
        REVOKE_LEASES if version >= TRANSACTION_VERSION => {
            let mut leases = Vec::new();
            for _ in 0..from.number()? {
                leases.push(from.signed()?);
            }
            Command::RevokeLeases { leases }
        }
        SET_SETTINGS if version >= SETTINGS_VERSION => Command::SetSettings {
            expect: from.number()?,
            value: read_value(from)?,
        },
        IMPORT if version >= IMPORT_VERSION => Command::Import {
            id: from.number()?,
            step: read_step(from)?,
        },
        MIGRATION if version >= IMPORT_VERSION => Command::Migration {
            id: from.number()?,
            step: migration::read_step(from)?,
        },
        SHARED_LEASES if version >= LEASE_LOG_VERSION => lease_log::read_command(from)?,
        found => {
            return Err(DecodeError::InvalidTag {
                of: "command",
                found,
            });
        }
    })
}

fn read_detail(from: &mut Reader, version: u8) -> Result<Detail, DecodeError> {
    match from.byte()? {
        // Version 3 is version 2 plus this byte, and version 2 implies unbounded detail. An
        // unbounded request therefore never needs version 3. Rejecting it there keeps the encoding
        // canonical.
        0 if version > DETAIL_VERSION => Ok(Detail::Unbounded),
        1 => Ok(Detail::Value),
        2 => Ok(Detail::Revisions),
        found => Err(DecodeError::InvalidTag {
            of: "detail",
            found,
        }),
    }
}

/// Reads a key and checks its limits before it is copied.
pub(crate) fn read_key(from: &mut Reader) -> Result<Payload, DecodeError> {
    borrow_key(from).map(Payload::from)
}

/// Like [`read_key`], without copying the key.
pub(crate) fn borrow_key<'a>(from: &'a mut Reader) -> Result<&'a [u8], DecodeError> {
    let length = from.length()?;
    from.needs_format_6 |= length > MAX_SHORT_KEY_BYTES;
    let key = from.take(length)?;
    check_key(key)?;
    Ok(key)
}

pub(crate) fn read_value(from: &mut Reader) -> Result<Payload, DecodeError> {
    borrow_value(from).map(|(value, [])| value.into())
}

/// Reads a value without copying it, and then `N` numbers. The value borrows the reader, so the
/// caller cannot read the following numbers itself while it holds the value.
pub(crate) fn borrow_value<'a, const N: usize>(
    from: &'a mut Reader,
) -> Result<(&'a [u8], [u64; N]), DecodeError> {
    let length = from.length()?;
    from.needs_format_6 |= length > MAX_LARGE_VALUE_BYTES;
    from.needs_format_5 |= length > MAX_VALUE_BYTES;
    let (value, numbers) = from.take(length.saturating_add(8 * N))?.split_at(length);
    check_value(value, Limits::MAX)?;
    let number = |at: usize| u64::from_le_bytes(numbers.as_chunks().0[at]);
    Ok((value, std::array::from_fn(number)))
}

//! The bytes of requests; `answer` has those of answers and key records.
//!
//! Guarantees: there is one encoding for each value, and decoding accepts nothing that
//! is beyond [`Limits::HIGHEST`]. A request consists of version, session flag and tag, command,
//! from version 3 on the detail of the answer, and a checksum. The first request of version 4 makes
//! the store keep past versions, and the first of version 6 lifts their fixed limits.
//!
//! **To change the format**, a limit or the effect of an entry: add a version, and write it only
//! for what the older ones cannot express. Entries of older versions keep their exact meaning,
//! because old logs are replayed. A node that does not know a version stops there. A leader
//! proposes it only when all members know it; for that, add a feature level in
//! `native/peers/src/level.rs`.
//!
//! The node that accepts a request computes the checksum once, and it travels with the request into
//! every log and every message. So a bit that flips in a memory on the way is detected before the
//! request is executed. The checksums of records and frames detect only damage on a disk or a link.

mod answer;
mod hand_over;
mod import;
mod lease;
mod lease_log;
mod transaction;

use crate::codec::{DecodeError, Reader, Sink};
use crate::command::{
    Command, Detail, Expect, Payload, Request, SessionTag, check_key, check_value,
};
use crate::digest::Digest;
use crate::lease_log::LeaseStep;
use crate::limits::{Limits, MAX_LONG_VALUE_BYTES, MAX_SHORT_KEY_BYTES, MAX_VALUE_BYTES};
pub(crate) use answer::{Form, read_answer, read_key_value, write_answer, write_key_value};
pub(crate) use hand_over::{read_hand_overs, write_hand_overs};
pub(crate) use import::{read_staged, write_piece};
use import::{read_step, write_step};
pub(crate) use lease::{read_lease, write_lease};
pub(crate) use lease_log::{read_lease_log, write_lease_log};
pub(crate) use transaction::{read_keys, write_keys};
use transaction::{read_transaction, write_transaction};

/// The newest request format that this build reads. Use it only as an upper bound: a feature must
/// test for the version that introduced it, or raising this constant would reinterpret stored data.
pub const REQUEST_VERSION: u8 = 8;
/// From the first request of this version on, a key migration compacts only the intervals that it moves.
pub const MIGRATED_VERSION: u8 = 8;
/// The version with the [lease log](crate::LeaseLog). From the first request of this version on, the
/// store rejects [`Command::RevokeLeases`] for a shared lease.
pub const LEASE_LOG_VERSION: u8 = 7;
/// The version with imports, key migrations, keys above [`MAX_SHORT_KEY_BYTES`], and commands above
/// [`Limits::USUAL`].
pub const IMPORT_VERSION: u8 = 6;
/// The version with settings, and values above [`MAX_VALUE_BYTES`].
pub const SETTINGS_VERSION: u8 = 5;
/// The version with transactions, leases and compaction. From the first request of this or a later
/// version on, the store keeps past versions.
pub const TRANSACTION_VERSION: u8 = 4;
/// The one before it contains the detail that the answer needs.
const DETAIL_VERSION: u8 = 3;
/// The one before that, for answers of unbounded detail.
const UNBOUNDED_VERSION: u8 = 2;
/// The first one, without a checksum: still read, never written.
const UNSUMMED_VERSION: u8 = 1;
/// Length of the checksum, which ends an entry of any version.
const SUM_BYTES: usize = 4;
/// The tag of [`Command::Compact`].
const COMPACT: u8 = 7;
/// The tag of [`Command::RevokeLeases`].
const REVOKE_LEASES: u8 = 9;
/// The tag of [`Command::SetSettings`].
const SET_SETTINGS: u8 = 10;
/// The tag of [`Command::HandOver`].
const HAND_OVER: u8 = 12;
/// The tag of [`Command::SharedLeases`].
const SHARED_LEASES: u8 = 13;

impl Request {
    /// The bytes of a log entry, in the oldest version that can express it and is still written. Its
    /// answer has [`Detail::Unbounded`].
    pub fn encode(&self) -> Vec<u8> {
        self.encode_with(Detail::Unbounded)
    }

    /// The same for an entry whose answer has this detail.
    pub fn encode_with(&self, detail: Detail) -> Vec<u8> {
        let version = match (&self.command, detail) {
            (Command::SharedLeases { .. }, _) => LEASE_LOG_VERSION,
            (Command::Import { .. } | Command::HandOver { .. }, _) => IMPORT_VERSION,
            (command, _)
                if command.longest_key() > MAX_SHORT_KEY_BYTES || !command.has_usual_size() =>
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
        // The decoder finds a value that is too long for this version, wherever it lies.
        if version < SETTINGS_VERSION
            && entry.len() > MAX_VALUE_BYTES
            && Request::decode(&entry).is_err()
        {
            return self.encode_as(SETTINGS_VERSION, detail);
        }
        entry
    }

    /// The same request in version 4 or later, so that the store follows that version from there on.
    /// `None`: it has at least that version, or cannot be read.
    #[must_use]
    pub fn raised(entry: &[u8], version: u8) -> Option<Vec<u8>> {
        if Request::version_of(entry) >= version {
            return None;
        }
        let (request, detail) = Request::decode_with_detail(entry).ok()?;
        Some(request.encode_as(version, detail))
    }

    fn encode_as(&self, version: u8, detail: Detail) -> Vec<u8> {
        let known = match &self.command {
            Command::Put { key, value } => key.len() + value.len(),
            _ => 0,
        };
        let mut out = Vec::with_capacity(64 + known);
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
        Request::sealed(out)
    }

    /// The version of an entry; 0 if it is empty.
    #[must_use]
    pub fn version_of(entry: &[u8]) -> u8 {
        entry.first().copied().unwrap_or_default()
    }

    /// Whether an entry is intact but was written by a program that knows more than this one: it
    /// has a newer version, or something in a known version that this build cannot read. A replica
    /// that skipped it and went on would diverge from the others.
    #[must_use]
    pub fn is_newer(entry: &[u8]) -> bool {
        Request::is_intact(entry) && Request::decode(entry).is_err()
    }

    /// Appends the checksum to these bytes. For requests that are made by hand, as in tests.
    #[must_use]
    pub fn sealed(mut content: Vec<u8>) -> Vec<u8> {
        let sum = checksum(&content);
        content.raw(&sum);
        content
    }

    /// Whether these are the bytes that [`Request::encode`] once wrote, in this or another version.
    /// If not, they were damaged on this machine. The other nodes have the intact entry, so this
    /// one must not execute anything in its place.
    #[must_use]
    pub fn is_intact(entry: &[u8]) -> bool {
        match entry.split_last_chunk() {
            _ if entry.first() == Some(&UNSUMMED_VERSION) => Request::decode(entry).is_ok(),
            Some((content, sum)) => *sum == checksum(content),
            None => false,
        }
    }

    /// Reads the bytes of a log entry.
    ///
    /// # Errors
    /// Anything that [`Request::encode_with`] does not write for a valid command is refused.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Request::decode_with_detail(bytes).map(|(request, _)| request)
    }

    /// Reads the bytes of a log entry, and how much detail its answer has.
    ///
    /// # Errors
    /// As for [`Request::decode`].
    pub fn decode_with_detail(bytes: &[u8]) -> Result<(Self, Detail), DecodeError> {
        match Reader::new(bytes).byte()? {
            UNSUMMED_VERSION => return Request::read(bytes),
            UNBOUNDED_VERSION..=REQUEST_VERSION => {}
            found => return Err(DecodeError::Version { found }),
        }
        let (content, sum) = bytes.split_last_chunk().ok_or(DecodeError::Truncated)?;
        if *sum != checksum(content) {
            return Err(DecodeError::Damaged);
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

    /// Whether an entry is a step of a key migration. Only the header is read.
    #[must_use]
    pub fn is_migration(entry: &[u8]) -> bool {
        command_tag(entry) == Some(HAND_OVER)
    }

    /// Whether an entry may replace the settings. Only the header is read.
    #[must_use]
    pub fn sets_settings(entry: &[u8]) -> bool {
        command_tag(entry) == Some(SET_SETTINGS)
    }

    /// Whether an entry is a compaction. Only the header is read.
    #[must_use]
    pub fn is_compaction(entry: &[u8]) -> bool {
        command_tag(entry) == Some(COMPACT)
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
        if (from.long_value && version < SETTINGS_VERSION)
            || (from.beyond_format_5 && version < IMPORT_VERSION)
        {
            return Err(DecodeError::Inconsistent("format version"));
        }
        from.end()?;
        Ok((Self { session, command }, detail))
    }
}

/// The low half of the digest: two entries that differ in one place have different digests.
fn checksum(content: &[u8]) -> [u8; SUM_BYTES] {
    let mut digest = Digest::new(0);
    digest.raw(content);
    (digest.finish() as u32).to_le_bytes()
}

fn write_command(out: &mut impl Sink, command: &Command) {
    match command {
        Command::Put { key, value } => {
            out.byte(1);
            out.string(key);
            out.string(value);
        }
        Command::Delete { key } => {
            out.byte(2);
            out.string(key);
        }
        Command::CompareAndSet { key, expect, value } => {
            out.byte(3);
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
        Command::OpenSession => out.byte(4),
        Command::CloseSession { session } => {
            out.byte(5);
            out.number(*session);
        }
        Command::Transaction(transaction) => {
            out.byte(6);
            write_transaction(out, transaction);
        }
        Command::Compact { revision } => {
            out.byte(COMPACT);
            out.number(*revision);
        }
        Command::GrantLease { lease, seconds } => {
            out.byte(8);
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
            out.byte(11);
            out.number(*id);
            write_step(out, step);
        }
        Command::HandOver { id, step } => {
            out.byte(HAND_OVER);
            out.number(*id);
            hand_over::write_step(out, step);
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

fn read_command(from: &mut Reader, version: u8) -> Result<Command, DecodeError> {
    Ok(match from.byte()? {
        1 => Command::Put {
            key: read_key(from)?,
            value: read_value(from)?,
        },
        2 => Command::Delete {
            key: read_key(from)?,
        },
        3 => {
            let key = read_key(from)?;
            let expect = match from.byte()? {
                0 => Expect::Absent,
                1 => Expect::Value(read_value(from)?),
                2 => Expect::Revision(from.number()?),
                found => {
                    return Err(DecodeError::Choice {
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
        4 => Command::OpenSession,
        5 => Command::CloseSession {
            session: from.number()?,
        },
        6 if version >= TRANSACTION_VERSION => {
            let limits = match version {
                IMPORT_VERSION.. => Limits::HIGHEST,
                _ => Limits::USUAL,
            };
            let transaction = read_transaction(from, limits.operations)?;
            transaction.validate_within(limits)?;
            Command::Transaction(transaction)
        }
        COMPACT if version >= TRANSACTION_VERSION => Command::Compact {
            revision: from.number()?,
        },
        8 if version >= TRANSACTION_VERSION => {
            let (lease, seconds) = (from.signed()?, from.number()?);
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
        11 if version >= IMPORT_VERSION => Command::Import {
            id: from.number()?,
            step: read_step(from)?,
        },
        HAND_OVER if version >= IMPORT_VERSION => Command::HandOver {
            id: from.number()?,
            step: hand_over::read_step(from)?,
        },
        SHARED_LEASES if version >= LEASE_LOG_VERSION => lease_log::read_command(from)?,
        found => {
            return Err(DecodeError::Choice {
                of: "command",
                found,
            });
        }
    })
}

fn read_detail(from: &mut Reader, version: u8) -> Result<Detail, DecodeError> {
    match from.byte()? {
        // Version 3 was never written for it.
        0 if version > DETAIL_VERSION => Ok(Detail::Unbounded),
        1 => Ok(Detail::Value),
        2 => Ok(Detail::Revisions),
        found => Err(DecodeError::Choice {
            of: "detail",
            found,
        }),
    }
}

/// Reads a key and checks its limits before it is copied.
pub(crate) fn read_key(from: &mut Reader) -> Result<Payload, DecodeError> {
    borrow_key(from).map(Payload::from)
}

pub(crate) fn borrow_key<'a>(from: &'a mut Reader) -> Result<&'a [u8], DecodeError> {
    let length = from.length()?;
    from.beyond_format_5 |= length > MAX_SHORT_KEY_BYTES;
    let key = from.take(length)?;
    check_key(key)?;
    Ok(key)
}

pub(crate) fn read_value(from: &mut Reader) -> Result<Payload, DecodeError> {
    borrow_value(from).map(|(value, [])| value.into())
}

/// Reads a value and the `N` numbers after it. Reading them later could refill the borrowed buffer.
pub(crate) fn borrow_value<'a, const N: usize>(
    from: &'a mut Reader,
) -> Result<(&'a [u8], [u64; N]), DecodeError> {
    let length = from.length()?;
    from.beyond_format_5 |= length > MAX_LONG_VALUE_BYTES;
    from.long_value |= length > MAX_VALUE_BYTES;
    let (value, numbers) = from.take(length.saturating_add(8 * N))?.split_at(length);
    check_value(value, Limits::HIGHEST)?;
    let number = |at: usize| u64::from_le_bytes(numbers.as_chunks().0[at]);
    Ok((value, std::array::from_fn(number)))
}

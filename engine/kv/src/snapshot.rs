//! The canonical encoding of a store, which is the content of a snapshot. Thesis sections 5.1 and
//! 6.3.
//!
//! **To change the format**: members load each other's snapshots, so tie a new version to a new
//! request format (see `entry`). Version 1 is written until the store has applied a request of format 4.
//! Versions 3 to 6 follow the first requests of formats 5 to 8 in the same way.
//!
//! | version | after applied, time, revision and digest                | file       |
//! |---------|----------------------------------------------------------|------------|
//! | 1       | keys, sessions, latest changes                           | `latest`   |
//! | 2       | sessions, leases, state at the compaction, changes since | `versions` |
//! | 3       | settings, then as 2, with positions and longer values    | `versions` |
//! | 4       | imports and migrations, then as 3, with higher limits    | `versions` |
//! | 5       | the lease log, then as 4, with a summary of deletions    | `versions` |
//! | 6       | migrated intervals, then as 5, with numbered revisions   | `versions` |
//!
//! Everything is sorted, and sessions include their cached results. Guarantees: equal stores give equal
//! bytes. Decoding accepts only bytes that are encoded to the same bytes again, checks that the parts
//! are consistent, never panics, and allocates in proportion to the bytes that are really there.

mod latest;
mod versions;

use crate::codec::{DecodeError, Reader, Sink};
use crate::deletions::Deletions;
use crate::digest::Digest;
use crate::entry::{
    KeyFormat, read_lease_log, read_migrations, read_result, read_staged, read_value, write_chunk,
    write_key_value, write_lease_log, write_migrations, write_result,
};
use crate::import::Imports;
use crate::limits::MAX_SESSIONS;
use crate::migrated::Migrated;
use crate::session::{Session, SessionInfo, Sessions};
use crate::store::{HistoryState, Store};

// Snapshot versions. They are numbered separately from the request formats in `entry`.
/// A store without MVCC history.
const SNAPSHOT_WITHOUT_MVCC: u8 = 1;
/// Adds MVCC history and leases.
const SNAPSHOT_WITH_MVCC: u8 = 2;
/// Adds settings.
const SNAPSHOT_WITH_SETTINGS: u8 = 3;
/// Adds imports and migrations.
const SNAPSHOT_WITH_IMPORTS: u8 = 4;
/// Adds the lease log.
const SNAPSHOT_WITH_LEASE_LOG: u8 = 5;
/// Adds migrated intervals.
const SNAPSHOT_WITH_MIGRATED_INTERVALS: u8 = 6;

// Flags for the optional sections of the import state.
const HAS_STAGED: u8 = 1;
const HAS_MIGRATIONS: u8 = 2;
const HAS_DELETIONS: u8 = 4;

/// etcd revisions are signed, so no store gets this far. The limit keeps a forged snapshot from
/// causing an overflow later.
const MAX_REVISION: u64 = u64::MAX >> 1;

impl Store {
    /// The state as bytes. Equal states give equal bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write(&mut out);
        out
    }

    /// Like [`Store::encode`], but emits chunks of `length` bytes, so that a large store is not
    /// held in memory twice. Only the last chunk may be shorter.
    pub fn encode_chunked(&self, length: usize, emit: &mut dyn FnMut(&[u8])) {
        let mut sink = ChunkSink {
            chunk: Vec::new(),
            length,
            emit,
        };
        self.write(&mut sink);
        (sink.emit)(&sink.chunk);
    }

    /// A digest of the bytes of [`Store::encode`], without building them.
    pub fn state_digest(&self) -> u64 {
        let mut digest = Digest::new(0);
        self.write(&mut digest);
        digest.finish()
    }

    /// A digest for comparing replicas that have applied the same entries.
    ///
    /// [`Store::state_digest`] covers only the snapshot's bytes. This also covers what is rebuilt
    /// from them: the table of current keys, and each lease's list of keys. It omits the running
    /// [`Store::digest`], because a past difference that left no trace in the data does no harm.
    pub fn content_digest(&self) -> u64 {
        let content = Store {
            digest: 0,
            ..self.clone()
        };
        let mut digest = Digest::new(content.state_digest());
        for record in self.keys.iter() {
            write_key_value(&mut digest, &record.item(), KeyFormat::WithLeases);
        }
        for lease in self.leases() {
            digest.signed(lease.id);
            self.keys_of_lease(lease.id)
                .for_each(|key| digest.string(key));
        }
        digest.finish()
    }

    /// Decodes the output of [`Store::encode`].
    ///
    /// # Errors
    ///
    /// The bytes are not a valid snapshot.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::decode_from(Reader::new(bytes), &Store::new())
    }

    /// Like [`Store::decode`], but streams the input. `next` appends one chunk to the buffer, or
    /// nothing at the end.
    ///
    /// Unchanged records are shared with `older`. A replica keeps its old store while it loads a
    /// snapshot, and would otherwise need memory for both.
    ///
    /// # Errors
    ///
    /// As for [`Store::decode`].
    pub fn decode_chunked(
        next: &mut dyn FnMut(&mut Vec<u8>),
        older: &Store,
    ) -> Result<Self, DecodeError> {
        Self::decode_from(Reader::from_source(next), older)
    }

    /// Reads the sections that the snapshot's version has, and checks that they are consistent.
    fn decode_from(mut from: Reader, older: &Store) -> Result<Self, DecodeError> {
        let version = from.byte()?;
        if !(SNAPSHOT_WITHOUT_MVCC..=SNAPSHOT_WITH_MIGRATED_INTERVALS).contains(&version) {
            return Err(DecodeError::Version { found: version });
        }
        let mut store = Self::new();
        store.applied = from.number()?;
        store.time = from.number()?;
        let revision = from.number()?;
        store.digest = from.number()?;
        if version >= SNAPSHOT_WITH_MIGRATED_INTERVALS {
            store.migrated = Some(Migrated::read(&mut from)?);
        }
        if version >= SNAPSHOT_WITH_LEASE_LOG {
            store.lease_log = Some(read_lease_log(&mut from)?);
        }
        if version >= SNAPSHOT_WITH_IMPORTS {
            store.imports = Some(read_imports(&mut from, version)?);
        }
        // A new store starts at revision 1, and a restore or migration skips to a later one (the
        // origin). From there, each applied entry adds at most one revision.
        let min_revision = store.origin().max(1);
        let max_revision = store.applied.saturating_add(min_revision).min(MAX_REVISION);
        if !(min_revision..=max_revision).contains(&revision) {
            return Err(DecodeError::Inconsistent("revision of the store"));
        }
        if version >= SNAPSHOT_WITH_SETTINGS {
            let settings_revision = from.number()?;
            store.settings = Some((settings_revision, read_value(&mut from)?));
        }
        match version {
            SNAPSHOT_WITHOUT_MVCC => store.read_without_mvcc(&mut from, revision)?,
            _ => store.read_with_mvcc(&mut from, revision, older)?,
        }
        // The reader has noted whether it met a key, value or lease that needs request format 5 or
        // 6. A store that has applied such a request never writes an older snapshot version.
        if (from.needs_format_5 && version < SNAPSHOT_WITH_SETTINGS)
            || (from.needs_format_6 && version < SNAPSHOT_WITH_IMPORTS)
        {
            return Err(DecodeError::Inconsistent("format version"));
        }
        if store.is_importing() && (store.keys() > 0 || store.leases().next().is_some()) {
            return Err(DecodeError::Inconsistent("keys during an import"));
        }
        from.end()?;
        Ok(store)
    }

    /// Whether snapshots hold the position of each version of a key: the index of its put among the
    /// changes of its revision. Positions came with the same snapshot version as the settings.
    pub(crate) fn snapshots_hold_positions(&self) -> bool {
        self.settings.is_some()
    }

    /// Writes a snapshot in the oldest version that can hold this store.
    fn write(&self, out: &mut impl Sink) {
        out.byte(match self.history {
            HistoryState::Recent(_) => SNAPSHOT_WITHOUT_MVCC,
            HistoryState::Mvcc(_) if self.migrated.is_some() => SNAPSHOT_WITH_MIGRATED_INTERVALS,
            HistoryState::Mvcc(_) if self.lease_log.is_some() => SNAPSHOT_WITH_LEASE_LOG,
            HistoryState::Mvcc(_) if self.imports.is_some() => SNAPSHOT_WITH_IMPORTS,
            HistoryState::Mvcc(_) if self.settings.is_some() => SNAPSHOT_WITH_SETTINGS,
            HistoryState::Mvcc(_) => SNAPSHOT_WITH_MVCC,
        });
        out.number(self.applied);
        out.number(self.time);
        out.number(self.revision);
        out.number(self.digest);
        if let Some(migrated) = &self.migrated {
            migrated.write(out);
        }
        if let Some(log) = &self.lease_log {
            write_lease_log(out, log);
        }
        if let Some(imports) = &self.imports {
            write_imports(out, imports);
        }
        if let Some((revision, value)) = &self.settings {
            out.number(*revision);
            out.string(value);
        }
        match &self.history {
            HistoryState::Recent(history) => self.write_without_mvcc(history, out),
            HistoryState::Mvcc(versions) => self.write_with_mvcc(versions, out),
        }
    }
}

struct ChunkSink<'a> {
    chunk: Vec<u8>,
    length: usize,
    emit: &'a mut dyn FnMut(&[u8]),
}

impl Sink for ChunkSink<'_> {
    fn raw(&mut self, mut bytes: &[u8]) {
        while self.chunk.len() + bytes.len() > self.length {
            let (head, rest) = bytes.split_at(self.length - self.chunk.len());
            self.chunk.extend_from_slice(head);
            (self.emit)(&self.chunk);
            self.chunk.clear();
            bytes = rest;
        }
        self.chunk.extend_from_slice(bytes);
    }
}

fn write_imports(out: &mut impl Sink, imports: &Imports) {
    out.number(imports.id);
    out.number(imports.origin);
    // Migration IDs start at 1.
    let has_migrations = imports.migrations.latest_id > 0;
    let flag_if = |is_present: bool, flag: u8| if is_present { flag } else { 0 };
    out.byte(
        flag_if(imports.staged.is_some(), HAS_STAGED)
            | flag_if(has_migrations, HAS_MIGRATIONS)
            | flag_if(imports.deletions.is_some(), HAS_DELETIONS),
    );
    if let Some(staged) = &imports.staged {
        write_chunk(out, &mut staged.leases.iter(), &mut staged.items());
    }
    if has_migrations {
        write_migrations(out, &imports.migrations);
    }
    if let Some(deletions) = &imports.deletions {
        deletions.write(out);
    }
}

/// Reads the import state. A flags byte tells which sections follow.
fn read_imports(from: &mut Reader, version: u8) -> Result<Imports, DecodeError> {
    let mut imports = Imports {
        id: from.number()?,
        origin: from.number()?,
        ..Imports::default()
    };
    let flags = from.byte()?;
    // The summary of deletions came with the same snapshot version as the lease log.
    let allowed = if version < SNAPSHOT_WITH_LEASE_LOG {
        HAS_STAGED | HAS_MIGRATIONS
    } else {
        HAS_STAGED | HAS_MIGRATIONS | HAS_DELETIONS
    };
    if flags & !allowed != 0 {
        let of = "import flag";
        return Err(DecodeError::InvalidTag { of, found: flags });
    }
    if flags & HAS_STAGED != 0 {
        imports.staged = Some(read_staged(from)?);
    }
    if flags & HAS_MIGRATIONS != 0 {
        imports.migrations = read_migrations(from)?;
    }
    if flags & HAS_DELETIONS != 0 {
        imports.deletions = Some(Deletions::read(from)?);
    }
    Ok(imports)
}

fn write_sessions(out: &mut impl Sink, sessions: &Sessions, key_format: KeyFormat) {
    out.number(sessions.len() as u64);
    for session in sessions.iter() {
        write_session(out, session, key_format);
    }
}

fn write_session(out: &mut impl Sink, session: &Session, key_format: KeyFormat) {
    out.number(session.info.id);
    out.number(session.info.last_sequence);
    out.number(session.info.last_used);
    // A session has a cached result if and only if it has executed a request.
    if let Some(result) = &session.result {
        write_result(out, result, key_format);
    }
}

fn read_sessions(
    from: &mut Reader,
    store: &Store,
    key_format: KeyFormat,
) -> Result<Sessions, DecodeError> {
    let mut sessions = Sessions::new();
    let count = from.number()?;
    if count > MAX_SESSIONS as u64 {
        return Err(DecodeError::Inconsistent("too many sessions"));
    }
    let mut previous_id = 0;
    for _ in 0..count {
        let id = from.number()?;
        let last_sequence = from.number()?;
        let last_used = from.number()?;
        // In a store that was never restored or migrated, a session's ID is the index of the entry
        // that opened it, so the index of its last use cannot be lower.
        let has_skipped_revisions = store.origin() > 0;
        let is_used_before_opened = !has_skipped_revisions && last_used < id;
        if id <= previous_id || is_used_before_opened || last_used > store.applied {
            return Err(DecodeError::Inconsistent("indexes of a session"));
        }
        previous_id = id;
        // A session that has executed no request has no cached result.
        let result = if last_sequence == 0 {
            None
        } else {
            Some(read_result(from, key_format)?)
        };
        let info = SessionInfo {
            id,
            last_sequence,
            last_used,
        };
        sessions.insert(Session { info, result });
    }
    Ok(sessions)
}

//! A verified backup that can be read repeatedly.
//!
//! Piped input is first spooled to an unlinked temporary file, so memory use does not grow with the
//! backup. An etcd snapshot is converted into such a file.

use crate::base::output::Failure;
use crate::base::progress::Progress;
use raftwerk_api::etcd::snapshot::to_backup;
use raftwerk_api::users_of;
use raftwerk_disk::backup::{
    BackupError, BackupHeader, Preamble, Reader, RevisionClock, Writer, bolt,
};
use raftwerk_disk::identity::generate_id;
use raftwerk_disk::recover::LeaseCopies;
use raftwerk_disk::recover::plan::{Plan, SavedStore, Visitor};
use raftwerk_kv::Lease;
use raftwerk_node::access::Access;
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, BufWriter, IsTerminal, Read, Seek, SeekFrom, Take};
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

/// The limit for piped input, which exceeds the largest store including its history.
const MAX_PIPE_BYTES: u64 = 16 << 30;

/// One store of a verified backup file. A store is the keys and leases of one Raft group. In a
/// cluster backup, the first store is the default group, `main`, and one store per range follows.
#[derive(Clone)]
pub struct BackupFile {
    /// The file's name in messages.
    pub name: String,
    /// The header, leases and users.
    pub preamble: Preamble,
    /// The store's users and roles, if it has any.
    pub users: Option<Access>,
    /// The source format.
    pub kind: Kind,
    /// The length of its longest key.
    pub longest_key_bytes: usize,
    /// The stores of the ranges, which follow this one in the file.
    pub ranges: Vec<BackupFile>,
    file: Arc<File>,
    /// This store's byte range in the file.
    span: Range<u64>,
}

/// The format that a backup was read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A Raftwerk backup with this format version.
    Raftwerk(u16),
    /// An etcd snapshot.
    Etcd {
        /// False for a copy of etcd's database file, which has no checksum.
        has_checksum: bool,
    },
}

impl BackupFile {
    /// Reads and checks a file, a pipe, or standard input for `-`.
    pub fn open(path: &Path) -> Result<BackupFile, Failure> {
        let name = match path.to_str() {
            Some("-") => "standard input".to_string(),
            _ => path.display().to_string(),
        };
        let checked = seekable(path).and_then(|file| convert_and_check(name.clone(), file));
        checked.map_err(|err| Failure::new("backup", format!("{name}: {err}")))
    }

    /// Writes the keys and leases that a recovery `plan` has chosen for `range` to a temporary file.
    pub fn of_plan(
        range: &str,
        plan: &Plan<BackupFile>,
        copies: &LeaseCopies,
    ) -> Result<BackupFile, BackupError> {
        // A restored store must continue above all earlier revisions, so a restore computes the next
        // revision from the current time. Three header fields affect the result: `version` selects
        // the formula (a `RevisionClock`), and `created` and `lead` tell how far the revisions were
        // ahead of that formula. The plan may combine several stores. Copy the fields from the store
        // whose formula gives the largest revisions, and in a tie from the highest-revision store.
        let headers = plan.stores().map(|store| &store.preamble.header);
        let newest =
            headers.max_by_key(|header| (RevisionClock::for_backup(header), header.revision));
        let BackupHeader {
            version,
            created,
            lead,
            ..
        } = newest.cloned().unwrap_or_default();
        let mut header = BackupHeader {
            range: range.to_string(),
            revision: plan.revision(),
            version,
            created,
            lead,
            ..BackupHeader::default()
        };
        // The header precedes the keys, so a first pass counts them.
        plan.scan(&mut |_| {
            header.keys += 1;
            Ok(())
        })?;
        let preamble = Preamble {
            header,
            leases: plan.leases(copies)?,
            users: Vec::new(),
        };
        let file = temporary()?;
        let mut writer = Writer::new(BufWriter::new(&file), &preamble)?;
        plan.scan(&mut |item| writer.push(item).map_err(temp_dir_error))?;
        drop(writer.finish().map_err(temp_dir_error)?);
        check(format!("the keys of range {range}"), file)
    }

    /// Distributes the keys of this store among temporary files, one for each preamble.
    pub fn split(
        &self,
        preambles: &[Preamble],
        index_of: impl Fn(&[u8]) -> usize,
    ) -> Result<Vec<BackupFile>, BackupError> {
        let files = preambles.iter().map(|_| temporary());
        let files = files.collect::<io::Result<Vec<File>>>()?;
        let mut writers = Vec::new();
        for (file, preamble) in files.iter().zip(preambles) {
            writers.push(Writer::new(BufWriter::new(file), preamble)?);
        }
        self.scan(&mut |item| {
            let writer = &mut writers[index_of(&item.key)];
            writer.push(item).map_err(temp_dir_error)
        })?;
        for writer in writers {
            drop(writer.finish().map_err(temp_dir_error)?);
        }
        let stores = files.into_iter().map(|file| {
            Ok(BackupFile {
                kind: self.kind,
                ..check(self.name.clone(), file)?
            })
        });
        stores.collect()
    }

    /// Whether its users have authentication enabled.
    pub fn enables_authentication(&self) -> bool {
        self.users.as_ref().is_some_and(|users| users.enabled)
    }

    /// Whether it is the backup of one prefix or range.
    fn is_partial(&self) -> bool {
        let header = &self.preamble.header;
        !header.prefix.is_empty() || !header.range.is_empty()
    }

    /// Whether it has format 1: keys and values, without leases, users or the name of its range.
    pub fn has_only_keys(&self) -> bool {
        self.kind == Kind::Raftwerk(1)
    }

    /// Whether it is known if the backed-up cluster had authentication enabled. Since version 0.5.0,
    /// the header says so. In earlier backups only the user list does, and that list is missing from
    /// format 1 and from the backup of a prefix or range.
    pub fn records_protection(&self) -> bool {
        let header = &self.preamble.header;
        let omits_users = self.is_partial() || self.has_only_keys();
        let predates_header_field = ["0.1.", "0.4."]
            .iter()
            .any(|release| header.version.starts_with(release));
        !(omits_users && predates_header_field)
    }

    /// This store, and those of its ranges.
    pub fn stores(&self) -> impl Iterator<Item = &BackupFile> {
        std::iter::once(self).chain(&self.ranges)
    }

    /// The store that is recorded as belonging to the range `name`.
    pub fn of_range(&self, name: &str) -> Option<&BackupFile> {
        self.stores()
            .find(|store_file| store_file.preamble.header.range == name)
    }

    /// Warnings about data that may be missing although the file is intact.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        // A copy of etcd's database file lacks the checksum that a snapshot ends with.
        let is_database_copy = self.kind
            == Kind::Etcd {
                has_checksum: false,
            };
        let copy_warning = "warning: this is a copy of etcd's database, not a snapshot. It has no \
                    checksum and may be missing recent writes; prefer `etcdctl snapshot save`";
        let omission = omission_warning(self.preamble.header.omitted_entries);
        // `suspect` describes acknowledged entries that the node lost to disk corruption.
        let lost = self
            .preamble
            .header
            .suspect
            .as_ref()
            .map(|lost| format!("warning: this backup comes from a damaged log: {lost}"));
        let copy = is_database_copy.then(|| copy_warning.to_string());
        let format_warning = "warning: this backup has format 1, which records no leases or users. \
                              Its keys become permanent, so delete any stale locks among them";
        let old_format = self.has_only_keys().then(|| format_warning.to_string());
        [omission, lost, copy, old_format].into_iter().flatten()
    }

    /// Reads this store from its start. Readers share the file offset, so earlier ones become
    /// invalid.
    pub fn read(&self) -> Result<Reader<BufReader<Take<Arc<File>>>>, BackupError> {
        let mut file = Arc::clone(&self.file);
        file.seek(SeekFrom::Start(self.span.start))?;
        Reader::open(BufReader::new(file.take(self.span.end - self.span.start)))
    }
}

impl SavedStore for BackupFile {
    fn revision(&self) -> u64 {
        self.preamble.header.revision
    }

    fn leases(&self) -> Vec<Lease> {
        self.preamble.leases.clone()
    }

    fn scan(&self, visit: Visitor) -> Result<(), BackupError> {
        let mut reader = self.read()?;
        while let Some(item) = reader.next_key()? {
            visit(&item)?;
        }
        Ok(())
    }
}

/// Opens the input, spooling it first unless it is a regular file.
fn seekable(path: &Path) -> Result<File, BackupError> {
    if path == Path::new("-") {
        if io::stdin().is_terminal() {
            return Err(io::Error::other("it is a terminal; specify a file or use a pipe").into());
        }
        return spool(io::stdin().lock());
    }
    let file = File::open(path)?;
    match file.metadata()? {
        metadata if metadata.is_file() => Ok(file),
        metadata if metadata.is_dir() => Err(BackupError::Incompatible(
            "it is a directory; specify a file from `raftwerk backup` or `etcdctl snapshot save`"
                .into(),
        )),
        _ => spool(file),
    }
}

/// Copies a pipe to a temporary file, so that it can be read more than once.
fn spool(mut pipe: impl Read) -> Result<File, BackupError> {
    // The stream must begin like an etcd snapshot (a bbolt database) or a Raftwerk backup. Check
    // that first, so that an endless stream of other data does not fill the disk.
    let start = read_magic(&mut pipe)?;
    if !bolt::has_magic(&start) {
        BackupError::check_magic(&start)?;
    }
    let mut file = temporary()?;
    let copied = io::copy(&mut start.chain(pipe).take(MAX_PIPE_BYTES), &mut file);
    copied.map_err(temp_dir_error)?;
    Ok(file)
}

/// Reads enough bytes to identify a file's format.
fn read_magic(from: impl Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    from.take(32).read_to_end(&mut start)?;
    Ok(start)
}

/// Creates a private temporary file and unlinks it, so that it disappears when it is closed.
fn temporary() -> io::Result<File> {
    let id = generate_id().map_err(io::Error::other)?;
    let path = std::env::temp_dir().join(format!("raftwerk-{id:x}"));
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true).mode(0o600);
    let file = options.open(&path).map_err(temp_dir_error)?;
    std::fs::remove_file(&path)?;
    Ok(file)
}

fn temp_dir_error(err: io::Error) -> io::Error {
    let dir = std::env::temp_dir();
    io::Error::other(format!(
        "{err} while creating a temporary copy in {}; set TMPDIR to use another directory",
        dir.display()
    ))
}

/// Verifies a backup, converting it first if it is an etcd snapshot.
fn convert_and_check(name: String, mut file: File) -> Result<BackupFile, BackupError> {
    file.rewind()?;
    // An etcd snapshot is a bbolt database.
    if !bolt::has_magic(&read_magic(&file)?) {
        return check(name, file);
    }
    let backup = temporary()?;
    let mut progress = None;
    let converted = to_backup(file, BufWriter::new(&backup), &mut |done, total| {
        let new = || Progress::new("convert", "keys", total);
        progress.get_or_insert_with(new).update(done);
    });
    drop(progress);
    let has_checksum = converted.map_err(|err| match err {
        BackupError::Io(err) => BackupError::Io(temp_dir_error(err)),
        other => other,
    })?;
    Ok(BackupFile {
        kind: Kind::Etcd { has_checksum },
        ..check(name, backup)?
    })
}

/// Whether `path` is a regular file that begins like a backup or an etcd snapshot.
pub fn is_backup(path: &Path) -> bool {
    let has_magic =
        |start: &[u8]| BackupError::check_magic(start).is_ok() || bolt::has_magic(start);
    // Opening a pipe would block.
    path.is_file()
        && File::open(path).is_ok_and(|file| read_magic(&file).is_ok_and(|start| has_magic(&start)))
}

/// Verifies the whole file, so that a cluster does not reject it partway through a restore.
fn check(name: String, mut file: File) -> Result<BackupFile, BackupError> {
    file.rewind()?;
    let file = Arc::new(file);
    let mut reader = Reader::open(BufReader::new(Arc::clone(&file)))?;
    let mut first = check_store(name.clone(), &file, /* start */ 0, &mut reader)?;
    let mut start = first.span.end;
    while let Some(next) = reader.next_store()? {
        reader = next;
        let range = check_store(name.clone(), &file, start, &mut reader)?;
        start = range.span.end;
        first.ranges.push(range);
    }
    Ok(first)
}

/// Verifies the store that begins at byte `start`, and collects its statistics.
fn check_store(
    name: String,
    file: &Arc<File>,
    start: u64,
    reader: &mut Reader<impl Read + Seek>,
) -> Result<BackupFile, BackupError> {
    let mut progress = Progress::new("check", "keys", reader.preamble.header.keys);
    let mut keys = 0;
    let mut longest_key_bytes = 0;
    while let Some(item) = reader.next_key()? {
        if !item.can_be_imported() || item.mod_revision > reader.preamble.header.revision {
            return Err(BackupError::Corrupt("a key has invalid revisions"));
        }
        if item.lease != 0 && !reader.preamble.has_lease(item.lease) {
            return Err(BackupError::Corrupt("a key refers to a missing lease"));
        }
        keys += 1;
        longest_key_bytes = longest_key_bytes.max(item.key.len());
        progress.update(keys);
    }
    Ok(BackupFile {
        name,
        users: users_of(&reader.preamble)?,
        kind: Kind::Raftwerk(reader.format),
        preamble: std::mem::take(&mut reader.preamble),
        longest_key_bytes,
        ranges: Vec::new(),
        file: Arc::clone(file),
        span: start..reader.position()?,
    })
}

/// The warning for a backup that omits this many entries, if any.
pub fn omission_warning(omitted: u64) -> Option<String> {
    let entries = match omitted {
        0 => return None,
        1 => "1 entry".to_string(),
        _ => format!("{omitted} entries"),
    };
    Some(format!(
        "warning: this backup omits {entries} at the end of the log that the node did not know to \
         be committed. Acknowledged writes may be missing"
    ))
}

//! Recovers the WAL at startup: repairs corruption, truncates a torn write, and syncs what remains.

use super::encoder::Encoder;
use super::older_versions;
use super::read::{RecoveredWal, TornTail, read};
use super::scan::LogEnd;
use super::segment::{Segment, create_file, save_corrupt_copy};
use super::verify::Tail;
use super::{
    Coverage, Files, LogFile, Sizes, State, Wal, WalError, io_error, rewrite, sync_dir, sync_error,
    watermark,
};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::record::FileIdentity;
use std::collections::BTreeMap;

impl<F: Files> Wal<F> {
    /// Opens the WAL in a directory, or creates it. Also returns the torn write that was truncated,
    /// if any. A WAL in an older format moves to a new segment on its first write.
    pub fn open(
        files: F,
        identity: FileIdentity,
        sizes: Sizes,
    ) -> Result<(Wal<F>, Option<TornTail>), WalError> {
        Wal::open_checked(files, identity, sizes, None, |_, _| None)
    }

    /// Like [`Wal::open`], but skips corrupt records that are `covered` by snapshots. Before any
    /// file is changed, `fatal_loss` receives the recovered logs and whether the WAL is corrupt,
    /// and may return a reason not to continue.
    pub fn open_checked(
        files: F,
        identity: FileIdentity,
        sizes: Sizes,
        covered: Option<Coverage>,
        fatal_loss: impl FnOnce(&BTreeMap<GroupId, &State>, bool) -> Option<String>,
    ) -> Result<(Wal<F>, Option<TornTail>), WalError> {
        let mut recovered = read(&files, Some(identity))?;
        // Corruption, or an older version's `suspect` file, requires rewriting the whole WAL.
        if recovered.end.is_err() || recovered.suspect_file.is_some() {
            let (groups, outcome) = recovered.groups(covered);
            outcome?;
            let logs = groups.iter().map(|(group, state)| (*group, state));
            if let Some(loss) = fatal_loss(&logs.collect(), recovered.end.is_err()) {
                return Err(WalError::Lost(loss));
            }
            let first_corrupt = recovered
                .end
                .as_ref()
                .err()
                .map(|corruption| corruption.segment);
            if let Some(first_corrupt) = first_corrupt {
                for segment in recovered.segments.iter().skip(first_corrupt) {
                    save_corrupt_copy(&files, &segment.name, &segment.bytes)?;
                }
            }
            let has_suspect_file = recovered.suspect_file.is_some();
            // Avoid holding a large WAL in memory twice.
            drop(recovered);
            rewrite(&files, identity, sizes, &groups)?;
            drop(groups);
            if has_suspect_file {
                older_versions::suspect_file::remove(&files)?;
            }
            recovered = read(&files, Some(identity))?;
        } else if let Some(loss) = fatal_loss(&recovered.scan.content.states().collect(), false) {
            return Err(WalError::Lost(loss));
        }
        let torn = recovered.torn_tail();
        Ok((Wal::resume(files, identity, sizes, recovered)?, torn))
    }

    /// Prepares an intact WAL for appending: deletes leftover segments, and reopens the last one.
    fn resume(
        files: F,
        identity: FileIdentity,
        sizes: Sizes,
        recovered: RecoveredWal<F::File>,
    ) -> Result<Wal<F>, WalError> {
        let RecoveredWal {
            mut segments,
            replaced,
            scan,
            end,
            ..
        } = recovered;
        // `open` has already repaired any corruption. If there is more, the disk cannot be trusted.
        let end = end.map_err(|corruption| corruption.to_error())?;
        if !replaced.is_empty() {
            // A repair has rewritten these segments into a new one. Its directory entry must be
            // durable before they are deleted, and the process may have died before syncing it.
            sync_dir(&files)?;
        }
        // Segments after the last record were still being created.
        let unfinished = segments.split_off(end.as_ref().map_or(0, |end| end.segment + 1));
        for Segment { name, .. } in replaced.into_iter().chain(unfinished) {
            let what = format!("removing the log file {name}");
            files.remove(&name).map_err(io_error(what))?;
        }
        let watermark = watermark::open(&files)?;
        let mut encoder = Encoder::new(scan.content, scan.format, scan.next_record);
        let mut tail = Tail::default();
        let (name, file, offset, length) = match segments.pop().zip(end) {
            Some((mut last, end)) => {
                let length = sync_tail(&mut last, &end)?;
                tail = Tail::of(0, &last.bytes[..end.offset.min(last.bytes.len())]);
                (last.name, last.file, end.offset as u64, length)
            }
            // The WAL has no record yet, so start its first segment.
            None => {
                let (name, file) = create_file(&files, scan.next_record)?;
                encoder.continue_in(&name, identity);
                (name, file, 0, 0)
            }
        };
        sync_dir(&files)?;
        let mut wal = Wal {
            files,
            owner: identity,
            sizes,
            file,
            name,
            offset,
            length,
            watermark,
            encoder,
            should_roll: false,
            is_low_on_space: false,
            verified_tail: tail.clone(),
            tail,
            incomplete_segment: None,
            is_detached: false,
            closed: false,
        };
        // Records that survived from an incomplete batch are now part of the log, so they need a
        // seal: the record that ends a batch and repeats its terms and votes.
        let lacks_seal = wal.encoder.format_has_seals() && !scan.ends_with_seal;
        // A new segment's header record is still only in the buffer.
        let is_new_segment = offset == 0;
        if is_new_segment || lacks_seal {
            // This writes the buffer, and appends a seal.
            wal.flush()?;
        } else {
            // Record that the log is durable, except for a trailing seal: the next batch rewrites
            // the seal's block, so a torn write may still destroy it.
            let mut last_safe_record = scan.next_record - 1;
            if scan.ends_with_seal {
                last_safe_record -= 1;
            }
            wal.advance_watermark(last_safe_record)?;
        }
        Ok(wal)
    }
}

/// Truncates a torn write, makes the rest of the last segment durable, and returns its length.
///
/// After a failed fsync, the page cache can hold data that is marked clean but not on disk. So
/// records that are not known to be synced are rewritten before the fsync.
fn sync_tail<F: LogFile>(last: &mut Segment<F>, end: &LogEnd) -> Result<u64, WalError> {
    let mut length = last.bytes.len();
    if end.has_trailing_bytes {
        let what = format!("truncating the torn tail of {}", last.name);
        last.file
            .set_len(end.offset as u64)
            .map_err(io_error(what))?;
        length = end.offset;
    }
    if let Some(from) = end.unsynced {
        let what = format!("rewriting the tail of {}", last.name);
        last.file
            .write_at(from as u64, &last.bytes[from..end.offset.min(length)])
            .map_err(io_error(what))?;
    }
    last.file
        .sync()
        .map_err(sync_error(format!("syncing the log file {}", last.name)))?;
    Ok(length as u64)
}

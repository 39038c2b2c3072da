//! Opens a log after any kind of end: repairs damage, cuts off a torn tail, and makes what is left
//! durable.

use super::encoder::Encoder;
use super::read::{Reading, TornTail, read};
use super::scan::End;
use super::segment::{Segment, create_file, keep_copy};
use super::{
    Files, LogFile, Sizes, Wal, WalError, io_error, rewrite, sync_dir, sync_error, watermark,
};
use crate::older_versions;
use raftwerk_wire::record::Opening;

impl<F: Files> Wal<F> {
    /// Opens the log in a directory, or begins one if there is none. Also returns the torn tail that
    /// was cut off. A log in an older format continues in a new file at the first write.
    pub fn open(
        files: F,
        opening: Opening,
        sizes: Sizes,
    ) -> Result<(Wal<F>, Option<TornTail>), WalError> {
        let mut found = read(&files, Some(opening))?;
        if found.end.is_err() || found.note.is_some() {
            let groups = found.groups()?;
            let damaged = found.end.as_ref().err().map(|rot| rot.segment);
            for segment in found.segments.iter().skip(damaged.unwrap_or(usize::MAX)) {
                keep_copy(&files, &segment.name, &segment.bytes)?;
            }
            let has_note = found.note.is_some();
            // A log may be large, so it is not kept in memory twice.
            drop(found);
            rewrite(&files, opening, sizes, &groups)?;
            drop(groups);
            if has_note {
                older_versions::note::remove(&files)?;
            }
            found = read(&files, Some(opening))?;
        }
        let torn = found.torn_tail();
        Ok((Wal::resume(files, opening, sizes, found)?, torn))
    }

    fn resume(
        files: F,
        opening: Opening,
        sizes: Sizes,
        found: Reading<F::File>,
    ) -> Result<Wal<F>, WalError> {
        let Reading {
            mut segments,
            replaced,
            scan,
            end,
            ..
        } = found;
        // If it is damaged right after its repair, the disk cannot be trusted.
        let end = end.map_err(|rot| rot.refusal())?;
        if !replaced.is_empty() {
            // The process may have died before the name of their successor was on disk.
            sync_dir(&files)?;
        }
        // Files after the end were just being begun.
        let unfinished = segments.split_off(end.as_ref().map_or(0, |end| end.segment + 1));
        for Segment { name, .. } in replaced.into_iter().chain(unfinished) {
            let what = format!("removing the log file {name}");
            files.remove(&name).map_err(io_error(what))?;
        }
        let watermark = watermark::open(&files)?;
        let mut encoder = Encoder::new(scan.content, scan.format, scan.next);
        let (name, file, offset, length) = match segments.pop().zip(end) {
            Some((mut last, end)) => {
                let length = settle(&mut last, &end)?;
                (last.name, last.file, end.offset as u64, length)
            }
            None => {
                let (name, file) = create_file(&files, scan.next)?;
                encoder.continue_in(&name, opening);
                (name, file, 0, 0)
            }
        };
        sync_dir(&files)?;
        let mut wal = Wal {
            files,
            opening,
            sizes,
            file,
            name,
            offset,
            length,
            watermark,
            encoder,
            roll: false,
            low: false,
            ended: false,
        };
        // What is left of an unfinished batch counts from now on, so it needs a seal as well.
        if offset == 0 || (wal.encoder.is_sealed_format() && !scan.ends_with_seal) {
            wal.flush()?;
        } else {
            wal.note_synced(scan.next - 1 - u64::from(scan.ends_with_seal))?;
        }
        Ok(wal)
    }
}

/// Makes everything that was read durable, even if the page cache only pretends to have written it
/// (trap D2): records that are not known to be synced are written again before the sync. Returns the
/// length of the file.
fn settle<F: LogFile>(last: &mut Segment<F>, end: &End) -> Result<u64, WalError> {
    let mut length = last.bytes.len();
    if end.dirty {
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

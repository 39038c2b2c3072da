//! Atomically replaces the whole WAL, after a repair or a format conversion.
//!
//! The new WAL is a single segment whose header supersedes all earlier segments. It is renamed into
//! place only once it is durable, so a crash leaves either the old or the new WAL. The next
//! [`super::Wal::open`] deletes the old segments.

use super::content::Content;
use super::encoder::Encoder;
use super::segment::{segment_name, segment_number, write_atomically};
use super::{
    Files, Groups, LogFile, Sizes, WATERMARK, WalError, io_error, names, sync_dir, sync_error,
    watermark,
};
use raftwerk_wire::record::{Change, FORMAT, FileIdentity, FileStart, GroupState};

/// Writes a new WAL that contains exactly these groups.
pub(crate) fn rewrite<F: Files>(
    files: &F,
    identity: FileIdentity,
    sizes: Sizes,
    groups: &Groups,
) -> Result<(), WalError> {
    let names = names(files)?;
    let last_synced = watermark::read(files, &names)?;
    // Continue after the highest number in a segment name or the watermark. `checked_add` skips
    // version 0.1.0's marker file, which is named like a segment with the number `u64::MAX`.
    let used = names.iter().filter_map(|name| segment_number(name));
    let first = used
        .chain([last_synced])
        .filter_map(|used| used.checked_add(1));
    let first = first.max().unwrap_or(1);
    let name = segment_name(first);
    let mut encoder = encode(&name, first, identity, groups);
    let synced = encoder.seal(0, sizes.block);

    write_atomically(files, &name, &encoder.buffer)?;
    sync_dir(files)?;

    // With the watermark advanced, corruption in the new segment cannot be mistaken for a torn
    // write.
    let mut watermark_file = watermark::open(files)?;
    let written = watermark_file.write_at(0, &watermark::bytes(synced));
    written.map_err(io_error(format!("writing {WATERMARK}")))?;
    let what = sync_error(format!("syncing {WATERMARK}"));
    watermark_file.sync().map_err(what)
}

/// Encodes the new segment: a header with each group's term, vote and empty log, then the entries.
fn encode(name: &str, first: u64, identity: FileIdentity, groups: &Groups) -> Encoder {
    let heads = groups.iter().map(|(group, state)| GroupState {
        // The header describes the log before the entries below are replayed, so it is empty.
        end: state.base,
        ..state.head(*group, first)
    });
    let start = FileStart {
        identity: FileIdentity {
            format: FORMAT,
            ..identity
        },
        // Recovery ignores all earlier segments.
        replaces: true,
        heads: heads.collect(),
    };
    let mut encoder = Encoder::new(Content::default(), FORMAT, first);
    encoder.start(name, &start);
    for (group, state) in groups {
        encoder.change(*group, Change::default(), state.entries.iter());
    }
    encoder
}

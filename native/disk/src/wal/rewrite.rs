//! Replaces a whole log by a new one, after a repair or a conversion.
//!
//! The new log is one file, which says that it replaces all earlier ones. It gets its name when it is
//! complete and on disk, so a crash leaves the old log or the new one. The next [`super::Wal::open`]
//! removes the earlier files.

use super::content::Content;
use super::encoder::Encoder;
use super::segment::{segment_name, segment_number, write_whole};
use super::{
    Files, Groups, LogFile, Sizes, WATERMARK, WalError, io_error, names, sync_dir, sync_error,
    watermark,
};
use raftwerk_wire::record::{Change, FORMAT, Head, Opening, Start};

/// Makes these groups the log in a directory.
pub(crate) fn rewrite<F: Files>(
    files: &F,
    opening: Opening,
    sizes: Sizes,
    groups: &Groups,
) -> Result<(), WalError> {
    let names = names(files)?;
    let marked = watermark::read(files, &names)?;
    // A number without a successor is not that of a record.
    let used = names.iter().filter_map(|name| segment_number(name));
    let first = used.chain([marked]).filter_map(|used| used.checked_add(1));
    let first = first.max().unwrap_or(1);
    let name = segment_name(first);
    let mut encoder = encode(&name, first, opening, groups);
    let synced = encoder.seal(0, sizes.block);

    write_whole(files, &name, &encoder.buffer)?;
    sync_dir(files)?;

    // From now on, damage in the new file is not taken for an unfinished write.
    let mut mark = watermark::open(files)?;
    let written = mark.write_at(0, &watermark::bytes(synced));
    written.map_err(io_error(format!("writing {WATERMARK}")))?;
    let what = sync_error(format!("syncing {WATERMARK}"));
    mark.sync().map_err(what)
}

fn encode(name: &str, first: u64, opening: Opening, groups: &Groups) -> Encoder {
    let heads = groups.iter().map(|(group, state)| Head {
        end: state.base,
        ..state.head(*group, first)
    });
    let start = Start {
        opening: Opening {
            format: FORMAT,
            ..opening
        },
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

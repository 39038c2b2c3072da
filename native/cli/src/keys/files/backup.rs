//! `export --from`: reads the keys from a backup instead of the cluster.

use crate::base::output::{Failure, print_stderr};
use crate::client::backup_file::BackupFile;
use crate::client::connection::Connection;
use raftwerk_bulk::{Export, Found, Stored, escape_key, partial_prefix};
use raftwerk_disk::backup::BackupError;
use raftwerk_kv::Keys;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{MAIN, range_keys};
use std::path::Path;

/// Exports the backup's keys with this prefix, and fails instead of omitting one.
pub async fn export(
    connection: &Connection<'_>,
    path: &Path,
    prefix: &[u8],
    range: Option<&str>,
) -> Result<Export, Failure> {
    let file = BackupFile::open(path)?;
    file.warnings().for_each(|warning| print_stderr(&warning));
    let header = &file.preamble.header;
    let mut recorded = prefix;
    if !prefix.starts_with(header.prefix.as_bytes()) {
        recorded = partial_prefix(prefix);
        print_stderr(&format!(
            "warning: the backup has only keys with the prefix {:?}",
            header.prefix
        ));
    }
    // Only the backup of one group of a cluster with ranges has these intervals and no other stores.
    let is_one_group = header.ranges.is_empty() && header.complete_intervals.is_some();
    if range.is_none() && (is_one_group || !header.range.is_empty()) {
        print_stderr("warning: the backup has only one group; `raftwerk inspect` shows which");
    }
    let unreadable = |err: BackupError| Failure::new("backup", format!("{}: {err}", file.name));
    let mut found = Found::default();
    for (store, visible) in stores(&file, range)? {
        let mut reader = store.read().map_err(unreadable)?;
        while let Some(item) = reader.next_key().map_err(unreadable)? {
            if !item.key.starts_with(prefix) {
                continue;
            }
            let is_leased = item.lease != 0;
            if visible.iter().any(|keys| keys.contains(&item.key)) {
                let stored = Stored {
                    value: item.value[..].into(),
                    revision: item.mod_revision,
                    is_leased,
                };
                let inserted = found.insert(item.key[..].into(), stored);
                inserted.map_err(|err| connection.failure(&err))?;
            } else if !is_leased {
                return Err(out_of_bounds(&store.preamble.header.range, &item.key));
            }
        }
    }
    let export = raftwerk_bulk::export_found(connection, recorded, found).await;
    export.map_err(|err| connection.failure(&err))
}

/// Another range may have a key of the same name, so one file cannot hold both.
fn out_of_bounds(range: &str, key: &[u8]) -> Failure {
    let range = escape_key(range.as_bytes());
    let detail = format!(
        "range {range} has keys with this prefix outside its bounds, such as \"{}\". Nothing was \
         exported. Export one range at a time, with --range {range} and --range main; `raftwerk \
         inspect` lists all ranges",
        escape_key(key)
    );
    Failure::new(ErrorKind::AcrossRanges.name(), detail)
}

/// The stores to read, each with its visible keys. A range may hold keys outside its bounds, which
/// only a client that selects the range sees.
fn stores<'a>(
    file: &'a BackupFile,
    range: Option<&str>,
) -> Result<Vec<(&'a BackupFile, Vec<Keys>)>, Failure> {
    let Some(name) = range else {
        let saved = file.preamble.header.ranges.iter();
        let bounds = saved.map(|range| range_keys(&range.from, &range.to));
        let visible = std::iter::once(vec![Keys::all()]).chain(bounds);
        return Ok(file.stores().zip(visible).collect());
    };
    // The store of `main` has no name.
    let store = file.of_range(if name == MAIN { "" } else { name });
    let store = store.ok_or_else(|| {
        let message = format!(
            "{} has no range {name}; `raftwerk inspect` lists its ranges",
            file.name
        );
        Failure::new("backup", message)
    })?;
    Ok(vec![(store, vec![Keys::all()])])
}

//! Converts the data directory of a version 0.1.0 (e3c4c09) node with ranges.
//!
//! That release keeps a second format 2 log in `ranges/log`. Each of its entries holds a change to
//! one group's log, or part of a copy of it, so it is called the *nested log*. Usually `main` has
//! moved there too, and `log` then holds only a marker file.
//!
//! The conversion writes all groups to `log`, deletes the marker and `ranges.json`, and finally
//! deletes the nested log. Nothing else is written until then, so after a crash it starts over. It
//! needs space for only one copy.

#[cfg(test)]
mod tests;

use crate::identity::{RANGES, applied};
use crate::wal::inspect::{Ending, LogContent, ReadOnly, inspect_log};
use crate::wal::{
    DirFiles, Files, Groups, MAIN, Sizes, State, Wal, WalError, free_reserve, io_error, rewrite,
    segment_name, segment_number, sync_dir,
};
use raftwerk_core::{EntryBody, HardState, Index, LogId};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::record::{self, Change, FileIdentity, Replica};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

/// The path of the *nested log* in the data directory. It is version 0.1.0's separate WAL for
/// ranges, in which each entry wraps a change to one group's log.
pub const NESTED: &str = "ranges/log";

/// A file whose presence shows that a nested log was created.
pub const NESTED_LOG_FLAG: &str = "ranges.json";

/// If version 0.1.0 has moved `main` into the nested log, it leaves a marker file in `log`. That
/// file is named like a segment whose first record has this number.
const MARKER: u64 = u64::MAX;

/// The ID of an empty group that every nested log starts with. If it is absent, segments were lost.
const SENTINEL: GroupId = GroupId(0);

/// The group ID of `main` in the nested log.
const NESTED_MAIN: GroupId = GroupId(u32::MAX);

/// An entry of the nested log.
#[derive(Serialize, Deserialize)]
struct Item {
    /// Always 1.
    format: u8,
    group: GroupId,
    applied: Option<LogId>,
    body: Body,
}

#[derive(Serialize, Deserialize)]
enum Body {
    Change(Change),
    /// Replaces all earlier items of the group, provided that all `parts` with its entries follow.
    Copy {
        replica: Replica,
        hard_state: HardState,
        base: Index,
        installed: Option<LogId>,
        parts: u64,
    },
}

/// The content of a nested log.
pub struct Nested {
    /// The inspected nested log. Its groups have the IDs that the current version uses.
    pub log: LogContent,
    /// Whether the log of `main` is stored in the nested log, instead of in the `log` directory.
    pub holds_main: bool,
    /// The data loss that prevents conversion, if any. A corrupt record is reported in `log.end`.
    pub lost: Option<&'static str>,
    /// Each group's last applied entry.
    applied: BTreeMap<GroupId, LogId>,
}

/// Whether a data directory has a nested log, or should have one.
#[must_use]
pub fn needs_conversion(data: &Path) -> bool {
    let marker = Path::new("log").join(segment_name(MARKER));
    [Path::new(NESTED), Path::new(NESTED_LOG_FLAG), &marker]
        .iter()
        .any(|name| data.join(name).exists())
}

/// Reads the nested log of a data directory, and changes nothing.
///
/// # Errors
/// It cannot be read.
pub fn inspect(data: &Path) -> Result<Nested, WalError> {
    let dir = |name| ReadOnly(data.join(name));
    read(&dir("."), &dir("log"), &dir(NESTED))
}

/// Moves the groups of a nested log into the shared WAL, which belongs to `identity`. Returns
/// whether there was a nested log to convert.
///
/// # Errors
/// The nested log is corrupt, or the disk failed. No data is lost in either case.
pub fn convert(data: &Path, identity: FileIdentity) -> Result<bool, WalError> {
    let nested = data.join(NESTED);
    let converted = data.join(RANGES).join("log.converted");
    let failed = || io_error("converting the range log");
    let is_needed = needs_conversion(data);
    if is_needed {
        let root = DirFiles::new(data).map_err(failed())?;
        let log = DirFiles::new(&data.join("log")).map_err(failed())?;
        let nested_dir = DirFiles::new(&nested).map_err(failed())?;
        // Free the disk space that the old log had reserved, to make room for the conversion.
        free_reserve(&nested_dir);
        merge(&root, &log, &nested_dir, identity)?;
        // Rename before deleting, so that a crash cannot leave a partial nested log.
        std::fs::rename(&nested, &converted).map_err(failed())?;
        sync_dir(&DirFiles::new(&data.join(RANGES)).map_err(failed())?)?;
    }
    match std::fs::remove_dir_all(converted) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed()(error)),
        _ => Ok(is_needed),
    }
}

/// Copies the groups from `nested_dir` to the ordinary WAL in `log`. `nested_dir` holds the nested
/// log, which is version 0.1.0's separate WAL for ranges. `root` is the data directory. This is
/// safe to run again after a crash.
fn merge<F: Files + Clone>(
    root: &F,
    log: &F,
    nested_dir: &F,
    identity: FileIdentity,
) -> Result<(), WalError> {
    let nested = read(root, log, nested_dir)?;
    let owner = |candidate: &FileIdentity| (candidate.cluster, candidate.node);
    if let Some(found) = nested
        .log
        .owner
        .filter(|candidate| owner(candidate) != owner(&identity))
    {
        return Err(WalError::Foreign { found });
    }
    if matches!(nested.log.end, Ending::Corruption { .. }) {
        return Err(WalError::Unconvertible("the log is damaged"));
    }
    if let Some(reason) = nested.lost {
        return Err(WalError::Unconvertible(reason));
    }
    let mut groups = nested.log.groups;
    if nested.holds_main {
        // Version 0.1.0 has moved `main` into the nested log too, so any segments in `log` are
        // obsolete. Replace them with a WAL of the nested log's groups.
        remove_all_but_marker(log)?;
        rewrite(log, identity, Sizes::default(), &groups)?;
    } else {
        // `main` is still in `log`. An interrupted conversion may have put ranges there too. Those
        // groups take precedence, and the nested log supplies the others.
        let (existing_wal, _) = Wal::open(log.clone(), identity, Sizes::default())?;
        groups.extend(
            existing_wal
                .groups()
                .map(|(group, state)| (group, state.clone())),
        );
        if groups[&MAIN] == State::default() {
            let reason = "the log of main is empty: its files were deleted";
            return Err(WalError::Unconvertible(reason));
        }
        // There is nothing to write if `log` already has every group.
        if groups.len() > existing_wal.groups().count() {
            rewrite(log, identity, Sizes::default(), &groups)?;
        }
    }
    applied::add(root, &nested.applied).map_err(io_error("writing the applied index"))?;
    // Finally, remove the two files by which version 0.1.0 records that it has a nested log.
    for (files, name) in [
        (log, segment_name(MARKER)),
        (root, NESTED_LOG_FLAG.to_string()),
    ] {
        if has(files, &name)? {
            let what = io_error(format!("removing {name}"));
            files.remove(&name).map_err(what)?;
        }
        sync_dir(files)?;
    }
    Ok(())
}

/// Deletes the segments in `log`, to free disk space. It keeps the marker file, which says that
/// `main` is in the nested log and that those segments are therefore obsolete.
fn remove_all_but_marker<F: Files>(log: &F) -> Result<(), WalError> {
    for name in log.names().map_err(io_error("reading a directory"))? {
        if segment_number(&name).is_some_and(|first| first != MARKER) {
            let what = io_error(format!("removing {name}"));
            log.remove(&name).map_err(what)?;
        }
    }
    sync_dir(log)
}

fn has<F: Files>(files: &F, name: &str) -> Result<bool, WalError> {
    let names = files.names().map_err(io_error("reading a directory"))?;
    Ok(names.iter().any(|existing| existing == name))
}

/// Reads version 0.1.0's separate WAL for ranges (the nested log), and checks that none of its
/// segments were deleted. `root` is the data directory, and `log` the directory of the ordinary
/// WAL.
fn read<F: Files>(root: &F, log: &F, nested_dir: &F) -> Result<Nested, WalError> {
    // The marker file shows that `main` has moved from the ordinary WAL to the nested log.
    let holds_main = has(log, &segment_name(MARKER))?;
    let mut found = inspect_log(nested_dir)?;
    // The nested log looks like the WAL of a single group. Each entry of that outer group wraps a
    // change to the log of a real group.
    let outer = found.groups.remove(&MAIN).unwrap_or_default();
    let unknown = WalError::Unconvertible("it contains an entry of an unknown kind");
    let (mut groups, mut applied) = replay(&outer).ok_or(unknown)?;
    // Every nested log starts with the empty group `SENTINEL`. If it is absent, segments were lost.
    let has_sentinel = groups.remove(&SENTINEL).is_some();
    // A copy of `main` in the nested log is outdated unless `main` has moved there.
    let main = groups.remove(&NESTED_MAIN).filter(|_| holds_main);
    applied.retain(|group, _| groups.contains_key(group));
    // Two files outside the nested log can show that it once existed: the marker and the flag.
    let nested_log_existed = holds_main || has(root, NESTED_LOG_FLAG)?;
    let lost = if matches!(found.end, Ending::Corruption { .. }) {
        // The caller sees a corrupt record in `found.end`, so it is not reported a second time.
        None
    } else if outer.suspicion.is_some() {
        Some("an earlier start found that the log is damaged")
    } else if (nested_log_existed && !has_sentinel) || (holds_main && main.is_none()) {
        Some("files of the log were deleted")
    } else {
        None
    };
    groups.insert(MAIN, main.unwrap_or_default());
    found.groups = groups;
    Ok(Nested {
        log: found,
        holds_main,
        lost,
        applied,
    })
}

/// Replays the items in the outer log's entries. Returns the groups and their last applied entries.
fn replay(outer: &State) -> Option<(Groups, BTreeMap<GroupId, LogId>)> {
    let mut groups = Groups::new();
    let mut applied = BTreeMap::new();
    for entry in &outer.entries {
        let EntryBody::Command(bytes) = &entry.body else {
            return None;
        };
        let item = record::read_body::<Item>(bytes).filter(|item| item.format == 1)?;
        match item.body {
            // A `Copy` replaces a group's state, and the next `parts` items hold its entries. If
            // the log ends before all of them, a crash interrupted the copy, so it is ignored.
            Body::Copy { parts, .. } if parts > outer.last_index().0 - entry.id.index.0 => break,
            Body::Copy {
                replica,
                hard_state,
                base,
                installed,
                ..
            } => {
                let state = State {
                    replica,
                    hard_state,
                    base,
                    installed,
                    ..State::default()
                };
                groups.insert(item.group, state);
            }
            // If the group is unknown, the `Copy` that this change builds on was in a deleted
            // segment. A newer `Copy` follows, so the change can be skipped.
            Body::Change(change) => {
                if let Some(state) = groups.get_mut(&item.group) {
                    let is_consistent = state.replay(change);
                    if !is_consistent {
                        return None;
                    }
                }
            }
        }
        applied.extend(item.applied.map(|entry| (item.group, entry)));
    }
    Some((groups, applied))
}

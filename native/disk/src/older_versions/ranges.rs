//! Converts the data directory of an e3c4c09 node with ranges.
//!
//! That release keeps a second log of format 2 in `ranges/log`. Each of its entries is a change or a
//! part of a copy of the log of one group, so this is a log nested in a log. `main` usually has moved
//! there too; then `log` holds only a mark.
//!
//! The conversion writes all groups to `log`, removes the mark and `ranges.json`, and last of all the
//! nested log. Nothing else is written until then, so after a crash it simply begins again. It
//! never keeps two copies, so room for one is enough.

#[cfg(test)]
mod tests;

use crate::identity::{RANGES, applied};
use crate::wal::inspect::{Ending, LogContent, ReadOnly, inspect_log};
use crate::wal::{
    DirFiles, Files, Groups, MAIN, Sizes, State, Wal, WalError, free_reserve, io_error, rewrite,
    segment_name, segment_number, sync_dir,
};
use raftwerk_core::{EntryBody, HardState, Index, LogId};
use raftwerk_wire::record::{self, Change, Opening, Replica};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

/// The folder of the nested log in the data directory.
pub const NESTED: &str = "ranges/log";

/// This file in the data directory proves that there was a nested log.
pub const PROOF: &str = "ranges.json";

/// The mark is a log file that is named after this record.
const MARK: u64 = u64::MAX;

/// The number of an empty group, by which a new nested log is told from one that lost files.
const SENTINEL: u32 = 0;

/// The number of `main` in the nested log.
const NESTED_MAIN: u32 = u32::MAX;

/// An entry of the nested log.
#[derive(Serialize, Deserialize)]
struct Item {
    /// Always 1.
    format: u8,
    group: u32,
    applied: Option<LogId>,
    body: Body,
}

#[derive(Serialize, Deserialize)]
enum Body {
    Change(Change),
    /// Replaces all earlier items of the group, if all of the `parts` with its entries follow.
    Copy {
        replica: Replica,
        hard_state: HardState,
        base: Index,
        installed: Option<LogId>,
        parts: u64,
    },
}

/// What the nested log holds.
pub struct Nested {
    /// Its files and how it ends, with the groups in it under their present numbers.
    pub log: LogContent,
    /// Whether `main` has moved into it.
    pub holds_main: bool,
    /// Why it cannot be converted, unless that is damage at `log.end`.
    pub lost: Option<&'static str>,
    applied: BTreeMap<u32, LogId>,
}

/// Whether a data directory has a nested log, or should have one.
#[must_use]
pub fn is_due(data: &Path) -> bool {
    let mark = Path::new("log").join(segment_name(MARK));
    [Path::new(NESTED), Path::new(PROOF), &mark]
        .iter()
        .any(|name| data.join(name).exists())
}

/// Reads the nested log of a data directory, and changes nothing.
///
/// # Errors
/// It cannot be read.
pub fn inspect(data: &Path) -> Result<Nested, WalError> {
    let folder = |name| ReadOnly(data.join(name));
    read(&folder("."), &folder("log"), &folder(NESTED))
}

/// Converts a data directory, if that [`is_due`]. Returns whether it was.
///
/// # Errors
/// The nested log is damaged, or the disk failed. No data is lost by that.
pub fn convert(data: &Path, opening: Opening) -> Result<bool, WalError> {
    let (nested, done) = (data.join(NESTED), data.join(RANGES).join("log.converted"));
    let failed = || io_error("converting the range log");
    let due = is_due(data);
    if due {
        let root = DirFiles::new(data).map_err(failed())?;
        let log = DirFiles::new(&data.join("log")).map_err(failed())?;
        let old = DirFiles::new(&nested).map_err(failed())?;
        free_reserve(&old);
        merge(&root, &log, &old, opening)?;
        // One rename, so that no later start finds a part of it.
        std::fs::rename(&nested, &done).map_err(failed())?;
        sync_dir(&DirFiles::new(&data.join(RANGES)).map_err(failed())?)?;
    }
    match std::fs::remove_dir_all(done) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed()(error)),
        _ => Ok(due),
    }
}

/// Writes all groups to `log`. `root` is the data directory.
fn merge<F: Files + Clone>(root: &F, log: &F, old: &F, opening: Opening) -> Result<(), WalError> {
    let nested = read(root, log, old)?;
    let Nested { log: found, .. } = &nested;
    let owner = |one: &Opening| (one.cluster, one.node);
    if let Some(found) = found.opening.filter(|one| owner(one) != owner(&opening)) {
        return Err(WalError::Foreign { found });
    }
    if matches!(found.end, Ending::Rot { .. }) {
        return Err(WalError::Unconvertible("the log is damaged"));
    }
    if let Some(why) = nested.lost {
        return Err(WalError::Unconvertible(why));
    }
    let mut groups = nested.log.groups;
    if nested.holds_main {
        remove_all_but_the_mark(log)?;
        rewrite(log, opening, Sizes::default(), &groups)?;
    } else {
        // Its own log counts for `main`, and for whatever an earlier attempt has put there.
        let (own, _) = Wal::open(log.clone(), opening, Sizes::default())?;
        groups.extend(own.groups().map(|(group, state)| (group, state.clone())));
        if groups[&MAIN] == State::default() {
            let why = "the log of main is empty: its files were deleted";
            return Err(WalError::Unconvertible(why));
        }
        if groups.len() > own.groups().count() {
            rewrite(log, opening, Sizes::default(), &groups)?;
        }
    }
    applied::add(root, &nested.applied).map_err(io_error("writing the applied index"))?;
    for (files, name) in [(log, segment_name(MARK)), (root, PROOF.to_string())] {
        if has(files, &name)? {
            let what = io_error(format!("removing {name}"));
            files.remove(&name).map_err(what)?;
        }
        sync_dir(files)?;
    }
    Ok(())
}

/// Makes room. While the mark is there, no other file of that log counts.
fn remove_all_but_the_mark<F: Files>(log: &F) -> Result<(), WalError> {
    for name in log.names().map_err(io_error("reading a directory"))? {
        if segment_number(&name).is_some_and(|first| first != MARK) {
            let what = io_error(format!("removing {name}"));
            log.remove(&name).map_err(what)?;
        }
    }
    sync_dir(log)
}

fn has<F: Files>(files: &F, name: &str) -> Result<bool, WalError> {
    let names = files.names().map_err(io_error("reading a directory"))?;
    Ok(names.iter().any(|one| one == name))
}

fn read<F: Files>(root: &F, log: &F, old: &F) -> Result<Nested, WalError> {
    let holds_main = has(log, &segment_name(MARK))?;
    let mut found = inspect_log(old)?;
    let outer = found.groups.remove(&MAIN).unwrap_or_default();
    let unknown = WalError::Unconvertible("it contains an entry of an unknown kind");
    let (mut groups, mut applied) = replay(&outer).ok_or(unknown)?;
    let has_beginning = groups.remove(&SENTINEL).is_some();
    let main = groups.remove(&NESTED_MAIN).filter(|_| holds_main);
    applied.retain(|group, _| groups.contains_key(group));
    let was_begun = holds_main || has(root, PROOF)?;
    let lost = if matches!(found.end, Ending::Rot { .. }) {
        None
    } else if outer.suspicion.is_some() {
        Some("an earlier start found that the log is damaged")
    } else if (was_begun && !has_beginning) || (holds_main && main.is_none()) {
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

/// The groups in the entries of the outer log, and what each has applied.
fn replay(outer: &State) -> Option<(Groups, BTreeMap<u32, LogId>)> {
    let (mut groups, mut applied) = (Groups::new(), BTreeMap::new());
    for entry in &outer.entries {
        let EntryBody::Command(bytes) = &entry.body else {
            return None;
        };
        let item = record::read_body::<Item>(bytes).filter(|item| item.format == 1)?;
        match item.body {
            Body::Copy { parts, .. } if parts > outer.end().0 - entry.id.index.0 => break,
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
            // Without a group, its copy was trimmed, and a newer one follows.
            Body::Change(change) => {
                if let Some(state) = groups.get_mut(&item.group) {
                    state.replay(change).then_some(())?;
                }
            }
        }
        applied.extend(item.applied.map(|entry| (item.group, entry)));
    }
    Some((groups, applied))
}

//! `range recover`: gives a range that has lost its majority a new group, and restores its keys there.
//!
//! Guarantees: the new group replaces the surviving replicas, so their data is first saved to a file. If the
//! command ends early, it is run again with that file.

use super::list::figures;
use super::{look, naming};
use crate::cli::ClientFlags;
use crate::cli::backup::{BackupFile, Kind, accepting_all, begin, save};
use crate::cli::endpoints::{Endpoints, read};
use crate::cli::older_versions;
use crate::cli::output::{Failure, Output, complain, warn};
use crate::cli::recover::{LOST_LOCKS, confirm};
use crate::cli::restore::leases::copies_for;
use crate::cli::restore::whole::{NextRevision, Restore};
use bytes::Bytes;
use clap::Args;
use hyper::http::Method;
use raftwerk_disk::backup::{Bad, Head, best_survivor};
use raftwerk_disk::recover::plan::{Planner, Role};
use raftwerk_kv::Keys;
use raftwerk_server::options::placement::name;
use raftwerk_wire::client::Status;
use raftwerk_wire::figures::counted;
use raftwerk_wire::ranges::{HandOver, KeyRange, MAIN, RangesView, range_keys};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

pub const HELP: &str = "\
Examples:
  raftwerk range recover users
  raftwerk range recover users --from monday.backup

Use this only if the failed nodes are permanently lost. If they can be restarted, the range recovers
automatically. Otherwise, make sure that they are stopped and cannot restart until recovery finishes.
Other ranges stay available.

Each surviving replica is first saved to a file. Without --from, the most up-to-date one is restored,
and writes that reached only the failed nodes are lost. New replicas are placed on reachable nodes.
The revision jumps forward, so watchers must list their keys again. If recovery is interrupted, rerun
it with --from and the saved file, which is then the only copy.

Keys within the range's current bounds are restored, even from a cluster backup that predates a split
or merge. Keys that are migrating into the range are taken from the source range.";

/// A lost node that gives no answer within this time is silent for this command, too.
const PROBE: Duration = Duration::from_secs(2);

/// Flags of `raftwerk range recover`.
#[derive(Debug, Args)]
pub struct RecoverFlags {
    /// Range name.
    #[arg(value_parser = name)]
    name: String,
    /// Restore from this cluster or range backup instead of the surviving replicas.
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Discard the range's keys, except for keys that are migrating into it.
    #[arg(long, conflicts_with = "from")]
    empty: bool,
    /// Directory for backups of the surviving replicas.
    #[arg(long, value_name = "DIR", default_value = ".")]
    save_to: PathBuf,
    /// Proceed even if a surviving replica has lost acknowledged writes or cannot be saved, or if
    /// migrated keys may be missing.
    #[arg(long)]
    accept_loss: bool,
    /// Skip the confirmation prompt. Required without a terminal.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    pub reach: ClientFlags,
}

/// `range recover NAME`.
pub async fn recover(to: &Endpoints, flags: &RecoverFlags) -> Result<Output, Failure> {
    let name = &flags.name;
    if name == MAIN {
        let why =
            "main is recovered offline with `raftwerk recover DIR`; see `raftwerk help recover`";
        return Err(refused(why.to_string()));
    }
    let given = flags.from.as_deref().map(BackupFile::open).transpose()?;
    let view = look(to).await?;
    let range = range_of(&view, name)?;
    let survivors = survivors(to, &view, range).await?;
    let mut planner = Planner::new(&view.map, range.group);
    match &given {
        Some(file) => add_stores(&mut planner, file, range)?,
        None if flags.empty => planner.discard_own(),
        None => {}
    }
    let source = match &given {
        Some(file) => format!("its keys in {}; later writes are lost", file.name),
        None if flags.empty => "no data: its keys are discarded".to_string(),
        None if survivors.is_empty() => return Err(no_survivor(name)),
        None => {
            "the surviving data; writes that reached only the failed nodes are lost".to_string()
        }
    };
    complain(&format!("Range {name} will be recreated with {source}."));
    if let Some(file) = &given {
        compare_backup(to, name, file, &planner, !survivors.is_empty()).await?;
    }
    let copies = copies_for(to, &view, range.group).await;
    warn(LOST_LOCKS);
    if !flags.yes {
        confirm("Are its failed nodes permanently lost?")?;
    }
    let saved = save_all(&naming(to, name)?, &survivors, flags).await?;
    let survived = match given.is_none() && !flags.empty {
        true => Some(best(&saved, flags)?.ok_or_else(|| no_survivor(name))?),
        false => None,
    };
    if let Some(file) = &survived {
        add_stores(&mut planner, file, range)?;
    }
    let donor;
    if let Some(state) = planner.pending_migration()
        && let Some(file) = save_source(to, &view, state, flags).await?
    {
        donor = file;
        planner.add_migration_source(state, &donor.preamble.head, &donor);
    }
    let (plan, arriving) = (planner.plan(), view.map.arriving_at(range.group));
    if !plan.missing.is_empty() {
        accept(&lacking(name, &plan.missing, given.as_ref()), flags)?;
    }
    let store = BackupFile::of_plan(name, &plan, &copies).map_err(|why| unreadable(&why))?;
    let file = given.as_ref().or(survived.as_ref()).map(|file| &*file.name);
    let mut output = replace(to, range, arriving, &store, file).await?;
    output.json["file"] = file.into();
    Ok(output)
}

/// Shows what would reveal a wrong backup: its key count next to the survivor's, and its cluster.
async fn compare_backup(
    to: &Endpoints,
    name: &str,
    file: &BackupFile,
    planner: &Planner<'_, BackupFile>,
    has_survivor: bool,
) -> Result<(), Failure> {
    let mut keys = 0_u64;
    let scanned = planner.plan().scan(&mut |_| {
        keys += 1;
        Ok(())
    });
    scanned.map_err(|why| unreadable(&why))?;
    let keys = counted(keys, "key");
    let mut line = format!("{} has {keys} for this range.", file.name);
    if has_survivor
        && let Some(range) = figures(to).await.ranges.iter().find(|range| range.name == name)
        // A replica that has not reported yet also counts as 0.
        && range.keys > 0
    {
        line += &format!(" The surviving replica has {}.", counted(range.keys, "key"));
    }
    complain(&line);
    let (theirs, ours) = (&file.preamble.head.cluster, status(to).await?.cluster);
    if !theirs.is_empty() && *theirs != ours {
        warn(&format!(
            "{} is from a different cluster, {theirs}; this cluster is {ours}",
            file.name
        ));
    }
    Ok(())
}

/// Gives the range a new group, and restores this store there. `file` is the one to name in another attempt.
async fn replace(
    to: &Endpoints,
    range: &KeyRange,
    arriving: Option<&HandOver>,
    store: &BackupFile,
    file: Option<&str>,
) -> Result<Output, Failure> {
    let (name, named) = (&range.name, naming(to, &range.name)?.repeating());
    let keys = file.map_or("--empty".to_string(), |file| format!("--from {file}"));
    let interrupted = |failure: Failure| {
        let why = failure.detail.lines().next().unwrap_or_default();
        Failure::unknown(format!(
            "{why}\nThe recovery was interrupted. To complete it, run `raftwerk range recover {name} {keys}`"
        ))
    };
    let (url, _) = match named
        .ask(Method::POST, "/v1/restore?do=recover", Bytes::new())
        .await
    {
        Err(failure) if failure.answer.is_some_and(|kind| kind.status() < 500) => {
            return Err(failure);
        }
        answer => answer.map_err(interrupted)?,
    };
    // Only from now on can no hand-over change the bounds for which the keys were chosen.
    let now = look(&to.only(url, to.patience()))
        .await
        .map_err(interrupted)?;
    if now.map.named(name).map(KeyRange::keys) != Some(range.keys()) {
        let why = "a concurrent key migration changed the range's bounds";
        return Err(interrupted(Failure::new("old_map", why)));
    }
    let begun = Restore::begin(&named, store, arriving.map(|state| state.id));
    let Ok(restore) = begun.await.map_err(interrupted)? else {
        let why =
            format!("another client has already written keys to range {name}; they were kept");
        return Err(Failure::new("not_empty", why));
    };
    restore
        .complete(store, NextRevision::Clock)
        .await
        .map_err(interrupted)
}

/// The range with this name. One that has no interval is never recovered.
fn range_of<'a>(view: &'a RangesView, name: &str) -> Result<&'a KeyRange, Failure> {
    view.map.named(name).ok_or_else(|| {
        let spare = view.map.groups().find(|range| range.name == name);
        let advice = spare.and_then(|spare| view.advice(spare));
        refused(advice.unwrap_or_else(|| format!("there is no range {name}")))
    })
}

/// The nodes that have a replica from before the loss, with their URLs.
///
/// # Errors
/// The range need not be recovered.
async fn survivors(
    to: &Endpoints,
    view: &RangesView,
    range: &KeyRange,
) -> Result<Vec<(u64, String)>, Failure> {
    let name = &range.name;
    if view.awaits_keys(range) {
        return Ok(Vec::new());
    }
    if !view.has_lost_majority(range) {
        return Err(refused(format!("range {name} has a majority")));
    }
    if view.leader.is_none() {
        let why = "main has no leader; if it has permanently lost quorum, use `raftwerk recover`";
        return Err(refused(why.to_string()));
    }
    view.recover(range).map_err(refused)?;
    let cluster = status(to).await?;
    let mut survivors = Vec::new();
    for member in cluster.members {
        let (node, url) = (member.id, member.url.trim_end_matches('/'));
        if range.on(node).is_none() {
            continue;
        }
        if view.health(node).is_alive() {
            survivors.push((node, url.to_string()));
            continue;
        }
        // The node that was asked may be the one that is cut off.
        let answer = to.ask_one(&format!("{url}/v1/cluster"), PROBE).await;
        let status = answer.ok().and_then(|answer| read::<Status>(&answer).ok());
        let is_same = |status: &Status| status.node == node && status.cluster == cluster.cluster;
        if status.is_some_and(|status| is_same(&status) && status.outside.is_none()) {
            return Err(refused(format!(
                "node {node} is running, but some nodes cannot reach it; repair the network or \
                 stop the node"
            )));
        }
    }
    Ok(survivors)
}

/// Saves the whole log of each survivor.
async fn save_all(
    to: &Endpoints,
    survivors: &[(u64, String)],
    flags: &RecoverFlags,
) -> Result<Vec<(Head, PathBuf)>, Failure> {
    let mut saved = Vec::new();
    for (node, url) in survivors {
        let file = file_for(&flags.name, *node, flags)?;
        match save_one(&to.only(url, to.patience()), *node, "", file).await {
            Ok(one) => saved.push(one),
            Err(why) => {
                let loss = format!("the replica on node {node} cannot be saved: {why}");
                accept(&loss, flags)?;
            }
        }
    }
    Ok(saved)
}

/// Saves a replica of the source of a hand-over: one that has sealed the keys, or else the best one.
async fn save_source(
    to: &Endpoints,
    view: &RangesView,
    state: &HandOver,
    flags: &RecoverFlags,
) -> Result<Option<BackupFile>, Failure> {
    let (source, name) = (view.map.group(state.source), view.map.name_of(state.source));
    let (query, mut saved) = (format!("&hand_over={}", state.id), Vec::new());
    for member in status(to).await?.members {
        let (node, url) = (member.id, member.url.trim_end_matches('/'));
        if !view.health(node).is_alive() || source.is_some_and(|it| it.on(node).is_none()) {
            continue;
        }
        let file = file_for(name, node, flags)?;
        match save_one(&to.only(url, to.patience()), node, &query, file).await {
            Ok((head, file)) if head.is_sealed() => {
                let (keys, from, to) = (counted(state.keys, "key"), &state.from, &state.to);
                complain(&format!(
                    "The keys in {from}..{to} come from {name}, which has sealed {keys}."
                ));
                return BackupFile::open(&file).map(Some);
            }
            Ok(one) => saved.push(one),
            Err(why) => complain(&format!(
                "The replica of {name} on node {node} cannot be saved: {why}"
            )),
        }
    }
    best(&saved, flags)
}

/// A new file for the replica of a range on a node.
fn file_for(name: &str, node: u64, flags: &RecoverFlags) -> Result<PathBuf, Failure> {
    let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let file = format!("{name}-node{node}-{}.backup", time.as_millis());
    let file = flags.save_to.join(file);
    // This is no fault of the survivor, so --accept-loss must not give up its keys.
    if let Err(Failure { detail, .. }) = begin(&file, false) {
        return Err(refused(format!(
            "{detail}. Use --save-to to choose a directory for the surviving replicas"
        )));
    }
    Ok(file)
}

/// Saves the replica on a node with its whole log.
async fn save_one(
    at: &Endpoints,
    node: u64,
    query: &str,
    file: PathBuf,
) -> Result<(Head, PathBuf), String> {
    let path = format!("/v1/backup?read=stale&uncommitted=true{query}");
    let saved = save(&accepting_all(at), &path, &file, false).await;
    let (head, ..) = saved.map_err(|failure| failure.detail)?;
    if head.node != node {
        // Its name would mislead.
        let _ = std::fs::remove_file(file);
        return Err(format!("the response came from node {}", head.node));
    }
    let (keys, place) = (counted(head.keys, "key"), file.display());
    complain(&format!("Saved {keys} of node {node} to {place}."));
    Ok((head, file))
}

async fn status(to: &Endpoints) -> Result<Status, Failure> {
    read(&to.ask(Method::GET, "/v1/cluster", Bytes::new()).await?.1)
}

/// The file of the best survivor.
fn best(saved: &[(Head, PathBuf)], flags: &RecoverFlags) -> Result<Option<BackupFile>, Failure> {
    // A damaged log may have been the best one.
    for (Head { node, suspect, .. }, _) in saved {
        if let Some(lost) = suspect {
            let loss = format!("the log of node {node} is damaged: {lost}");
            accept(&loss, flags)?;
        }
    }
    let best = best_survivor(saved);
    best.map(|(_, file)| BackupFile::open(file)).transpose()
}

/// Why keys may be missing in these intervals, and how to get them.
fn lacking(name: &str, missing: &[Keys], given: Option<&BackupFile>) -> String {
    let missing = Vec::from_iter(missing.iter().map(Keys::to_string)).join(" and ");
    let why = match given {
        Some(file) => format!("{} is not known to hold them", file.name),
        None => "no reachable replica is known to hold them all".to_string(),
    };
    format!(
        "range {name} may lack keys in {missing}: they were migrated to it, and {why}. To keep \
         them, start a failed node, or pass a full cluster backup with --from"
    )
}

/// Goes on after a loss only with `--accept-loss`.
fn accept(loss: &str, flags: &RecoverFlags) -> Result<(), Failure> {
    if !flags.accept_loss {
        let why = format!(
            "{loss}. Nothing was changed; add --accept-loss to continue with the remaining data"
        );
        return Err(Failure::new("damaged", why));
    }
    complain(&format!("LOST: {loss}."));
    Ok(())
}

fn no_survivor(name: &str) -> Failure {
    refused(format!(
        "no replica of range {name} has survived; specify a backup with --from FILE, or discard \
         its keys with --empty"
    ))
}

/// Adds the stores of a backup, each with the intervals that it held.
fn add_stores<'a>(
    planner: &mut Planner<'a, BackupFile>,
    file: &'a BackupFile,
    range: &KeyRange,
) -> Result<(), Failure> {
    file.warnings().for_each(|warning| complain(&warning));
    let head = &file.preamble.head;
    let has_no_bounds =
        head.holds.is_none() && (!head.range.is_empty() || older_versions::has_only_keys(file));
    if !head.prefix.is_empty() || matches!(file.kind, Kind::Etcd { .. }) {
        planner.add(Role::Partial, Vec::new(), file);
    } else if has_no_bounds {
        let role = match older_versions::has_all_keys_of(range) {
            true => Role::Own,
            false => Role::Partial,
        };
        planner.add(role, range_keys(&range.from, &range.to), file);
    } else {
        planner.add_backup(head, file, &file.ranges);
    }
    if planner.plan().stores().next().is_none() {
        return Err(refused(format!(
            "{} is not a complete backup of range {}; `raftwerk inspect` shows its contents",
            file.name, range.name
        )));
    }
    Ok(())
}

fn unreadable(why: &Bad) -> Failure {
    Failure::new(
        "backup",
        format!("cannot combine the keys: {why}. Nothing was changed"),
    )
}

fn refused(why: String) -> Failure {
    Failure::new("not_possible", format!("{why}. Nothing was changed"))
}

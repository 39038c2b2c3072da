//! `range recover`: gives a range that has lost its majority a new group, and restores its keys there.
//!
//! Guarantees: the new group replaces the surviving replicas, so their data is first saved to a file. If the
//! command ends early, it is run again with that file.

use super::{look, naming};
use crate::cli::ClientFlags;
use crate::cli::backup::{BackupFile, Kind, accepting_all, begin, save};
use crate::cli::endpoints::{Endpoints, read};
use crate::cli::output::{Failure, Output, complain};
use crate::cli::recover::confirm;
use crate::cli::restore::whole::Restore;
use bytes::Bytes;
use clap::Args;
use hyper::http::Method;
use raftwerk_disk::backup::Head;
use raftwerk_server::options::placement::name;
use raftwerk_wire::client::Status;
use raftwerk_wire::ranges::{HandOver, KeyRange, Phase, RangesView};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

pub const HELP: &str = "\
Only for nodes that are gone for good: a range comes back by itself when they are started again. The
other ranges keep working meanwhile.

Each surviving replica is first saved to a file. Without --from, the range gets all that the best one has.
Writes that reached only the lost nodes are gone. The range gets new replicas on nodes that answer. Its
revisions go on far above the old ones, and clients that watch it have to list their keys again.";

/// A lost node that gives no answer within this time is silent for this command, too.
const PROBE: Duration = Duration::from_secs(2);

/// Flags of `raftwerk range recover`.
#[derive(Debug, Args)]
pub struct RecoverFlags {
    /// The range.
    #[arg(value_parser = name)]
    name: String,
    /// Take the keys from this backup of the cluster or of the range, instead of what has survived.
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Give the keys up, and let the range begin without any.
    #[arg(long, conflicts_with = "from")]
    empty: bool,
    /// The folder in which the data of the survivors is saved.
    #[arg(long, value_name = "DIR", default_value = ".")]
    save_to: PathBuf,
    /// Continue even if a survivor has lost acknowledged writes, cannot be saved, or may lack keys that were handed over.
    #[arg(long)]
    accept_loss: bool,
    /// Do not ask for confirmation; needed without a terminal.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    pub reach: ClientFlags,
}

/// `range recover NAME`.
pub async fn recover(to: &Endpoints, flags: &RecoverFlags) -> Result<Output, Failure> {
    let name = &flags.name;
    let given = match &flags.from {
        Some(path) => Some(BackupFile::open(path)?),
        None => flags.empty.then(BackupFile::empty).transpose()?,
    };
    let view = look(to).await?;
    let range = view.map.named(name);
    let range = range.ok_or_else(|| refused(format!("there is no range {name}")))?;
    let survivors = survivors(to, &view, range).await?;
    let source = match &given {
        Some(_) if flags.empty => "nothing: all its keys are given up".to_string(),
        Some(file) => {
            let store = store_of(file, name)?;
            store.warnings().for_each(|warning| complain(&warning));
            if store.preamble.head.range.is_empty() {
                complain("warning: this file does not name its range, and may be of another one");
            }
            let keys = store.preamble.head.keys;
            format!("the {keys} keys in {}; later writes are lost", file.name)
        }
        None if survivors.is_empty() => return Err(no_survivor(name)),
        None => "what has survived; writes that reached only the lost nodes are gone".to_string(),
    };
    complain(&format!("Range {name} begins again with {source}."));
    if !flags.yes {
        confirm("Are its lost nodes gone for good?")?;
    }
    let to = naming(to, name)?;
    let saved = save_all(&to, &survivors, flags).await?;
    let has_survived = given.is_none();
    let file = match given {
        Some(file) => file,
        None => best(&saved, flags)?,
    };
    let store = if flags.empty {
        &file
    } else {
        store_of(&file, name)?
    };
    if let Some(state) = &view.map.hand_over
        && !view.awaits_keys(range)
    {
        let survived = has_survived.then_some(store.preamble.head.keys);
        if let Some(loss) = loss_of_hand_over(state, range, survived) {
            accept(&loss, flags)?;
        }
    }
    let again = match flags.empty {
        true => format!("`raftwerk range recover {name} --empty`"),
        false => format!("`raftwerk range recover {name} --from {}`", file.name),
    };
    let interrupted = |failure: Failure| {
        let why = failure.detail.lines().next().unwrap_or_default();
        Failure::unknown(format!(
            "{why}\nThe recovery was interrupted. To complete it, run {again}"
        ))
    };
    let replaced = to.repeating();
    match replaced
        .ask(Method::POST, "/v1/restore?do=recover", Bytes::new())
        .await
    {
        Err(failure) if failure.answer.is_some_and(|kind| kind.status() < 500) => {
            return Err(failure);
        }
        answer => drop(answer.map_err(interrupted)?),
    }
    let Ok(restore) = Restore::begin(&to, store).await.map_err(interrupted)? else {
        let why = format!("range {name} has got keys from somebody else meanwhile, and keeps them");
        return Err(Failure::new("not_empty", why));
    };
    let mut output = restore.complete(store, false).await.map_err(interrupted)?;
    output.json["file"] = file.name.clone().into();
    Ok(output)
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
        let why =
            "main has no leader; if it has lost its majority for good, use `raftwerk recover`";
        return Err(refused(why.to_string()));
    }
    let cluster: Status = read(&to.ask(Method::GET, "/v1/cluster", Bytes::new()).await?.1)?;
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
                "node {node} is running, although not all nodes reach it; repair the network, or stop it"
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
    let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let mut saved = Vec::new();
    for (node, url) in survivors {
        let file = format!("{}-node{node}-{}.backup", flags.name, time.as_millis());
        let file = flags.save_to.join(file);
        // This is no fault of the survivor, so --accept-loss must not give up its keys.
        if let Err(Failure { detail, .. }) = begin(&file, false) {
            return Err(refused(format!(
                "{detail}. Name a folder for the data of the survivors with --save-to"
            )));
        }
        match save_one(&to.only(url, to.patience()), *node, &file).await {
            Ok(head) => {
                let (keys, place) = (head.keys, file.display());
                complain(&format!("Saved {keys} keys of node {node} to {place}."));
                saved.push((head, file));
            }
            Err(why) => {
                let loss = format!("the replica on node {node} cannot be saved: {why}");
                accept(&loss, flags)?;
            }
        }
    }
    Ok(saved)
}

async fn save_one(at: &Endpoints, node: u64, file: &Path) -> Result<Head, String> {
    let path = "/v1/backup?read=stale&uncommitted=true";
    let saved = save(&accepting_all(at), path, file, false).await;
    let (head, ..) = saved.map_err(|failure| failure.detail)?;
    if head.node != node {
        // Its name would mislead.
        let _ = std::fs::remove_file(file);
        return Err(format!("the answer came from node {}", head.node));
    }
    Ok(head)
}

/// The survivor that would win an election: a deposed leader may have more keys and a higher revision,
/// and yet lack acknowledged writes.
fn best(saved: &[(Head, PathBuf)], flags: &RecoverFlags) -> Result<BackupFile, Failure> {
    // A damaged log may have been the best one.
    for (Head { node, suspect, .. }, _) in saved {
        if let Some(lost) = suspect {
            let loss = format!("the log of node {node} is damaged: {lost}");
            accept(&loss, flags)?;
        }
    }
    let last = |(head, _): &&(Head, PathBuf)| (head.last_term, head.last_index);
    let best = saved.iter().max_by_key(last);
    let (_, file) = best.ok_or_else(|| no_survivor(&flags.name))?;
    BackupFile::open(file)
}

/// The source of a hand-over drops its keys as soon as the new group of the target works. That is safe
/// only if the `survived` keys are all of them, which their number shows if the range had no others.
fn loss_of_hand_over(state: &HandOver, range: &KeyRange, survived: Option<u64>) -> Option<String> {
    let is_new = (&range.from, &range.to) == (&state.from, &state.to);
    let certain = survived.filter(|_| is_new).unwrap_or(0);
    let HandOver { from, to, keys, .. } = state;
    (state.phase == Phase::Switched && state.target == range.group && certain < *keys).then(|| {
        format!(
            "range {} may lack some of the {keys} keys in {from}..{to} that were just handed over to it, \
             and their source will drop its copy. To keep them, start one of the lost nodes, or stop \
             the cluster and use `raftwerk recover` with --ranges-from",
            range.name
        )
    })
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
        "no replica of range {name} has survived; name a backup with --from FILE, or give its keys up \
         with --empty"
    ))
}

/// All keys of a range in a backup. The files of older versions do not name their range.
fn store_of<'a>(file: &'a BackupFile, name: &str) -> Result<&'a BackupFile, Failure> {
    let is_old = file.kind == Kind::Raftwerk(1) && file.preamble.head.range.is_empty();
    let store = file.of_range(name).or(is_old.then_some(file));
    let whole = store.filter(|store| store.preamble.head.prefix.is_empty());
    whole.ok_or_else(|| {
        refused(format!(
            "{} is no backup of all of range {name}; `raftwerk inspect` shows what it holds",
            file.name
        ))
    })
}

fn refused(why: String) -> Failure {
    Failure::new("not_possible", format!("{why}. Nothing was changed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_that_may_lack_keys_of_a_hand_over_is_a_loss() {
        let is_loss = |phase, group, from: &str, survived| {
            let state = HandOver {
                target: 2,
                from: "m".into(),
                keys: 5,
                phase,
                ..HandOver::default()
            };
            let range = KeyRange {
                group,
                from: from.into(),
                ..KeyRange::default()
            };
            loss_of_hand_over(&state, &range, survived).is_some()
        };
        assert!(is_loss(Phase::Switched, 2, "m", Some(4)));
        assert!(is_loss(Phase::Switched, 2, "m", None));
        assert!(is_loss(Phase::Switched, 2, "a", Some(9)));
        assert!(!is_loss(Phase::Switched, 2, "m", Some(5)));
        assert!(!is_loss(Phase::Switched, 1, "a", None));
        assert!(!is_loss(Phase::Copying, 2, "m", None));
    }
}

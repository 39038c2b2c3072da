//! Reports missing files and failing snapshots, which `raftwerk_disk::monitor` detects.

use super::DISK_STALLED;
use crate::service::local_node::LocalNode;
use raftwerk_disk::ownership;
use raftwerk_wire::client::Status;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::client::health::Severity::{Critical, Degraded, Warning};

const SAVE: &str = "Do not stop it yet. Put the files back (a copy must have the latest writes) or \
                    repair the disk, or else save its data with `raftwerk backup FILE`. If that \
                    fails, run it against this node with `--read stale`, and with `--range NAME` \
                    for main and each range if there are ranges.";

/// The problem of a node that acknowledges no writes, because it cannot rewrite missing files.
pub fn lost_files(node: &LocalNode) -> Option<HealthProblem> {
    let lost = node.handle.inbox.progress().lost_files()?;
    let message = format!("{lost}, so it acknowledges no writes");
    let remedy = if node.handle.inbox.progress().files().is_access_denied {
        &format!("Do not stop it yet. {}.", ownership::advice())
    } else {
        SAVE
    };
    Some(
        Critical
            .problem("data_directory_missing", &message, remedy)
            .on(node.id),
    )
}

/// Adds the problems with this node's files.
pub(super) fn report(node: &LocalNode, status: &mut Status, problems: &mut Vec<HealthProblem>) {
    let files = node.handle.inbox.progress().files();
    if let Some(mut problem) = lost_files(node) {
        let mut others = status.members.iter().filter(|member| member.id != node.id);
        problem.remedy += if files.is_access_denied {
            " Writes resume without a restart."
        } else if others.any(|member| member.kind == "voter") {
            " Then replace this node, with --join and without --bootstrap, if a majority of the \
             voters is healthy, or else restore the backup to a new cluster. If a range has no \
             quorum without this node, as with a single replica, run `raftwerk range recover NAME \
             --from FILE` once the node has stopped."
        } else {
            " No other voter has a copy, so then move any remaining files aside, and restore the \
             backup to a new cluster."
        };
        status.disk_gone = true;
        // Withheld acknowledgments look like a stalled disk, whose remedy would lose the data.
        problems.retain(|other| other.kind != DISK_STALLED);
        problems.push(problem);
    } else if let Some(name) = files.rewriting {
        let message = format!("its file {name} was deleted or modified, and is being rewritten");
        let remedy = "Do not stop it until that is done.";
        problems.push(
            Degraded
                .problem("file_missing", &message, remedy)
                .on(node.id),
        );
    } else if let Some(name) = files.recently_missing {
        let message = format!("its file {name} was deleted or modified, and has been replaced");
        let remedy = "No data was lost. Find out what changes files in its data directory.";
        problems.push(
            Warning
                .problem("file_rewritten", &message, remedy)
                .on(node.id),
        );
    }
    if let Some(err) = files.snapshot_error {
        let message = format!("it cannot write a snapshot to {err}");
        let remedy = "Check that the directory is writable, and has space for a copy of the store.";
        problems.push(
            Degraded
                .problem("snapshot_failing", &message, remedy)
                .on(node.id),
        );
    }
}

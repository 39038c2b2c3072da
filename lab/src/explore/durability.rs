//! Durability checks for outgoing messages (thesis 3.8; pitfalls E1, D1, R15, R18).
//!
//! The core holds a message back until the state it depends on is durable. This module checks the host's disk
//! on every send and after every step, instead of trusting the core's own bookkeeping.

use super::host::{Finding, Host};
use raftwerk_core::{AppendResult, Body, Durable, EntryBody, HardState, Index, Message};

const LEAVES: &str = "PromisesAreDurable";
const COUNTS: &str = "DurableIsDurable";

/// Checks that the state a message depends on is on disk.
pub(crate) fn may_leave(host: &Host, message: &Message) -> Result<(), Finding> {
    let (term, disk) = (message.term, &host.disk);
    let ballot = |vote| HardState {
        term,
        vote: Some(vote),
    };
    let kept = match &message.body {
        Body::VoteReply { granted: true } => disk.hard_state == ballot(message.to),
        // RequestVote depends on the candidate's log as well as its own vote.
        Body::Vote { last, .. } => {
            disk.hard_state == ballot(message.from) && agrees(host, last.index)
        }
        Body::Append { .. } => disk.hard_state == ballot(message.from),
        Body::AppendReply {
            result: AppendResult::Accepted { durable, .. } | AppendResult::Regaining { durable, .. },
            ..
        } => agrees(host, *durable),
        Body::SnapshotReply { matched, .. } => agrees(host, *matched),
        _ => true,
    };
    if kept {
        return Ok(());
    }
    let detail = format!(
        "{} sends {:?} of term {term} to {}, its disk holds {}",
        message.from,
        message.body,
        message.to,
        describe(disk)
    );
    Err(Finding::new(LEAVES, detail))
}

/// Whether the disk holds everything that the core considers durable.
pub(crate) fn disk_holds_what_counts(host: &Host) -> Result<(), Finding> {
    let view = host.raft.view();
    let (index, hard_state) = (view.durable(), view.hard_state_on_disk());
    if agrees(host, index) && host.disk.hard_state == hard_state {
        return Ok(());
    }
    let detail = format!(
        "{} takes {hard_state:?} and its log up to {index} for durable, its disk holds {}",
        view.id(),
        describe(&host.disk)
    );
    Err(Finding::new(COUNTS, detail))
}

/// Whether disk and memory hold the same entries up to an index.
fn agrees(host: &Host, index: Index) -> bool {
    let upto = ..index.0 as usize;
    let (memory, disk) = (host.log(), host.disk_log());
    memory
        .get(upto)
        .is_some_and(|memory| disk.get(upto) == Some(memory))
}

fn describe(disk: &Durable) -> String {
    let HardState { term, vote } = disk.hard_state;
    let entry = |entry: &raftwerk_core::Entry| match &entry.body {
        EntryBody::Command(bytes) => format!("{}={:?}", entry.id, bytes),
        _ => entry.id.to_string(),
    };
    let entries: Vec<String> = disk.entries.iter().map(entry).collect();
    let vote = vote.map_or("nobody".to_string(), |vote| vote.to_string());
    format!(
        "term {term}, vote for {vote}, entries {}",
        entries.join(" ")
    )
}

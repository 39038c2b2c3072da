//! Durability checks for outgoing messages (thesis 3.8).
//!
//! The core holds a message back until the state it depends on is durable. This module checks the host's disk
//! on every send and after every step, instead of trusting the core's own bookkeeping.

use super::host::{Finding, Host};
use raftwerk_core::{AppendResult, Body, Durable, EntryBody, HardState, Index, Message};

// Check names.
const SEND_CHECK: &str = "PromisesAreDurable";
const DURABLE_CHECK: &str = "DurableIsDurable";

/// Checks that the state a message depends on is on disk.
pub(crate) fn check_send(host: &Host, message: &Message) -> Result<(), Finding> {
    let term = message.term;
    let disk = &host.disk;
    // The hard state of a node that has voted for `vote` in the message's term.
    let voted_for = |vote| HardState {
        term,
        vote: Some(vote),
    };
    let is_durable = match &message.body {
        Body::VoteReply { granted: true } => disk.hard_state == voted_for(message.to),
        // RequestVote depends on the candidate's log as well as its own vote.
        Body::Vote { last, .. } => {
            disk.hard_state == voted_for(message.from) && disk_matches_memory(host, last.index)
        }
        Body::Append { .. } => disk.hard_state == voted_for(message.from),
        Body::AppendReply {
            result: AppendResult::Accepted { durable, .. } | AppendResult::Regaining { durable, .. },
            ..
        } => disk_matches_memory(host, *durable),
        Body::SnapshotReply { matched, .. } => disk_matches_memory(host, *matched),
        _ => true,
    };
    if is_durable {
        return Ok(());
    }
    let detail = format!(
        "{} sends {:?} of term {term} to {}, its disk holds {}",
        message.from,
        message.body,
        message.to,
        describe(disk)
    );
    Err(Finding::new(SEND_CHECK, detail))
}

/// Checks that the disk holds everything that the core considers durable.
pub(crate) fn check_durable_state(host: &Host) -> Result<(), Finding> {
    let view = host.raft.view();
    let index = view.durable();
    let hard_state = view.hard_state_on_disk();
    if disk_matches_memory(host, index) && host.disk.hard_state == hard_state {
        return Ok(());
    }
    let detail = format!(
        "{} takes {hard_state:?} and its log up to {index} for durable, its disk holds {}",
        view.id(),
        describe(&host.disk)
    );
    Err(Finding::new(DURABLE_CHECK, detail))
}

/// Whether disk and memory hold the same entries up to an index.
fn disk_matches_memory(host: &Host, index: Index) -> bool {
    let prefix = ..index.0 as usize;
    let memory = host.log();
    let disk = host.disk_log();
    memory
        .get(prefix)
        .is_some_and(|memory| disk.get(prefix) == Some(memory))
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

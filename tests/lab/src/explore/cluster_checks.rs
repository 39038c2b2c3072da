//! Cross-node safety invariants (Figure 3 of the paper).
//!
//! | check                      | invariant                                                                 |
//! |----------------------------|---------------------------------------------------------------------------|
//! | `ElectionSafety`           | a term has at most one leader                                             |
//! | `StateMachineSafety`       | no two nodes commit different entries at an index                         |
//! | `LeaderCompleteness`       | leaders of later terms have all committed entries                         |
//! | `LogMatching`              | logs with the same term at an index are equal up to that index            |
//! | `CommittedOnQuorumOfDisks` | a committed entry is on a quorum of disks, including crashed nodes';      |
//! |                            | a suspect node counts even if it has lost the entry                       |
//! | `ReadCovers`               | a read index covers everything committed when the read began              |
//! | `OneLease`                 | at most one node at a time may serve lease reads                          |
//! | `HandsOverToCaughtUp`      | the target of TimeoutNow has the leader's log on disk                     |
//! | `AnsweredOnce`             | a request completes once, and is reported as committed only if it is      |
//!
//! Single-node violations are detected during the node's step (`host`, `durability`).

use super::committed_log::{CommittedEntry, CommittedLogs};
use super::counterexample;
use super::host::Finding;
use super::summary::{EntrySummary, NodeSummary, satisfy_log_matching};
use super::symmetry::{node_id, node_index};
use super::table::Table;
use super::world::{FIRST_CHANGE, FIRST_READ, MAX_TERMS, World};
use raftwerk_core::trace::Role;
use raftwerk_core::{
    Body, EntryBody, Index, LogId, Members, NodeId, Outcome, Output, Ticket, quorum,
};

/// Records the leaders, commits and request outcomes that a step of `node` produced, and checks
/// them against those recorded earlier in `world`, the state of the whole cluster.
pub(crate) fn record_step(
    world: &mut World,
    table: &Table,
    committed_logs: &mut CommittedLogs,
    node: u8,
    outputs: &[Output],
) -> Result<(), Finding> {
    let state = world.state(node);
    let summary = table.summary(state);
    if summary.role == Role::Leader {
        match world.leader(summary.term.0) {
            None => world.set_leader(summary.term.0, node),
            Some(other) if other == node => {}
            Some(other) => {
                let term = summary.term;
                let first = node_id(other);
                let second = node_id(node);
                let detail = format!("term {term} has two leaders, {first} and {second}");
                return Err(Finding::new("ElectionSafety", detail));
            }
        }
    }
    check_single_lease(world, table, node)?;
    record_commit(world, table, committed_logs, node)?;
    for output in outputs {
        record_response(world, table, committed_logs, node, output)?;
    }
    Ok(())
}

/// At most one node holds a leader lease (thesis 6.4.1).
fn check_single_lease(world: &World, table: &Table, node: u8) -> Result<(), Finding> {
    if !table.summary(world.state(node)).has_lease {
        return Ok(());
    }
    let states = world.states().iter().enumerate();
    let mut others = states.filter(|(other, _)| *other != usize::from(node));
    match others.find(|(_, state)| table.summary(**state).has_lease) {
        None => Ok(()),
        Some((other, _)) => {
            let detail = format!(
                "{} and {} have a lease",
                node_id(node),
                node_id(other as u8)
            );
            Err(Finding::new("OneLease", detail))
        }
    }
}

/// Checks a node's committed entries against the committed log, and extends that log with any new ones.
fn record_commit(
    world: &mut World,
    table: &Table,
    committed_logs: &mut CommittedLogs,
    node: u8,
) -> Result<(), Finding> {
    let state = world.state(node);
    let summary = table.summary(state);
    let committed = committed_logs.entries(world.committed_log());
    let common = summary.commit.min(committed.len());
    // Each summary includes a digest of the log up to it, so one comparison covers the whole
    // prefix.
    if common > 0 && summary.log[common - 1] != committed[common - 1].entry {
        let ours = summary.log[common - 1].term;
        let theirs = committed[common - 1].entry.term;
        let detail = format!(
            "{} considers {ours}:{common} committed, but the cluster has committed {theirs}:{common}",
            node_id(node)
        );
        return Err(Finding::new("StateMachineSafety", detail));
    }
    if summary.commit > committed.len() {
        world.set_committed_log(committed_logs.extend(world.committed_log(), table, state));
        check_durable_on_quorum(world, table, committed_logs, &summary.members)?;
        check_lost_not_committed(world, committed_logs)?;
    }
    Ok(())
}

/// Records and checks a request outcome that a node reports.
fn record_response(
    world: &mut World,
    table: &Table,
    committed_logs: &CommittedLogs,
    node: u8,
    output: &Output,
) -> Result<(), Finding> {
    // A ticket is a request ID. `Settled` reports the outcome of a proposal, a membership change or
    // a leadership transfer.
    let ticket = match output {
        Output::Settled { ticket, .. }
        | Output::ReadAt { ticket, .. }
        | Output::ReadFailed { ticket, .. } => *ticket,
        _ => return Ok(()),
    };
    if !world.complete_request(ticket.0 as u8) {
        let detail = format!("request {ticket} ends twice");
        return Err(Finding::new("AnsweredOnce", detail));
    }
    match output {
        Output::Settled {
            outcome: Outcome::Committed(id),
            ..
        } => check_committed(world, table, node, ticket, *id),
        Output::Settled {
            outcome: Outcome::Lost,
            ..
        } => {
            world.set_lost(ticket.0 as u8);
            check_lost_not_committed(world, committed_logs)
        }
        Output::Settled {
            outcome: Outcome::HandedOver(to),
            ..
        } => check_transfer_completed(world, ticket, *to),
        Output::ReadAt { index, .. } => check_read_index(world, table, node, ticket, *index),
        _ => {
            // Nothing to check. Tickets from `FIRST_READ` on are reads, so this is a failed read,
            // which is no longer pending.
            if ticket.0 >= u64::from(FIRST_READ) {
                world.set_read(ticket.0 as u8, None);
            }
            Ok(())
        }
    }
}

/// A request reported as committed must be committed at the reporting node, and the entry must match the request.
fn check_committed(
    world: &World,
    table: &Table,
    node: u8,
    ticket: Ticket,
    id: LogId,
) -> Result<(), Finding> {
    let record = table.node(world.state(node));
    let log = record.host.log();
    let entry = log.get(id.index.prev().0 as usize);
    let matches_request =
        entry.is_some_and(|entry| matches_ticket(&entry.body, ticket) && entry.id == id);
    if matches_request && record.summary.commit as u64 >= id.index.0 {
        return Ok(());
    }
    let detail = format!("request {ticket} is reported as committed at {id}, but is not");
    Err(Finding::new("AnsweredOnce", detail))
}

/// A leadership transfer that is reported as complete must have made the target leader (thesis 3.10).
fn check_transfer_completed(world: &World, ticket: Ticket, to: NodeId) -> Result<(), Finding> {
    let led_term = |term| world.leader(term).map(node_id) == Some(to);
    if (1..=MAX_TERMS).any(led_term) {
        return Ok(());
    }
    let detail = format!("request {ticket} is reported as a transfer to {to}, which never led");
    Err(Finding::new("AnsweredOnce", detail))
}

/// A read index must be applied, and must cover everything committed when the read began.
fn check_read_index(
    world: &mut World,
    table: &Table,
    node: u8,
    ticket: Ticket,
    index: Index,
) -> Result<(), Finding> {
    let committed_at_start = world.read_start_len(ticket.0 as u8);
    world.set_read(ticket.0 as u8, None);
    let applied = table.summary(world.state(node)).applied_index as u64;
    if committed_at_start.is_some_and(|committed_at_start| committed_at_start as u64 <= index.0)
        && applied >= index.0
    {
        return Ok(());
    }
    let committed_at_start = committed_at_start.unwrap_or_default();
    let detail = format!(
        "{} serves read {ticket} at {index} having applied {applied}; {committed_at_start} entries were \
         committed when it began",
        node_id(node)
    );
    Err(Finding::new("ReadCovers", detail))
}

/// The target of TimeoutNow must have the leader's full log on disk (thesis 3.10).
pub(crate) fn check_transfer(
    world: &World,
    table: &Table,
    node: u8,
    sends: &[u32],
) -> Result<(), Finding> {
    let leader_log = &table.summary(world.state(node)).log;
    for message in sends {
        let message = &table.message_record(*message).message;
        if !matches!(message.body, Body::TimeoutNow { .. }) {
            continue;
        }
        let target = node_index(message.to).map(|to| table.summary(world.state(to)));
        if target.is_none_or(|target| target.disk.get(leader_log.len() - 1) != leader_log.last()) {
            let detail = format!(
                "{} asks {} to campaign, which lags",
                message.from, message.to
            );
            return Err(Finding::new("HandsOverToCaughtUp", detail));
        }
    }
    Ok(())
}

/// A proposal that was reported as lost must never be committed.
fn check_lost_not_committed(world: &World, committed_logs: &CommittedLogs) -> Result<(), Finding> {
    let committed = committed_logs.entries(world.committed_log()).iter();
    let mut commands = committed.filter_map(|entry| entry.entry.command);
    // A proposal's command is its own request ID (ticket), and `lost_proposals` has one bit per ID.
    match commands.find(|ticket| (world.lost_proposals() >> ticket) & 1 == 1) {
        None => Ok(()),
        Some(ticket) => {
            let detail = format!("request #{ticket} was reported as lost, but is committed");
            Err(Finding::new("AnsweredOnce", detail))
        }
    }
}

/// Whether an entry could have been created by the request with this ticket.
fn matches_ticket(body: &EntryBody, ticket: Ticket) -> bool {
    match body {
        // A proposal's command is its request ID. The IDs of membership changes follow those of
        // proposals.
        EntryBody::Command(bytes) => bytes[..] == [ticket.0 as u8],
        EntryBody::Membership(_) => ticket.0 >= u64::from(FIRST_CHANGE),
        EntryBody::Noop => false,
    }
}

/// Checks Leader Completeness, Log Matching and durability after a step of `node`.
pub(crate) fn check(
    world: &World,
    table: &Table,
    committed_logs: &CommittedLogs,
    node: u8,
) -> Result<(), Finding> {
    let committed = committed_logs.entries(world.committed_log());
    let stepped = table.summary(world.state(node));
    for (other, state) in (0..).zip(world.states()) {
        let summary = table.summary(*state);
        check_leader_completeness(other, summary, committed)?;
        // Log Matching must hold for every combination of logs in memory and on disk.
        let pairs = [
            (&stepped.log, &summary.log),
            (&stepped.disk, &summary.disk),
            (&stepped.log, &summary.disk),
            (&stepped.disk, &summary.log),
        ];
        if !pairs.iter().all(|(a, b)| satisfy_log_matching(a, b)) {
            let a = node_id(node);
            let b = node_id(other);
            let detail = format!("{a} and {b} agree at a position and differ before it");
            return Err(Finding::new("LogMatching", detail));
        }
    }
    // With a fixed membership, committed entries must stay on a quorum forever.
    let is_membership_fixed = table.env.target_memberships.is_empty();
    if is_membership_fixed {
        check_durable_on_quorum(world, table, committed_logs, &table.env.members)
    } else {
        Ok(())
    }
}

/// A leader's log must contain every entry that was committed in an earlier term (paper 5.4).
fn check_leader_completeness(
    node: u8,
    summary: &NodeSummary,
    committed: &[CommittedEntry],
) -> Result<(), Finding> {
    if summary.role != Role::Leader {
        return Ok(());
    }
    // Each entry summary includes a digest of the log up to it. So it is enough to check the last entry
    // that was committed before the leader's term.
    let last_older = committed
        .iter()
        .rposition(|entry| entry.commit_term < summary.term);
    let Some(last) =
        last_older.filter(|last| summary.log.get(*last) != Some(&committed[*last].entry))
    else {
        return Ok(());
    };
    let CommittedEntry { entry, commit_term } = &committed[last];
    let detail = format!(
        "{} leads term {} without {}:{}, committed in term {commit_term}",
        node_id(node),
        summary.term,
        entry.term,
        last + 1,
    );
    Err(Finding::new("LeaderCompleteness", detail))
}

/// The last committed entry must be on the disks of a quorum.
fn check_durable_on_quorum(
    world: &World,
    table: &Table,
    committed_logs: &CommittedLogs,
    members: &Members,
) -> Result<(), Finding> {
    let committed = committed_logs.entries(world.committed_log());
    let Some(last) = committed.last() else {
        return Ok(());
    };
    let index = committed.len() - 1;
    let has_entry = |disk: &[EntrySummary]| disk.get(index) == Some(&last.entry);
    let on_disk = |node: u8| has_entry(&table.summary(world.state(node)).disk);
    // A node that has lost entries to corruption (a suspect node) counts as holding the entry. It does
    // not vote until it has recovered, so it cannot help to elect a leader that lacks the entry
    // (Protocol-Aware Recovery, FAST 2018).
    let counts = |node: u8| on_disk(node) || table.summary(world.state(node)).suspect;
    if quorum::reached(members, |node| node_index(node).is_some_and(counts)) {
        return Ok(());
    }
    let holders: Vec<String> = (0..world.states().len() as u8)
        .filter(|node| on_disk(*node))
        .map(|node| node_id(node).to_string())
        .collect();
    let detail = format!(
        "{}:{} is committed and only on the disks of: {} (members {})",
        last.entry.term,
        index + 1,
        holders.join(" "),
        counterexample::members(members)
    );
    Err(Finding::new("CommittedOnQuorumOfDisks", detail))
}

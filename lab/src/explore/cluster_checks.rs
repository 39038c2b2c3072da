//! Cross-node safety invariants (paper Figure 3).
//!
//! | check                      | invariant                                                                 |
//! |----------------------------|---------------------------------------------------------------------------|
//! | `ElectionSafety`           | a term has at most one leader                                             |
//! | `StateMachineSafety`       | no two nodes commit different entries at an index                         |
//! | `LeaderCompleteness`       | leaders of later terms have all committed entries                         |
//! | `LogMatching`              | logs with the same term at an index are equal up to that index            |
//! | `CommittedOnQuorumOfDisks` | a committed entry is on a quorum of disks, including crashed nodes' (X2); |
//! |                            | a suspect node counts even if it has lost the entry                       |
//! | `ReadCovers`               | a read index covers everything committed when the read began              |
//! | `OneLease`                 | at most one node at a time may serve lease reads                          |
//! | `HandsOverToCaughtUp`      | the target of TimeoutNow has the leader's log on disk                     |
//! | `AnsweredOnce`             | a request completes once, and is reported as committed only if it is      |
//!
//! Single-node violations are detected during the node's step (`host`, `durability`).

use super::chain::{Chains, Link};
use super::counterexample;
use super::facts::{Facts, Row, matching};
use super::group::{name, number};
use super::host::Finding;
use super::table::Table;
use super::world::{FIRST_CHANGE, FIRST_READ, TERMS, World};
use raftwerk_core::trace::Role;
use raftwerk_core::{
    Body, EntryBody, Index, LogId, Members, NodeId, Outcome, Output, Ticket, quorum,
};

/// Adds a step's effects to the world's history and checks for contradictions.
pub(crate) fn note(
    world: &mut World,
    table: &Table,
    chains: &mut Chains,
    node: u8,
    outputs: &[Output],
) -> Result<(), Finding> {
    let state = world.state(node);
    let facts = table.facts(state);
    if facts.role == Role::Leader {
        match world.leader(facts.term.0) {
            None => world.set_leader(facts.term.0, node),
            Some(other) if other == node => {}
            Some(other) => {
                let (term, first, second) = (facts.term, name(other), name(node));
                let detail = format!("term {term} has two leaders, {first} and {second}");
                return Err(Finding::new("ElectionSafety", detail));
            }
        }
    }
    one_lease(world, table, node)?;
    note_commit(world, table, chains, node)?;
    for output in outputs {
        note_response(world, table, chains, node, output)?;
    }
    Ok(())
}

/// At most one node holds a leader lease (thesis 6.4.1).
fn one_lease(world: &World, table: &Table, node: u8) -> Result<(), Finding> {
    if !table.facts(world.state(node)).leased {
        return Ok(());
    }
    let states = world.states().iter().enumerate();
    let mut others = states.filter(|(other, _)| *other != usize::from(node));
    match others.find(|(_, state)| table.facts(**state).leased) {
        None => Ok(()),
        Some((other, _)) => {
            let detail = format!("{} and {} have a lease", name(node), name(other as u8));
            Err(Finding::new("OneLease", detail))
        }
    }
}

fn note_commit(
    world: &mut World,
    table: &Table,
    chains: &mut Chains,
    node: u8,
) -> Result<(), Finding> {
    let state = world.state(node);
    let facts = table.facts(state);
    let links = chains.links(world.chain());
    let common = facts.commit.min(links.len());
    if common > 0 && facts.log[common - 1] != links[common - 1].row {
        let (mine, theirs) = (facts.log[common - 1].term, links[common - 1].row.term);
        let detail = format!(
            "{} takes {mine}:{common} for committed, the cluster has committed {theirs}:{common}",
            name(node)
        );
        return Err(Finding::new("StateMachineSafety", detail));
    }
    if facts.commit > links.len() {
        world.set_chain(chains.extend(world.chain(), table, state));
        on_quorum_of_disks(world, table, chains, &facts.members)?;
        lost_stays_lost(world, chains)?;
    }
    Ok(())
}

/// Records and checks a request outcome that a node reports.
fn note_response(
    world: &mut World,
    table: &Table,
    chains: &Chains,
    node: u8,
    output: &Output,
) -> Result<(), Finding> {
    let ticket = match output {
        Output::Settled { ticket, .. }
        | Output::ReadAt { ticket, .. }
        | Output::ReadFailed { ticket, .. } => *ticket,
        _ => return Ok(()),
    };
    if !world.end_ticket(ticket.0 as u8) {
        let detail = format!("request {ticket} ends twice");
        return Err(Finding::new("AnsweredOnce", detail));
    }
    match output {
        Output::Settled {
            outcome: Outcome::Committed(id),
            ..
        } => is_committed(world, table, node, ticket, *id),
        Output::Settled {
            outcome: Outcome::Lost,
            ..
        } => {
            world.set_lost(ticket.0 as u8);
            lost_stays_lost(world, chains)
        }
        Output::Settled {
            outcome: Outcome::HandedOver(to),
            ..
        } => has_led(world, ticket, *to),
        Output::ReadAt { index, .. } => read_covers(world, table, node, ticket, *index),
        _ => {
            // A failed read is no longer pending either.
            if ticket.0 >= u64::from(FIRST_READ) {
                world.set_read(ticket.0 as u8, None);
            }
            Ok(())
        }
    }
}

/// A request reported as committed must be committed at the reporting node, and the entry must match the request.
fn is_committed(
    world: &World,
    table: &Table,
    node: u8,
    ticket: Ticket,
    id: LogId,
) -> Result<(), Finding> {
    let known = table.node(world.state(node));
    let log = known.host.log();
    let entry = log.get(id.index.prev().0 as usize);
    let mine = entry.is_some_and(|entry| matches_ticket(&entry.body, ticket) && entry.id == id);
    if mine && known.facts.commit as u64 >= id.index.0 {
        return Ok(());
    }
    let detail = format!("request {ticket} is reported as committed at {id}, but is not");
    Err(Finding::new("AnsweredOnce", detail))
}

/// A transfer reported as done has made the target leader (thesis 3.10).
fn has_led(world: &World, ticket: Ticket, to: NodeId) -> Result<(), Finding> {
    let led = |term| world.leader(term).map(name) == Some(to);
    if (1..=TERMS).any(led) {
        return Ok(());
    }
    let detail = format!("{to} never led, says {ticket}");
    Err(Finding::new("AnsweredOnce", detail))
}

/// A read index must be applied, and must cover everything committed when the read began.
fn read_covers(
    world: &mut World,
    table: &Table,
    node: u8,
    ticket: Ticket,
    index: Index,
) -> Result<(), Finding> {
    let began = world.read_began(ticket.0 as u8);
    world.set_read(ticket.0 as u8, None);
    let applied = table.facts(world.state(node)).applying as u64;
    if began.is_some_and(|began| began as u64 <= index.0) && applied >= index.0 {
        return Ok(());
    }
    let began = began.unwrap_or_default();
    let detail = format!(
        "{} serves read {ticket} at {index} having applied {applied}; {began} entries were \
         committed when it began",
        name(node)
    );
    Err(Finding::new("ReadCovers", detail))
}

/// The target of TimeoutNow must have the leader's full log (thesis 3.10, pitfall E13).
pub(crate) fn check_transfer(
    world: &World,
    table: &Table,
    node: u8,
    sends: &[u32],
) -> Result<(), Finding> {
    let own = &table.facts(world.state(node)).log;
    for message in sends {
        let message_record = &table.message_record(*message).message;
        if !matches!(message_record.body, Body::TimeoutNow { .. }) {
            continue;
        }
        let target = number(message_record.to).map(|to| table.facts(world.state(to)));
        if target.is_none_or(|target| target.disk.get(own.len() - 1) != own.last()) {
            let detail = format!(
                "{} asks {} to campaign, which lags",
                message_record.from, message_record.to
            );
            return Err(Finding::new("HandsOverToCaughtUp", detail));
        }
    }
    Ok(())
}

/// A request reported as certainly lost is never committed (pitfall C3).
fn lost_stays_lost(world: &World, chains: &Chains) -> Result<(), Finding> {
    let links = chains.links(world.chain()).iter();
    let mut commands = links.filter_map(|link| link.row.command);
    match commands.find(|ticket| world.lost() >> ticket & 1 == 1) {
        None => Ok(()),
        Some(ticket) => {
            let detail = format!("request #{ticket} was reported as lost, but is committed");
            Err(Finding::new("AnsweredOnce", detail))
        }
    }
}

fn matches_ticket(body: &EntryBody, ticket: Ticket) -> bool {
    match body {
        EntryBody::Command(bytes) => bytes[..] == [ticket.0 as u8],
        EntryBody::Membership(_) => ticket.0 >= u64::from(FIRST_CHANGE),
        EntryBody::Noop => false,
    }
}

/// Checks a world after a step of `node`.
pub(crate) fn check(
    world: &World,
    table: &Table,
    chains: &Chains,
    node: u8,
) -> Result<(), Finding> {
    let links = chains.links(world.chain());
    let own = table.facts(world.state(node));
    for (other, state) in (0..).zip(world.states()) {
        let facts = table.facts(*state);
        leader_completeness(other, facts, links)?;
        let pairs = [
            (&own.log, &facts.log),
            (&own.disk, &facts.disk),
            (&own.log, &facts.disk),
            (&own.disk, &facts.log),
        ];
        if !pairs.iter().all(|(a, b)| matching(a, b)) {
            let (a, b) = (name(node), name(other));
            let detail = format!("{a} and {b} agree at a position and differ before it");
            return Err(Finding::new("LogMatching", detail));
        }
    }
    // With a fixed membership, committed entries must stay on a quorum forever.
    if table.setting.targets.is_empty() {
        on_quorum_of_disks(world, table, chains, &table.setting.members)
    } else {
        Ok(())
    }
}

fn leader_completeness(node: u8, facts: &Facts, links: &[Link]) -> Result<(), Finding> {
    if facts.role != Role::Leader {
        return Ok(());
    }
    let older = links.iter().rposition(|link| link.in_term < facts.term);
    let Some(last) = older.filter(|last| facts.log.get(*last) != Some(&links[*last].row)) else {
        return Ok(());
    };
    let Link { row, in_term } = &links[last];
    let detail = format!(
        "{} leads term {} without {}:{}, committed in term {in_term}",
        name(node),
        facts.term,
        row.term,
        last + 1,
    );
    Err(Finding::new("LeaderCompleteness", detail))
}

fn on_quorum_of_disks(
    world: &World,
    table: &Table,
    chains: &Chains,
    members: &Members,
) -> Result<(), Finding> {
    let links = chains.links(world.chain());
    let Some(last) = links.last() else {
        return Ok(());
    };
    let at = links.len() - 1;
    let holds = |disk: &[Row]| disk.get(at) == Some(&last.row);
    let on_disk = |node: u8| holds(&table.facts(world.state(node)).disk);
    // A suspect node counts, because it never helps to overwrite lost entries (FAST 2018).
    let keeps = |node: u8| on_disk(node) || table.facts(world.state(node)).suspect;
    if quorum::reached(members, |node| number(node).is_some_and(keeps)) {
        return Ok(());
    }
    let have: Vec<String> = (0..world.states().len() as u8)
        .filter(|node| on_disk(*node))
        .map(|node| name(node).to_string())
        .collect();
    let detail = format!(
        "{}:{} is committed and only on the disks of: {} (members {})",
        last.row.term,
        at + 1,
        have.join(" "),
        counterexample::members(members)
    );
    Err(Finding::new("CommittedOnQuorumOfDisks", detail))
}

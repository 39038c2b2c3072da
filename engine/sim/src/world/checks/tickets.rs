//! Checks that every ticket given to a core is resolved exactly once (`raftwerk_core::io`).
//!
//! Resolving an unknown ticket, resolving a ticket twice, or giving the wrong kind of outcome is an
//! immediate violation. A ticket may stay open only for a reason. A proposal waits only at the
//! leader that appended its entry, until the entry is passed to the state machine. A read waits
//! only while the core still counts it, and a membership change only at a leader that is working on
//! it. A leaked ticket is therefore detected in the step that leaks it. Only a crash may drop
//! tickets silently.

use super::{Check, Checks};
use crate::world::node::Node;
use raftwerk_core::trace::Role;
use raftwerk_core::{LogId, NodeId, Outcome, Output, Raft, Ticket};
use std::collections::BTreeSet;

/// The kind of request that a *ticket* stands for. A ticket is the ID under which the core reports
/// a request's outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TicketKind {
    /// A proposal that became this entry.
    Entry(LogId),
    /// A read.
    Read,
    /// A leadership transfer.
    Transfer,
    /// A membership change.
    Change,
}

/// Each node's unresolved requests, in the order of issue. A *ticket* is the ID under which the
/// core reports a request's outcome.
#[derive(Clone, Debug, Default)]
pub(super) struct Tickets {
    nodes: Vec<Vec<(Ticket, TicketKind)>>,
    /// Entries that a node reported as certainly lost.
    lost: BTreeSet<LogId>,
}

impl Tickets {
    fn for_node(&mut self, node: u64) -> &mut Vec<(Ticket, TicketKind)> {
        let node_index = node as usize - 1;
        if self.nodes.len() <= node_index {
            self.nodes.resize_with(node_index + 1, Vec::new);
        }
        &mut self.nodes[node_index]
    }

    /// The number of open tickets on all nodes.
    pub fn open(&self) -> usize {
        self.nodes.iter().map(Vec::len).sum()
    }

    /// Approximate memory use in bytes.
    pub fn memory(&self) -> u64 {
        // An entry of the B-tree takes roughly 48 bytes.
        (self.open() * size_of::<(Ticket, TicketKind)>()) as u64 + 48 * self.lost.len() as u64
    }
}

impl Checks {
    /// The number of unresolved tickets.
    pub fn open_tickets(&self) -> usize {
        self.tickets.open()
    }

    /// A core accepted a request under this ID, which must not be in use.
    pub fn on_ticket_opened(&mut self, node: u64, ticket: Ticket, kind: TicketKind) {
        let open = self.tickets.for_node(node);
        let is_duplicate = open.iter().any(|(other, _)| *other == ticket);
        open.push((ticket, kind));
        if is_duplicate {
            self.fail(
                Check::Tickets,
                format!("S{node} was given {ticket} while it was open"),
            );
        }
    }

    /// A crash drops all of a node's tickets and pending writes.
    pub fn on_crash(&mut self, node: u64) {
        self.tickets.for_node(node).clear();
        self.clear_pending_writes(node);
        self.clear_adaptive_state(node);
    }

    /// Checks an output that may resolve a *ticket*, the ID of an accepted request. The ticket must
    /// be open, and the outcome must fit its kind. `emitted` is the last index emitted for
    /// applying.
    pub(super) fn check_ticket_resolution(&mut self, node: u64, emitted: u64, output: &Output) {
        let (ticket, outcome) = match output {
            Output::Settled { ticket, outcome } => (*ticket, Some(*outcome)),
            Output::ReadAt { ticket, .. } | Output::ReadFailed { ticket, .. } => (*ticket, None),
            _ => return,
        };
        let open = self.tickets.for_node(node);
        let Some(position) = open.iter().position(|(other, _)| *other == ticket) else {
            let detail = format!("S{node} resolves {ticket}, which is not open: {output:?}");
            return self.fail(Check::Tickets, detail);
        };
        let (_, kind) = open.remove(position);
        // Reads have no `Outcome`. `HandedOver` is a completed leadership transfer.
        match (kind, outcome) {
            (TicketKind::Read, None) => {}
            (TicketKind::Entry(id), Some(outcome)) => self.on_settled(node, id, outcome, emitted),
            (TicketKind::Transfer, Some(Outcome::HandedOver(to))) => self.on_transferred(node, to),
            (TicketKind::Change, Some(Outcome::Committed(id))) => {
                self.on_settled(node, id, Outcome::Committed(id), emitted);
            }
            (TicketKind::Transfer | TicketKind::Change, Some(Outcome::Aborted(_))) => {}
            (TicketKind::Change, Some(Outcome::Unknown)) => {}
            _ => {
                let detail = format!("S{node} resolves {ticket} of kind {kind:?} with {output:?}");
                self.fail(Check::Tickets, detail);
            }
        }
    }

    /// Checks that the reported outcome of a proposal agrees with the committed log.
    fn on_settled(&mut self, node: u64, id: LogId, outcome: Outcome, emitted: u64) {
        let committed = self.global_log.committed_term(id.index.0);
        let problem = match outcome {
            Outcome::Committed(other) if other != id => format!("committed under the ID {other}"),
            Outcome::Committed(_) if !self.global_log.is_committed(id) => {
                format!("committed, but the committed term at that index is {committed:?}")
            }
            Outcome::Committed(_) if emitted < id.index.0 => {
                format!("committed before it was emitted for applying; emitted up to {emitted}")
            }
            Outcome::Lost if committed == Some(id.term.0) => {
                "lost, but it is committed".to_string()
            }
            Outcome::Lost => {
                self.tickets.lost.insert(id);
                return;
            }
            Outcome::Committed(_) | Outcome::Unknown => return,
            Outcome::HandedOver(_) | Outcome::Aborted(_) => {
                format!("{outcome:?}, which is not a possible outcome of a proposal")
            }
        };
        self.fail(
            Check::Tickets,
            format!("S{node} reports its entry {id} as {problem}"),
        );
    }

    fn on_transferred(&mut self, node: u64, to: NodeId) {
        if !self.leaders.iter().any(|(_, leader)| *leader == to.0) {
            let detail = format!("S{node} reports a leadership transfer to {to}, which never led");
            self.fail(Check::Tickets, detail);
        }
    }

    /// An entry is committed: no node may have reported it as lost.
    pub(super) fn on_committed(&mut self, id: LogId) {
        if self.tickets.lost.contains(&id) {
            self.fail(
                Check::Tickets,
                format!("{id} is committed, but was reported as lost"),
            );
        }
    }

    /// Once a core's outputs are handled, checks that it is still working on every accepted request
    /// (*ticket*) that it has not resolved.
    pub(super) fn check_open_tickets(&mut self, node: &Node, raft: &Raft) {
        let open = self.tickets.for_node(node.id);
        if open.is_empty() {
            return;
        }
        let view = raft.view();
        // A proposal stays open only while the node still leads the term in which it appended the
        // entry, and has not yet passed the entry to the state machine.
        let is_pending = |id: LogId| {
            view.role() == Role::Leader && view.term() == id.term && view.applying() < id.index
        };
        // Count the open reads, and look for any other request that the core has forgotten.
        let mut open_reads = 0;
        let mut leaked = None;
        for (ticket, kind) in open.iter() {
            match kind {
                TicketKind::Read => open_reads += 1,
                TicketKind::Entry(id) if is_pending(*id) => {}
                // A transfer request stays open while the transfer runs, and also after the node
                // has stepped down, until it learns who the new leader is.
                TicketKind::Transfer
                    if view.role() != Role::Leader || view.transfer().is_some() => {}
                // A membership change is still running.
                TicketKind::Change if view.change().is_some() => {}
                _ => leaked = Some((*ticket, *kind)),
            }
        }
        if let Some((ticket, kind)) = leaked {
            let role = view.role();
            let term = view.term();
            let applying = view.applying();
            let detail = format!(
                "S{} keeps {ticket} open for {kind:?}; it is {role:?} of term {term} and has \
                 emitted entries up to {applying}",
                node.id
            );
            return self.fail(Check::Tickets, detail);
        }
        // The core reports only how many reads are waiting, not their tickets, so compare the
        // counts. The core's count also includes reads that followers have forwarded. That can hide
        // a forgotten read, but cannot cause a false violation.
        let tracked_reads: usize = match open_reads {
            0 => 0,
            _ => view.reads().iter().map(|waiting| waiting.count).sum(),
        };
        if tracked_reads < open_reads {
            let detail = format!(
                "S{} has {open_reads} unresolved reads, but tracks only {tracked_reads}",
                node.id
            );
            self.fail(Check::Tickets, detail);
        }
    }

    /// All faults have ended and no client is waiting, so any open ticket has leaked.
    pub fn report_open(&mut self) {
        let nodes = self.tickets.nodes.iter().enumerate();
        let open: Vec<String> = nodes
            .flat_map(|(node_index, open)| {
                open.iter()
                    .map(move |ticket| format!("S{}: {ticket:?}", node_index + 1))
            })
            .take(5)
            .collect();
        if !open.is_empty() {
            self.fail(Check::Tickets, format!("still open: {}", open.join(", ")));
        }
    }
}

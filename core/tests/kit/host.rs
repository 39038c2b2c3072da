//! Handles a node's outputs like a host, and checks them against the contract.

use super::*;
use raftwerk_core::trace::Kind;
use std::assert_matches;

impl Node {
    /// Applies or records an output. The cluster handles messages and snapshot transfers.
    pub fn handle_output(&mut self, output: Output) {
        match output {
            Output::Write(write) => self.writes.push(write),
            Output::Apply { from, to } => {
                assert_eq!(
                    from,
                    self.last_applied.next(),
                    "each is applied once and in order"
                );
                self.applied.extend(self.raft.entries(from, to).cloned());
                self.last_applied = to;
            }

            // A proposal, membership change or transfer has ended. The ticket identifies the
            // request.
            Output::Settled { ticket, outcome } => {
                if let Outcome::Committed(id) = outcome {
                    let mut applied = self.applied.iter().rev();
                    assert!(applied.any(|entry| entry.id == id), "applied first");
                }
                self.complete_ticket(ticket);
                self.completed.push((ticket, outcome));
            }
            Output::ReadAt {
                ticket,
                index,
                until,
            } => {
                self.lease_reads_served
                    .extend(until.map(|until| (ticket, until)));
                assert!(
                    index <= self.last_applied,
                    "the read index is applied first"
                );
                self.complete_ticket(ticket);
                self.read_results.push((ticket, Ok(index)));
            }
            Output::ReadFailed { ticket, why } => {
                self.complete_ticket(ticket);
                self.read_results.push((ticket, Err(why)));
            }

            // The node has halted.
            Output::Fenced(cause) => self.halted = Some(cause),
            Output::Removed => self.removal_reports += 1,
            // The node has recovered its corrupt log.
            Output::Trusted => {
                assert_matches!(self.disk.condition, Condition::Suspect(_), "reported once");
                self.disk.condition = Condition::Clean;
            }
            Output::Install { meta } => self.load(*meta),
            Output::TakeSnapshot { at_least } => self.snapshot_requests.push(at_least),
            Output::Discard { meta } => {
                self.staged.remove(&meta.last);
                self.discarded_snapshots.push(*meta);
            }
            Output::Send(_) | Output::Stream { .. } => unreachable!("taken by the cluster"),
            Output::Leader { .. } | Output::Members { .. } => {}
        }
    }

    fn complete_ticket(&mut self, ticket: Ticket) {
        assert!(
            self.pending_tickets.remove(&ticket),
            "{ticket} ends exactly once"
        );
    }
}

/// Asserts that a trace event describes an actual change.
pub fn assert_reports_a_change(event: &Event) {
    let is_change = match &event.kind {
        Kind::Committed { from, to, .. } => from < to,
        Kind::Applying { from, to } => from <= to,
        Kind::LeaseTaken { until } | Kind::LeaseSurrendered { until, .. } => *until > event.at,
        _ => true,
    };
    assert!(is_change, "{event:?}");
}

/// Asserts that the outputs of one drain (polling until none is left) are in the documented order,
/// and contain at most one write, install and apply.
pub fn assert_output_order(outputs: &[Output]) {
    let rank = |output: &Output| match output {
        Output::Write(_) => 0,
        Output::Send(_) => 1,
        Output::Stream { .. } => 2,
        Output::Install { .. } => 3,
        Output::Apply { .. } => 4,
        Output::Settled { .. } | Output::ReadAt { .. } | Output::ReadFailed { .. } => 5,
        Output::Leader { .. } | Output::Members { .. } | Output::Removed => 6,
        Output::Trusted => 6,
        Output::Fenced(_) | Output::TakeSnapshot { .. } | Output::Discard { .. } => 6,
    };
    assert!(outputs.is_sorted_by_key(rank), "out of order: {outputs:?}");
    // The ranks of `Write`, `Install` and `Apply`.
    for unique_rank in [0, 3, 4] {
        let count = outputs
            .iter()
            .filter(|output| rank(output) == unique_rank)
            .count();
        assert!(count <= 1, "repeated in one drain: {outputs:?}");
    }
}

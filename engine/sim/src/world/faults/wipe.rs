//! A wiped disk (pitfall D9), or a corrupt hard state: the node never returns under its id. Its
//! machine returns as a new node with an empty disk that no other node knows yet. An operator
//! replaces the old member with it, first as a learner, then as a voter. With an autopilot, the
//! operator only adds the learner.

use super::{ClusterState, Fault, MembershipEdit, MembershipRequest};
use crate::base::action::Action;
use crate::base::fault_counts::Class;
use crate::base::queue::NEVER;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::Setup;

/// Retry delay for a wipe that the cluster cannot tolerate yet, in microseconds.
const RETRY_DELAY: u64 = 300_000;
/// The operator's maximum polling interval, in microseconds.
const MAX_POLL_INTERVAL: u64 = 800_000;

/// Wipes one node's disk, and then simulates a human operator. The wiped machine returns under a
/// new node ID, and the operator keeps asking a leader to replace the old ID with the new one.
#[derive(Clone, Debug, Hash)]
pub(crate) struct WipeInjector {
    wipe_at: u64,
    operator_request_at: u64,
    node_to_wipe: u64,
    has_autopilot: bool,
    /// Whether the operator is simulated. A replay has none, because it repeats the recorded
    /// requests.
    has_operator: bool,
    /// The old and new node IDs of the machines that have returned.
    replacements: Vec<(u64, u64)>,
    stream: Stream,
}

impl WipeInjector {
    pub fn new(setup: &Setup) -> WipeInjector {
        let plan = &setup.faults;
        let is_enabled = plan.wiped > 0 && setup.spares > 0;
        WipeInjector {
            wipe_at: if is_enabled { plan.wiped_at } else { NEVER },
            operator_request_at: NEVER,
            node_to_wipe: plan.wiped,
            has_autopilot: setup.autopilot.is_some(),
            // Corrupting a node's term and vote also ends in a wiped disk.
            has_operator: is_enabled || plan.corruption.vote > 0,
            replacements: Vec::new(),
            stream: Stream::new(setup.seed, Purpose::Wipe, 0),
        }
    }

    /// When the next event is due.
    pub fn due(&self) -> u64 {
        self.wipe_at.min(self.operator_request_at)
    }

    /// Stops the wipes and the operator.
    pub fn stop(&mut self) {
        self.wipe_at = NEVER;
        self.operator_request_at = NEVER;
        self.has_operator = false;
    }

    /// Records that node `old` has lost its disk and that its machine has restarted as node `new`,
    /// so that the simulated operator replaces `old` with `new` in the membership.
    pub fn on_machine_returned(&mut self, now: u64, old: u64, new: u64) {
        // `old` may itself be a replacement. If S4 was to replace S1 and is wiped in turn, its
        // successor S5 must replace both S1 and S4.
        let superseded = self
            .replacements
            .iter_mut()
            .filter(|(_, replacement)| *replacement == old);
        superseded.for_each(|(_, replacement)| *replacement = new);
        self.replacements.push((old, new));
        // The planned wipe is no longer needed once its target has lost its disk.
        if old == self.node_to_wipe {
            self.wipe_at = NEVER;
        }
        if self.has_operator {
            self.operator_request_at = self.operator_request_at.min(now + RETRY_DELAY);
        }
    }

    /// Draws the event that is due: the wipe, or an operator request to any leader.
    pub fn draw(&mut self, now: u64, state: ClusterState) -> Option<Fault> {
        if self.wipe_at <= now {
            // The wipe is skipped if the cluster cannot tolerate it now, so schedule a retry.
            // `on_machine_returned` cancels the retry if the wipe takes place.
            self.wipe_at = now + RETRY_DELAY;
            return Some(Fault::single(Class::Wiped, Action::Wipe(self.node_to_wipe)));
        }
        self.operator_request_at = now + self.stream.within(1, MAX_POLL_INTERVAL);
        // Pick the wiped node that the operator replaces next. If only one node is wiped, draw no
        // random number: an extra draw would change the runs that saved seeds produce.
        let choice = match self.replacements.len() as u64 {
            1 => 0,
            count => self.stream.below(count.max(1)) as usize,
        };
        let (old, new) = *self.replacements.get(choice)?;
        let has_autopilot = self.has_autopilot;
        let edit = MembershipEdit::Replace {
            old,
            new,
            has_autopilot,
        };
        let leader = state.pick_leader(self.stream.bits())?;
        let request = MembershipRequest { leader, edit };
        Some(Fault::Membership(Class::ReplaceWipedNode, request))
    }
}

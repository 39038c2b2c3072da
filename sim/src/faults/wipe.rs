//! A wiped disk (pitfall D9), or a corrupt hard state: the node never returns under its id. Its
//! machine returns as a new node with an empty disk that no other node knows yet. An operator
//! replaces the old member with it, first as a learner, then as a voter. With an autopilot, the
//! operator only adds the learner.

use super::{AdminAction, AdminRequest, Fault, State};
use crate::queue::NEVER;
use crate::rng::{Purpose, Stream};
use crate::setup::Setup;

/// Retry delay for a wipe that the cluster cannot tolerate yet, in microseconds.
const LATER: u64 = 300_000;
/// The operator's maximum polling interval, in microseconds.
const MAX_POLL_INTERVAL: u64 = 800_000;

/// The wipe schedule and the operator's state.
#[derive(Clone, Debug, Hash)]
pub(crate) struct WipePlan {
    wipe_at: u64,
    poll_at: u64,
    node: u64,
    piloted: bool,
    /// Whether there is an operator. A replay repeats the operator's recorded requests instead.
    watched: bool,
    /// The old and new node IDs of the machines that have returned.
    back: Vec<(u64, u64)>,
    stream: Stream,
}

impl WipePlan {
    pub fn new(setup: &Setup) -> WipePlan {
        let plan = &setup.faults;
        let on = plan.wiped > 0 && setup.newcomers > 0;
        WipePlan {
            wipe_at: if on { plan.wiped_at } else { NEVER },
            poll_at: NEVER,
            node: plan.wiped,
            piloted: setup.autopilot.is_some(),
            watched: on || plan.corruption.vote > 0,
            back: Vec::new(),
            stream: Stream::new(setup.seed, Purpose::Wipe, 0),
        }
    }

    /// When the next event is due.
    pub fn due(&self) -> u64 {
        self.wipe_at.min(self.poll_at)
    }

    /// Stops the wipes and the operator.
    pub fn stop(&mut self) {
        (self.wipe_at, self.poll_at) = (NEVER, NEVER);
        self.watched = false;
    }

    /// Records that the machine of node `old` has returned as node `new`.
    pub fn came_back(&mut self, now: u64, old: u64, new: u64) {
        // If `old` was itself a replacement, `new` takes over that role too.
        let again = self.back.iter_mut().filter(|(_, one)| *one == old);
        again.for_each(|(_, one)| *one = new);
        self.back.push((old, new));
        if old == self.node {
            self.wipe_at = NEVER;
        }
        if self.watched {
            self.poll_at = self.poll_at.min(now + LATER);
        }
    }

    /// Draws the event that is due: the wipe, or an operator request to any leader.
    pub fn draw(&mut self, now: u64, state: State) -> Option<Fault> {
        if self.wipe_at <= now {
            self.wipe_at = now + LATER;
            return Some(Fault::Wipe(self.node));
        }
        self.poll_at = now + self.stream.within(1, MAX_POLL_INTERVAL);
        let one = match self.back.len() as u64 {
            1 => 0,
            count => self.stream.below(count.max(1)) as usize,
        };
        let (old, new) = *self.back.get(one)?;
        let piloted = self.piloted;
        let what = AdminAction::Exchange { old, new, piloted };
        let at = state.who_leads(self.stream.bits())?;
        Some(Fault::Exchange(AdminRequest { at, what }))
    }
}

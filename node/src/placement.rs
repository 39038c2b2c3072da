//! The part of a [`Node`](crate::Node) that knows the cluster, says which replicas the node keeps, and works
//! for placement and scaling. The rules that decide are in `raftwerk_wire::ranges`.
//!
//! Every node watches the health of the others, keeps its own label true, and steers the ranges
//! that it leads; the leader of `main` also decides. Whatever fails is tried again in the next round.
//!
//! | file       | content                                                         |
//! |------------|-----------------------------------------------------------------|
//! | `io`       | its options, and what it asks of its driver                     |
//! | `view`     | the map, the health of the members, and the reports of leaders  |
//! | `replicas` | which replicas it creates, starts and destroys                  |
//! | `jobs`     | changes of the map: confirm it, decide, propose                 |
//! | `hand_over`| the steps by which one group gives keys to another              |
//! | `steering` | the steps of the ranges that it leads                           |
//! | `leaving`  | how long a node that is stopped tries to leave                  |

mod hand_over;
mod io;
mod jobs;
mod leaving;
mod replicas;
mod steering;
#[cfg(test)]
mod tests;
mod view;

pub(crate) use io::{Ending, JobId, MemberState, Output, Refusal, Task};
pub use io::{Options, Timing};
pub use replicas::ReplicaStep;

use jobs::{Job, Purpose};
use leaving::Leaving;
use raftwerk_core::Time;
use raftwerk_wire::ranges::{HealthTracker, RangesView};
use raftwerk_wire::record::Replica;
use replicas::Held;
use view::Heard;

/// See the module. Its node runs this loop:
///
/// 1. Pass on what has happened: [`set_map`](Self::set_map), [`hear`](Self::hear),
///    [`ended`](Self::ended), [`request`](Self::request), [`leave`](Self::leave).
/// 2. Call [`advance`](Self::advance), and carry out every output of [`poll`](Self::poll).
/// 3. Wait for more input, or until the [`deadline`](Self::deadline).
///
/// Beside that loop, it carries out each [`next_replica_step`](Self::next_replica_step) in turn.
#[derive(Clone, Default)]
pub(crate) struct Placement {
    options: Options,
    view: RangesView,
    /// The members of the view were read after its map.
    knows_members: bool,
    health: Vec<(u64, HealthTracker)>,
    is_disk_full: bool,
    /// The newest report of each range, group 1 first.
    heard: Vec<Heard>,
    /// The last replica of each range on this node, group 1 first.
    held: Vec<Held>,
    jobs: Vec<Job>,
    last_job: u64,
    /// After a full disk has made this node hand over `main`, it does not do so again before this.
    next_hand_over: Time,
    /// Since when each of these groups has wanted to return to its preferred leader.
    returning: Vec<(u32, Time)>,
    leaving: Option<Leaving>,
    next_round: Time,
    outputs: Vec<Output>,
}

impl Placement {
    /// A node that has just started, and knows no map yet.
    #[must_use]
    pub fn new(options: Options) -> Placement {
        Placement {
            options,
            ..Placement::default()
        }
    }

    /// Before the first map: the log holds this replica of a range, or the note that it was destroyed.
    pub fn restore(&mut self, group: u32, replica: Replica) {
        let held = of_group(&mut self.held, group);
        (held.id, held.is_live) = (replica.id, !replica.destroyed);
    }

    /// When [`advance`](Self::advance) is due. A cluster that does not use the map costs nothing.
    #[must_use]
    pub fn deadline(&self) -> Time {
        let campaigns = self.held.iter().filter_map(Held::campaign_due);
        if self.has_rounds() {
            campaigns.fold(self.next_round, Time::min)
        } else {
            Time::NEVER
        }
    }

    /// Does what is due.
    pub fn advance(&mut self, now: Time) {
        self.campaign(now);
        if now < self.next_round || !self.has_rounds() {
            return;
        }
        self.next_round = now + self.options.timing.round;
        self.send_reports(now);
        self.watch_leaving(now);
        if !self.has_job(|purpose| matches!(purpose, Purpose::Round)) {
            self.begin(now, Purpose::Round, Task::Look);
        }
    }

    /// The next thing to do.
    pub fn poll(&mut self) -> Option<Output> {
        (!self.outputs.is_empty()).then(|| self.outputs.remove(0))
    }

    fn has_rounds(&self) -> bool {
        let options = &self.options;
        !self.view.map.is_unused()
            || options.floor.is_some()
            || !options.zone.is_empty()
            || !options.ranges.is_empty()
            || self.leaving.is_some()
    }
}

/// The entry of a range in a list that begins with group 1.
fn of_group<T: Default>(all: &mut Vec<T>, group: u32) -> &mut T {
    while all.len() < group as usize {
        all.push(T::default());
    }
    &mut all[group as usize - 1]
}

//! Checks that the clients' history is [linearizable](crate::linear) (thesis 6.3).
//!
//! All groups contribute to one history, so a key is checked across its migrations. A recovery may lose
//! acknowledged writes, so it ends the history of its keys.

use crate::linear::{self, Limit, Operation, Outcome, Recorder, Verdict};
use crate::runner::{CheckError, Context, Plugin};
use raftwerk_sim::ranges::TICK;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::RangeMap;
use raftwerk_wire::view::show_bytes;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

#[derive(Default)]
pub struct Linearizability {
    /// One recorder per group incarnation, which is a group ID and its number of recoveries.
    recorders: Rc<RefCell<BTreeMap<(GroupId, u64), Recorder>>>,
    /// The recovery that created each later incarnation.
    recoveries: BTreeMap<(GroupId, u64), Recovery>,
    limit: Limit,
}

/// The replacement of a range's Raft group after it has lost its quorum.
struct Recovery {
    /// The start of the tick in which it happened.
    time: u64,
    map: RangeMap,
}

impl Plugin for Linearizability {
    fn install(&mut self, cx: &mut Context) {
        let recorders = self.recorders.clone();
        cx.observe(move |group| {
            let group = group.as_view();
            recorders
                .borrow_mut()
                .entry(group.incarnation())
                .or_default()
                .after_event(group);
        });
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        // An incarnation is a group ID and the number of times that a recovery has replaced the
        // group. Remember when each replacement happened, and the range map at that time.
        let incarnations = cx.cluster.incarnations().map(|group| group.incarnation());
        for incarnation in incarnations.filter(|(_, recovery_count)| *recovery_count > 0) {
            self.recoveries
                .entry(incarnation)
                .or_insert_with(|| Recovery {
                    time: cx.cluster.now() - TICK,
                    map: cx.cluster.map().clone(),
                });
        }
        Ok(())
    }

    fn finish(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let mut history = Vec::new();
        for group in cx.cluster.incarnations() {
            if let Some(recorder) = self.recorders.borrow().get(&group.incarnation()) {
                history.extend(recorder.history(group));
            }
        }
        // Recovering a range that has lost its quorum may discard acknowledged writes. So for the
        // keys of such a range, keep only the history before the recovery.
        for ((group, _), Recovery { time, map }) in &self.recoveries {
            history.retain_mut(|operation| {
                map.group_of(&operation.key) != *group || keep_until(operation, *time)
            });
        }
        cx.count("linearizability.operations", history.len() as u64);
        match linear::check(&history, self.limit) {
            Verdict::Linearizable => {}
            Verdict::NotLinearizable(violation) => {
                let owner = cx.cluster.map().group_of(&violation.key);
                cx.cluster
                    .group_mut(owner)
                    .report_history(violation.to_string());
            }
            Verdict::GaveUp { key, states } => {
                let key = show_bytes(&key);
                cx.inconclusive = Some(format!(
                    "the linearizability check stopped at key {key}, after {states} states"
                ));
            }
        }
        Ok(())
    }
}

/// Reduces an operation to what was known at `time`. Returns false if it had not started.
fn keep_until(operation: &mut Operation, time: u64) -> bool {
    if matches!(operation.outcome, Outcome::Completed { at, .. } if at > time) {
        operation.outcome = Outcome::Unknown;
    }
    operation.called <= time
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_node::node::MAIN;
    use raftwerk_sim::ranges::Cluster;
    use raftwerk_sim::{Setup, World};

    /// Records a run, lets `tamper` change the checker, and returns the violation and the
    /// inconclusive result.
    fn check(tamper: impl FnOnce(&mut Linearizability)) -> (Option<String>, Option<String>) {
        let mut setup = Setup::random(1);
        setup.workload.read_leader = 5;
        setup.workload.keys = 1;
        let mut cx = Context::new(Cluster::of(World::new(&setup)), 1);
        let mut checker = Linearizability::default();
        checker.install(&mut cx);
        let world = cx.cluster.world_mut();
        while world.main().events() < 6_000 && world.step() {}
        tamper(&mut checker);
        checker.finish(&mut cx).unwrap();
        let violation = cx
            .cluster
            .group(MAIN)
            .violation()
            .map(|violation| violation.detail.clone());
        (violation, cx.inconclusive)
    }

    #[test]
    fn a_read_that_misses_a_write_is_reported() {
        // The unmodified history is neither a violation nor inconclusive.
        assert_eq!(check(|_| {}), (None, None));
        let (violation, _) = check(|checker| {
            checker
                .recorders
                .borrow_mut()
                .values_mut()
                .for_each(Recorder::lose_last_read)
        });
        assert!(violation.unwrap().contains("read nothing"));
    }

    #[test]
    fn a_search_that_reaches_its_limit_is_inconclusive() {
        let (violation, inconclusive) = check(|checker| checker.limit.states = 1);
        assert_eq!(violation, None);
        assert!(inconclusive.unwrap().contains("key k1, after "));
    }
}

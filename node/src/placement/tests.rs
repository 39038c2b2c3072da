//! What the storms of ranges do not reach: full disks, failing tasks, and the ranges of the options.

use super::*;
use raftwerk_core::Span;
use raftwerk_wire::ranges::{RangeChange, RangeMap};

/// Node 1, which leads three voters, with a driver that ends every task at once.
struct Rig {
    node: Placement,
    now: Time,
    /// The committed map.
    map: RangeMap,
    /// How a proposal ends.
    proposals: Ending,
    /// All outputs but looks, confirmations and proposals.
    seen: Vec<Output>,
}

fn add(name: &str, from: &str, to: &str) -> RangeChange {
    let (name, from, to) = (name.into(), from.into(), to.into());
    RangeChange::Add { name, from, to }
}

impl Rig {
    fn new(ranges: Vec<RangeChange>) -> Rig {
        let options = Options {
            id: 1,
            ranges,
            timing: Timing {
                retry: Span::millis(100),
                dead_after: Span::millis(10_000),
                ..Timing::default()
            },
            ..Options::default()
        };
        Rig {
            node: Placement::new(options),
            now: Time(0),
            map: RangeMap::default(),
            proposals: Ending::Done,
            seen: Vec::new(),
        }
    }

    /// Each output takes a millisecond.
    fn round(&mut self) {
        self.node.set_map(&self.map);
        self.node.advance(self.now);
        while let Some(output) = self.node.poll() {
            self.now = self.now + Span::millis(1);
            let Output::Task(job, task) = output.clone() else {
                self.seen.push(output);
                continue;
            };
            let mut ending = Ending::Done;
            match task {
                Task::Look | Task::Confirm => self.look(),
                Task::Propose(map) if self.proposals == Ending::Done => self.map = map,
                Task::Propose(_) => ending = self.proposals.clone(),
                _ => self.seen.push(output),
            }
            self.node.ended(self.now, job, ending);
        }
    }

    fn look(&mut self) {
        let (voter, answers) = (true, true);
        let members = [1, 2, 3].map(|id| MemberState { id, voter, answers });
        self.node.set_map(&self.map);
        let generation = self.map.generation;
        self.node
            .set_members(self.now, generation, Some(1), &members);
    }
}

#[test]
fn a_range_of_the_options_that_is_refused_does_not_hold_up_the_next() {
    let wanted = [("a", "a", "c"), ("b", "b", "d"), ("c", "c", "e")];
    let mut rig = Rig::new(wanted.map(|(name, from, to)| add(name, from, to)).into());
    rig.round();
    assert!(rig.map.ranges.iter().map(|it| &it.name).eq(["a", "c"]));
    assert!(matches!(&rig.seen[..], [Output::RangeNotAdded(why)] if why.contains("overlaps")));
}

#[test]
fn a_request_that_other_changes_keep_overtaking_ends() {
    let mut rig = Rig::new(Vec::new());
    rig.proposals = Ending::OldMap;
    let job = rig.node.request(rig.now, add("a", "a", "b"));
    rig.round();
    assert_eq!(rig.seen, [Output::Reply(job, Err(Refusal::OldMap))]);
    assert!(rig.now >= Time(100_000) && rig.node.is_idle());
    assert_eq!(rig.node.deadline(), Time::NEVER);
}

#[test]
fn a_leader_with_a_full_disk_hands_over_seldom_while_no_map_can_be_written() {
    let mut rig = Rig::new(vec![add("a", "a", "b")]);
    rig.round();
    rig.proposals = Ending::Failed;
    rig.node.set_disk_full(true);
    (0..5).for_each(|_| rig.round());
    assert!(matches!(rig.seen[..], [Output::Task(_, Task::HandOver(2))]));
    // The leadership has come back, and another disk may have room by now.
    rig.now = rig.now + Span::millis(10_000);
    (0..5).for_each(|_| rig.round());
    assert!(matches!(
        rig.seen[..],
        [_, Output::Task(_, Task::HandOver(2))]
    ));
    rig.proposals = Ending::Done;
    rig.round();
    assert!(rig.map.label(1).full);
}

#[test]
fn members_that_were_read_before_the_map_decide_nothing() {
    let mut rig = Rig::new(vec![add("a", "a", "b")]);
    rig.round();
    let job = rig.node.request(rig.now, RangeChange::Drain { node: 2 });
    assert_eq!(rig.node.poll(), Some(Output::Task(job, Task::Confirm)));
    rig.look();
    rig.map.generation += 1;
    rig.node.set_map(&rig.map);
    rig.node.ended(rig.now, job, Ending::Done);
    assert_eq!(rig.node.poll(), Some(Output::Task(job, Task::Look)));
}

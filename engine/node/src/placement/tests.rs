//! Cases that the range simulations do not reach: full disks, failing tasks and startup ranges.

use super::*;
use raftwerk_core::{Index, Span};
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{NodeLabel, RangeChange, RangeMap};
use std::assert_matches;

/// Placement on node 1, the leader of three voters, with a driver that completes every task
/// immediately.
struct Harness {
    placement: Placement,
    now: Time,
    /// The committed map.
    map: RangeMap,
    /// The outcome of every proposal.
    proposal_outcome: TaskOutcome,
    unreachable: Option<NodeId>,
    lagging: Option<(NodeId, Index)>,
    /// The snapshot transfer to the lagging member.
    transfer_position: Option<(GroupId, u64)>,
    awaits_snapshot: bool,
    /// The new node at the unreachable member's address.
    replacement: Option<NodeId>,
    /// Whether each member votes.
    members: BTreeMap<NodeId, bool>,
    leader: NodeId,
    /// All outputs except view refreshes, read barriers and proposals.
    outputs: Vec<PlacementOutput>,
}

fn add(name: &str, from: &str, to: &str) -> RangeChange {
    let name = name.into();
    let from = from.into();
    let to = to.into();
    RangeChange::Add { name, from, to }
}

impl Harness {
    fn new(ranges: Vec<RangeChange>) -> Harness {
        let options = PlacementConfig {
            id: NodeId(1),
            ranges,
            timing: Timing {
                retry: Span::millis(100),
                dead_after: Span::millis(10_000),
                stalled_after: Some(Span::millis(1_000)),
                ..Timing::default()
            },
            ..PlacementConfig::default()
        };
        Harness {
            placement: Placement::new(options),
            now: Time(0),
            map: RangeMap::default(),
            proposal_outcome: TaskOutcome::Done,
            unreachable: None,
            lagging: None,
            transfer_position: None,
            awaits_snapshot: false,
            replacement: None,
            members: [1, 2, 3].map(|id| (NodeId(id), true)).into(),
            leader: NodeId(1),
            outputs: Vec::new(),
        }
    }

    /// Runs one round. Each output takes a millisecond.
    fn round(&mut self) {
        self.placement.set_map(&self.map);
        self.placement.advance(self.now);
        while let Some(output) = self.placement.poll() {
            self.now = self.now + Span::millis(1);
            let PlacementOutput::Task(job, task) = output.clone() else {
                self.outputs.push(output);
                continue;
            };
            let mut outcome = TaskOutcome::Done;
            match task {
                Task::RefreshView | Task::ReadBarrier => self.refresh_view(),
                Task::Propose(map) if self.proposal_outcome == TaskOutcome::Done => self.map = map,
                Task::Propose(_) => outcome = self.proposal_outcome.clone(),
                _ => self.outputs.push(output),
            }
            self.placement.on_task_end(self.now, job, outcome);
        }
    }

    fn refresh_view(&mut self) {
        let members = Vec::from_iter(self.members.iter().map(|(&id, &voter)| {
            MemberState {
                id,
                voter,
                is_reachable: self.unreachable != Some(id),
                lags_at: self
                    .lagging
                    .and_then(|(node, index)| (node == id).then_some(index)),
                transfer_position: self.transfer_position,
                awaits_snapshot: self.awaits_snapshot,
                replacement: self.replacement,
                lacks_membership: self.lagging == Some((id, Index(0))),
            }
        }));
        self.placement.set_map(&self.map);
        let generation = self.map.generation;
        self.placement
            .set_members(self.now, generation, Some(self.leader), &members);
    }

    /// A cluster that was created with `--bootstrap`, and has grown to this size.
    fn self_healing(nodes: u64) -> Harness {
        let mut harness = Harness::new(Vec::new());
        harness.placement.options.self_healing = true;
        harness
            .members
            .extend((4..=nodes).map(|id| (NodeId(id), false)));
        harness.run_seconds(5);
        harness
    }

    /// Commits a label, as another node would.
    fn add_label(&mut self, label: NodeLabel) {
        self.map.labels.push(label);
        self.map.generation += 1;
    }

    /// Runs a round per second, and applies the membership changes.
    fn run_seconds(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.round();
            self.now = self.now + Span::millis(1_000);
            for output in self.outputs.drain(..) {
                if let PlacementOutput::Task(_, Task::ChangeMembers(change)) = output {
                    match change {
                        MemberChange::Promote { id } => self.members.insert(id, true),
                        MemberChange::Demote { id } => self.members.insert(id, false),
                        MemberChange::Remove { id } => self.members.remove(&id),
                        other => panic!("{other:?}"),
                    };
                }
            }
        }
    }

    fn voters(&self) -> Vec<u64> {
        let voters = self.members.iter().filter(|(_, voter)| **voter);
        voters.map(|(id, _)| id.0).collect()
    }
}

/// `--ranges` lists three ranges as (name, from, to). Range `b` overlaps range `a`.
#[test]
fn rejected_startup_range_does_not_block_the_next() {
    let wanted = [("a", "a", "c"), ("b", "b", "d"), ("c", "c", "e")];
    let mut harness = Harness::new(wanted.map(|(name, from, to)| add(name, from, to)).into());
    harness.round();
    assert!(
        harness
            .map
            .ranges
            .iter()
            .map(|range| &range.name)
            .eq(["a", "c"])
    );
    assert_matches!(
        &harness.outputs[..], [PlacementOutput::RangeNotAdded(reason)] if reason.contains("overlaps")
    );
}

#[test]
fn request_gives_up_after_repeated_conflicts() {
    let mut harness = Harness::new(Vec::new());
    harness.proposal_outcome = TaskOutcome::StaleMap;
    let job = harness.placement.request(harness.now, add("a", "a", "b"));
    harness.round();
    assert_eq!(
        harness.outputs,
        [PlacementOutput::Reply(job, Err(PlacementError::StaleMap))]
    );
    let retry_until = Time(0) + harness.placement.options.timing.retry;
    assert!(harness.now >= retry_until && harness.placement.is_idle());
    assert_eq!(harness.placement.deadline(), Time::NEVER);
}

/// A leader with a full disk cannot write the range map, so it transfers leadership, but at most
/// once per `dead_after` (ten seconds).
#[test]
fn full_disk_transfers_are_rate_limited() {
    let mut harness = Harness::new(vec![add("a", "a", "b")]);
    harness.round();
    // The disk fills up, so every write of the map fails. Five rounds cause only one transfer.
    harness.proposal_outcome = TaskOutcome::Failed;
    harness.placement.set_disk_full(true);
    (0..5).for_each(|_| harness.round());
    assert_matches!(
        harness.outputs[..],
        [PlacementOutput::Task(
            _,
            Task::TransferLeadership(NodeId(2))
        )]
    );
    // This harness never moves leadership, as if it had come back. After ten seconds, node 1 tries
    // a second transfer.
    harness.now = harness.now + Span::millis(10_000);
    (0..5).for_each(|_| harness.round());
    assert_matches!(
        harness.outputs[..],
        [
            _,
            PlacementOutput::Task(_, Task::TransferLeadership(NodeId(2)))
        ]
    );
    // Once the map can be written again, the node records its full disk there.
    harness.proposal_outcome = TaskOutcome::Done;
    harness.round();
    assert!(harness.map.label(NodeId(1)).full);
}

/// A newer map arrives after the job has read the members, so it must read them again before
/// deciding.
#[test]
fn stale_members_force_a_view_refresh() {
    let mut harness = Harness::new(vec![add("a", "a", "b")]);
    harness.round();
    let job = harness
        .placement
        .request(harness.now, RangeChange::Drain { node: NodeId(2) });
    assert_eq!(
        harness.placement.poll(),
        Some(PlacementOutput::Task(job, Task::ReadBarrier))
    );
    harness.refresh_view();
    harness.map.generation += 1;
    harness.placement.set_map(&harness.map);
    harness
        .placement
        .on_task_end(harness.now, job, TaskOutcome::Done);
    assert_eq!(
        harness.placement.poll(),
        Some(PlacementOutput::Task(job, Task::RefreshView))
    );
}

/// The minimum size is one, and node 3 has been down for longer than `dead_after`.
#[test]
fn keeps_size_lets_a_dead_voter_stay() {
    for keeps_size in [false, true] {
        let mut harness = Harness::new(Vec::new());
        harness.placement.options.min_nodes = Some(1);
        harness.placement.options.keeps_size = keeps_size;
        harness.unreachable = Some(NodeId(3));
        for _ in 0..50 {
            harness.round();
            harness.now = harness.now + Span::millis(1_000);
        }
        let shrinks = |output| matches!(output, PlacementOutput::Task(_, Task::ChangeMembers(_)));
        assert_eq!(harness.outputs.into_iter().any(shrinks), !keeps_size);
    }
}

#[test]
fn shrinking_cluster_demotes_the_stalled_voter() {
    let mut harness = Harness::self_healing(5);
    harness.unreachable = Some(NodeId(5));
    harness.run_seconds(7);
    harness.lagging = Some((NodeId(2), Index(7)));
    harness.run_seconds(7);
    assert_eq!(harness.voters(), [1, 3, 4]);
}

/// Node 2 has demoted a dead voter, and resigned because it could not write that entry.
#[test]
fn new_leader_demotes_its_broken_predecessor() {
    let mut harness = Harness::self_healing(5);
    harness.members.remove(&NodeId(5));
    harness.lagging = Some((NodeId(2), Index(0)));
    harness.run_seconds(3);
    assert_eq!(harness.voters(), [1, 3, 4]);
}

#[test]
fn spare_replaces_a_stalled_voter_but_not_a_slow_one() {
    let mut harness = Harness::self_healing(4);
    for index in 0..30 {
        harness.lagging = Some((NodeId(2), Index(index)));
        harness.run_seconds(1);
    }
    assert_eq!(harness.voters(), [1, 2, 3]);
    harness.run_seconds(30);
    assert_eq!(harness.voters(), [1, 3, 4]);
    assert_eq!(harness.members.len(), 4);
}

#[test]
fn voter_keeps_its_vote_while_snapshots_advance_but_not_while_they_repeat() {
    let mut harness = Harness::self_healing(4);
    harness.lagging = Some((NodeId(2), Index(7)));
    for (group, voters) in [(1, [1, 2, 3]), (0, [1, 2, 3]), (0, [1, 3, 4])] {
        for position in 1..30 {
            harness.transfer_position = Some((GroupId(group), position));
            harness.run_seconds(1);
        }
        assert_eq!(harness.voters(), voters);
    }
}

#[test]
fn stall_pauses_while_the_leader_writes_a_snapshot() {
    let mut harness = Harness::self_healing(4);
    harness.lagging = Some((NodeId(2), Index(7)));
    // Only the two short periods together exceed the limit.
    for (awaits_snapshot, seconds, voters) in [
        (false, 8, [1, 2, 3]),
        (true, 60, [1, 2, 3]),
        (false, 8, [1, 3, 4]),
    ] {
        harness.awaits_snapshot = awaits_snapshot;
        harness.run_seconds(seconds);
        assert_eq!(harness.voters(), voters);
    }
}

#[test]
fn own_pause_neither_counts_against_a_member_nor_clears_its_record() {
    let faults: [fn(&mut Harness); 2] = [
        |harness| harness.lagging = Some((NodeId(2), Index(7))),
        |harness| harness.unreachable = Some(NodeId(2)),
    ];
    for fault in faults {
        let mut harness = Harness::self_healing(4);
        fault(&mut harness);
        harness.run_seconds(6);
        harness.now = harness.now + Span::millis(60_000);
        harness.run_seconds(3);
        assert_eq!(harness.voters(), [1, 2, 3]);
        harness.run_seconds(7);
        assert_eq!(harness.voters(), [1, 3, 4]);
    }
}

#[test]
fn keep_size_holds_under_a_leader_without_the_flag() {
    for (nodes, voters) in [(4, vec![1, 2, 4]), (5, vec![1, 2, 3, 4, 5])] {
        let mut leader = Harness::self_healing(nodes);
        leader.add_label(NodeLabel {
            keeps_size: true,
            ..leader.map.label(NodeId(3))
        });
        leader.unreachable = Some(NodeId(3));
        leader.run_seconds(30);
        assert_eq!(leader.voters(), voters);
        assert_eq!(leader.members.len() as u64, nodes);
    }
}

#[test]
fn keep_size_ends_with_the_last_flag() {
    let mut harness = Harness::self_healing(5);
    harness.unreachable = Some(NodeId(5));
    for (keeps_size, members) in [(true, 5), (false, 4)] {
        harness.placement.options.keeps_size = keeps_size;
        harness.run_seconds(30);
        assert_eq!(harness.members.len(), members);
    }
}

#[test]
fn keep_size_does_not_keep_a_preemptible_node() {
    let mut harness = Harness::self_healing(5);
    harness.placement.options.keeps_size = true;
    harness.add_label(harness.map.own_label(NodeId(5), true));
    harness.unreachable = Some(NodeId(5));
    harness.run_seconds(30);
    assert!(!harness.members.contains_key(&NodeId(5)));
}

#[test]
fn keep_size_lets_a_voter_leave() {
    let mut harness = Harness::self_healing(5);
    harness.placement.options.keeps_size = true;
    harness.leader = NodeId(2);
    harness.run_seconds(1);
    harness.placement.leave(harness.now);
    harness.run_seconds(1);
    let label = harness.map.label(NodeId(1));
    assert!(label.keeps_size && label.leaving);

    let mut leader = Harness::self_healing(5);
    leader.add_label(NodeLabel {
        node: NodeId(5),
        ..label
    });
    leader.run_seconds(5);
    assert!(!leader.members.contains_key(&NodeId(5)));
}

#[test]
fn stall_and_replacement_are_remembered_while_other_members_come_and_go() {
    let mut harness = Harness::new(Vec::new());
    harness.unreachable = Some(NodeId(2));
    harness.replacement = Some(NodeId(3));
    harness.lagging = Some((NodeId(3), Index(7)));
    harness.refresh_view();
    let start = harness.now;
    for visitor in (4..200).map(NodeId) {
        harness.members.insert(visitor, false);
        harness.now = harness.now + Span::millis(100);
        harness.refresh_view();
        harness.members.remove(&visitor);
    }
    let placement = &harness.placement;
    assert_eq!(Vec::from_iter(placement.stalls.keys()), [&NodeId(3)]);
    assert_eq!(
        placement.replacing_since,
        [((NodeId(2), NodeId(3)), start)].into()
    );
}

#[test]
fn replacement_takes_over_the_vote_once_it_has_caught_up() {
    let mut harness = Harness::self_healing(4);
    harness.placement.options.timing.dead_after = Span::millis(60_000);
    harness.placement.health.clear();
    harness.unreachable = Some(NodeId(2));
    harness.run_seconds(5);
    assert_eq!(harness.voters(), [1, 2, 3], "node 4 is at another address");
    harness.replacement = Some(NodeId(4));
    harness.lagging = Some((NodeId(4), Index(0)));
    harness.run_seconds(5);
    assert_eq!(harness.voters(), [1, 2, 3], "node 4 has no entries");
    harness.lagging = None;
    harness.run_seconds(3);
    assert_eq!(harness.voters(), [1, 3, 4]);
    harness.run_seconds(3);
    let decisions = &harness.map.decisions;
    for change in ["becomes a learner", "is removed"] {
        let expected = format!("Node 2 {change}: node 4 has replaced node 2 at its address.");
        assert!(decisions.contains(&expected), "{decisions:?}");
    }
}

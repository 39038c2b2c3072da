//! Three nodes whose disks sync at once, and whose messages take a millisecond.

mod calls;
mod guard;
mod locks;
mod migration;
mod rerouting;

use super::*;
use crate::forward::{End, RetryWindow};
use crate::placement::{ReplicaStep, Timing};
use crate::{Host, Input as ReplicaInput, Replica, Reply, Request, WriteOutcome};
use raftwerk_core::{ClusterId, Config, Durable, HardState, Members, Message, Raft, Span};
use raftwerk_kv::{Answer, Command, Store};
use raftwerk_wire::ranges::{KeyRange, RangeChange};

#[derive(Clone, Copy, Debug)]
enum Asker {
    Client,
    /// An attempt of the node at this place.
    Node(usize, AttemptId),
}

impl Caller for Asker {
    fn is_gone(&self, _: Time) -> bool {
        false
    }
}

struct PlainHost;

impl Host for PlainHost {
    type Reader = ();

    fn is_disk_full(&self) -> bool {
        false
    }
}

#[derive(Default)]
struct Rig {
    nodes: Vec<Node<Asker>>,
    now: Time,
    delays_apply: bool,
    /// Replicas reject stale reads until they have caught up.
    starting: bool,
    /// This node sends and receives nothing.
    silent: Option<usize>,
    /// The Raft messages of this group are lost.
    silent_group: Option<u32>,
    /// Each with the place of its sender, and its group.
    messages: Vec<(usize, u32, Message)>,
    answers: Vec<Result<Reply, End<Box<Failure>>>>,
    changes: Vec<Result<(), ChangeError>>,
    lock_steps: Vec<(u64, LockStep)>,
    rerouted: Vec<Option<Rerouting>>,
}

impl Rig {
    fn new() -> Rig {
        let mut rig = Rig::boot(false);
        rig.until(|rig| {
            rig.nodes
                .iter()
                .all(|it| it.groups[0].leader.leader.is_some())
        });
        rig
    }

    /// Nodes that have not elected a leader yet.
    fn boot(starting: bool) -> Rig {
        let mut rig = Rig {
            starting,
            ..Rig::default()
        };
        for id in 1..=3 {
            let mut options = Options {
                confirmed_for: Some(Span::millis(10_000)),
                piece_bytes: 1_000,
                ..Options::default()
            };
            (options.placement.id, options.placement.migrates_new_ranges) = (id, true);
            options.placement.timing = Timing {
                round: Span::millis(20),
                report_lifetime: Span::millis(200),
                dead_after: Span::millis(60_000),
                retry: Span::millis(5_000),
                ..Timing::default()
            };
            rig.nodes.push(Node::new(options));
            let durable = Durable::bootstrap(&Members::of_voters([1, 2, 3].map(NodeId)));
            rig.start(id as usize - 1, MAIN, id, durable);
        }
        rig
    }

    fn start(&mut self, at: usize, group: u32, id: u64, durable: Durable) {
        let config = Config::demo(NodeId(id), ClusterId(u128::from(group) + 1), id);
        let options = crate::Options {
            node: at as u64 + 1,
            group,
            needs_confirmed_map: group != MAIN,
            starting: self.starting,
            ..crate::Options::server()
        };
        let raft = Raft::boot(config, durable, self.now).unwrap();
        let mut replica = Replica::new(raft, Store::new(), options);
        if group == MAIN {
            replica.keep_settings();
        }
        self.nodes[at].handle(self.now, Input::Start(group, replica.into()));
    }

    fn leader(&self) -> usize {
        self.nodes[0].groups[0].leader.leader.unwrap() as usize - 1
    }

    #[track_caller]
    fn until(&mut self, holds: impl Fn(&Rig) -> bool) {
        assert!((0..20_000).any(|_| {
            self.step();
            holds(self)
        }));
    }

    fn step(&mut self) {
        self.now = self.now + Span::millis(1);
        let messages = std::mem::take(&mut self.messages);
        for at in 0..3 {
            self.nodes[at].advance(self.now, &());
            while let Some(output) = self.nodes[at].poll() {
                self.carry_out(at, output);
            }
            for group in 0..self.nodes[at].groups.len() as u32 {
                if self.nodes[at].groups[group as usize].replica.is_some() {
                    self.turn(at, group, &messages);
                }
            }
        }
    }

    fn reaches(&self, from: usize, to: usize) -> bool {
        self.silent
            .is_none_or(|silent| silent != from && silent != to)
    }

    fn carry_out(&mut self, at: usize, output: Output<Asker>) {
        match output {
            Output::Forward(attempt) => {
                let (to, asker) = (attempt.node as usize - 1, Asker::Node(at, attempt.id));
                if self.reaches(at, to) {
                    let call = Call::direct(attempt.group, attempt.request);
                    self.nodes[to].handle(self.now, Input::Call(call, asker));
                }
            }
            Output::Reports(reports) => {
                for (to, report) in (0..3).flat_map(|to| reports.iter().map(move |it| (to, it))) {
                    if to != at && self.reaches(at, to) {
                        self.nodes[to].hear(self.now, at as u64 + 1, report.clone());
                    }
                }
            }
            Output::Replica(range, step) => self.replica_step(at, &range, step),
            Output::Ended(Asker::Client, end) => self.answers.push(Err(end)),
            Output::Rerouted(_, next) => self.rerouted.push(next),
            Output::Lock(number, step) => self.lock_steps.push((number, *step)),
            Output::RangesChanged(_, outcome) => self.changes.push(outcome),
            _ => {}
        }
    }

    fn replica_step(&mut self, at: usize, range: &KeyRange, step: ReplicaStep) {
        match step {
            ReplicaStep::Create(_) => {}
            ReplicaStep::Start(id) => {
                let entries = range.first_entries(id);
                let term = entries.last().map(|it| it.id.term).unwrap_or_default();
                let durable = Durable {
                    hard_state: HardState { term, vote: None },
                    entries,
                    ..Durable::default()
                };
                self.start(at, range.group, id, durable);
            }
            ReplicaStep::Destroy(_) => drop(self.nodes[at].stop(range.group)),
        }
        self.nodes[at].replica_step_done();
    }

    fn turn(&mut self, at: usize, group: u32, messages: &[(usize, u32, Message)]) {
        let (now, id) = (self.now, self.nodes[at][group].raft().view().id());
        for (from, _, message) in messages.iter().filter(|it| it.1 == group && it.2.to == id) {
            if self.reaches(*from, at) && self.silent_group != Some(group) {
                self.nodes[at].input(now, group, ReplicaInput::Message(message.clone()));
            }
        }
        let node = &mut self.nodes[at];
        while node.step(now, group, Step::Queued, &mut PlainHost) {}
        if now >= node[group].timer() {
            node.input(now, group, ReplicaInput::Deadline);
        }
        node.step(now, group, Step::Flush, &mut PlainHost);
        let mut written = None;
        while let Some(output) = self.nodes[at].poll_replica(now, group, &mut PlainHost) {
            let node = &mut self.nodes[at];
            match output {
                ReplicaOutput::Raft(raftwerk_core::Output::Write(write)) => {
                    written = Some(write.seq)
                }
                ReplicaOutput::Raft(raftwerk_core::Output::Send(message)) => {
                    self.messages.push((at, group, message))
                }
                ReplicaOutput::Drained
                    if node[group].applicable() > node[group].applied() && !self.delays_apply =>
                {
                    node.step(
                        now,
                        group,
                        Step::Apply(node[group].applicable()),
                        &mut PlainHost,
                    );
                }
                ReplicaOutput::Reply(mut caller, reply) => {
                    if let Some(Asker::Node(from, attempt)) = caller {
                        caller = self
                            .reaches(at, from)
                            .then(|| self.nodes[from].replied(attempt, &reply))
                            .flatten();
                    }
                    self.answers.extend(caller.map(|_| Ok(reply)));
                }
                _ => {}
            }
        }
        if let Some(seq) = written {
            self.nodes[at].input(now, group, ReplicaInput::Persisted(seq));
        }
    }

    fn begin_put(&mut self, at: usize, group: u32, key: &str) {
        self.begin_write(at, group, Command::put(key, "1"));
    }

    fn begin_write(&mut self, at: usize, group: u32, command: Command) {
        let entry = raftwerk_kv::Request::from(command).encode();
        let call = Call::new(group, Request::Write(entry.into()), RetryWindow::Election);
        self.call(at, call);
    }

    fn call(&mut self, at: usize, call: Call) {
        self.nodes[at].handle(self.now, Input::Call(call, Asker::Client));
    }

    fn answer(&mut self) -> Result<Answer, Failure> {
        self.until(|rig| !rig.answers.is_empty());
        match self.answers.remove(0) {
            Ok(Reply::Write(WriteOutcome::Applied(write))) => Ok(write.answer),
            Err(End::Failed(why)) => Err(*why),
            other => panic!("{other:?}"),
        }
    }

    fn change(&mut self, at: usize, change: RangeChange) {
        self.nodes[at].change_ranges(self.now, change, Asker::Client);
        self.until(|rig| !rig.changes.is_empty());
        self.changes.remove(0).unwrap();
        self.until(|rig| rig.nodes.iter().all(|it| it.view().map.hand_overs > 0));
        let generation = self.nodes[at].view().map.generation;
        let has_ended = |map: &raftwerk_wire::ranges::RangeMap| {
            map.generation >= generation && map.hand_over.is_none()
        };
        self.until(|rig| rig.nodes.iter().all(|it| has_ended(&it.view().map)));
    }
}

#[test]
fn a_write_at_any_node_is_answered_and_leaves_nothing_behind() {
    let mut rig = Rig::new();
    for at in 0..3 {
        rig.begin_put(at, MAIN, "a");
        assert!(
            matches!(rig.answer(), Ok(Answer::Put { revision, .. }) if revision == at as u64 + 2)
        );
    }
    rig.step();
    assert!(rig.nodes.iter().all(|node| node.deadline() == Time::NEVER));
}

#[test]
fn a_write_to_a_silent_leader_ends_with_an_open_outcome_when_the_next_one_is_known() {
    let mut rig = Rig::new();
    let (leader, began) = (rig.leader(), rig.now);
    rig.silent = Some(leader);
    rig.begin_put((leader + 1) % 3, MAIN, "a");
    assert!(matches!(rig.answer(), Err(Failure::Replaced)));
    assert!(rig.now.since(began) < crate::forward::FORWARD);
}

#[test]
fn a_read_for_one_replica_is_not_served_by_another_that_has_replaced_it() {
    let mut rig = Rig::new();
    let replica = OwnReplica::Only(9);
    rig.call(
        0,
        Call {
            replica,
            ..tasks::read_of_main()
        },
    );
    assert!(matches!(rig.answer(), Err(Failure::Stopped(false))));
}

#[test]
fn nodes_hand_keys_to_a_new_range_and_back_by_themselves() {
    let mut rig = Rig::new();
    let follower = (rig.leader() + 1) % 3;
    for key in ["b1", "b2", "z"] {
        rig.begin_put(follower, MAIN, key);
        rig.answer().unwrap();
    }
    let (name, from, to) = ("r".to_string(), "b".into(), "c".into());
    rig.change(
        follower,
        RangeChange::Add {
            name: name.clone(),
            from,
            to,
        },
    );
    rig.begin_put(follower, MAIN, "b3");
    assert!(matches!(
        rig.answer(),
        Err(Failure::Replied(Reply::Write(WriteOutcome::OldMap)))
    ));
    for at in 0..3 {
        rig.begin_put(at, 1, "b3");
        rig.answer().unwrap();
    }
    let keys =
        |rig: &Rig, group| Vec::from_iter(rig.nodes.iter().map(|it| it[group].store().keys()));
    rig.until(|rig| keys(rig, MAIN) == [1; 3] && keys(rig, 1) == [3; 3]);

    rig.change(follower, RangeChange::Remove { name });
    rig.until(|rig| keys(rig, MAIN) == [4; 3]);
    rig.until(|rig| rig.nodes.iter().all(|it| it.groups[1].replica.is_none()));
}

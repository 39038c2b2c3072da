//! Checks predictions and advice, by continuing a clone of the world.

use super::truth::{Truth, has, running, term_led};
use crate::model::foresight::Foresight;
use crate::model::headline::{Advice, Claim};
use raftwerk_sim::{Action, Op, World};
use raftwerk_wire::view::{EntryView, NodeCondition, Timeouts};

/// Enough events for several elections and a client's retries.
const EVENTUALLY: u64 = 6_000;
/// Enough events for every message in flight to arrive, and for a few more rounds.
const FOR_A_WHILE: u64 = 120;
pub const TIMEOUTS: Timeouts = Timeouts {
    election_min: 200_000,
    election_max: 400_000,
    heartbeat: 50_000,
};
const PROBE: &str = "probe";

/// Whether `is_done` holds within `events`.
fn reaches(world: &mut World, events: u64, mut is_done: impl FnMut(&mut World) -> bool) -> bool {
    for _ in 0..events {
        if is_done(world) {
            return true;
        }
        if !world.step() {
            break;
        }
    }
    is_done(world)
}

fn act(world: &mut World, action: Action) -> bool {
    world.main_mut().act(&action).is_ok()
}

/// Sends a write from an idle client, if there is one.
fn write(world: &mut World, node: u64) -> bool {
    let mut clients = 1..=world.main().setup().clients;
    let Some(client) = clients.find(|client| world.main().is_idle(*client)) else {
        return false;
    };
    let op = Op::Put {
        key: PROBE.to_string(),
        value: "1".to_string(),
    };
    act(world, Action::Request { client, node, op })
}

/// Whether a new entry commits: a leader's no-op, or a write that this function sends. If a lesson's
/// only client stays busy, it is enough that a leader has committed its whole log.
fn makes_progress(world: &mut World) -> bool {
    let start = world.main().committed();
    let leader = |world: &World| {
        world
            .main()
            .newest_leader()
            .filter(|node| term_led(world, *node).is_some())
    };
    let mut has_written = false;
    let has_committed = reaches(world, EVENTUALLY, |world| {
        has_written |= leader(world).is_some_and(|node| write(world, node));
        world.main().committed() > start
    });
    let core = leader(world).and_then(|node| running(world, node));
    has_committed || !has_written && core.is_some_and(|view| view.commit() == view.last().index)
}

fn commit_index(world: &World, node: u64) -> u64 {
    running(world, node).map_or(0, |view| view.commit().0)
}

/// Brings back every node that is down. Returns whether there was any.
fn restart_all(world: &mut World) -> bool {
    let mut has_restarted = false;
    for node in 1..=world.main().setup().nodes {
        let (_, _, condition) = world.main().node_status(node).unwrap();
        has_restarted |= condition == NodeCondition::Frozen && act(world, Action::Thaw(node));
        if running(world, node).is_none() {
            act(world, Action::Crash(node));
            has_restarted |= act(world, Action::Restart(node));
        }
    }
    has_restarted
}

impl Truth {
    /// Whether a leader commits `index` in its current term, given a write to work with. `None` if it
    /// is deposed first, or if no client is free to write.
    fn commits(&self, node: u64, index: u64, events: u64) -> Option<bool> {
        let term = self.term_led(node);
        let mut world = self.world.clone();
        let lacks_entry =
            |world: &World| running(world, node).is_some_and(|view| view.last().index.0 < index);
        let mut has_written = false;
        let has_ended = reaches(&mut world, events, |world| {
            has_written |= lacks_entry(world) && write(world, node);
            term_led(world, node) != term || commit_index(world, node) >= index
        });
        let is_conclusive = term_led(&world, node) == term && (has_written || !lacks_entry(&world));
        is_conclusive.then_some(has_ended)
    }

    fn is_stuck(&self, node: u64) -> bool {
        self.commits(node, commit_index(&self.world, node) + 1, FOR_A_WHILE) != Some(true)
    }

    pub fn prediction_holds(&self, claim: &Claim) -> bool {
        match claim {
            Claim::NothingCommits => {
                let committed = self.group().committed();
                !reaches(&mut self.world.clone(), FOR_A_WHILE, |world| {
                    world.main().committed() > committed
                })
            }
            Claim::SplitVote { term } => !reaches(&mut self.world.clone(), FOR_A_WHILE, |world| {
                self.nodes()
                    .any(|node| term_led(world, node) == Some(*term))
            }),
            Claim::CannotCommit { node, entry } => {
                self.commits(*node, entry.index, FOR_A_WHILE) != Some(true)
            }
            Claim::OnlyOneCommits { node, .. } => {
                let next = commit_index(&self.world, *node) + 1;
                self.commits(*node, next, EVENTUALLY) != Some(false)
                    && self
                        .leaders()
                        .iter()
                        .all(|other| other == node || self.is_stuck(*other))
            }
            Claim::NoneCommits { .. } => self.leaders().iter().all(|node| self.is_stuck(*node)),
            Claim::WillOverwrite { holder, entry, .. } => {
                reaches(&mut self.world.clone(), EVENTUALLY, |world| {
                    is_replaced(world, *holder, entry)
                })
            }
            _ => true,
        }
    }

    pub fn advice_helps(&self, advice: &Advice) -> bool {
        let mut world = self.world.clone();
        let leaders = self.leaders();
        // A bad disk or a slow network can keep any cluster from committing.
        let recovers =
            |world: &mut World| Foresight::of(world) < Foresight::Progress || makes_progress(world);
        let has_broken_link = self
            .nodes()
            .any(|from| self.nodes().any(|to| !self.group().reaches(from, to)));
        match advice {
            Advice::Write => {
                leaders.len() == 1 && write(&mut world, leaders[0]) && recovers(&mut world)
            }
            Advice::Read | Advice::Crash | Advice::Partition | Advice::Learn | Advice::Explore => {
                leaders.len() == 1 && self.has_quorum(leaders[0])
            }
            Advice::WriteToMinority(node) => {
                leaders.contains(node) && !self.has_quorum(*node) && write(&mut world, *node)
            }
            Advice::WaitForLeader => reaches(&mut world, EVENTUALLY, |world| {
                world
                    .main()
                    .leaders()
                    .any(|leader| !leaders.contains(&leader.0))
            }),
            Advice::Heal | Advice::HealEntry(_) => {
                has_broken_link && act(&mut world, Action::Heal) && recovers(&mut world)
            }
            // If links are broken too, the next advice is to heal them.
            Advice::Restart => {
                restart_all(&mut world)
                    && act(&mut world, Action::Heal)
                    && (!world.main().has_quorum_without(&[]) || recovers(&mut world))
            }
        }
    }

    /// Whether a node loses an entry once every fault has ended, and the entry never commits.
    pub fn is_overwritten_eventually(&self, node: u64, entry: &EntryView) -> bool {
        let mut world = self.world.clone();
        act(&mut world, Action::StopFaults);
        if Foresight::of(&world) < Foresight::Progress {
            // A lesson may have stopped the timers.
            act(&mut world, Action::Timeouts(Some(TIMEOUTS)));
        }
        restart_all(&mut world);
        // Nothing repairs a node that is wiped or removed first, or a cluster that has lost a majority.
        let is_beyond_repair = |world: &World| {
            let members = world.main().members();
            world.main().raft(node).is_none()
                || !members.contains(raftwerk_core::NodeId(node))
                || !world.main().has_quorum_without(&[])
        };
        let has_ended = reaches(&mut world, EVENTUALLY, |world| {
            is_replaced(world, node, entry)
        });
        (has_ended || is_beyond_repair(&world))
            && world.main().committed_term(entry.index) != Some(entry.term)
    }
}

fn is_replaced(world: &World, node: u64, entry: &EntryView) -> bool {
    world.main().raft(node).is_some() && !has(world, node, entry)
}

//! The simulator's own state during a replay. Nothing here uses the model under test.

use raftwerk_core::View;
use raftwerk_core::trace::{Kind, Role};
use raftwerk_core::{Index, Members, NodeId};
use raftwerk_sim::{Action, GroupView, History, Obstacle, Setup, World};
use raftwerk_wire::view::{EntryView, NodeCondition};
use std::collections::{BTreeMap, BTreeSet};

/// An expired election timer, and the node's circumstances at that time.
pub struct Timeout {
    pub node: u64,
    /// The node's term afterward.
    pub term: u64,
    pub is_forced: bool,
    pub has_quorum: bool,
    /// The nodes whose messages could not reach it.
    pub unheard: Vec<u64>,
    /// The nodes that it could reach, directly or through one other node.
    pub linked: Vec<u64>,
}

pub struct Truth {
    pub world: World,
    /// The world before the last event.
    pub before: World,
    /// The last event, if it was an action.
    pub action: Option<Action>,
    /// The number of actions so far.
    pub actions: u64,
    /// Every entry that a node has ever appended, by (node, index).
    pub appended: BTreeMap<(u64, u64), Vec<raftwerk_core::Entry>>,
    /// Every votedFor so far, as (node, term, candidate).
    pub votes: BTreeSet<(u64, u64, u64)>,
    /// Every leader so far, as (node, term).
    pub led: BTreeSet<(u64, u64)>,
    pub timeouts: Vec<Timeout>,
    /// Every leader that has become a follower, with its term afterward.
    pub deposed: BTreeSet<(u64, u64)>,
    /// The highest commitIndex and currentTerm that each node has had.
    pub highest: BTreeMap<u64, (u64, u64)>,
    /// Every entry that a leader's commitIndex has passed, as (index, term).
    pub committed: BTreeSet<(u64, u64)>,
    /// The obstacles that each client's latest operation has really met, each with its node.
    pub obstacles: BTreeMap<u64, Vec<(u64, Obstacle)>>,
}

impl Truth {
    pub fn new(setup: &Setup) -> Truth {
        let world = World::traced(setup);
        Truth {
            before: world.clone(),
            world,
            action: None,
            actions: 0,
            appended: BTreeMap::new(),
            votes: BTreeSet::new(),
            led: BTreeSet::new(),
            timeouts: Vec::new(),
            deposed: BTreeSet::new(),
            highest: BTreeMap::new(),
            committed: BTreeSet::new(),
            obstacles: BTreeMap::new(),
        }
    }

    pub fn replay_to(&mut self, history: &History, position: u64) {
        for current in self.group().events()..position {
            if current + 1 == position {
                self.before = self.world.clone();
            }
            let recorded = history.action_at(current);
            match &recorded {
                Some((at, action)) => self.world.main_mut().act_at(action, *at).unwrap(),
                None => assert!(self.world.step()),
            }
            self.action = recorded.map(|(_, action)| action);
            self.actions += u64::from(self.action.is_some());
            self.remember();
            self.remember_obstacles();
            self.remember_timeouts();
        }
    }

    /// Notes the state of the node on which the last event ran.
    fn remember(&mut self) {
        let group = self.world.main();
        let Some(node) = self
            .world
            .last_step_events()
            .last()
            .map(|view| view.event.node.0)
        else {
            return;
        };
        let Some(raft) = group.raft(node) else {
            return;
        };
        let view = raft.view();
        let term = view.term().0;
        self.votes.extend(view.vote().map(|to| (node, term, to.0)));
        if view.role() == Role::Leader {
            self.led.insert((node, term));
        }
        let highest = self.highest.entry(node).or_default();
        *highest = (highest.0.max(view.commit().0), highest.1.max(term));
        let changes_log = |kind: &Kind| {
            !matches!(
                kind,
                Kind::AcceptedAppend { new: 0, .. }
                    | Kind::Persisted { .. }
                    | Kind::Applying { .. }
                    | Kind::Matched { .. }
            )
        };
        if self
            .world
            .last_step_events()
            .iter()
            .any(|view| changes_log(&view.event.kind))
        {
            for entry in view.tail(usize::MAX) {
                if entry.id.index <= view.commit() {
                    self.committed.insert((entry.id.index.0, entry.id.term.0));
                }
                let known = self.appended.entry((node, entry.id.index.0)).or_default();
                if !known.contains(&entry) {
                    known.push(entry);
                }
            }
        }
    }

    pub fn group(&self) -> GroupView<'_> {
        self.world.main()
    }

    pub fn keeps_rules(&self) -> bool {
        self.group().setup().mutant_name().is_none()
    }

    pub fn nodes(&self) -> impl Iterator<Item = u64> + use<> {
        1..=self.group().setup().nodes
    }

    pub fn condition(&self, node: u64) -> NodeCondition {
        self.group().node_status(node).unwrap().2
    }

    /// A node's core, if it is up and has not halted.
    pub fn running(&self, node: u64) -> Option<View<'_>> {
        running(&self.world, node)
    }

    pub fn leaders(&self) -> Vec<u64> {
        Vec::from_iter(self.nodes().filter(|node| self.term_led(*node).is_some()))
    }

    pub fn term_led(&self, node: u64) -> Option<u64> {
        term_led(&self.world, node)
    }

    pub fn members(&self, node: u64) -> Members {
        let membership = self
            .group()
            .raft(node)
            .and_then(|raft| raft.view().membership());
        membership.map_or_default(|known| known.members.clone())
    }

    pub fn is_open(&self, a: u64, b: u64) -> bool {
        self.group().reaches(a, b) && self.group().reaches(b, a)
    }

    /// Whether the running voters that `counts` accepts are a quorum in a node's configuration.
    pub fn is_quorum(&self, node: u64, counts: impl Fn(u64) -> bool) -> bool {
        let is_majority = |voters: &[NodeId]| {
            let counted = voters
                .iter()
                .filter(|id| self.running(id.0).is_some() && counts(id.0));
            2 * counted.count() > voters.len()
        };
        let members = self.members(node);
        is_majority(&members.voters) && (!members.is_joint() || is_majority(&members.outgoing))
    }

    pub fn has_quorum(&self, node: u64) -> bool {
        self.is_quorum(node, |other| self.is_open(node, other))
    }

    pub fn has(&self, node: u64, entry: &EntryView) -> bool {
        has(&self.world, node, entry)
    }

    pub fn has_ever_had(&self, node: u64, entry: &EntryView) -> bool {
        let mut known = self
            .appended
            .get(&(node, entry.index))
            .into_iter()
            .flatten();
        known.any(|other| is_same(&EntryView::from(other), entry))
    }

    /// The voters in `node`'s configuration that have an entry, and all of them.
    pub fn copies(&self, node: u64, entry: &EntryView) -> (usize, usize) {
        let voters = self.members(node).voters;
        let holders = voters.iter().filter(|voter| self.has(voter.0, entry));
        (holders.count(), voters.len())
    }

    /// With a broken rule, nodes may commit different entries at one index.
    pub fn is_committed(&self, index: u64, term: u64) -> bool {
        self.group().committed_term(index) == Some(term)
            || !self.keeps_rules() && self.committed.contains(&(index, term))
    }
}

pub fn running(world: &World, node: u64) -> Option<View<'_>> {
    let (_, _, condition) = world.main().node_status(node)?;
    let view = world.main().raft(node)?.view();
    (condition == NodeCondition::Up && view.fenced().is_none()).then_some(view)
}

/// Whether most voters have voted for the same candidate. A crashed node's vote is on its disk.
pub fn has_majority_vote(world: &World, term: u64) -> bool {
    let cards = world.main().view(world.now()).nodes;
    let nodes = || cards.iter().flat_map(|card| &card.view);
    nodes().any(|candidate| {
        let is_supporter = |id: &&u64| {
            nodes().any(|node| (node.id, node.term, node.vote) == (**id, term, Some(candidate.id)))
        };
        candidate.outgoing.is_empty()
            && 2 * candidate.voters.iter().filter(is_supporter).count() > candidate.voters.len()
    })
}

pub fn term_led(world: &World, node: u64) -> Option<u64> {
    let leader = running(world, node).filter(|view| view.role() == Role::Leader)?;
    Some(leader.term().0)
}

/// The entry in a node's log, which for a crashed node is its disk.
pub fn logged(world: &World, node: u64, index: u64) -> Option<EntryView> {
    let Some(raft) = world.main().raft(node) else {
        let card = world
            .main()
            .view(world.now())
            .nodes
            .swap_remove(node as usize - 1);
        return card
            .view?
            .log
            .entries
            .into_iter()
            .find(|entry| entry.index == index);
    };
    let index = Index(index);
    let is_logged = (raft.view().first()..=raft.view().last().index).contains(&index);
    is_logged.then(|| raft.entries(index, index).next().map(EntryView::from))?
}

pub fn has(world: &World, node: u64, entry: &EntryView) -> bool {
    logged(world, node, entry.index).is_some_and(|other| is_same(&other, entry))
}

/// A no-op that is known only from its event has no text.
pub fn is_same(a: &EntryView, b: &EntryView) -> bool {
    (a.index, a.term, &a.kind, &a.command) == (b.index, b.term, &b.kind, &b.command)
}

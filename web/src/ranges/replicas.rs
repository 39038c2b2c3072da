//! `S3` is node 3, also while the Raft of one range is shown.
//!
//! A range numbers its replicas by itself, and a replica that moves gets a new number. Simulator and
//! server report in those numbers. The app turns them into the numbers of their nodes when it takes a
//! picture, an event or a timeline from its source, and turns them back in what a person does. So no
//! part of the page that draws knows about replicas. `ids` says where the numbers are. Text is rendered again from
//! structured values, never parsed, so text that has none (from a 0.4.0 node) keeps its replica numbers.

mod ids;

pub use ids::node_ids_mut as nodes_of;

use crate::live::timeline_data::LiveTimeline;
use crate::text::t;
use raftwerk_core::trace::Role;
use raftwerk_sim::{Action as SimAction, HistoryError, Landmark, LandmarkKind, Lane, Timeline};
use raftwerk_wire::ranges::{RangeMap, check_name};
use raftwerk_wire::view::{ClusterView, EntryView, EventView, NodeCard, NodeCondition};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// Most replicas whose nodes are remembered, and the highest node that a link may name.
const MOST: usize = 64;
/// How long the streams of a live range may take to open (microseconds).
const OPENING: u64 = 15_000_000;

thread_local! {
    static SHOWN: RefCell<Rc<Replicas>> = RefCell::default();
    /// The highest replica in the last picture. A node may hold a later one in the future.
    static NEWEST: Cell<u64> = const { Cell::new(u64::MAX) };
}

/// The nodes of the replicas of one range. The default is `main`, whose replicas are the nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replicas {
    range: Option<String>,
    /// By their numbers.
    known: Vec<Replica>,
    /// The nodes of a live cluster that the others hear.
    pub reachable: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Replica {
    id: u64,
    node: u64,
    /// It has moved away since.
    is_retired: bool,
}

/// Those of the group that the app shows.
#[must_use]
pub fn current_replicas() -> Rc<Replicas> {
    SHOWN.with_borrow(Rc::clone)
}

/// The app shows this group from now on.
pub fn show(replicas: &Replicas) {
    if *current_replicas() != *replicas {
        SHOWN.set(Rc::new(replicas.clone()));
    }
}

impl Replicas {
    /// Of this range, before any is known.
    #[must_use]
    pub fn of(range: &str) -> Replicas {
        Replicas {
            range: Some(range.to_string()),
            ..Replicas::default()
        }
    }

    /// The name of the range; `None`: `main`.
    #[must_use]
    pub fn range(&self) -> Option<&str> {
        self.range.as_deref()
    }

    /// Notes where a map has them.
    pub fn learn(&mut self, map: &RangeMap) {
        let Some(range) = self.range().and_then(|name| map.named(name)) else {
            return;
        };
        for replica in &range.replicas {
            if self.known.last().is_none_or(|last| last.id < replica.id) {
                self.known.push(Replica {
                    id: replica.id,
                    node: replica.node,
                    is_retired: false,
                });
            }
        }
        for replica in &mut self.known {
            replica.is_retired |= range.has_retired(replica.id);
        }
        self.known.drain(..self.known.len().saturating_sub(MOST));
    }

    /// As an address has them: `carts.-1.2.3.4` has its first replica moved from node 1 to node 4.
    #[must_use]
    pub fn to_text(&self) -> Option<String> {
        let append = |text: String, replica: &Replica| {
            let sign = if replica.is_retired { "-" } else { "" };
            format!("{text}.{sign}{}", replica.node)
        };
        Some(self.known.iter().fold(self.range.clone()?, append))
    }

    /// Reads that, for a run with so many replicas.
    #[must_use]
    pub fn parse(text: &str, count: u64) -> Option<Replicas> {
        let mut parts = text.split('.');
        let mut replicas = Replicas::of(parts.next().filter(|name| check_name(name).is_ok())?);
        for (id, part) in (1..).zip(parts.take(MOST)) {
            let node = part.trim_start_matches('-').parse().ok();
            replicas.known.push(Replica {
                id,
                node: node.filter(|node| (1..=raftwerk_sim::MAX_NODES).contains(node))?,
                is_retired: part.starts_with('-'),
            });
        }
        (replicas.known.len() as u64 >= count).then_some(replicas)
    }

    fn find(&self, replica: u64) -> Option<&Replica> {
        self.known.iter().find(|known| known.id == replica)
    }

    /// The node of a replica; 0 if it was gone before the page saw it.
    #[must_use]
    pub fn node(&self, replica: u64) -> u64 {
        match self.range {
            Some(_) => self.find(replica).map_or(0, |known| known.node),
            None => replica,
        }
    }

    /// The replica of a node at the moment shown; 0 if it has none.
    #[must_use]
    pub fn replica_on(&self, node: u64) -> u64 {
        let is_there = |known: &&Replica| known.node == node && known.id <= NEWEST.get();
        match self.range {
            Some(_) => self
                .known
                .iter()
                .rfind(is_there)
                .map_or(0, |known| known.id),
            None => node,
        }
    }

    /// The node of each replica that there has been up to the moment shown; `None` in `main`.
    #[must_use]
    pub fn lanes(&self) -> Option<Vec<u64>> {
        let so_far = self.known.iter().filter(|known| known.id <= NEWEST.get());
        self.range()
            .map(|_| so_far.map(|known| known.node).collect())
    }

    /// Tells which node holds each replica, for text that has only replica numbers.
    fn key(&self) -> String {
        let pair = |it: &Replica| t!("ranges.replica_on_node", replica = it.id, node = it.node);
        let pairs = Vec::from_iter(self.known.iter().map(pair)).join(", ");
        t!("ranges.replica_key", pairs)
    }

    /// The description of a log entry.
    #[must_use]
    pub fn entry_text(&self, mut entry: EntryView) -> String {
        ids::rewrite_entry(&mut entry, self);
        entry.text
    }

    /// The message for a rejected action.
    #[must_use]
    pub fn error_text(&self, mut err: HistoryError) -> String {
        if let HistoryError::Action(err) = &mut err {
            ids::rewrite_error(err, self);
        }
        err.to_string()
    }

    /// The description of a mark. Both arguments use replica numbers.
    #[must_use]
    pub fn mark_text(&self, mark: &Landmark, lanes: &[Lane]) -> String {
        if self.range.is_none() {
            return mark.text.clone();
        }
        let Some(mut action) = mark.action.clone() else {
            if mark.kind != LandmarkKind::Leader {
                return mark.text.clone();
            }
            return match leader_at(lanes, mark.position).map(|replica| self.node(replica)) {
                Some(node @ 1..) => t!("timeline.leads", node),
                _ => t!("timeline.election").to_string(),
            };
        };
        let mut are_known = true;
        for id in ids::node_ids_mut(&mut action) {
            *id = self.node(*id);
            are_known &= *id > 0;
        }
        match action {
            _ if !are_known => t!("ranges.gone").to_string(),
            // The simulator also stops a replica that is deleted or not yet created, while its node runs.
            SimAction::Crash(node) => t!("events.replica_stops", node),
            action => action.to_string(),
        }
    }

    /// A picture. A replica that has moved away is left out: its node has not crashed.
    #[must_use]
    pub fn view(&self, mut view: Rc<ClusterView>) -> Rc<ClusterView> {
        if self.range.is_none() {
            return view;
        }
        let picture = Rc::make_mut(&mut view);
        NEWEST.set(picture.nodes.iter().map(|card| card.id).max().unwrap_or(0));
        let states = picture.nodes.iter().filter_map(|card| card.view.as_ref());
        let newest = states.max_by_key(|state| (state.term, state.commit));
        let stays = |card: &&NodeCard| {
            let counts = |list: &Vec<u64>| list.contains(&card.id);
            let is_member = newest.is_some_and(|it| counts(&it.voters) || counts(&it.outgoing));
            self.find(card.id).is_some_and(|known| {
                let is_there =
                    !known.is_retired || is_member || card.condition == NodeCondition::Up;
                is_there && self.replica_on(known.node) == card.id
            })
        };
        let staying: Vec<u64> = picture.nodes.iter().filter(stays).map(|it| it.id).collect();
        // A browser opens its streams one after another, which takes seconds on a busy machine. That is
        // no lost contact, so a live range appears when each node that answers has been heard.
        let is_awaited = |card: &NodeCard| {
            let is_expected = self.reachable.contains(&self.node(card.id)) && card.age < OPENING;
            is_expected && card.condition == NodeCondition::Unknown && card.view.is_none()
        };
        let waits = picture.nodes.iter().any(is_awaited);
        ids::retain_members(picture, if waits { &[] } else { &staying });
        ids::rewrite_view(picture, self);
        picture.nodes.sort_by_key(|card| card.id);
        view
    }

    /// An event.
    #[must_use]
    pub fn event(&self, mut event: EventView) -> EventView {
        ids::rewrite_event(&mut event.event, self);
        event
    }

    /// Several.
    #[must_use]
    pub fn events(&self, events: Vec<EventView>) -> Vec<EventView> {
        events.into_iter().map(|event| self.event(event)).collect()
    }

    /// The timeline of a run, with one lane for each node.
    #[must_use]
    pub fn timeline(&self, mut timeline: Timeline) -> Timeline {
        if self.range.is_none() {
            return timeline;
        }
        timeline.marks = self.marks_in(timeline.marks, &timeline.lanes);
        let mut lanes: Vec<Lane> = Vec::new();
        for mut lane in timeline.lanes {
            // The simulator destroys a replica by a crash.
            if self.find(lane.node).is_some_and(|known| known.is_retired) {
                lane.spans
                    .pop_if(|last| last.condition == NodeCondition::Crashed);
            }
            lane.node = self.node(lane.node);
            match lanes.iter_mut().find(|other| other.node == lane.node) {
                Some(other) => other.spans.extend(lane.spans),
                None => lanes.push(lane),
            }
        }
        lanes.sort_by_key(|lane| lane.node);
        timeline.lanes = lanes;
        timeline
    }

    /// Its marks.
    #[must_use]
    pub fn marks(&self, marks: Vec<Landmark>) -> Vec<Landmark> {
        self.marks_in(marks, &[])
    }

    fn marks_in(&self, mut marks: Vec<Landmark>, lanes: &[Lane]) -> Vec<Landmark> {
        for mark in &mut marks {
            mark.text = self.mark_text(mark, lanes);
            for id in mark.action.iter_mut().flat_map(ids::node_ids_mut) {
                *id = self.node(*id);
            }
        }
        marks
    }

    /// The last minutes of a live range, with a lane for the last replica of each node.
    #[must_use]
    pub fn live_timeline(&self, mut reel: LiveTimeline) -> LiveTimeline {
        let strip = &mut reel.overview;
        strip.lanes.retain_mut(|lane| {
            let replica = lane.node;
            lane.node = self.node(replica);
            self.replica_on(lane.node) == replica
        });
        strip.lanes.sort_by_key(|lane| lane.node);
        reel
    }

    /// What a person does to nodes, as it is done to their replicas.
    ///
    /// # Errors
    /// One of them has none.
    pub fn translate_action(&self, what: &SimAction) -> Result<SimAction, String> {
        let mut what = what.clone();
        let mut fits = !matches!(what, SimAction::Join(_));
        for id in ids::node_ids_mut(&mut what) {
            *id = self.replica_on(*id);
            fits &= *id > 0;
        }
        let fits = fits || self.range.is_none();
        fits.then_some(what)
            .ok_or_else(|| t!("stage.no_replica").to_string())
    }
}

/// The running leader with the highest term after an event.
fn leader_at(lanes: &[Lane], position: u64) -> Option<u64> {
    let leaders = lanes.iter().filter_map(|lane| {
        let span = lane.spans.iter().rfind(|span| span.position <= position)?;
        let leads = span.role == Role::Leader && span.condition == NodeCondition::Up;
        leads.then_some((span.term, lane.node))
    });
    leaders.max().map(|(_, node)| node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::History;
    use raftwerk_sim::ranges::{Cluster, Event};
    use raftwerk_wire::explain::explain;

    /// Replicas 1 to 3 on nodes 7 to 9; the first moves to node 6.
    fn moved() -> (History, Replicas) {
        let mut cluster = Cluster::playground(4, 1);
        let drain = raftwerk_wire::ranges::RangeChange::Drain { node: 1 };
        cluster.act_when_idle(vec![Event::Change(drain)]);
        cluster.act_when_idle(vec![Event::CutOff(vec![2])]);
        (0..30).for_each(|_| cluster.tick());
        cluster.heal();
        cluster.act_when_idle(Vec::new());
        let replicas = Replicas::parse("carts.-7.8.9.6", 4).unwrap();
        (History::of_run(&cluster.run_of(1)), replicas)
    }

    #[test]
    fn every_sentence_names_the_nodes() {
        let (history, replicas) = moved();
        let events = history.recent_events(usize::MAX >> 8);
        assert!(events.len() > 100, "{}", events.len());
        let said = |event: &EventView| {
            let words = explain(&event.event);
            format!("{} {}", words.what, words.compared.unwrap_or_default())
        };
        for event in events {
            let text = said(&replicas.event(event));
            for replica in 1..=4 {
                assert!(!text.contains(&format!("S{replica}")), "{text}");
            }
        }
    }

    #[test]
    fn no_picture_names_a_replica_and_one_that_has_moved_is_gone() {
        let (mut history, replicas) = moved();
        let shown = |history: &History| replicas.view(Rc::new(history.view(history.now())));
        let ids = |view: &ClusterView| view.nodes.iter().map(|it| it.id).collect::<Vec<u64>>();
        assert_eq!(ids(&shown(&history)), [6, 8, 9]);
        assert_eq!(
            replicas.translate_action(&SimAction::Crash(6)),
            Ok(SimAction::Crash(4))
        );
        assert!(replicas.translate_action(&SimAction::Crash(1)).is_err());
        for position in (0..history.end()).rev().step_by(7) {
            history.seek(position);
            let text = serde_json::to_string(&*shown(&history)).unwrap();
            for replica in 1..=4 {
                for field in ["node", "leader", "vote"] {
                    assert!(!text.contains(&format!("\"{field}\":{replica},")), "{text}");
                }
                assert!(!text.contains(&format!(" S{replica}")), "{text}");
            }
        }
        // In the first few events, the replicas have not been created yet.
        while history.world().newest_leader().is_none() && history.forward() {}
        assert_eq!(ids(&shown(&history)), [7, 8, 9]);
    }

    #[test]
    fn configurations_are_translated_and_user_text_is_not() {
        let replicas = Replicas::parse("r.3.1", 2).unwrap();
        assert_eq!(replicas.to_text().unwrap(), "r.3.1");
        let write = EntryView {
            text: "put x=ask S1".to_string(),
            ..EntryView::default()
        };
        assert_eq!(replicas.entry_text(write), "put x=ask S1");
        let members = raftwerk_core::Members {
            voters: vec![raftwerk_core::NodeId(1)],
            ..Default::default()
        };
        let configuration = EntryView {
            command: Some(raftwerk_wire::view::CommandView::Configuration(Box::new(
                members,
            ))),
            ..EntryView::default()
        };
        assert!(replicas.entry_text(configuration).ends_with(" S3"));
    }

    #[test]
    fn errors_and_marks_name_the_nodes() {
        let (history, replicas) = moved();
        let err = raftwerk_sim::ActionError::NotRunning(1);
        assert_eq!(replicas.error_text(err.into()), "S7 is not running.");
        let marks = replicas.timeline(history.timeline()).marks;
        let first = marks.iter().find(|it| it.kind == LandmarkKind::Leader);
        let text = first.unwrap().text.as_str();
        assert!(
            ["S7 leads", "S8 leads", "S9 leads"].contains(&text),
            "{text}"
        );
    }
}

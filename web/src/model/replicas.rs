//! Translates replica IDs to node IDs, so that `S3` means node 3 even when a range's Raft group is
//! shown.
//!
//! Each range numbers its own replicas, and a replica that moves gets a new ID. The simulator and
//! server report replica IDs. The app translates views, events and timelines to node IDs as it
//! receives them, and translates user actions back. Only the space-time diagram, which reads the
//! history directly, translates for itself.
//!
//! `ids` locates the IDs in each type. Text is rendered again from structured values and never parsed, so
//! plain text from a 0.4.0 node keeps its replica IDs.

mod ids;

pub use ids::node_ids_mut as nodes_of;

use crate::base::text::{UserError, t};
use raftwerk_core::trace::Role;
use raftwerk_sim::{
    Action as SimAction, HistoryError, Lane, Timeline, TimelineMarker, TimelineMarkerKind,
};
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::ranges::{MAIN, RangeMap, check_name};
use raftwerk_wire::view::{ClusterView, EntryView, EventView, NodeCard, NodeCondition};
use std::rc::Rc;

/// Stands for a missing node or replica. Real IDs start at 1.
const NO_ID: u64 = 0;
/// The maximum number of replicas whose nodes are remembered.
const MAX_REPLICAS: usize = 64;
/// How long the streams of a live range may take to open (microseconds).
const STREAM_OPEN_TIMEOUT: u64 = 15_000_000;

/// Maps one range's replicas to their nodes. The default is `main`, whose replica IDs are node IDs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replicas {
    /// The range's name, or `None` for the main group.
    range: Option<String>,
    /// Whether this is the playground's copy of a sharded run's `main`.
    is_copy_of_main: bool,
    /// Sorted by replica ID.
    known: Vec<Replica>,
    /// The nodes that a live cluster reports as alive. Empty in a simulation.
    pub reachable: Vec<u64>,
    /// A live range's start key, and its end key or an empty string. `None` in a simulation.
    pub live_bounds: Option<(String, String)>,
    /// The highest replica ID at the moment shown; see [`Replicas::as_of`].
    highest_id: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Replica {
    id: u64,
    node: u64,
    /// Whether the replica has been removed from its node.
    is_retired: bool,
}

impl Replicas {
    /// An empty mapping for the named range.
    #[must_use]
    pub fn of(range: &str) -> Replicas {
        Replicas {
            range: Some(range.to_string()),
            ..Replicas::default()
        }
    }

    /// The mapping for the playground's copy of `main`.
    #[must_use]
    pub fn copy_of_main() -> Replicas {
        Replicas {
            is_copy_of_main: true,
            ..Replicas::default()
        }
    }

    /// In a simulation, the group of the sharded run from which it was copied.
    #[must_use]
    pub fn copied_group(&self) -> Option<&str> {
        self.range().or(self.is_copy_of_main.then_some(MAIN))
    }

    /// The range's name, or `None` for `main`.
    #[must_use]
    pub fn range(&self) -> Option<&str> {
        self.range.as_deref()
    }

    /// Whether a key lies outside the live range that is shown.
    #[must_use]
    pub fn excludes(&self, key: &str) -> bool {
        self.live_bounds
            .as_ref()
            .is_some_and(|(from, to)| key < from.as_str() || !to.is_empty() && key >= to.as_str())
    }

    /// A key of the live range that ends in `suffix`, and so is unlikely to exist. Empty if none fits.
    #[must_use]
    pub fn demo_key(&self, suffix: &str) -> Option<String> {
        let (from, _) = self.live_bounds.as_ref()?;
        let keys = [format!("{from}{suffix}"), format!("{from}!{suffix}")];
        Some(
            keys.into_iter()
                .find(|key| !self.excludes(key))
                .unwrap_or_default(),
        )
    }

    /// Records the new and retired replicas in a range map.
    pub fn record_map(&mut self, map: &RangeMap) {
        let Some(range) = self.range().and_then(|name| map.named(name)) else {
            return;
        };
        // A new replica gets a higher ID than all earlier ones, so appending keeps `known` sorted.
        for replica in &range.replicas {
            if self.known.last().is_none_or(|last| last.id < replica.id.0) {
                self.known.push(Replica {
                    id: replica.id.0,
                    node: replica.node.0,
                    is_retired: false,
                });
            }
        }
        for replica in &mut self.known {
            replica.is_retired |= range.has_retired(ReplicaId(replica.id));
        }
        self.evict_retired();
    }

    /// Beyond the limit, forgets the oldest retired replicas.
    fn evict_retired(&mut self) {
        let mut excess = self.known.len().saturating_sub(MAX_REPLICAS);
        self.known.retain(|replica| {
            let is_evicted = replica.is_retired && excess > 0;
            excess -= usize::from(is_evicted);
            !is_evicted
        });
    }

    /// The URL form: the range's name, then the node of each replica in ID order, with `-` if the
    /// replica is retired. In `carts.-1.2.3.4`, replicas 1 to 4 were created on nodes 1 to 4, and
    /// replica 1 has since been removed.
    #[must_use]
    pub fn to_text(&self) -> Option<String> {
        let append = |text: String, replica: &Replica| {
            let sign = if replica.is_retired { "-" } else { "" };
            format!("{text}.{sign}{}", replica.node)
        };
        let name = self.copied_group()?.to_string();
        Some(self.known.iter().fold(name, append))
    }

    /// Parses the output of [`Replicas::to_text`]. Fails if it lists fewer than `count` replicas.
    #[must_use]
    pub fn parse(text: &str, count: u64) -> Option<Replicas> {
        if text == MAIN {
            return Some(Replicas::copy_of_main());
        }
        let mut parts = text.split('.');
        let mut replicas = Replicas::of(parts.next().filter(|name| check_name(name).is_ok())?);
        for (id, part) in (1..).zip(parts.take(MAX_REPLICAS)) {
            let node = part.trim_start_matches('-').parse().ok();
            replicas.known.push(Replica {
                id,
                node: node.filter(|node| (1..=raftwerk_sim::MAX_NODES).contains(node))?,
                is_retired: part.starts_with('-'),
            });
        }
        (replicas.known.len() as u64 >= count).then_some(replicas)
    }

    /// The mapping at the moment of an untranslated view. A mapping covers the whole run, so after
    /// a rewind it includes replicas that do not exist yet.
    #[must_use]
    pub fn as_of(&self, view: &ClusterView) -> Replicas {
        Replicas {
            highest_id: Some(view.nodes.iter().map(|card| card.id).max().unwrap_or(NO_ID)),
            ..self.clone()
        }
    }

    fn created(&self) -> impl DoubleEndedIterator<Item = &Replica> {
        let highest_id = self.highest_id.unwrap_or(u64::MAX);
        self.known
            .iter()
            .filter(move |known| known.id <= highest_id)
    }

    fn find(&self, replica: u64) -> Option<&Replica> {
        self.known.iter().find(|known| known.id == replica)
    }

    /// A replica's node, or 0 if the replica was removed before the UI saw it. In the main group,
    /// replica IDs are node IDs already.
    #[must_use]
    pub fn node(&self, replica: u64) -> u64 {
        match self.range {
            Some(_) => self.find(replica).map_or(NO_ID, |known| known.node),
            None => replica,
        }
    }

    /// The ID of a node's newest replica, or 0 if it has none. After a rewind, this skips the
    /// replicas that were created later than the moment shown.
    #[must_use]
    pub fn replica_on(&self, node: u64) -> u64 {
        match self.range {
            Some(_) => self
                .created()
                .rfind(|known| known.node == node)
                .map_or(NO_ID, |known| known.id),
            None => node,
        }
    }

    /// The lanes of the space-time diagram: the node of each replica that was created up to the
    /// time being viewed. `None` for the main group, whose members are the nodes themselves.
    #[must_use]
    pub fn lanes(&self) -> Option<Vec<u64>> {
        self.range()
            .map(|_| self.created().map(|known| known.node).collect())
    }

    /// A legend that lists each replica's node, for text in which replica IDs cannot be rewritten.
    fn replica_legend(&self) -> String {
        let pair = |known: &Replica| {
            t!(
                "ranges.replica_on_node",
                replica = known.id,
                node = known.node
            )
        };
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

    /// The description of a timeline marker, with node IDs in place of replica IDs. `lanes` holds
    /// each replica's roles over time, and tells which replica won an election.
    #[must_use]
    pub fn mark_text(&self, mark: &TimelineMarker, lanes: &[Lane]) -> String {
        if self.range.is_none() {
            return mark.text.clone();
        }
        // A marker without an action is a simulator event. Only elections name a replica.
        let Some(mut action) = mark.action.clone() else {
            if mark.kind != TimelineMarkerKind::Leader {
                return mark.text.clone();
            }
            return match leader_at(lanes, mark.position).map(|replica| self.node(replica)) {
                Some(node) if node != NO_ID => t!("timeline.leads", node),
                _ => t!("timeline.election").to_string(),
            };
        };
        // The node of a replica is unknown if the replica was removed before the UI saw it.
        let mut are_known = true;
        for id in ids::node_ids_mut(&mut action) {
            *id = self.node(*id);
            are_known &= *id != NO_ID;
        }
        match action {
            _ if !are_known => t!("ranges.gone").to_string(),
            // The simulator also uses `Crash` for a replica that is deleted or not created yet. The
            // node keeps running then, so say that the replica stops, not that the node crashes.
            SimAction::Crash(node) => t!("events.replica_stops", node),
            action => action.to_string(),
        }
    }

    /// Translates a cluster view. Retired replicas are left out, so that their nodes do not look
    /// crashed.
    #[must_use]
    pub fn view(&self, mut view: Rc<ClusterView>) -> Rc<ClusterView> {
        if self.range.is_none() {
            return view;
        }
        let cluster = Rc::make_mut(&mut view);
        let current = self.as_of(cluster);
        let states = cluster.nodes.iter().filter_map(|card| card.view.as_ref());
        // The most up-to-date replica provides the current configuration.
        let newest = states.max_by_key(|state| (state.term, state.commit));
        // A node may have held several replicas of this range in turn. Show only its newest, and
        // only while that replica is still assigned to the node, a voter, or running.
        let is_visible = |card: &&NodeCard| {
            let is_listed = |list: &Vec<u64>| list.contains(&card.id);
            let is_voter =
                newest.is_some_and(|state| is_listed(&state.voters) || is_listed(&state.outgoing));
            self.find(card.id).is_some_and(|known| {
                let is_present =
                    !known.is_retired || is_voter || card.condition == NodeCondition::Up;
                is_present && current.replica_on(known.node) == card.id
            })
        };
        let visible: Vec<u64> = cluster
            .nodes
            .iter()
            .filter(is_visible)
            .map(|card| card.id)
            .collect();
        // A live range reports through one event stream per node, and opening them all can take
        // seconds. A node whose stream is not open yet would look unreachable. So hide all replicas
        // until every reachable node has reported, or has been silent for `STREAM_OPEN_TIMEOUT`.
        let is_awaited = |card: &NodeCard| {
            let is_expected =
                self.reachable.contains(&self.node(card.id)) && card.age < STREAM_OPEN_TIMEOUT;
            is_expected && card.condition == NodeCondition::Unknown && card.view.is_none()
        };
        let is_loading = cluster.nodes.iter().any(is_awaited);
        // The clients of a live cluster address nodes already.
        let live_clients = self
            .live_bounds
            .is_some()
            .then(|| (cluster.clients.clone(), cluster.client_flights.clone()));
        ids::retain_members(cluster, if is_loading { &[] } else { &visible });
        ids::rewrite_view(cluster, self);
        if let Some((clients, mut flights)) = live_clients {
            flights.retain(|flight| cluster.nodes.iter().any(|card| card.id == flight.node));
            cluster.clients = clients;
            cluster.client_flights = flights;
        }
        cluster.nodes.sort_by_key(|card| card.id);
        view
    }

    /// Translates an event's replica IDs to node IDs.
    #[must_use]
    pub fn event(&self, mut event: EventView) -> EventView {
        ids::rewrite_event(&mut event.event, self);
        event
    }

    /// Translates each event's replica IDs to node IDs.
    #[must_use]
    pub fn events(&self, events: Vec<EventView>) -> Vec<EventView> {
        events.into_iter().map(|event| self.event(event)).collect()
    }

    /// Translates a run's timeline, which has one lane (row) per replica, to one with a lane per
    /// node. The lanes of replicas that lived on the same node are joined.
    #[must_use]
    pub fn timeline(&self, mut timeline: Timeline) -> Timeline {
        if self.range.is_none() {
            return timeline;
        }
        timeline.marks = self.marks_with_lanes(timeline.marks, &timeline.lanes);
        let mut lanes: Vec<Lane> = Vec::new();
        for mut lane in timeline.lanes {
            // The simulator deletes a replica by crashing it, which must not look like a node crash.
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

    /// Translates the actions and descriptions of timeline marks to node IDs. Without the lanes,
    /// the mark of an election cannot name the winner.
    #[must_use]
    pub fn marks(&self, marks: Vec<TimelineMarker>) -> Vec<TimelineMarker> {
        self.marks_with_lanes(marks, &[])
    }

    fn marks_with_lanes(
        &self,
        mut marks: Vec<TimelineMarker>,
        lanes: &[Lane],
    ) -> Vec<TimelineMarker> {
        for mark in &mut marks {
            mark.text = self.mark_text(mark, lanes);
            for id in mark.action.iter_mut().flat_map(ids::node_ids_mut) {
                *id = self.node(*id);
            }
        }
        marks
    }

    /// Translates a user action from node IDs to replica IDs.
    ///
    /// # Errors
    /// The action names a node that has no replica of this range.
    pub fn translate_action(&self, action: &SimAction) -> Result<SimAction, UserError> {
        let mut action = action.clone();
        // The cluster places replicas itself, so the user cannot make a node join a range.
        let is_join = matches!(action, SimAction::Join(_));
        let mut all_have_replicas = true;
        for id in ids::node_ids_mut(&mut action) {
            *id = self.replica_on(*id);
            all_have_replicas &= *id != NO_ID;
        }
        let is_main_group = self.range.is_none();
        let is_allowed = is_main_group || all_have_replicas && !is_join;
        is_allowed
            .then_some(action)
            .ok_or_else(|| UserError::new(t!("stage.no_replica")))
    }
}

/// The running leader with the highest term, as of the event at `position`.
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
    use raftwerk_wire::ids::{GroupId, NodeId};

    /// The run of a range whose first replica has moved. The mapping puts replicas 1 to 3 on nodes 7
    /// to 9, and replica 4, which replaces replica 1, on node 6. No node ID equals a replica ID.
    fn run_with_moved_replica() -> (History, Replicas) {
        // Draining node 1 moves its replica. Node 2 is then partitioned off for a while.
        let node_count = 4;
        let range_count = 1;
        let mut cluster = Cluster::playground(node_count, range_count);
        let drain = raftwerk_wire::ranges::RangeChange::Drain { node: NodeId(1) };
        cluster.act_when_idle(vec![Event::Change(drain)]);
        cluster.act_when_idle(vec![Event::CutOff(vec![NodeId(2)])]);
        (0..30).for_each(|_| cluster.tick());
        cluster.heal();
        // With no events, this only waits until the cluster is idle.
        cluster.act_when_idle(Vec::new());
        // The text lists the nodes of the four replicas in order, and `-` marks a retired replica.
        let replicas = Replicas::parse("carts.-7.8.9.6", 4).unwrap();
        let range_group = 1;
        (
            History::of_run(&cluster.run_of(GroupId(range_group))),
            replicas,
        )
    }

    #[test]
    fn oldest_replica_outlives_many_moves_of_another() {
        let mut replicas = Replicas::of("carts");
        replicas.known.extend((1..=100).map(|id| Replica {
            id,
            node: id + 6,
            is_retired: id > 1,
        }));
        replicas.evict_retired();
        assert_eq!(replicas.known.len(), MAX_REPLICAS);
        assert_eq!([1, 100].map(|id| replicas.node(id)), [7, 106]);
    }

    #[test]
    fn event_descriptions_contain_no_replica_ids() {
        // More than any run has.
        const ALL_EVENTS: usize = usize::MAX >> 8;
        let (history, replicas) = run_with_moved_replica();
        let events = history.recent_events(ALL_EVENTS);
        assert!(events.len() > 100, "{}", events.len());
        let describe = |event: &EventView| {
            let explanation = explain(&event.event);
            format!(
                "{} {}",
                explanation.what,
                explanation.compared.unwrap_or_default()
            )
        };
        for event in events {
            let text = describe(&replicas.event(event));
            for replica in 1..=4 {
                assert!(!text.contains(&format!("S{replica}")), "{text}");
            }
        }
    }

    #[test]
    fn views_use_node_ids_and_omit_retired_replicas() {
        let (mut history, replicas) = run_with_moved_replica();
        let shown = |history: &History| replicas.view(Rc::new(history.view(history.now())));
        let ids = |view: &ClusterView| view.nodes.iter().map(|card| card.id).collect::<Vec<u64>>();
        // At the end of the run, replica 1 on node 7 is retired, and replica 4 runs on node 6.
        assert_eq!(ids(&shown(&history)), [6, 8, 9]);
        assert_eq!(
            replicas.translate_action(&SimAction::Crash(6)),
            Ok(SimAction::Crash(4))
        );
        // Node 1 has no replica of this range.
        assert!(replicas.translate_action(&SimAction::Crash(1)).is_err());
        // The view must never contain a replica ID. Check every seventh event, going backward.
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
        // The loop ended near the start of the run, before the replicas were created. Play on to
        // the first leader, where the three original replicas are shown.
        while history.world().main().newest_leader().is_none() && history.forward() {}
        assert_eq!(ids(&shown(&history)), [7, 8, 9]);
    }

    #[test]
    fn a_rewound_mapping_skips_later_replicas_and_affects_no_other() {
        // Node 3 had replica 1, and later replica 2.
        let replicas = Replicas::parse("r.-3.3", 2).unwrap();
        let mut view = ClusterView::default();
        view.nodes.push(crate::model::entry::tests::node(1, 0, &[]));
        assert_eq!(replicas.as_of(&view).replica_on(3), 1);
        assert_eq!(replicas.view(Rc::new(view)).nodes[0].id, 3);
        assert_eq!(replicas.replica_on(3), 2);
    }

    #[test]
    fn configurations_are_translated_and_user_text_is_not() {
        // Range "r" has replica 1 on node 3, and replica 2 on node 1.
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
        let (history, replicas) = run_with_moved_replica();
        // Replicas 1 to 3 are on nodes 7 to 9.
        let err = raftwerk_sim::ActionError::NotRunning(1);
        assert_eq!(replicas.error_text(err.into()), "S7 is not running.");
        let marks = replicas.timeline(history.timeline()).marks;
        let first = marks
            .iter()
            .find(|mark| mark.kind == TimelineMarkerKind::Leader);
        let text = first.unwrap().text.as_str();
        assert!(
            ["S7 leads", "S8 leads", "S9 leads"].contains(&text),
            "{text}"
        );
    }
}

//! The wording of a [`Change`] in the feed and on the timeline.

use super::{Change, ChangeKind, Contact, find};
use crate::base::text::t;
use crate::base::units::format_coarse;
use crate::model::narration::{Line, node_list};
use crate::model::replicas::Replicas;
use crate::source::live::Live;
use crate::source::live::history::LiveHistory;
use raftwerk_core::NodeId;

impl Live {
    /// One line for each change up to the time being viewed, oldest first.
    #[must_use]
    pub fn change_lines(&self, replicas: &Replicas) -> Vec<Line> {
        let aggregator = self.0.aggregator.borrow();
        let history = aggregator.history();
        let line = |change: Change| Line {
            position: change.at,
            time: change.at,
            text: change.sentence(history, replicas),
            event: replicas.events(vec![change.event.clone()]).pop(),
            steps: replicas
                .events(change.steps.into_iter().cloned().collect())
                .into_iter()
                .map(Line::of_event)
                .collect(),
            ..Line::default()
        };
        let changes = find(history, self.now()).into_iter();
        changes
            .filter(|change| change.has_known_nodes(replicas))
            .map(line)
            .collect()
    }
}

impl Change<'_> {
    /// False if it concerns a replica that was removed before the page saw the range map.
    fn has_known_nodes(&self, replicas: &Replicas) -> bool {
        let is_known = |id: &NodeId| replicas.node(id.0) > 0;
        match &self.kind {
            ChangeKind::Created(id)
            | ChangeKind::Joined(id)
            | ChangeKind::Demoted(id, _)
            | ChangeKind::Removed(id, _) => is_known(id),
            ChangeKind::Promoted { nodes, .. } => nodes.iter().all(is_known),
            ChangeKind::Transferred { from, to } => is_known(from) && is_known(to),
        }
    }

    /// The label on the timeline, which marks only arrivals and departures.
    #[must_use]
    pub fn caption(&self, history: &LiveHistory) -> Option<String> {
        match self.kind {
            ChangeKind::Joined(node) => Some(t!("change.joins", node)),
            ChangeKind::Removed(node, _) => Some(t!("change.leaves", node)),
            ChangeKind::Transferred { from, .. } if self.is_shutdown(history) => {
                Some(t!("change.shuts_down", node = from))
            }
            _ => None,
        }
    }

    pub fn is_shutdown(&self, history: &LiveHistory) -> bool {
        let mut outages = history
            .health
            .outages
            .iter()
            .flatten()
            .chain(history.witnessed.sightings.iter().map(|seen| &seen.outage));
        outages.any(|outage| self.explains(outage, history))
    }

    pub(super) fn sentence(&self, history: &LiveHistory, replicas: &Replicas) -> String {
        let name = |id: NodeId| history.health.names.label(replicas.node(id.0));
        let is_range = replicas.range().is_some();
        match self.kind {
            ChangeKind::Created(id) | ChangeKind::Joined(id) if is_range => {
                t!("change.replica_added", node = name(id))
            }
            ChangeKind::Created(id) => t!("change.created", node = name(id)),
            ChangeKind::Joined(id) => join_sentence(history, id.0),
            ChangeKind::Promoted { ref nodes, voters } => {
                let nodes = Vec::from_iter(nodes.iter().map(|id| replicas.node(id.0)));
                t!(
                    "change.promoted",
                    nodes = node_list(&nodes),
                    count = nodes.len(),
                    majority = voters / 2 + 1,
                    voters
                )
            }
            ChangeKind::Demoted(id, contact) => {
                with_silence(t!("change.demoted", node = name(id)), contact)
            }
            ChangeKind::Removed(id, contact) if is_range => {
                with_silence(t!("change.replica_removed", node = name(id)), contact)
            }
            // A cluster removes a working node only for an operator, or for the node itself.
            ChangeKind::Removed(id, Contact::Responding) => {
                t!("change.removed_on_request", node = name(id))
            }
            ChangeKind::Removed(id, contact) => {
                with_silence(t!("change.removed", node = name(id)), contact)
            }
            ChangeKind::Transferred { from, to } if !is_range && self.is_shutdown(history) => {
                t!("change.shutdown", from = name(from), to = name(to))
            }
            ChangeKind::Transferred { from, to } => {
                t!("change.transferred", from = name(from), to = name(to))
            }
        }
    }
}

fn join_sentence(history: &LiveHistory, id: u64) -> String {
    let node = history.health.names.label(id);
    let Some(url) = history.urls.get(&id).filter(|url| !url.is_empty()) else {
        return t!("change.joined", node);
    };
    let address = url
        .split_once("://")
        .map_or(url.as_str(), |(_, address)| address);
    match history.urls.range(..id).rfind(|(_, other)| *other == url) {
        Some((old, _)) => t!("change.rejoined", old, node, address),
        None => t!("change.joined_from", node, address),
    }
}

fn with_silence(change: String, contact: Contact) -> String {
    match contact {
        Contact::Silent(Some(time)) => t!("change.silent_for", change, time = format_coarse(time)),
        Contact::Silent(None) => t!("change.silent", change),
        Contact::Responding | Contact::Unknown => change,
    }
}

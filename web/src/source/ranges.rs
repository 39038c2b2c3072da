//! A simulated or live cluster with ranges.
//!
//! | Module | Role |
//! |---|---|
//! | `start`, `state`, `simulation`, `views` | The simulated cluster at one tick, as `History` records it, and as the UI shows it |
//! | `requests`, `attempts` | Follow simulated reads and writes through their Raft group |
//! | `observer`, `surprises` | Find what goes wrong in a simulated group, and word it |
//! | `link`, `link_v1` | `#ranges=` links, saved files, and the conversion of version 1 |
//! | `remote` | The ranges of a live cluster |
//! | `group`, `facts`, `decision` | What both kinds of cluster report: Raft groups, and the events of the feed |
//! | `script`, `labels` | The lessons, and sentences in the reader's language |

mod attempts;
pub mod changes;
mod decision;
mod episodes;
pub mod facts;
pub mod group;
pub mod labels;
pub mod link;
mod link_v1;
mod observer;
pub mod remote;
pub mod requests;
pub mod script;
mod simulation;
pub mod start;
pub mod state;
mod surprises;
mod views;

use crate::model::entry;
use group::Group;
use raftwerk_sim::Action as SimAction;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::metrics::RangeMetrics;
use raftwerk_wire::ranges::{
    KeyMigration, MAIN, MAIN_GROUP, MigrationPhase, RangeChange, RangeMap, RangesView,
};
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition, OperationView};
use std::rc::Rc;

/// The cluster state that the view renders.
#[derive(Clone, Default, PartialEq)]
pub struct Scene {
    pub view: Rc<RangesView>,
    /// Each node's ID and condition. A live node that does not respond is `Unknown`.
    pub nodes: Vec<(NodeId, NodeCondition)>,
    /// The cut links, as (from, to).
    pub cuts: Vec<(u64, u64)>,
    /// The sides of a partition. There are fewer than two if the network is whole.
    pub sides: Vec<Vec<u64>>,
    /// The ranges, and then `main`.
    pub groups: Vec<Group>,
    /// The group whose logs are shown.
    pub selected: GroupId,
    /// The key and the progress of the user's latest request.
    pub request: Option<(String, OperationView)>,
    /// The recent writes.
    pub writes: Vec<Write>,
    /// Why the run has stopped, or why the cluster cannot be shown. Empty if all is well.
    pub status: String,
    pub is_live: bool,
    /// Size and rate of each range, where a server measures them.
    pub stats: Vec<RangeMetrics>,
}

/// A write, and the logs that hold it.
#[derive(Clone, PartialEq)]
pub struct Write {
    /// Tells this write from the others.
    pub id: u64,
    pub group: GroupId,
    /// `None` for another client's write to a live cluster.
    pub key: Option<String>,
    /// Only the user's writes have a label.
    pub label: Option<String>,
    pub copies: Vec<EntryCopy>,
}

/// A write's entry in one node's log.
#[derive(Clone, Copy, PartialEq)]
pub struct EntryCopy {
    pub node: NodeId,
    pub term: u64,
    /// Whether the node knows that the entry is committed.
    pub is_committed: bool,
}

impl EntryCopy {
    /// The copies of the newest entry with this label, among the entries that follow the index `after`.
    fn find(logs: &ClusterView, label: &str, after: u64) -> Vec<EntryCopy> {
        let copy = |card: &NodeCard| {
            let node = card.view.as_ref()?;
            let mut entries = node.log.entries.iter().rev();
            let found =
                entries.find(|other| other.index > after && entry::label(other) == label)?;
            Some(EntryCopy {
                node: NodeId(card.id),
                term: found.term,
                is_committed: found.index <= node.commit,
            })
        };
        logs.nodes.iter().filter_map(copy).collect()
    }
}

/// Which group's logs to show.
#[derive(Clone)]
pub enum Focus {
    /// The group with this name, or `main` while there is none.
    Group(String),
    /// The group that owns this key, even after a split or a merge.
    Key(String),
}

impl Focus {
    fn resolve(&self, map: &RangeMap) -> GroupId {
        match self {
            Focus::Group(name) => {
                let range = map.groups().find(|range| range.name == *name);
                range.map_or(MAIN_GROUP, |range| range.group)
            }
            Focus::Key(key) => map.group_of(key.as_bytes()),
        }
    }

    /// Turns to the group that an action concerns, if it has one.
    pub fn follow(&mut self, event: &Event) {
        *self = match event {
            Event::Write { key, .. } => Focus::Key(key.clone()),
            Event::Machine(SimAction::Request { op, .. }) => Focus::Key(op.key().to_string()),
            Event::Change(
                RangeChange::Add { name, .. }
                | RangeChange::Split {
                    new: name,
                    to: Some(_),
                    ..
                }
                | RangeChange::Split { name, to: None, .. }
                | RangeChange::Merge { into: name, .. },
            ) => Focus::Group(name.clone()),
            _ => return,
        };
    }

    /// The name of the group that is in focus under this range map.
    #[must_use]
    pub fn name<'a>(&self, map: &'a RangeMap) -> &'a str {
        map.name_of(self.resolve(map))
    }
}

impl Default for Focus {
    fn default() -> Focus {
        Focus::Group(MAIN.to_string())
    }
}

impl Scene {
    /// The key migration, while it is copying keys.
    pub fn copying(&self) -> Option<&KeyMigration> {
        let migration = self.view.map.migration.as_deref();
        migration.filter(|migration| migration.phase == MigrationPhase::Copying)
    }

    pub fn group(&self, id: GroupId) -> Option<&Group> {
        self.groups.iter().find(|group| group.id == id)
    }

    pub fn is_up(&self, node: NodeId) -> bool {
        self.nodes.contains(&(node, NodeCondition::Up))
    }
}

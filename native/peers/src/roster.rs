//! Tracks and persists the cluster's members, and all node IDs that were ever used.

use crate::tasks::Tasks;
use parking_lot::Mutex;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Members, Membership};
use raftwerk_node::admission::UsedIds;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What node `me` knows about current and former members.
pub struct Roster {
    me: NodeId,
    known: Mutex<Known>,
    settings: Arc<LocalSettings>,
    tasks: Arc<Tasks>,
}

#[derive(Default)]
struct Known {
    members: Option<BTreeSet<NodeId>>,
    used: UsedIds,
    /// Members that have reported their used IDs. The others may know of members that joined and
    /// left while this node was away.
    id_reporters: BTreeSet<NodeId>,
}

impl Roster {
    pub(crate) fn new(
        me: NodeId,
        used: UsedIds,
        settings: Arc<LocalSettings>,
        tasks: Arc<Tasks>,
    ) -> Roster {
        let known = Mutex::new(Known {
            used,
            ..Known::default()
        });
        Roster {
            me,
            known,
            settings,
            tasks,
        }
    }

    /// The newest committed members, if this node knows any.
    #[must_use]
    pub fn members(&self) -> Option<BTreeSet<NodeId>> {
        self.known.lock().members.clone()
    }

    /// Whether this node is one of the committed members.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.members().is_some_and(|all| all.contains(&self.me))
    }

    /// Records the newest committed membership. It is also saved outside the log, so that the node
    /// still knows the members if its log is found corrupt at startup.
    pub fn set_membership(&self, membership: Membership) {
        let ids = membership.members.all().into_iter().map(|node| node.0);
        self.known.lock().members = Some(ids.map(NodeId).collect());
        self.tasks
            .save_in_background(move |records| records.save_membership(&membership));
    }

    /// Persists whether this node was removed from the cluster.
    pub fn set_removed(&self, removed: bool) {
        self.tasks
            .save_in_background(move |records| records.save_removed(removed));
    }

    /// All node IDs that were ever used, from this node's records and the replicated settings.
    #[must_use]
    pub fn used_ids(&self) -> UsedIds {
        let mut used = self.known.lock().used.clone();
        used.add(self.settings.get().used_ids.0.iter().copied());
        used
    }

    /// Marks the IDs of these committed members as used.
    pub fn mark_ids_used(self: &Arc<Self>, members: &Members) {
        let single_id_range = |node: ReplicaId| [node.0, node.0];
        self.add_used(members.all().into_iter().map(single_id_range));
    }

    /// Merges the used IDs that another node has reported, as inclusive ranges.
    pub(crate) fn merge_reported_ids(self: &Arc<Self>, node: NodeId, ranges: Vec<[u64; 2]>) {
        // A member knows at least its own ID once it has caught up, so an empty list is no report.
        if !ranges.is_empty() {
            self.known.lock().id_reporters.insert(node);
        }
        self.add_used(ranges);
    }

    fn add_used(self: &Arc<Self>, ranges: impl IntoIterator<Item = [u64; 2]>) {
        let has_changed = self.known.lock().used.add(ranges);
        if has_changed {
            let this = Arc::clone(self);
            self.tasks
                .save_in_background(move |records| records.save_used_ids(|| this.used_ids()));
        }
    }

    /// Makes this node ask all members for their used IDs again. Call it when this node may have
    /// missed membership changes.
    pub fn reset_id_reports(&self) {
        self.known.lock().id_reporters.clear();
    }

    /// Whether another member still has to report which node IDs were ever used. All members are
    /// asked, because each may know of a former member that the others missed. A node that is not a
    /// member itself waits for no reports.
    pub(crate) fn awaits_id_reports(&self) -> bool {
        let me = self.me;
        let known = self.known.lock();
        let members = known.members.as_ref().filter(|all| all.contains(&me));
        let mut others = members.into_iter().flatten().filter(|id| **id != me);
        others.any(|id| !known.id_reporters.contains(id))
    }
}

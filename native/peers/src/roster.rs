//! Which nodes are members of the cluster, and which ids nodes ever had. Both are recorded for the
//! next start.

use crate::lock;
use crate::tasks::Tasks;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Members, Membership};
use raftwerk_node::admission::UsedIds;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

/// What node `me` knows about the members, present and past.
pub struct Roster {
    me: u64,
    known: Mutex<Known>,
    settings: Arc<LocalSettings>,
    tasks: Arc<Tasks>,
}

#[derive(Default)]
struct Known {
    members: Option<BTreeSet<u64>>,
    used: UsedIds,
    /// Members that have reported which ids they know as used. The others may know of members that
    /// came and went without this node.
    reported: BTreeSet<u64>,
}

impl Roster {
    pub(crate) fn new(
        me: u64,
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
    pub fn members(&self) -> Option<BTreeSet<u64>> {
        lock(&self.known).members.clone()
    }

    /// Whether they include this node.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.members().is_some_and(|all| all.contains(&self.me))
    }

    /// Notes the newest committed members, also for a next start that finds the log damaged.
    pub fn note_members(&self, membership: Membership) {
        let ids = membership.members.all().into_iter().map(|node| node.0);
        lock(&self.known).members = Some(ids.collect());
        self.tasks
            .record(move |disks| disks.keep_members(&membership));
    }

    /// Notes whether this node was removed from the cluster, also for its next start.
    pub fn note_removed(&self, removed: bool) {
        self.tasks.record(move |disks| disks.keep_removed(removed));
    }

    /// Ids that nodes ever had.
    #[must_use]
    pub fn used(&self) -> UsedIds {
        let mut used = lock(&self.known).used.clone();
        used.add(self.settings.get().used_ids.0.iter().copied());
        used
    }

    /// Notes that the ids of these members are used. They are committed.
    pub fn note_used(self: &Arc<Self>, members: &Members) {
        self.add_used(members.all().into_iter().map(|node| [node.0, node.0]));
    }

    /// Notes the used ids that another node has reported.
    pub(crate) fn note_reported(self: &Arc<Self>, node: u64, ranges: Vec<[u64; 2]>) {
        // A node of the first release does not know them.
        if !ranges.is_empty() {
            lock(&self.known).reported.insert(node);
        }
        self.add_used(ranges);
    }

    fn add_used(self: &Arc<Self>, ranges: impl IntoIterator<Item = [u64; 2]>) {
        if lock(&self.known).used.add(ranges) {
            let this = Arc::clone(self);
            self.tasks
                .record(move |disks| disks.keep_used(|| this.used()));
        }
    }

    /// Notes that this node may have missed members that came and went, so it has to ask all
    /// others.
    pub fn note_missed(&self) {
        lock(&self.known).reported.clear();
    }

    /// Whether another member still has to report which ids were used. Each may know one that the
    /// others missed.
    pub(crate) fn misses_ids(&self) -> bool {
        let (me, known) = (self.me, lock(&self.known));
        let members = known.members.as_ref().filter(|all| all.contains(&me));
        let mut others = members.into_iter().flatten().filter(|id| **id != me);
        others.any(|id| !known.reported.contains(id))
    }
}

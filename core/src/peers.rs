//! A leader's peers, sorted by ID.
//!
//! There are few of them and every message needs a lookup, so a vector is faster than a tree.

use crate::progress::Progress;
use crate::types::NodeId;

/// What a leader knows about each peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Peers(Vec<(NodeId, Progress)>);

impl Peers {
    pub fn get(&self, node: &NodeId) -> Option<&Progress> {
        let peer = self.0.iter().find(|(id, _)| id == node);
        peer.map(|(_, progress)| progress)
    }

    pub fn get_mut(&mut self, node: &NodeId) -> Option<&mut Progress> {
        let peer = self.0.iter_mut().find(|(id, _)| *id == *node);
        peer.map(|(_, progress)| progress)
    }

    pub fn contains_key(&self, node: &NodeId) -> bool {
        self.get(node).is_some()
    }

    /// Adds a peer, or replaces what was known about it.
    pub fn insert(&mut self, node: NodeId, progress: Progress) {
        self.remove(&node);
        let at = self.0.partition_point(|(id, _)| *id < node);
        self.0.insert(at, (node, progress));
    }

    pub fn remove(&mut self, node: &NodeId) {
        self.0.retain(|(id, _)| id != node);
    }

    pub fn keys(&self) -> impl Iterator<Item = &NodeId> + Clone {
        self.0.iter().map(|(id, _)| id)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&NodeId, &Progress)> {
        self.0.iter().map(|(node, progress)| (node, progress))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&NodeId, &mut Progress)> {
        self.0.iter_mut().map(|(node, progress)| (&*node, progress))
    }
}

impl FromIterator<(NodeId, Progress)> for Peers {
    fn from_iter<I: IntoIterator<Item = (NodeId, Progress)>>(peers: I) -> Peers {
        let mut all = Peers::default();
        for (node, progress) in peers {
            all.insert(node, progress);
        }
        all
    }
}

//! Symmetry reduction: states that differ only by a permutation of node IDs are equivalent.
//!
//! One state can represent all states that result from permuting its node IDs, provided that the
//! core treats all nodes alike. That is verified, not assumed. Every node state is stored with one
//! *permuted copy* per permutation. The core's API does not allow editing its state, so a copy is
//! made by running another node's real core on permuted inputs. Every step is taken for all copies,
//! and `table` compares the results: the next states and the sent messages must again be
//! permutations of each other. If the core favored a node, the search would end with an error. So a
//! reduced search is as sound as a full one.

use raftwerk_core::{Body, Entry, EntryBody, Members, Message, NodeId};

/// A group of permutations of node indexes. Each is identified by its position, and 0 is the identity.
#[derive(Clone, Debug)]
pub(crate) struct Symmetries {
    perms: Vec<Vec<u8>>,
    /// `composition[b][a]` is the permutation that applies `a` and then `b`.
    composition: Vec<Vec<usize>>,
}

impl Symmetries {
    /// The group that contains only the identity.
    pub fn trivial(nodes: usize) -> Symmetries {
        Symmetries::of(vec![(0..nodes as u8).collect()])
    }

    /// All permutations that exchange only nodes of the same class. `classes` is indexed by node.
    pub fn preserving(classes: &[u8]) -> Symmetries {
        // Build the permutations one node at a time: map it to each unused node of its class.
        let mut perms: Vec<Vec<u8>> = vec![Vec::new()];
        for position in 0..classes.len() {
            let mut extended = Vec::new();
            for perm in &perms {
                let free = (0..classes.len() as u8).filter(|to| {
                    classes[usize::from(*to)] == classes[position] && !perm.contains(to)
                });
                extended.extend(free.map(|to| [perm.as_slice(), &[to]].concat()));
            }
            perms = extended;
        }
        Symmetries::of(perms)
    }

    /// Precomputes the composition table.
    fn of(perms: Vec<Vec<u8>>) -> Symmetries {
        let find = |perm: &Vec<u8>| perms.iter().position(|known| known == perm);
        let compose = |second: &Vec<u8>, first: &Vec<u8>| {
            let composed = first
                .iter()
                .map(|middle| second[usize::from(*middle)])
                .collect();
            find(&composed).expect("closed under composition")
        };
        let composition = perms
            .iter()
            .map(|second| perms.iter().map(|first| compose(second, first)).collect())
            .collect();
        Symmetries { perms, composition }
    }

    /// The number of permutations.
    pub fn len(&self) -> usize {
        self.perms.len()
    }

    /// The permutation that applies `first` and then `second`.
    pub fn compose(&self, second: usize, first: usize) -> usize {
        self.composition[second][first]
    }

    /// A node's index under a permutation.
    pub fn permute_index(&self, perm: usize, node: u8) -> u8 {
        self.perms[perm][usize::from(node)]
    }

    /// A node's ID under a permutation. Unknown IDs are unchanged.
    pub fn node(&self, perm: usize, node: NodeId) -> NodeId {
        let known = |n: u8| usize::from(n) < self.perms[perm].len();
        match node_index(node).filter(|n| known(*n)) {
            Some(old) => node_id(self.permute_index(perm, old)),
            None => node,
        }
    }

    /// The message with all node IDs permuted.
    pub fn message(&self, perm: usize, message: &Message) -> Message {
        let mut renamed = message.clone();
        renamed.from = self.node(perm, message.from);
        renamed.to = self.node(perm, message.to);
        // Other bodies contain no node IDs. `Table::verify_symmetry` would fail for one that did.
        if let Body::Append { entries, .. } = &mut renamed.body {
            let mut permuted = entries.to_vec();
            permuted
                .iter_mut()
                .for_each(|entry| self.entry(perm, entry));
            *entries = permuted.into();
        }
        renamed
    }

    /// Permutes the node IDs in an entry.
    pub fn entry(&self, perm: usize, entry: &mut Entry) {
        if let EntryBody::Membership(members) = &mut entry.body {
            self.members(perm, members);
        }
    }

    fn members(&self, perm: usize, members: &mut Members) {
        let lists = [
            &mut members.voters,
            &mut members.outgoing,
            &mut members.learners,
            &mut members.demote_later,
        ];
        for list in lists {
            list.iter_mut()
                .for_each(|node| *node = self.node(perm, *node));
            list.sort_unstable();
        }
    }
}

/// Converts a zero-based node index to an ID.
pub(crate) fn node_id(index: u8) -> NodeId {
    NodeId(u64::from(index) + 1)
}

/// Converts an ID to a zero-based node index, if it fits.
pub(crate) fn node_index(id: NodeId) -> Option<u8> {
    u8::try_from(id.0.checked_sub(1)?).ok()
}

#[cfg(test)]
mod tests {
    use super::Symmetries;

    #[test]
    fn symmetry_groups_are_closed_and_have_the_expected_size() {
        // `classes` gives each node a class, such as voter or learner, and nodes are swapped only
        // within a class. For example, four voters and two learners have 4! * 2! = 48 permutations.
        for (classes, size) in [
            (vec![0; 3], 6),
            (vec![0, 0, 0, 0], 24),
            (vec![0, 0, 0, 0, 1, 1], 48),
        ] {
            let symmetries = Symmetries::preserving(&classes);
            assert_eq!(symmetries.len(), size);
            assert_eq!(symmetries.compose(0, 0), 0, "the first is the identity");
            for perm in 0..size {
                let inverse = (0..size).filter(|other| symmetries.compose(*other, perm) == 0);
                assert_eq!(inverse.count(), 1);
            }
        }
    }
}

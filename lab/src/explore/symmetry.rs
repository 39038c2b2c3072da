//! Symmetry reduction: states that differ only by a permutation of node IDs are equivalent.
//!
//! A state can stand for all states that result from renaming its nodes, provided that the core
//! treats all nodes alike. That is verified, not assumed. Every node state is stored with its
//! *twins*, one per permutation. A twin is not made by editing a core, which its API does not
//! allow, but by running the real core of the other node with renamed inputs. Every step is taken
//! for all twins, and `table` compares the results: the next states must be twins again, and the
//! messages must be renamings of each other. If a core favoured a node, the search would end with
//! an error. So a reduced search is as sound as a full one.

use raftwerk_core::{Body, Entry, EntryBody, Members, Message, NodeId};

/// A set of permutations of node numbers, closed under composition; the first is the identity.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    perms: Vec<Vec<u8>>,
    /// `then[b][a]`: first `a`, then `b`.
    then: Vec<Vec<usize>>,
}

impl Group {
    /// Only the identity.
    pub fn trivial(nodes: usize) -> Group {
        Group::of(vec![(0..nodes as u8).collect()])
    }

    /// All permutations that exchange only nodes with the same mark.
    pub fn within(marks: &[u8]) -> Group {
        let mut perms: Vec<Vec<u8>> = vec![Vec::new()];
        for place in 0..marks.len() {
            let mut longer = Vec::new();
            for perm in &perms {
                let free = (0..marks.len() as u8)
                    .filter(|to| marks[usize::from(*to)] == marks[place] && !perm.contains(to));
                longer.extend(free.map(|to| [perm.as_slice(), &[to]].concat()));
            }
            perms = longer;
        }
        Group::of(perms)
    }

    fn of(perms: Vec<Vec<u8>>) -> Group {
        let find = |perm: &Vec<u8>| perms.iter().position(|known| known == perm);
        let after = |b: &Vec<u8>, a: &Vec<u8>| {
            let both = a.iter().map(|middle| b[usize::from(*middle)]).collect();
            find(&both).expect("closed under composition")
        };
        let then = perms
            .iter()
            .map(|b| perms.iter().map(|a| after(b, a)).collect())
            .collect();
        Group { perms, then }
    }

    /// Number of permutations.
    pub fn len(&self) -> usize {
        self.perms.len()
    }

    /// First `a`, then `b`.
    pub fn then(&self, b: usize, a: usize) -> usize {
        self.then[b][a]
    }

    /// The new number of a node.
    pub fn number(&self, perm: usize, node: u8) -> u8 {
        self.perms[perm][usize::from(node)]
    }

    /// A node's ID under a permutation. Unknown IDs are unchanged.
    pub fn node(&self, perm: usize, node: NodeId) -> NodeId {
        let known = |n: u8| usize::from(n) < self.perms[perm].len();
        match number(node).filter(|n| known(*n)) {
            Some(old) => name(self.number(perm, old)),
            None => node,
        }
    }

    /// The message with all node IDs permuted.
    pub fn message(&self, perm: usize, message: &Message) -> Message {
        let mut renamed = message.clone();
        renamed.from = self.node(perm, message.from);
        renamed.to = self.node(perm, message.to);
        // Other bodies contain no node IDs. `table` would detect a new kind that does.
        if let Body::Append { entries, .. } = &mut renamed.body {
            let mut own = entries.to_vec();
            own.iter_mut().for_each(|entry| self.entry(perm, entry));
            *entries = own.into();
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

/// Converts a zero-based node number to an ID.
pub(crate) fn name(number: u8) -> NodeId {
    NodeId(u64::from(number) + 1)
}

/// Converts an ID to a zero-based node number, if it fits.
pub(crate) fn number(name: NodeId) -> Option<u8> {
    u8::try_from(name.0.checked_sub(1)?).ok()
}

#[cfg(test)]
mod tests {
    use super::Group;

    #[test]
    fn symmetry_groups_are_closed_and_have_the_expected_size() {
        for (marks, size) in [
            (vec![0; 3], 6),
            (vec![0, 0, 0, 0], 24),
            (vec![0, 0, 0, 0, 1, 1], 48),
        ] {
            let group = Group::within(&marks);
            assert_eq!(group.len(), size);
            assert_eq!(group.then(0, 0), 0, "the first is the identity");
            for perm in 0..size {
                let inverse = (0..size).filter(|other| group.then(*other, perm) == 0);
                assert_eq!(inverse.count(), 1);
            }
        }
    }
}

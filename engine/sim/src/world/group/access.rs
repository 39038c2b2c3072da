//! How callers name one group of a world, to read it or to change it.

use super::{Group, GroupView};
use crate::world::World;
use crate::world::event_loop::MAIN_INDEX;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use std::ops::{Deref, DerefMut};

/// Mutable access to one group of a world. Nodes are named by their replica IDs.
pub struct GroupMut<'a> {
    /// The world that contains the group.
    pub world: &'a mut World,
    pub(crate) index: usize,
}

impl Deref for GroupMut<'_> {
    type Target = Group;

    #[inline]
    fn deref(&self) -> &Group {
        &self.world.groups[self.index]
    }
}

impl DerefMut for GroupMut<'_> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Group {
        &mut self.world.groups[self.index]
    }
}

impl GroupMut<'_> {
    /// Read-only access to the same group.
    #[must_use]
    pub fn as_view(&self) -> GroupView<'_> {
        self.world.group_at(self.index)
    }
}

impl World {
    /// The group `main`, which has a replica on every machine.
    #[must_use]
    pub fn main(&self) -> GroupView<'_> {
        self.group_at(MAIN_INDEX)
    }

    /// Mutable access to `main`. An action on one of its nodes affects the whole machine.
    pub fn main_mut(&mut self) -> GroupMut<'_> {
        self.group_at_mut(MAIN_INDEX)
    }

    /// The group of this replica, even if a recovery has since replaced that group.
    ///
    /// # Panics
    /// If no version of the routing table has listed this replica.
    pub fn group_of(&mut self, group: GroupId, replica: ReplicaId) -> GroupMut<'_> {
        // Replica IDs continue across recoveries, so the oldest group with this ID owns it.
        let index = self.groups.iter().position(|candidate| {
            candidate.number == group && replica <= ReplicaId(candidate.nodes.len() as u64)
        });
        self.group_at_mut(index.expect("a map has named this replica"))
    }

    /// The index of the newest group with this number.
    pub(crate) fn current_group_index(&self, number: GroupId) -> Option<usize> {
        self.groups.iter().rposition(|group| group.number == number)
    }

    pub(crate) fn group_at(&self, index: usize) -> GroupView<'_> {
        let group = &self.groups[index];
        GroupView { world: self, group }
    }

    pub(crate) fn group_at_mut(&mut self, index: usize) -> GroupMut<'_> {
        GroupMut { world: self, index }
    }
}

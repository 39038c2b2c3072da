//! Lets a platform simulate bootstrap, mixed versions and lost disks.

use super::{GroupMut, World};
use raftwerk_core::{Durable, Members, Payload};
use raftwerk_kv::{Request, Store};
use raftwerk_node::admission::{Levels, UsedIds};
use raftwerk_wire::ids::NodeId;

/// What a server knows about the cluster's members beyond the Raft membership: used IDs and
/// versions.
#[derive(Clone, Debug, Default)]
pub struct MemberRegistry {
    /// The IDs that must not be added again.
    pub used_ids: UsedIds,
    /// The newest request format (*feature level*) that each node supports; `None` if all nodes run
    /// the same version.
    pub levels: Option<Levels>,
    /// For each proposed command, its request format and the members at that time. A checker takes
    /// them, and verifies that every member could read the command. Empty unless `levels` is set.
    pub proposals: Vec<(u8, Members)>,
}

impl MemberRegistry {
    /// Encodes a command in a format that every member understands. The error is the ID of a member
    /// that is too old for it.
    pub(crate) fn encode_for_members(
        &mut self,
        command: Payload,
        members: &Members,
        store: &Store,
    ) -> Result<Payload, NodeId> {
        let Some(levels) = &mut self.levels else {
            return Ok(command);
        };
        let command = levels.negotiate_format(command, members, store.request_version())?;
        self.proposals
            .push((Request::version_of(&command), members.clone()));
        Ok(command)
    }
}

impl World {
    /// What a machine knows about used IDs and the members' versions.
    pub fn member_registry(&mut self, machine: NodeId) -> &mut MemberRegistry {
        &mut self.machines[machine.index()].member_registry
    }

    /// Whether a running machine ignores Raft messages because it is not admitted to the cluster:
    /// its peers have yet to accept its handshake, or have reported that it lost its disk.
    pub(crate) fn is_excluded(&self, machine: NodeId) -> bool {
        self.admission(machine)
            .is_some_and(|admission| !admission.is_open())
    }
}

impl GroupMut<'_> {
    /// Gives a stopped node its first disk, or a replacement under the same ID. The old disk still
    /// counts for past commits.
    pub fn format_disk(&mut self, node: u64, log: Durable, is_replacement: bool) {
        let replica = &mut self.nodes[node as usize - 1];
        replica.has_lost_disk = is_replacement;
        replica.wipe_keeping_copy(log);
        self.checks.on_new_disk(node);
    }
}

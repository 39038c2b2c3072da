//! Admin requests: leadership transfers (thesis 3.10) and membership changes (thesis 4).
//!
//! No client sent the request, so the response is discarded. An accepted request still gets a
//! ticket, which must be resolved.

use super::GroupMut;
use crate::base::action::ActionError;
use crate::world::node::Caller;
use raftwerk_wire::ids::ReplicaId;

use raftwerk_core::{Members, Raft, Refusal, Ticket, Time};
use raftwerk_node::{AdminRequest, ReplicaRequest};

impl GroupMut<'_> {
    /// Asks a node to transfer leadership.
    pub(super) fn request_transfer(&mut self, node: u64, to: Option<u64>) {
        self.submit_admin_request(node, AdminRequest::Transfer(to.map(ReplicaId)));
    }

    /// Asks a node to change the members.
    pub(super) fn request_membership_change(&mut self, node: u64, target: Members) {
        self.submit_admin_request(node, AdminRequest::Reconfigure(target.into()));
    }

    /// Tries a request on a copy of the node's core, to learn whether it would be rejected.
    pub(super) fn dry_run(
        &self,
        node: u64,
        request: impl FnOnce(&mut Raft, Time, Ticket) -> Result<(), Refusal>,
    ) -> Result<(), ActionError> {
        let mut raft = self.node(node as usize - 1).raft().cloned();
        // Any unused request ID will do, since the copy is discarded.
        let ticket = Ticket(u64::MAX);
        let now = self.nodes[node as usize - 1].time(self.world.now);
        let result = raft.as_mut().map(|raft| request(raft, now, ticket));
        match result {
            Some(Ok(())) => Ok(()),
            Some(Err(reason)) => Err(ActionError::Rejected(node, reason)),
            None => Err(ActionError::NotRunning(node)),
        }
    }

    fn submit_admin_request(&mut self, node: u64, request: AdminRequest) {
        self.request(node, ReplicaRequest::Admin(request), Caller::Discard);
    }
}

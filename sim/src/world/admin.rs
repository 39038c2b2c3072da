//! Admin requests: leadership transfers (thesis 3.10) and membership changes (thesis 4). Users send
//! them as actions, and the fault plan sends them as [`AdminRequest`]s.
//!
//! No client sent the request, so the response is discarded. An accepted request still gets a
//! ticket, which must be resolved.

use super::World;
use crate::action::ActionError;
use crate::faults::{AdminAction, AdminRequest};
use crate::node::Caller;

use raftwerk_core::{Members, Raft, Refusal, Ticket, Time};
use raftwerk_node::{self as machine, Request};

impl World {
    /// Asks a node to transfer leadership.
    pub(super) fn ask_transfer(&mut self, node: u64, to: Option<u64>) {
        self.administer(node, machine::AdminRequest::Transfer(to));
    }

    /// Asks a node to change the members.
    pub(super) fn ask_change(&mut self, node: u64, target: Members) {
        self.administer(node, machine::AdminRequest::Reconfigure(target.into()));
    }

    /// Sends a planned request to a leader. Returns false if there is nothing to change, or if the
    /// new membership might not tolerate the current faults (`faults::tolerance`).
    pub(super) fn grant(&mut self, request: AdminRequest) -> bool {
        if let AdminAction::Transfer(to) = request.what {
            self.note_request(request, None);
            self.ask_transfer(request.at, to);
            return true;
        }
        let raft = self.node(request.at as usize - 1).raft();
        let now = raft.and_then(|raft| raft.view().membership());
        let target = now.and_then(|now| request.what.members(&now.members));
        let Some(target) = target.filter(|target| self.may_become(target)) else {
            return false;
        };
        self.note_request(request, Some(&target));
        self.ask_change(request.at, target);
        true
    }

    /// Dry-runs a request on a copy of the node's core.
    pub(super) fn would(
        &self,
        node: u64,
        order: impl FnOnce(&mut Raft, Time, Ticket) -> Result<(), Refusal>,
    ) -> Result<(), ActionError> {
        let mut raft = self.node(node as usize - 1).raft().cloned();
        let ticket = Ticket(u64::MAX);
        let now = self.nodes[node as usize - 1].time(self.now);
        let taken = raft.as_mut().map(|raft| order(raft, now, ticket));
        match taken {
            Some(Ok(())) => Ok(()),
            Some(Err(reason)) => Err(ActionError::Rejected(node, reason)),
            None => Err(ActionError::NotRunning(node)),
        }
    }

    fn administer(&mut self, node: u64, what: machine::AdminRequest) {
        self.request(node, Request::Admin(what), Caller::Nobody);
    }
}

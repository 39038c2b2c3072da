//! Enforces a [`LeaseGuard`] at the moment when a request takes its place in the log order.

use super::Replica;
use crate::access::LeaseGuard;
use crate::node::MAIN;
use crate::request::{ReadError, Reply, Request, WriteOutcome};
use raftwerk_core::trace::Role;

impl<C> Replica<C> {
    /// The reply to a request that must not begin now.
    ///
    /// A deposed leader may miss a key, but it can neither commit the write nor confirm the renewal.
    pub(super) fn rejection(&mut self, guard: &LeaseGuard, request: &Request) -> Option<Reply> {
        // The core rejects the request, and names the leader.
        if self.raft.view().role() != Role::Leader {
            return None;
        }
        let settings = match &self.settings {
            Some(own) if self.options.group == MAIN => own,
            _ => &guard.settings,
        };
        let state = (&self.store, self.applied);
        let is_allowed = self
            .pending_changes
            .allow(guard, settings, &self.raft, state);
        (!is_allowed).then_some(match request {
            Request::Read { .. } => Reply::Read(Err(ReadError::Unauthorized)),
            _ => Reply::Write(WriteOutcome::Unauthorized),
        })
    }
}

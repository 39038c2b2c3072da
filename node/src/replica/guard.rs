//! Enforces a [`LeaseGuard`] when a request is ordered in the log.

use super::Replica;
use crate::access::LeaseGuard;
use crate::node::MAIN;
use crate::request::{ReadError, Reply, Request, WriteOutcome};
use raftwerk_core::trace::Role;

impl<C> Replica<C> {
    /// The rejection for a request whose guard may not hold.
    ///
    /// A deposed leader may miss a key, but it can neither commit the write nor confirm the
    /// renewal.
    pub(super) fn rejection(&mut self, guard: &LeaseGuard, request: &Request) -> Option<Reply> {
        // The core rejects the request, and names the leader.
        if self.raft.view().role() != Role::Leader {
            return None;
        }
        let settings = match &self.settings {
            Some(applied_settings) if self.options.group == MAIN => applied_settings,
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

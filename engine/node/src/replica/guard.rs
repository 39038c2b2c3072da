//! Enforces a [`LeaseGuard`] when a request is ordered in the log.

use super::Replica;
use crate::freshness::LeaseGuard;
use crate::request::{ReadError, ReplicaRequest, Reply, WriteOutcome};
use raftwerk_core::Time;
use raftwerk_core::trace::Role;
use raftwerk_wire::ranges::MAIN_GROUP;

impl<C> Replica<C> {
    /// Returns a rejection unless the caller may write every key of the leases that its request
    /// changes.
    ///
    /// A deposed leader may not know all of those keys. That is safe, because it can neither commit
    /// a write nor confirm a renewal.
    pub(super) fn guard_rejection(
        &mut self,
        now: Time,
        guard: &LeaseGuard,
        request: &ReplicaRequest,
    ) -> Option<Reply> {
        // A follower skips the check, because the core rejects the request anyway and names the
        // leader.
        if self.raft.view().role() != Role::Leader {
            return None;
        }
        // Only `main` stores the users and roles. A range uses the copy that came with the request.
        let settings = match &self.settings {
            Some(applied_settings) if self.options.group == MAIN_GROUP => applied_settings,
            _ => &guard.settings,
        };
        let state = (&self.store, self.applied);
        let is_allowed = self
            .pending_changes
            .allow(now, guard, settings, &self.raft, state);
        (!is_allowed).then_some(match request {
            ReplicaRequest::Read { .. } => Reply::Read(Err(ReadError::Unauthorized)),
            _ => Reply::Write(WriteOutcome::Unauthorized),
        })
    }
}

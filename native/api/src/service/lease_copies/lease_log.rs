//! Reads and writes the lease log, in which `main` records the renewals and the end of each lease
//! that has copies in several groups.

use super::{as_user, shared_lease_entry};
use crate::problems;
use crate::service::group::RequestContext;
use crate::service::groups::GroupRouter;
use raftwerk_channels::call::TrafficClass;
use raftwerk_kv::{Command, CommandResult, LeaseStep, SharedLease};
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use raftwerk_node::access::Caller;
use raftwerk_node::freshness::LeaseTicket;

impl GroupRouter {
    /// Records a renewal or revocation in the lease log, the table in `main` that decides whether a
    /// lease with copies in several groups is alive. Returns whether the lease was alive.
    ///
    /// The caller's permissions must have been checked already. `caller` serves only to reject an
    /// anonymous request if authentication has been enabled since that check.
    pub(super) async fn write_lease_log(
        &self,
        caller: &Caller,
        step: LeaseStep,
        lease: SharedLease,
    ) -> Result<bool, ApiError> {
        let entry = shared_lease_entry(step, lease);
        lease_log_result(Box::pin(self.main.write_despite_alarms(as_user(caller), entry)).await)
    }

    /// Records a revocation like [`GroupRouter::write_lease_log`], but fails if a concurrent request has
    /// cancelled the ticket's reservation of the lease.
    pub(super) async fn log_revocation(
        &self,
        ticket: &LeaseTicket,
        lease: SharedLease,
    ) -> Result<bool, ApiError> {
        let origin = RequestContext {
            ticket: Some(ticket),
            ..RequestContext::NODE
        };
        let command = Command::SharedLeases {
            step: LeaseStep::Revoke,
            leases: vec![lease],
        };
        let entry = shared_lease_entry(LeaseStep::Revoke, lease);
        let write = self
            .main
            .write_command(origin, &command, entry, TrafficClass::Small);
        lease_log_result(write.await)
    }
}

/// Interprets the result of recording a renewal or revocation in `main`: whether the lease was alive.
fn lease_log_result(applied: Result<AppliedWrite, ApiError>) -> Result<bool, ApiError> {
    match applied?.result {
        CommandResult::Compared { succeeded, .. } => Ok(succeeded),
        _ => Err(problems::unexpected_result()),
    }
}

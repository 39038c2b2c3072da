//! Proposes encoded entries to a group. The service has already checked the keys that they name.

use super::permissions::guarded_leases;
use super::{GroupHandle, RequestContext};
use crate::forwarding::applied_write;
use crate::forwarding::errors::rejection_error;
use crate::service::errors::rejected;
use crate::service::messages::ForwardedOperation;
use raftwerk_channels::call::{Completion, Envelope, TrafficClass};
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::{Payload, Refusal};
use raftwerk_kv::{Command, CommandResult, Request, StoreError};
use raftwerk_net::budget::Reservation;
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::timeout;

impl GroupHandle {
    /// Writes an entry unless an alarm forbids it. `traffic_class` selects the connection to a
    /// remote leader. With [`TrafficClass::PagedWrites`], that leader returns only the first page
    /// of the keys that a transaction reads.
    pub async fn write(
        &self,
        origin: RequestContext<'_>,
        entry: Payload,
        traffic_class: TrafficClass,
    ) -> Result<AppliedWrite, ApiError> {
        self.check_alarms(&entry).await?;
        reject_if_migrated(origin, self.propose(origin, entry, traffic_class).await?)
    }

    /// Writes the entry of a client's command, if the caller may write the keys of its leases.
    pub async fn write_command(
        &self,
        origin: RequestContext<'_>,
        command: &Command,
        entry: Payload,
        traffic_class: TrafficClass,
    ) -> Result<AppliedWrite, ApiError> {
        let leases = &guarded_leases(command);
        // Root may write every key, so the leader has nothing to check for it. A write with a
        // ticket is checked all the same, because the leader must verify its lease reservations.
        if leases.is_empty() || (origin.ticket.is_none() && self.node.is_root(origin.caller)) {
            return self.write(origin, entry, traffic_class).await;
        }
        let origin = RequestContext { leases, ..origin };
        Box::pin(self.with_lease_guard(origin, || self.write(origin, entry.clone(), traffic_class)))
            .await
    }

    /// Writes an entry regardless of alarms.
    pub async fn write_despite_alarms(
        &self,
        origin: RequestContext<'_>,
        entry: Payload,
    ) -> Result<AppliedWrite, ApiError> {
        reject_if_migrated(
            origin,
            self.propose(origin, entry, TrafficClass::Small).await?,
        )
    }

    /// Executes a valid command on behalf of this node itself, and then waits briefly until the
    /// local replica has applied it.
    ///
    /// # Errors
    /// The write failed. The error says whether it may still commit.
    pub async fn execute(&self, command: Command) -> Result<CommandResult, ApiError> {
        let request = Request::from(command).encode().into();
        let applied = self
            .write_despite_alarms(RequestContext::NODE, request)
            .await?;
        self.catch_up().await;
        Ok(applied.result)
    }

    /// Appends an entry to the log, and returns the store's result as it is. Unlike
    /// [`GroupHandle::write`], this checks no alarms, and does not turn "the keys have migrated"
    /// into an error.
    pub async fn propose(
        &self,
        origin: RequestContext<'_>,
        entry: Payload,
        traffic_class: TrafficClass,
    ) -> Result<AppliedWrite, ApiError> {
        let attempt = |auth_epoch: Option<u64>| {
            let origin = RequestContext {
                auth_epoch,
                ..origin
            };
            self.propose_once(origin, entry.clone(), traffic_class)
        };
        self.with_anonymous_check(origin, attempt).await
    }

    /// Makes one attempt. A client's large write first waits for its share of the write budget.
    async fn propose_once(
        &self,
        origin: RequestContext<'_>,
        entry: Payload,
        traffic_class: TrafficClass,
    ) -> Result<AppliedWrite, ApiError> {
        let mut memory = Reservation::default();
        if entry.len() > BUDGET_SMALL && !origin.forwarded {
            let admitted = Box::pin(timeout(
                origin.queue_timeout(),
                self.large_writes.wait(entry.len()),
            ));
            memory = admitted
                .await
                .map_err(|_| rejection_error(Refusal::Overloaded))?;
        }
        let result = {
            let call = self.prepare(origin, raftwerk_node::ReplicaRequest::Write(entry));
            let envelope = (!origin.forwarded).then(|| self.write_envelope(origin, traffic_class));
            // A write reads nothing, so it passes the empty query, `Barrier`.
            self.call(origin, call, ReadQuery::Barrier, envelope, memory)
        };
        match result.await? {
            Completion::Written(applied) => match applied.result {
                // A range that was recreated after losing its quorum is empty, at revision 1, until
                // its keys are restored. A deletion in that state must not report success, because
                // the restore will bring the keys back.
                CommandResult::Deleted { revision: 1, .. }
                | CommandResult::LeasesRevoked { revision: 1, .. }
                    if self.was_recovered() =>
                {
                    Err(self.awaiting_keys())
                }
                _ => Ok(applied),
            },
            Completion::Forwarded(leader, reply) => {
                self.last_acknowledged_index.fetch_max(reply.index, Relaxed);
                applied_write(leader, &reply)
            }
            _ => unreachable!("a reply matches its request"),
        }
    }

    /// The message that forwards a write to the leader. It names the caller only if the leader has
    /// checks left to make, or has to cut the response down to one page. Otherwise it carries only
    /// what the leader needs to notice that this node's users and roles were outdated.
    fn write_envelope(&self, origin: RequestContext, traffic_class: TrafficClass) -> Envelope {
        let paged = traffic_class == TrafficClass::PagedWrites;
        if paged || !self.is_fully_checked(origin) {
            return Envelope {
                traffic_class,
                ..self.envelope(origin, ForwardedOperation::Write { paged })
            };
        }
        let mut envelope = Envelope {
            traffic_class,
            ..Envelope::default()
        };
        envelope.message.anonymous = origin.caller.is_anonymous();
        envelope.message.settings = origin.unconfirmed_settings;
        envelope
    }

    /// Whether this node has made all checks of a write, so that the leader can simply propose it.
    ///
    /// Only the leader can check the keys of a lease. A node without a replica also leaves the
    /// other checks to the leader, unless the caller is root.
    fn is_fully_checked(&self, origin: RequestContext) -> bool {
        origin.leases.is_empty() && (self.has_local_replica() || self.node.is_root(origin.caller))
    }
}

/// Turns the store's rejection of keys that are migrating (`Sealed`) or have migrated (`Moved`)
/// into an error.
fn reject_if_migrated(
    origin: RequestContext,
    applied: AppliedWrite,
) -> Result<AppliedWrite, ApiError> {
    match applied.result {
        CommandResult::Rejected(err @ (StoreError::Sealed | StoreError::Moved)) => {
            Err(origin.missing_keys_error(err))
        }
        // An earlier attempt of this write found that its keys had migrated, and used up the
        // sequence number with the no-op `Command::void`. The no-op's result is always
        // `NoSuchMigration`, and the session has now returned that cached result.
        CommandResult::Rejected(StoreError::NoSuchMigration) if origin.has_session => {
            Err(rejected(StoreError::Moved))
        }
        _ => Ok(applied),
    }
}

//! Writes: the checks for range, permissions and leases, and the reservation for the response.

use super::{Confirmation, Context, Operation};
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::groups::wrong_range;
use raftwerk_channels::call::TrafficClass;
use raftwerk_kv::{
    Command, CommandResult, Detail, IMPORT_VERSION, Keys, OperationResult, Request, SessionTag,
    Store, StoreError, Transaction, keys_of,
};
use raftwerk_net::budget::response;
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use raftwerk_node::freshness::leases_of;
use raftwerk_wire::access::PermissionType;
use raftwerk_wire::problem::ErrorKind;

/// Executes a valid command.
pub struct Write {
    pub request: Request,
    /// How much of the previous value the response includes.
    pub detail: Detail,
    /// The client gets only one page of the keys that a transaction reads.
    pub paged: bool,
    /// The memory to reserve for the response. It is reserved before the write is proposed, because
    /// an executed write can no longer be rejected for lack of memory.
    pub response_bytes: usize,
}

impl Write {
    /// A write without a session, whose response is small.
    pub fn new(command: Command, detail: Detail) -> Write {
        Write {
            request: command.into(),
            detail,
            paged: false,
            response_bytes: 0,
        }
    }

    /// Checks the write, reserves `response_bytes`, and hands it to the node.
    pub(super) async fn propose(
        &self,
        cx: &Context<'_>,
        response_bytes: usize,
    ) -> Result<AppliedWrite, ApiError> {
        let group = cx.group;
        let command = &self.request.command;
        // If the keys belong to another group, the client will retry there. Use up the write's
        // session sequence number first, so that the write cannot execute in both groups.
        if let Err(error) = self.check_scope(group, cx.origin) {
            Box::pin(self.use_up_sequence_number(&cx.groups.main)).await?;
            return Err(error);
        }
        // A small response needs no reservation. Waiting for the memory of a large one can take
        // long, so permissions are checked both before and after the wait.
        if response_bytes > BUDGET_SMALL {
            self.authorize(cx)?;
            response::reserve(response_bytes).await?;
        }
        // The client of a write gets more time to read its response.
        response::mark_write();
        self.authorize(cx)?;
        // If a split has given the keys to another range, the client will retry there. As above,
        // use up the session sequence number first.
        if let Err(error) = group.check_sibling_write(command).await {
            if error.kind() == ErrorKind::WrongRange {
                Box::pin(self.use_up_sequence_number(group)).await?;
            }
            return Err(error);
        }
        // A range's replicas must learn that authentication is enabled before they get this write.
        group.announce_authentication(cx.origin).await?;
        // The write may attach a key to a lease that has copies in other groups. The ticket makes
        // the write fail if another user changes that lease after the permission check.
        let ticket = cx
            .groups
            .prepare_lease_ticket(group, cx.origin.caller, command);
        let ticket = ticket.await?;
        let origin = RequestContext {
            ticket: ticket.as_deref(),
            ..cx.origin
        };
        let traffic_class = match response_bytes {
            _ if self.paged => TrafficClass::PagedWrites,
            ..=BUDGET_SMALL => TrafficClass::Small,
            _ => TrafficClass::LargeWrites,
        };
        let entry = self.request.encode_with(self.detail).into();
        group
            .write_command(origin, command, entry, traffic_class)
            .await
    }

    pub(super) fn authorize(&self, cx: &Context<'_>) -> Result<(), ApiError> {
        let group = cx.group;
        let origin = &cx.origin;
        group.check_command(origin.caller, &self.request.command)?;
        // With any other `detail`, the response reveals something about the previous value. The
        // caller must then also be allowed to read the key.
        if let Command::Put { key, .. } | Command::Delete { key } = &self.request.command
            && self.detail != Detail::Revisions
        {
            group.node.authorize(origin.caller, |permissions| {
                permissions.key(PermissionType::Read, key)
            })?;
        }
        Ok(())
    }

    /// Fails with `wrong_range` if the client has to select another group. There are two cases:
    ///
    /// - The client selected `main`, but a range owns the keys.
    /// - The client selected no group, and the keys led to a range, but the write names a session
    ///   or lease. Each group numbers its own sessions and leases, so that ID is ambiguous.
    fn check_scope(&self, group: &GroupHandle, origin: RequestContext) -> Result<(), ApiError> {
        let Request { session, command } = &self.request;
        let uses_session_or_lease = || session.is_some() || !leases_of(command).is_empty();
        match &group.range {
            None if origin.has_explicit_range => group.check_main_owns(|| keys_of(command)),
            Some(range) if !origin.has_explicit_range && uses_session_or_lease() => {
                Err(wrong_range(&range.name))
            }
            _ => Ok(()),
        }
    }

    /// Uses up the write's session sequence number with a no-op.
    ///
    /// After a `wrong_range` error, a client retries its write in another group. The no-op prevents
    /// a delayed attempt from also executing in `group`, which holds the session. This fails if an
    /// earlier attempt has already executed there.
    async fn use_up_sequence_number(&self, group: &GroupHandle) -> Result<(), ApiError> {
        let Some(tag) = self.request.session else {
            return Ok(());
        };
        // If the session does not belong to `main`, the write cannot execute in `main`.
        if group.range.is_none() && !is_session_of(&group.linearizable_store().await?, tag) {
            return Ok(());
        }
        let entry = Request::tagged(tag.session, tag.sequence, Command::void()).encode();
        match group
            .write_despite_alarms(RequestContext::NODE, entry.into())
            .await?
            .result
        {
            // The no-op is encoded as a step of a migration that cannot exist, so `NoSuchMigration`
            // means that it was applied. If the session is unknown, a delayed attempt cannot
            // execute either.
            CommandResult::Rejected(StoreError::NoSuchMigration)
            | CommandResult::UnknownSession => Ok(()),
            // Any other result means that the sequence number was already used. If no key has ever
            // migrated, this write cannot have executed here, so another write used the number.
            _ if group.node.settings().ranges.migration_count == 0 => Ok(()),
            // The session is past this number, so the store also rejects a delayed attempt.
            CommandResult::StaleSequence { last } if last != tag.sequence => Ok(()),
            // An earlier attempt of this write may have used the number, and so have executed.
            _ => {
                let message = "this write was already processed before its keys migrated. Nothing was \
                           done by this retry; read the keys to determine the outcome";
                Err(ApiError::new(ErrorKind::StaleSequence, message))
            }
        }
    }
}

impl Operation for Write {
    type Reply = AppliedWrite;

    fn keys(&self) -> Vec<Keys> {
        keys_of(&self.request.command)
    }

    fn confirmation(&self) -> Confirmation {
        Confirmation::ByCommit
    }

    fn execute(
        &self,
        cx: &Context<'_>,
    ) -> impl Future<Output = Result<AppliedWrite, ApiError>> + Send {
        self.propose(cx, self.response_bytes)
    }

    fn written_bytes(&self, applied: &AppliedWrite) -> usize {
        match (&self.request.command, &applied.result) {
            (Command::Put { key, value }, CommandResult::Put { .. })
            | (
                Command::CompareAndSet {
                    key,
                    value: Some(value),
                    ..
                },
                CommandResult::Compared {
                    succeeded: true, ..
                },
            ) => key.len() + value.len(),
            (
                Command::Transaction(transaction),
                CommandResult::Transaction {
                    succeeded, results, ..
                },
            ) => put_bytes(transaction, *succeeded, results),
            _ => 0,
        }
    }
}

/// The size of the puts that a transaction has executed.
fn put_bytes(transaction: &Transaction, succeeded: bool, results: &[OperationResult]) -> usize {
    use raftwerk_kv::Operation as Step;
    let branch = if succeeded {
        &transaction.success
    } else {
        &transaction.failure
    };
    let sizes = branch.iter().zip(results).map(|executed| match executed {
        (Step::Put(put), _) => put.key.len() + put.value.as_ref().map_or(0, |value| value.len()),
        (Step::Transaction(inner), OperationResult::Transaction { succeeded, results }) => {
            put_bytes(inner, *succeeded, results)
        }
        _ => 0,
    });
    sizes.sum()
}

/// Whether the write with this `tag` continues a session of `main`, and so may have executed there
/// before its keys migrated.
///
/// Finding the session ID in `main` is not always proof. Some IDs are log indexes, so two groups
/// can each have a session 7. A client with session 7 in a range may have forgotten to select that
/// range. Such an ID counts only if the session in `main` has already used the write's sequence
/// number, or would use it next.
fn is_session_of(main: &Store, tag: SessionTag) -> bool {
    // An ID above the last applied index cannot be a log index of `main`, so it is unique.
    let has_unique_id = tag.session > main.applied();
    let session = main.sessions().find(|session| session.id == tag.session);
    // Migrations need the request format `IMPORT_VERSION`, so an older store has had none.
    let keys_may_have_migrated = main.request_version() >= IMPORT_VERSION;
    keys_may_have_migrated
        && session.is_some_and(|session| {
            has_unique_id || tag.sequence <= session.last_sequence.saturating_add(1)
        })
}

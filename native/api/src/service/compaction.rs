//! Explicit compaction, in steps that keep the nodes responsive.

use super::errors::rejected;
use super::group::{GroupHandle, RequestContext, Served};
use super::messages::ForwardedOperation;
use super::{Context, Operation};
use raftwerk_channels::call::TrafficClass;
use raftwerk_channels::redaction::MARKER;
use raftwerk_kv::{COMPACTION_STEP, Command, CommandResult as Stored, Store, StoreError};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;

/// Compacts up to this revision, or the current one.
pub struct Compact(pub Option<u64>);

impl Operation for Compact {
    type Reply = u64;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let steps = compaction_steps(cx.group, cx.origin, self.0).await?;
        cx.group
            .node
            .authorize(cx.origin.caller, |permissions| permissions.root())?;
        let mut compacted = 0;
        for revision in steps.result {
            match propose(cx.group, cx.origin, Command::Compact { revision }).await {
                Ok(()) => compacted = revision,
                // No earlier step has succeeded, so this error describes the whole request.
                Err(error) if compacted == 0 => return Err(error),
                Err(_) => {
                    let message = format!(
                        "the compaction was interrupted after revision {compacted}; run it again"
                    );
                    return Err(ApiError::new(ErrorKind::OutcomeUnknown, message));
                }
            }
        }
        if propose(cx.group, cx.origin, MARKER).await.is_err() {
            let message = "the history was compacted, but the console may still show its values; run it again";
            return Err(ApiError::new(ErrorKind::OutcomeUnknown, message));
        }
        Ok(compacted)
    }
}

async fn propose(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    command: Command,
) -> Result<(), ApiError> {
    let command = raftwerk_kv::Request::from(command).encode();
    match group
        .write(origin, command.into(), TrafficClass::Small)
        .await?
        .result
    {
        // Automatic compaction may have got there first.
        Stored::Compacted { .. } | Stored::Rejected(StoreError::Compacted { .. }) => Ok(()),
        Stored::Rejected(error) => Err(rejected(error)),
        _ => Err(ApiError::unexpected_result()),
    }
}

/// All revisions at which to compact, ending with the requested or the current one.
pub async fn compaction_steps(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    requested: Option<u64>,
) -> Result<Served<Vec<u64>>, ApiError> {
    let list_steps = move |store: &Store| {
        let last = requested.unwrap_or(store.revision());
        [steps_before(store, last), vec![last]].concat()
    };
    group
        .compute(
            origin,
            &ForwardedOperation::CompactionSteps(requested),
            list_steps,
        )
        .await
}

/// Intermediate revisions at which to compact, so that no single entry blocks the nodes for long.
pub fn steps_before(store: &Store, revision: u64) -> Vec<u64> {
    // No steps are needed if the store limits its own history, which is then short. A future
    // revision gets none either: that compaction will be rejected, so it must not change anything.
    if store.compacts_itself() || revision > store.revision() {
        return Vec::new();
    }
    let next_step = |previous: &u64| {
        // The client waits for a commit after each step, so use larger steps than automatic
        // compaction.
        let step = store.compaction_step(
            *previous..revision,
            /* bytes */ u64::MAX,
            2 * COMPACTION_STEP,
        );
        (step > *previous && step < revision).then_some(step)
    };
    std::iter::successors(next_step(&store.oldest_revision()), next_step).collect()
}

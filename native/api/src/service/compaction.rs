//! Explicit compaction, in steps that keep the nodes responsive.

use super::errors::rejected;
use super::group::{GroupHandle, RequestContext, Served};
use super::messages::ForwardedOperation;
use super::{Context, Operation};
use crate::problems;
use raftwerk_channels::call::TrafficClass;
use raftwerk_channels::redaction::MARKER;
use raftwerk_kv::{COMPACTION_STEP, Command, CommandResult as Stored, Store, StoreError};
use raftwerk_net::problem::ApiError;
use raftwerk_node::node::MAIN;
use raftwerk_node::settings::Settings;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Compacts the history, and then hides the earlier values from the console.
#[derive(Default)]
pub struct Compact {
    /// The oldest revision to keep, or `None` for the current one.
    pub revision: Option<u64>,
    /// Whether to reject a revision at or below one that was requested with this option before.
    /// Without it, or if automatic compaction was merely faster, a compacted revision is no error.
    pub rejects_repeats: bool,
    /// Whether a diverged replica may choose the steps.
    pub allows_divergence: bool,
    /// The revision of the last completed step, which stays compacted if a later one fails.
    pub progress: AtomicU64,
}

/// A completed compaction.
pub struct Compacted {
    /// The oldest revision that was to be kept.
    pub revision: u64,
    /// The store's revision, unless the history had already been compacted this far.
    pub store_revision: Option<u64>,
    /// False if the console may still show earlier values.
    pub hides_values: bool,
}

impl Operation for Compact {
    /// `None` for a rejected repeat.
    type Reply = Option<Compacted>;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let origin = RequestContext {
            returns_no_data: self.allows_divergence,
            ..cx.origin
        };
        let steps = compaction_steps(cx.group, origin, self.revision).await?;
        cx.group
            .node
            .authorize(cx.origin.caller, |permissions| permissions.root())?;
        let mut store_revision = None;
        for revision in steps.result {
            store_revision = propose(cx, Command::Compact { revision }).await?;
            self.progress.store(revision, Relaxed);
        }
        let revision = self.progress.load(Relaxed);
        if self.rejects_repeats {
            let is_new = record_request(cx, revision).await;
            // If this request did compact, it has succeeded even if it could not be recorded.
            if store_revision.is_none() && !is_new? {
                return Ok(None);
            }
        }
        let hides_values = propose(cx, MARKER).await.is_ok();
        Ok(Some(Compacted {
            revision,
            store_revision,
            hides_values,
        }))
    }
}

/// Returns the store's revision, or `None` if the history was already compacted this far.
async fn propose(cx: &Context<'_>, command: Command) -> Result<Option<u64>, ApiError> {
    let entry = raftwerk_kv::Request::from(command).encode().into();
    let applied = cx
        .group
        .write(cx.origin, entry, TrafficClass::Small)
        .await?;
    match applied.result {
        Stored::Compacted { revision } => Ok(Some(revision)),
        Stored::Rejected(StoreError::Compacted { .. }) => Ok(None),
        Stored::Rejected(error) => Err(rejected(error)),
        _ => Err(problems::unexpected_result()),
    }
}

/// Records in the settings that a client requested a compaction at `revision`. Returns false if a
/// client has already requested this compaction or a later one.
async fn record_request(cx: &Context<'_>, revision: u64) -> Result<bool, ApiError> {
    let group = cx.group.number();
    let record = |settings: &mut Settings| {
        let Settings {
            compacted, ranges, ..
        } = settings;
        let is_new = compacted.get(&group).is_none_or(|last| *last < revision);
        if is_new {
            // Also drop the entries of ranges that no longer exist.
            compacted.retain(|group, _| *group == MAIN || ranges.group(*group).is_some());
            compacted.insert(group, revision);
        }
        Ok(is_new)
    };
    cx.groups.main.change_settings(record).await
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
fn steps_before(store: &Store, revision: u64) -> Vec<u64> {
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

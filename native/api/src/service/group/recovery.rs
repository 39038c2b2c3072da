//! Errors for a range that has lost its quorum, or is being recovered.

use super::GroupHandle;
use raftwerk_channels::clock;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{KeyRange, MAIN};

impl GroupHandle {
    /// Whether this group replaces a lost one. If so, a store at revision 1 is still waiting for
    /// its keys, and a client must not conclude that they do not exist.
    pub(super) fn was_recovered(&self) -> bool {
        self.range.as_ref().is_some_and(|range| range.was_recovered)
    }

    /// The error for a recovered range that is still waiting for its keys.
    pub fn awaiting_keys(&self) -> ApiError {
        let name = self.range.as_ref().map_or(MAIN, |range| &range.name);
        let message = format!("{}. Nothing was done", KeyRange::awaiting_keys(name));
        ApiError::new(ErrorKind::Restoring, message)
    }

    /// If the range is unavailable, adds the cause and remedy to a request's error.
    pub fn with_advice(&self, error: ApiError) -> ApiError {
        if self.range.is_none() || error.kind().status() < 500 || error.kind() == ErrorKind::OldMap
        {
            return error;
        }
        append_advice(error, self.advice())
    }

    /// Extends the error of a request that timed out waiting for a key migration. If an unavailable
    /// group blocks that migration, the message gets the cause and remedy.
    pub fn with_migration_advice(&self, error: ApiError) -> ApiError {
        let advice = self.node.handle.view().migration_blocker();
        append_advice(error, advice)
    }

    /// Why this range is unavailable and what to do about it, if the cause is known.
    fn advice(&self) -> Option<String> {
        let name = &self.range.as_ref()?.name;
        // A node pauses its ranges when `main` has not confirmed its range map for too long.
        if clock::now() >= self.node.local_settings.confirmed_until() {
            return Some(format!(
                "range {name} is paused on node {}, which has lost contact with the leader of \
                 main; see `raftwerk status`",
                self.node.id
            ));
        }
        let view = self.node.handle.view();
        let range = view.map.group(self.number())?;
        view.has_lost_majority(range).then(|| view.advice(range))?
    }
}

/// Appends `advice` to the error's message, as a sentence that starts with "The". The advice must
/// therefore start with a noun, as in "range users is paused".
fn append_advice(error: ApiError, advice: Option<String>) -> ApiError {
    let mut problem = error.problem().clone();
    match advice {
        Some(advice) => {
            problem.detail = format!("{}. The {advice}", problem.detail);
            ApiError::from_problem(problem)
        }
        _ => error,
    }
}

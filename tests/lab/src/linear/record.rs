//! Records client operations and their responses, for [`check`](super::check).
//!
//! Recording does not change the group.

#[cfg(test)]
use super::Observation;
use super::{Action, Operation, Outcome, Response};
use raftwerk_kv::CommandResult;
use raftwerk_sim::{FinishedOperation, GroupView, Op, OperationOutcome};

/// The operations recorded so far.
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    /// The finished operations. A read is paired with the applied index at which it was served. For any
    /// other operation, that number is not used.
    history: Vec<(Operation, u64)>,
    /// The start and end time of each client's latest operation.
    newest: Vec<Option<(u64, u64)>>,
}

impl Recorder {
    /// Records newly completed operations. Call this after every event.
    ///
    /// # Panics
    /// If a write's response has the wrong type.
    pub fn after_event(&mut self, group: GroupView) {
        self.newest.resize(group.setup().clients as usize, None);
        for (newest, client) in self.newest.iter_mut().zip(1..) {
            let Some(finished) = group.last_operation(client) else {
                continue;
            };
            // An operation is new if its times differ from those of the last one recorded.
            let times = Some((finished.started, finished.ended));
            if *newest != times {
                *newest = times;
                // For a read, this is the applied index at which it was served. Keys can migrate
                // between Raft groups, and `history` checks who owned the key at that index.
                let index = group.read_at(client);
                self.history
                    .extend(operation(client, finished).map(|operation| (operation, index)));
            }
        }
    }

    /// All operations. Pending operations have an unknown outcome.
    #[must_use]
    pub fn history(&self, group: GroupView) -> Vec<Operation> {
        let pending = (1..=group.setup().clients).filter_map(|client| {
            let (op, called) = group.pending_operation(client)?;
            Some(Operation {
                client,
                key: op.key().as_bytes().into(),
                action: action(op)?,
                called,
                outcome: Outcome::Unknown,
            })
        });
        // Keep every write. Keep a read only if this Raft group owned the key when it served the read.
        // Otherwise a real server would have redirected the client.
        let served = self.history.iter().filter(|(operation, read_index)| {
            operation.action != Action::Get || group.serves(&operation.key, *read_index)
        });
        served
            .map(|(operation, _)| operation.clone())
            .chain(pending)
            .collect()
    }

    /// Corrupts the history: the last successful read finds no key.
    #[cfg(test)]
    pub fn lose_last_read(&mut self) {
        let is_successful_read = |operation: &&mut Operation| {
            let Outcome::Completed { response, .. } = &operation.outcome else {
                return false;
            };
            operation.action == Action::Get && matches!(response.observed, Observation::Present(_))
        };
        let last = self
            .history
            .iter_mut()
            .map(|(operation, _)| operation)
            .rfind(is_successful_read);
        if let Some(Outcome::Completed { response, .. }) = last.map(|last| &mut last.outcome) {
            *response = Response::read(None);
        }
    }
}

/// Converts a simulated operation for the checker. Returns `None` if it is not to be checked.
fn action(op: &Op) -> Option<Action> {
    // Two kinds of keys are not checked. A key that starts with `#` is no real key, but a label for an
    // internal command. A key that starts with `~` bypasses routing and goes straight to a chosen
    // shard, so several shards may hold unrelated values for it.
    let is_checked = !op.key().starts_with(['#', '~']);
    Action::of(op).filter(|_| is_checked)
}

fn operation(client: u64, finished: &FinishedOperation) -> Option<Operation> {
    let action = action(&finished.op)?;
    let completed = |response| Outcome::Completed {
        at: finished.ended,
        response,
    };
    let outcome = match &finished.outcome {
        OperationOutcome::Unknown(_) => Outcome::Unknown,
        OperationOutcome::Failed(_) => Outcome::Failed,
        OperationOutcome::Read { item, .. } => completed(Response::read(item.as_ref())),
        // A group rejects a write whose key has migrated away. But the client may have retried, and an
        // earlier attempt may have taken effect before the migration.
        OperationOutcome::Written(CommandResult::Rejected(_)) => Outcome::Unknown,
        OperationOutcome::Written(result) => {
            let response = Response::written(&action, result);
            completed(response.expect("a write must get a write response"))
        }
    };
    Some(Operation {
        client,
        key: finished.op.key().as_bytes().into(),
        action,
        called: finished.started,
        outcome,
    })
}

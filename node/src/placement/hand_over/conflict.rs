//! Aborts a key migration that a store has rejected, and finds the conflicting key or lease.
//!
//! The rejection itself cannot name it, because results are part of the replicated state.

use super::{Attempt, Awaited, Next};
use crate::placement::Task;
use raftwerk_kv::{
    Answer, Command, HandOverStep, Keys, Operation, OperationAnswer, Range, StoreError, Transaction,
};
use raftwerk_wire::ranges::{KeyRange, Progress, RangeMap, without};

/// The reason is stored in the range map, so a longer key is truncated.
const MAX_KEY_CHARS: usize = 200;

impl Attempt {
    /// Handles a rejection, or the result of a request that searches for its cause.
    pub(super) fn explain_conflict(&mut self, map: &RangeMap, result: Answer) -> Next {
        match (self.awaited, result) {
            (Awaited::Sealing, Answer::Refused(StoreError::NotEmpty)) => {
                let outside = without(&[Keys::all()], &self.state.parts());
                self.find_key(map, self.state.source, &outside)
            }
            (_, Answer::Refused(StoreError::NotEmpty)) => {
                self.find_key(map, self.state.target, &self.state.parts())
            }
            (Awaited::FindingKey(group), Answer::Transaction { answers, .. }) => {
                let name = map.name_of(group);
                let example = answers.iter().find_map(first_key);
                let example = example.map(|key| format!(", such as {key:?}"));
                abort(format!(
                    "{name} has keys outside its bounds{}, which would be lost; back them up, then \
                     delete them with --range {name}",
                    example.unwrap_or_default()
                ))
            }
            (Awaited::FindingLease, Answer::Staged { .. }) => {
                self.leases.drain(..self.leases.len() / 2);
                self.find_lease(map)
            }
            (awaited, Answer::Refused(StoreError::LeaseExists)) => {
                if awaited == Awaited::FindingLease {
                    self.leases.truncate(self.leases.len() / 2);
                }
                self.find_lease(map)
            }
            (_, Answer::Refused(StoreError::Importing)) => {
                abort("one of the ranges is being restored or recovered".into())
            }
            (_, Answer::Refused(reason)) => abort(reason.to_string()),
            _ => Next::Nothing,
        }
    }

    /// Reads through the log, because this node may have no replica of the group.
    fn find_key(&mut self, map: &RangeMap, group: u32, parts: &[Keys]) -> Next {
        let Some(fence) = map.group(group).map(KeyRange::fence) else {
            return abort("main already has keys in that interval".into());
        };
        let read = |keys| {
            Operation::Range(Range {
                limit: 1,
                keys_only: true,
                ..Range::of(keys)
            })
        };
        let reads = Transaction {
            success: without(parts, &fence).into_iter().map(read).collect(),
            ..Transaction::default()
        };
        self.awaited = Awaited::FindingKey(group);
        Next::Task(Task::Write(group, Command::Transaction(reads)))
    }

    /// Bisects the leases of the rejected chunk. The abort discards those that the target accepts.
    fn find_lease(&mut self, map: &RangeMap) -> Next {
        let source = self.state.source;
        let target = self.state.target;
        if let [lease] = &self.leases[..] {
            return abort(format!(
                "{} and {} have different leases with the same id, {}; wait for one to expire, or \
                 revoke it (which deletes its keys)",
                map.name_of(source),
                map.name_of(target),
                lease.id
            ));
        }
        self.awaited = Awaited::FindingLease;
        let leases = self.leases[..self.leases.len() / 2].to_vec();
        let items = Vec::new();
        self.write(target, HandOverStep::Add { leases, items })
    }
}

fn first_key(result: &OperationAnswer) -> Option<String> {
    let OperationAnswer::Range { found, .. } = result else {
        return None;
    };
    let key = String::from_utf8_lossy(&found.items.first()?.key);
    Some(key.chars().take(MAX_KEY_CHARS).collect())
}

fn abort(reason: String) -> Next {
    Next::Record(Progress::Abort(reason.into()))
}

//! Executes large commands, such as deleting a million keys, on another thread.
//!
//! The command runs on a clone of the store, which then replaces the original. Later commands wait,
//! as do reads that must see them. Raft does not: heartbeats, votes and appends continue.

use crate::start::internal_error;
use raftwerk_channels::inbox::{Inbox, PriorityEvent};
use raftwerk_core::Payload;
use raftwerk_kv::{CommandResult, Store};
use std::sync::Arc;
use tokio::task::spawn_blocking;

/// A group's latest large command.
#[derive(Default)]
pub(super) enum LargeCommand {
    #[default]
    None,
    Running,
    /// The command has finished. Holds the clone of the store on which it ran, and its result.
    Done(Box<(Store, CommandResult)>),
    /// The clone has become the replica's store. Holds the original, until it can be freed.
    Replaced(Box<Store>),
}

impl LargeCommand {
    /// Starts executing the command at `index` on a clone of `store`, on another thread. The inbox
    /// receives [`PriorityEvent::Executed`] when it is done.
    pub fn start(&mut self, store: &Store, index: u64, command: &Payload, inbox: &Arc<Inbox>) {
        let mut store = store.clone();
        let command = command.clone();
        let inbox = Arc::clone(inbox);
        let earlier = std::mem::replace(self, LargeCommand::Running);
        let executing = spawn_blocking(move || {
            // The previous large command may have left a store, which is slow to free.
            drop(earlier);
            let timestamp = 0;
            let result = store.apply(index, timestamp, &command);
            Box::new((store, result))
        });
        tokio::spawn(async move {
            let executed = executing.await;
            inbox.push_event(executed.map_or_else(
                |_| PriorityEvent::Fail(internal_error()),
                PriorityEvent::Executed,
            ));
        });
    }

    /// Whether the clone has executed the command at `index`.
    pub fn is_done(&self, index: u64) -> bool {
        let LargeCommand::Done(done) = self else {
            return false;
        };
        let (clone, _result) = &**done;
        clone.applied() == index
    }

    /// Replaces `store` with the clone, if the clone has executed the command at `index`.
    pub fn finish(&mut self, store: &mut Store, index: u64) -> Option<CommandResult> {
        if self.is_done(index)
            && let LargeCommand::Done(done) = std::mem::take(self)
        {
            let (clone, result) = *done;
            *self = LargeCommand::Replaced(Box::new(std::mem::replace(store, clone)));
            return Some(result);
        }
        None
    }

    /// Frees the store that is held here, once the replica's own store has applied at least as
    /// much. Freeing is slow, so it runs on another thread.
    pub fn free_obsolete(&mut self, replica_applied: u64) {
        let is_obsolete = match self {
            LargeCommand::None | LargeCommand::Running => false,
            // The clone is obsolete if a snapshot has moved the replica past the command meanwhile.
            LargeCommand::Done(done) => {
                let (clone, _result) = &**done;
                clone.applied() <= replica_applied
            }
            LargeCommand::Replaced(original) => original.applied() <= replica_applied,
        };
        if is_obsolete {
            let obsolete = std::mem::take(self);
            spawn_blocking(move || drop(obsolete));
        }
    }
}

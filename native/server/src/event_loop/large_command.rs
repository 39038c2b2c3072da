//! Executes large commands, such as deleting a million keys, on another thread.
//!
//! A clone of the store executes it on another thread, and then replaces the store. Later commands, and
//! the reads that must see them, wait. Raft does not: the loop goes on with heartbeats, votes and appends.

use crate::start::bug;
use raftwerk_channels::inbox::{Inbox, Urgent};
use raftwerk_core::Payload;
use raftwerk_kv::{Answer, Store};
use std::sync::Arc;
use tokio::task::spawn_blocking;

/// A group's latest large command.
#[derive(Default)]
pub(super) enum LargeCommand {
    #[default]
    None,
    Running,
    /// The copy has executed it, with this result.
    Done(Box<(Store, Answer)>),
    /// The clone has replaced this store.
    Replaced(Box<Store>),
}

impl LargeCommand {
    /// Begins to execute the command at `index`. The inbox gets [`Urgent::Executed`].
    pub fn begin(&mut self, store: &Store, index: u64, command: &Payload, inbox: &Arc<Inbox>) {
        let (mut store, command, inbox) = (store.clone(), command.clone(), Arc::clone(inbox));
        let earlier = std::mem::replace(self, LargeCommand::Running);
        let executing = spawn_blocking(move || {
            drop(earlier);
            let answer = store.apply(index, 0, &command);
            Box::new((store, answer))
        });
        tokio::spawn(async move {
            let executed = executing.await;
            inbox.urgent(executed.map_or_else(|_| Urgent::Fail(bug()), Urgent::Executed));
        });
    }

    /// Whether the clone has executed the command at `index`.
    pub fn is_done(&self, index: u64) -> bool {
        matches!(self, LargeCommand::Done(done) if done.0.applied() == index)
    }

    /// Replaces the store by the clone, if that has executed the command at `index`.
    pub fn finish(&mut self, store: &mut Store, index: u64) -> Option<Answer> {
        if self.is_done(index)
            && let LargeCommand::Done(done) = std::mem::take(self)
        {
            let (clone, answer) = *done;
            *self = LargeCommand::Replaced(Box::new(std::mem::replace(store, clone)));
            return Some(answer);
        }
        None
    }

    /// Frees the store that is left over on another thread. That is the clone if a snapshot has
    /// overtaken it.
    pub fn tidy(&mut self, applied: u64) {
        let is_over = match self {
            LargeCommand::None | LargeCommand::Running => false,
            LargeCommand::Done(done) => done.0.applied() <= applied,
            LargeCommand::Replaced(old) => old.applied() <= applied,
        };
        if is_over {
            let over = std::mem::take(self);
            spawn_blocking(move || drop(over));
        }
    }
}

//! Executes the cleanup of a waiter when its call ends, however that happens.

use crate::etcd::Call;
use crate::group::Origin;
use crate::groups::Groups;
use crate::limits::RETRY_DELAY;
use raftwerk_kv::{Answer, Command, Request, keys_of};
use raftwerk_net::shutdown::{ShutdownPhase, reached};
use raftwerk_node::locks::{Cleanup, Waiter, revision_of};
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::sleep;

/// A waiter that cleans up when it is dropped.
pub struct Guard {
    pub waiter: Waiter,
    cleaner: Cleaner,
}

#[derive(Clone)]
struct Cleaner {
    groups: Arc<Groups>,
    /// The number of the group.
    number: u32,
    /// A node that stops waits for these.
    _pending: watch::Receiver<()>,
}

impl Guard {
    pub fn new(call: &Call, waiter: Waiter) -> Guard {
        let cleaner = Cleaner {
            groups: Arc::clone(&call.etcd.groups),
            number: call.group.number(),
            _pending: call.etcd.lock_cleanups.subscribe(),
        };
        Guard { waiter, cleaner }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let (Some(cleanup), Ok(runtime)) = (self.waiter.cleanup(), Handle::try_current()) {
            let cleaner = self.cleaner.clone();
            runtime.spawn(async move {
                tokio::select! {
                    _ = cleaner.run(cleanup) => {}
                    () = reached(cleaner.groups.node.phases.clone(), ShutdownPhase::Over) => {}
                }
            });
        }
    }
}

impl Cleaner {
    async fn run(&self, cleanup: Cleanup) -> Option<Answer> {
        let mut number = self.number;
        let removed = loop {
            if let Some(answer) = self.execute(number, cleanup.removal.clone()).await {
                break answer;
            }
            // The key was handed over. Its client may go on renewing its lease, so it would block the queue.
            sleep(RETRY_DELAY).await;
            let settings = self.groups.node.settings();
            let range = settings.ranges.route(&keys_of(&cleanup.removal)).ok()?;
            number = range.map_or(0, |range| range.group);
        };
        revision_of(&removed)?;
        self.execute(self.number, cleanup.revocation?).await
    }

    /// Repeats a command until it has an answer.
    /// It checks no rights, which the user may have lost. `None`: the key has left this group.
    async fn execute(&self, number: u32, command: Command) -> Option<Answer> {
        let request: raftwerk_core::Payload = Request::from(command).encode().into();
        loop {
            // The replica that served the call may have left this node.
            let groups = &self.groups;
            let group = match number {
                0 => Arc::clone(&groups.main),
                number => groups.of_range(groups.node.settings().ranges.group(number)?, false),
            };
            match group.submit(Origin::NODE, request.clone()).await {
                Ok(applied) => return Some(applied.answer),
                Err(_) if groups.node.settings().ranges.hand_over.is_some() => {
                    sleep(RETRY_DELAY).await
                }
                Err(error) if matches!(error.kind(), ErrorKind::OldMap | ErrorKind::WrongRange) => {
                    return None;
                }
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }
}

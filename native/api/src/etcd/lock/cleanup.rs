//! Removes the key of a call that has ended without its turn, since it would block all others for as
//! long as its client renews the lease.

use super::{delete, only_if, written_at};
use crate::etcd::Call;
use crate::groups::Groups;
use crate::limits::RETRY_DELAY;
use raftwerk_kv::{Answer, Command, Request};
use raftwerk_net::shutdown::{ShutdownPhase, reached};
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::sleep;

/// Does its work when it is dropped.
pub struct Cleanup(Option<Removal>);

struct Removal {
    groups: Arc<Groups>,
    /// The number of the group.
    number: u32,
    command: Command,
    /// A lease that was granted only for this call.
    lease: Option<i64>,
    /// A node that stops waits for these.
    _pending: watch::Receiver<()>,
}

impl Cleanup {
    /// For a key whose last write still has this revision by then.
    pub fn new(call: &Call, key: &[u8], written: u64, lease: Option<i64>) -> Cleanup {
        Cleanup(Some(Removal {
            groups: Arc::clone(&call.etcd.groups),
            number: call.group.number(),
            command: only_if(vec![written_at(key, written)], delete(key)),
            lease,
            _pending: call.etcd.lock_cleanups.subscribe(),
        }))
    }

    /// The call has got its turn.
    pub fn cancel(mut self) {
        self.0 = None;
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        if let (Some(removal), Ok(runtime)) = (self.0.take(), Handle::try_current()) {
            runtime.spawn(async move {
                tokio::select! {
                    _ = removal.run() => {}
                    () = reached(removal.groups.node.phases.clone(), ShutdownPhase::Over) => {}
                }
            });
        }
    }
}

impl Removal {
    async fn run(&self) -> Option<Answer> {
        let answer = self.execute(self.command.clone()).await?;
        let is_removed = matches!(answer, Answer::Transaction { succeeded, .. } if succeeded);
        let leases = vec![self.lease.filter(|_| is_removed)?];
        self.execute(Command::RevokeLeases { leases }).await
    }

    /// Repeats a command until it has an answer: calls often end just because there is no leader.
    /// It checks no rights, which the user may have lost. `None`: the key is gone anyway.
    async fn execute(&self, command: Command) -> Option<Answer> {
        let request: raftwerk_core::Payload = Request::from(command).encode().into();
        loop {
            // The replica that served the call may have left this node.
            let groups = &self.groups;
            let group = match self.number {
                0 => Arc::clone(&groups.main),
                number => groups.of_range(groups.node.settings().ranges.group(number)?, false),
            };
            match group.submit(request.clone(), false).await {
                Ok(applied) => return Some(applied.answer),
                // A range has taken the key, which it does only after the key is gone.
                Err(error) if error.kind() == ErrorKind::OldMap => return None,
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }
}

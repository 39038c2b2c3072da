//! The quota and the alarms of etcd, which hold for the writes of every API.
//!
//! The node that a client asks checks them before it proposes, so concurrent writes may exceed the
//! quota a little. Its alarm stays until an operator disarms it. `memory_alarm` raises the same alarm.

use super::Group;
use raftwerk_kv::{Command, ImportStep, Operation, Request, Transaction};
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::{Alarm, Settings};
use raftwerk_wire::problem::ErrorKind;

const FULL: &str = "the store has reached --quota-bytes, or the memory of a node is full. Nothing was \
                    done. Delete keys, then run `etcdctl compaction REVISION` and `etcdctl alarm disarm`";

const CORRUPT: &str = "an operator has raised the alarm CORRUPT. Nothing was done; \
                       `etcdctl alarm disarm` allows writes again";

impl Group {
    /// Checks an encoded request, and raises the alarm if it would exceed the quota.
    ///
    /// # Errors
    /// An alarm forbids it.
    pub async fn check_alarms(&self, request: &[u8]) -> Result<(), ApiError> {
        let settings = self.node.settings();
        let raised = |wanted| settings.alarms.iter().any(|(_, alarm)| *alarm == wanted);
        if raised(Alarm::Corrupt) {
            return Err(ApiError::new(ErrorKind::Corrupt, CORRUPT));
        }
        let used = || {
            self.replica
                .as_ref()
                .map_or(0, |own| own.inbox.progress().bytes())
        };
        let exceeds = |quota| used() + request.len() as u64 > quota;
        let above_quota = self.node.quota_bytes.is_some_and(exceeds);
        let full = raised(Alarm::NoSpace) || above_quota || self.node.is_memory_full();
        if !full || !Request::decode(request).is_ok_and(|request| adds_data(&request.command)) {
            return Ok(());
        }
        if above_quota && !raised(Alarm::NoSpace) {
            let raise = |settings: &mut Settings| {
                Ok::<_, ApiError>(settings.alarms.insert((self.node.id, Alarm::NoSpace)))
            };
            // If this fails, the next write tries again. Boxed to keep the future of a write small.
            let _ = Box::pin(self.main().change_settings(raise)).await;
        }
        Err(ApiError::new(ErrorKind::NoSpace, FULL))
    }
}

fn adds_data(command: &Command) -> bool {
    match command {
        Command::Put { .. } | Command::GrantLease { .. } => true,
        Command::CompareAndSet { value, .. } => value.is_some(),
        Command::Transaction(transaction) => may_put(transaction),
        Command::Import { step, .. } => matches!(step, ImportStep::Add { .. }),
        _ => false,
    }
}

fn may_put(transaction: &Transaction) -> bool {
    let mut all = transaction.success.iter().chain(&transaction.failure);
    all.any(|operation| match operation {
        Operation::Put(_) => true,
        Operation::Transaction(inner) => may_put(inner),
        Operation::Range(_) | Operation::Delete { .. } => false,
    })
}

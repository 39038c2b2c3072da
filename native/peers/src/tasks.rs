//! The background tasks for peer connections. None is started before `start` or after `stop`.

use crate::records::PeerRecords;
use parking_lot::Mutex;
use raftwerk_disk::data_dir::DataError;
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::RwLock;
use tokio::task::JoinHandle;
use tracing::{Span, warn};

/// Starts and ends the tasks.
pub(crate) struct Tasks {
    running: Mutex<Running>,
    records: Arc<PeerRecords>,
    /// Each background write holds a read guard, so taking the write guard waits for all of them.
    pending_saves: Arc<RwLock<()>>,
    span: Span,
}

/// One lock guards all fields, so that [`Tasks::stop`] cannot miss a dialer that is just starting.
#[derive(Default)]
struct Running {
    runtime: Option<Handle>,
    dialers: BTreeMap<NodeId, JoinHandle<()>>,
    /// The address discovery task.
    discovery: Option<JoinHandle<()>>,
}

impl Tasks {
    pub fn new(records: Arc<PeerRecords>) -> Tasks {
        Tasks {
            running: Mutex::default(),
            records,
            pending_saves: Arc::default(),
            span: Span::current(),
        }
    }

    /// Starts the discovery task, and makes the current runtime the one for all later tasks.
    pub fn start(&self, discovery: impl Future<Output = ()> + Send + 'static) {
        let mut running = self.running.lock();
        running.runtime = Some(Handle::current());
        running.discovery = Some(tokio::spawn(discovery));
    }

    /// Prevents new tasks from starting. Returns the dialers and the discovery task.
    pub fn stop(&self) -> Vec<JoinHandle<()>> {
        let running = std::mem::take(&mut *self.running.lock());
        let dialers = running.dialers.into_values();
        dialers.chain(running.discovery).collect()
    }

    pub fn runtime(&self) -> Option<Handle> {
        self.running.lock().runtime.clone()
    }

    /// Starts the task that dials a peer, aborting any earlier one.
    pub fn start_dialer(&self, id: NodeId, dialer: impl Future<Output = ()> + Send + 'static) {
        let mut running = self.running.lock();
        if let Some(runtime) = running.runtime.clone()
            && let Some(previous) = running.dialers.insert(id, runtime.spawn(dialer))
        {
            previous.abort();
        }
    }

    pub fn abort_dialer(&self, id: NodeId) {
        if let Some(task) = self.running.lock().dialers.remove(&id) {
            task.abort();
        }
    }

    /// Writes to the data directory in the background. Only for records that can be rebuilt if they
    /// are lost.
    pub fn save_in_background(
        &self,
        write: impl FnOnce(&PeerRecords) -> Result<(), DataError> + Send + 'static,
    ) {
        let Some(runtime) = self.runtime() else {
            return;
        };
        // This fails only if the node is stopping.
        let Ok(guard) = Arc::clone(&self.pending_saves).try_read_owned() else {
            return;
        };
        let records = Arc::clone(&self.records);
        let span = self.span.clone();
        runtime.spawn_blocking(move || {
            if let Err(err) = write(&records) {
                warn!(parent: &span, "{err}");
            }
            drop(guard);
        });
    }

    /// Waits until all background writes have finished. Call it after [`Tasks::stop`].
    pub async fn wait_for_saves(&self) {
        drop(self.pending_saves.write().await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use raftwerk_disk::data_dir::DataDir;

    #[tokio::test]
    async fn stopped_tasks_wait_for_a_background_write() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::lock(&temp.path().join("data")).unwrap();
        let tasks = Tasks::new(Arc::new(PeerRecords::new(dir).unwrap()));
        tasks.start(async {});
        let (finish, may_finish) = std::sync::mpsc::channel();
        tasks.save_in_background(move |_| {
            may_finish.recv().unwrap();
            Ok(())
        });
        tasks.stop();
        assert!(tasks.wait_for_saves().now_or_never().is_none());
        finish.send(()).unwrap();
        tasks.wait_for_saves().await;
    }
}

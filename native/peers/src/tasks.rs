//! The background tasks for peer connections. None is started before `start` or after `stop`.

use crate::lock;
use crate::records::PeerRecords;
use raftwerk_disk::identity::DataError;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tracing::{Span, warn};

/// Starts and ends the tasks.
pub(crate) struct Tasks {
    running: Mutex<Running>,
    records: Arc<PeerRecords>,
    span: Span,
}

/// One lock guards all fields, so that [`Tasks::stop`] cannot miss a dialer that is just starting.
#[derive(Default)]
struct Running {
    runtime: Option<Handle>,
    dialers: BTreeMap<u64, JoinHandle<()>>,
    /// The address discovery task.
    discovery: Option<JoinHandle<()>>,
}

impl Tasks {
    pub fn new(records: Arc<PeerRecords>) -> Tasks {
        Tasks {
            running: Mutex::default(),
            records,
            span: Span::current(),
        }
    }

    /// Starts the discovery task, and makes the current runtime the one for all later tasks.
    pub fn start(&self, discovery: impl Future<Output = ()> + Send + 'static) {
        let mut running = lock(&self.running);
        running.runtime = Some(Handle::current());
        running.discovery = Some(tokio::spawn(discovery));
    }

    /// Prevents new tasks from starting. Returns the dialers and the discovery task.
    pub fn stop(&self) -> Vec<JoinHandle<()>> {
        let running = std::mem::take(&mut *lock(&self.running));
        let dialers = running.dialers.into_values();
        dialers.chain(running.discovery).collect()
    }

    pub fn runtime(&self) -> Option<Handle> {
        lock(&self.running).runtime.clone()
    }

    /// Starts the task that dials a peer, aborting any earlier one.
    pub fn start_dialer(&self, id: u64, dialer: impl Future<Output = ()> + Send + 'static) {
        let mut running = lock(&self.running);
        if let Some(runtime) = running.runtime.clone()
            && let Some(previous) = running.dialers.insert(id, runtime.spawn(dialer))
        {
            previous.abort();
        }
    }

    pub fn abort_dialer(&self, id: u64) {
        if let Some(task) = lock(&self.running).dialers.remove(&id) {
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
        let records = Arc::clone(&self.records);
        let span = self.span.clone();
        runtime.spawn_blocking(move || {
            if let Err(err) = write(&records) {
                warn!(parent: &span, "{err}");
            }
        });
    }
}

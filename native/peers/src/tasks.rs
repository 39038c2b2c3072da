//! The tasks that work for the connections. None is started before there is a runtime for them, or
//! after the node has hung up.

use crate::lock;
use crate::records::PeerDisks;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tracing::{Span, warn};

/// Starts and ends the tasks.
pub(crate) struct Tasks {
    running: Mutex<Running>,
    disks: Arc<PeerDisks>,
    span: Span,
}

/// These have one lock, so that [`Tasks::stop`] misses no dialer that is just starting.
#[derive(Default)]
struct Running {
    runtime: Option<Handle>,
    dialers: BTreeMap<u64, JoinHandle<()>>,
    /// Looks for members that cannot be reached.
    seeker: Option<JoinHandle<()>>,
}

impl Tasks {
    pub fn new(disks: Arc<PeerDisks>) -> Tasks {
        Tasks {
            running: Mutex::default(),
            disks,
            span: Span::current(),
        }
    }

    /// Starts the seeker. From now on, tasks run on the runtime in which this is called.
    pub fn start(&self, seeker: impl Future<Output = ()> + Send + 'static) {
        let mut running = lock(&self.running);
        running.runtime = Some(Handle::current());
        running.seeker = Some(tokio::spawn(seeker));
    }

    /// Starts no more tasks. Returns the dialers and the seeker.
    pub fn stop(&self) -> Vec<JoinHandle<()>> {
        let running = std::mem::take(&mut *lock(&self.running));
        let dialers = running.dialers.into_values();
        dialers.chain(running.seeker).collect()
    }

    pub fn runtime(&self) -> Option<Handle> {
        lock(&self.running).runtime.clone()
    }

    /// Starts the task that dials a peer, and ends an earlier one.
    pub fn start_dialer(&self, id: u64, dialer: impl Future<Output = ()> + Send + 'static) {
        let mut running = lock(&self.running);
        if let Some(runtime) = running.runtime.clone()
            && let Some(before) = running.dialers.insert(id, runtime.spawn(dialer))
        {
            before.abort();
        }
    }

    pub fn end_dialer(&self, id: u64) {
        if let Some(task) = lock(&self.running).dialers.remove(&id) {
            task.abort();
        }
    }

    /// Writes to the data directory in the background. For records that can be made again if they
    /// are lost.
    pub fn record(&self, write: impl FnOnce(&PeerDisks) -> Result<(), String> + Send + 'static) {
        let Some(runtime) = self.runtime() else {
            return;
        };
        let (disks, span) = (Arc::clone(&self.disks), self.span.clone());
        runtime.spawn_blocking(move || {
            if let Err(why) = write(&disks) {
                warn!(parent: &span, "{why}");
            }
        });
    }
}

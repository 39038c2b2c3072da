//! Supervises the node processes of a local cluster.
//!
//! Only processes started here are ever signaled. A node that exits unexpectedly is reported with
//! its last log lines, and stays down until it is restarted. No process is left after
//! [`Fleet::stop`].

use super::print_line;
use super::process::{Exit, Process};
use hyper::http::{HeaderMap, Method};
use parking_lot::{Mutex, MutexGuard};
use raftwerk_net::client::{Client, Limits};
use raftwerk_wire::observe::ProcessView;
use raftwerk_wire::view::NodeCondition;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// The interval between health checks.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// How long to wait for a process to exit after SIGKILL.
const KILL_WAIT: Duration = Duration::from_secs(5);
/// How long to wait for a graceful shutdown before killing. A node may need half of this time to
/// finish a request in flight.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings that all nodes are started with.
#[derive(Clone, Debug)]
pub struct Launch {
    /// The path of this binary.
    pub program: PathBuf,
    /// Id of the cluster in hexadecimal.
    pub cluster: String,
    /// Directory of each node, by id.
    pub data_dirs: BTreeMap<u64, PathBuf>,
}

/// The node processes and their states.
pub struct Fleet {
    launch: Launch,
    client: Client,
    slots: Mutex<BTreeMap<u64, Slot>>,
    changes: watch::Sender<u64>,
    /// Set during shutdown, to prevent restarts.
    stopping: AtomicBool,
    /// When a node was last killed. 0 if `take_kill_time` has already returned that time, or if no
    /// node has been killed.
    killed_at: AtomicU64,
}

/// One node's port and its current process, if any.
struct Slot {
    port: u16,
    condition: NodeCondition,
    process: Option<Process>,
    /// Whether the exit was requested, in which case it is not reported.
    exit_requested: bool,
}

/// The error of an operation on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FleetError {
    /// There is no such node.
    NoSuchNode(u64),
    /// The node's current state does not allow the operation.
    WrongState(String),
    /// A system call failed.
    Failed(String),
}

impl Fleet {
    /// A fleet without any running process.
    #[must_use]
    pub fn new(launch: Launch, client: Client) -> Arc<Fleet> {
        let slots = Mutex::default();
        let changes = watch::Sender::new(0);
        let stopping = AtomicBool::new(false);
        Arc::new(Fleet {
            launch,
            client,
            slots,
            changes,
            stopping,
            killed_at: AtomicU64::new(0),
        })
    }

    /// Starts all nodes on these ports, in ID order.
    ///
    /// # Errors
    /// A node cannot be started. Earlier ones keep running.
    pub fn start(self: &Arc<Self>, ports: &[u16]) -> Result<(), FleetError> {
        let nodes = self.launch.data_dirs.keys().copied();
        let down = |(node, &port)| (node, Slot::down(port));
        *self.lock() = nodes.zip(ports).map(down).collect();
        for node in self.ids() {
            self.restart(node)?;
        }
        Ok(())
    }

    /// Ids of all nodes.
    #[must_use]
    pub fn ids(&self) -> Vec<u64> {
        self.launch.data_dirs.keys().copied().collect()
    }

    /// State of all processes.
    #[must_use]
    pub fn processes(&self) -> Vec<ProcessView> {
        let view = |(&node, slot): (&u64, &Slot)| ProcessView {
            node,
            condition: slot.condition,
            pid: slot
                .process
                .as_ref()
                .filter(|_| slot.condition != NodeCondition::Crashed)
                .map(|process| process.pid),
            url: slot.url(),
        };
        self.lock().iter().map(view).collect()
    }

    /// Whether a node is up, frozen or crashed. `None` if there is no such node.
    #[must_use]
    pub fn condition(&self, node: u64) -> Option<NodeCondition> {
        self.lock().get(&node).map(|slot| slot.condition)
    }

    /// Whether a node's process is running and not frozen.
    #[must_use]
    pub fn is_up(&self, node: u64) -> bool {
        self.condition(node) == Some(NodeCondition::Up)
    }

    /// URL of a node.
    #[must_use]
    pub fn url(&self, node: u64) -> Option<String> {
        self.lock().get(&node).map(Slot::url)
    }

    /// Port of a node.
    #[must_use]
    pub fn port(&self, node: u64) -> Option<u16> {
        self.lock().get(&node).map(|slot| slot.port)
    }

    /// Changes whenever the state of a process does.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Starts a stopped node and returns its PID.
    pub fn restart(self: &Arc<Self>, node: u64) -> Result<u32, FleetError> {
        let mut slots = self.lock();
        let members: Vec<String> = slots
            .iter()
            .map(|(id, slot)| format!("{id}={}", slot.url()))
            .collect();
        let slot = slots.get_mut(&node).ok_or(FleetError::NoSuchNode(node))?;
        if self.stopping.load(SeqCst) {
            return Err(FleetError::WrongState(
                "the cluster is shutting down".to_string(),
            ));
        }
        if slot.process.is_some() {
            return Err(FleetError::WrongState(format!(
                "node {node} is already running"
            )));
        }
        let command = self.command(node, slot, &members.join(","));
        let log = self.launch.data_dirs[&node].join("log.txt");
        let fleet = Arc::clone(self);
        // The process may exit before this returns. Its exit handler then waits for the lock held
        // here.
        let process = Process::start(command, log, move |exit| fleet.on_exit(node, &exit))
            .map_err(|err| FleetError::Failed(err.to_string()))?;
        let pid = process.pid;
        slot.process = Some(process);
        slot.condition = NodeCondition::Up;
        slot.exit_requested = false;
        drop(slots);
        self.changed();
        Ok(pid)
    }

    /// Returns when a node was last killed, if that has happened since the previous call. The event
    /// history dates the crash from this time, because the other nodes may react before this
    /// process has recorded the crash.
    pub fn take_kill_time(&self) -> Option<u64> {
        Some(self.killed_at.swap(0, SeqCst)).filter(|time| *time > 0)
    }

    fn command(&self, node: u64, slot: &Slot, initial_cluster: &str) -> Command {
        use std::os::unix::process::CommandExt;
        let mut command = Command::new(&self.launch.program);
        command
            .args(["node", "--exit-with-parent", "--enable-chaos"])
            .args(["--id", &node.to_string()])
            .args(["--cluster", &self.launch.cluster])
            .args(["--listen", &format!("127.0.0.1:{}", slot.port)])
            .args(["--advertise", &slot.url()])
            .args(["--initial-cluster", initial_cluster])
            .arg("--data")
            .arg(&self.launch.data_dirs[&node])
            // Use a separate process group, so that Ctrl-C reaches only the supervisor, which stops
            // the nodes.
            .process_group(0);
        raftwerk_api::auth::login::supervisor::pass_key(&mut command);
        command
    }

    /// Kills a node with SIGKILL, waits for it to exit and returns its PID.
    pub async fn crash(&self, node: u64) -> Result<u32, FleetError> {
        let process = {
            let mut slots = self.lock();
            let slot = slots.get_mut(&node).ok_or(FleetError::NoSuchNode(node))?;
            let Some(process) = slot.process.clone() else {
                return Err(FleetError::WrongState(format!(
                    "node {node} is already down"
                )));
            };
            slot.exit_requested = true;
            slot.condition = NodeCondition::Crashed;
            self.killed_at
                .store(raftwerk_channels::clock::now().0, SeqCst);
            process
        };
        // Announce the crash first. The other nodes can elect a leader before the exit is reported, and
        // the web UI would then show the crash after the election.
        self.changed();
        // It is fine if the process has just exited.
        let _ = process.signal(Signal::KILL);
        let gone = self.wait_until(KILL_WAIT, |slots| slots[&node].process.is_none());
        if gone.await {
            return Ok(process.pid);
        }
        let message = format!("process {} of node {node} did not exit", process.pid);
        Err(FleetError::Failed(message))
    }

    /// Waits for the process of a node that is reported as crashed to exit, so that it can be restarted.
    pub async fn wait_for_exit(&self, node: u64) {
        let is_exiting =
            |slot: &Slot| slot.condition == NodeCondition::Crashed && slot.process.is_some();
        self.wait_until(KILL_WAIT, |slots| !slots.get(&node).is_some_and(is_exiting))
            .await;
    }

    /// Freezes a node with SIGSTOP.
    ///
    /// # Errors
    /// See [`FleetError`].
    pub fn freeze(&self, node: u64) -> Result<u32, FleetError> {
        self.set_frozen(node, NodeCondition::Up, NodeCondition::Frozen)
    }

    /// Continues a frozen node (SIGCONT).
    pub fn thaw(&self, node: u64) -> Result<u32, FleetError> {
        self.set_frozen(node, NodeCondition::Frozen, NodeCondition::Up)
    }

    /// Moves a node from `Up` to `Frozen` or back, and returns its PID. Fails unless the node is in
    /// the state `from`.
    fn set_frozen(
        &self,
        node: u64,
        from: NodeCondition,
        to: NodeCondition,
    ) -> Result<u32, FleetError> {
        let mut slots = self.lock();
        let slot = slots.get_mut(&node).ok_or(FleetError::NoSuchNode(node))?;
        let frozen = to == NodeCondition::Frozen;
        let Some(process) = slot.process.clone().filter(|_| slot.condition == from) else {
            let message = match slot.condition {
                NodeCondition::Crashed => "is down",
                NodeCondition::Frozen => "is already frozen",
                _ => "is not frozen",
            };
            return Err(FleetError::WrongState(format!("node {node} {message}")));
        };
        if !process.signal(if frozen { Signal::STOP } else { Signal::CONT }) {
            return Err(FleetError::WrongState(format!(
                "node {node} has just exited"
            )));
        }
        slot.condition = to;
        drop(slots);
        self.changed();
        Ok(process.pid)
    }

    /// Waits until a node responds. Returns false if it exits or the time limit expires.
    pub async fn wait_until_responsive(&self, node: u64, limit: Duration) -> bool {
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            let Some(url) = self.url(node).filter(|_| self.is_up(node)) else {
                return false;
            };
            if self.is_healthy(&url).await {
                return true;
            }
            sleep(HEALTH_CHECK_INTERVAL).await;
        }
        false
    }

    async fn is_healthy(&self, url: &str) -> bool {
        let second = Duration::from_secs(1);
        let limits = Limits {
            connect: second,
            total: second,
            body: 1 << 16,
        };
        let url = format!("{url}/healthz");
        let result = self
            .client
            .request(Method::GET, &url, HeaderMap::new(), "", limits);
        result
            .await
            .is_ok_and(|response| response.status.is_success())
    }

    /// Stops all processes gracefully. Kills them after a timeout, or as soon as `force` completes,
    /// as it does on a second Ctrl-C.
    pub async fn stop(&self, force: impl Future<Output = &'static str>) {
        {
            // This takes the lock, so that nothing is started between here and the signals.
            let _slots = self.lock();
            self.stopping.store(true, SeqCst);
        }
        // A frozen node must be resumed before it can act on SIGTERM.
        self.signal_all(Signal::CONT);
        self.signal_all(Signal::TERM);
        let all_gone =
            |slots: &BTreeMap<u64, Slot>| slots.values().all(|entry| entry.process.is_none());
        tokio::select! {
            gone = self.wait_until(SHUTDOWN_TIMEOUT, all_gone) => if gone { return },
            _ = force => {}
        }
        self.signal_all(Signal::KILL);
        if !self.wait_until(KILL_WAIT, all_gone).await {
            print_line("Some nodes did not exit; they will be terminated when this process exits.");
        }
    }

    /// Kills all processes. They can be restarted afterward.
    pub async fn kill_all(&self) {
        self.signal_all(Signal::KILL);
        self.wait_until(KILL_WAIT, |slots| {
            slots.values().all(|slot| slot.process.is_none())
        })
        .await;
    }

    fn signal_all(&self, signal: Signal) {
        for slot in self.lock().values_mut() {
            slot.exit_requested = true;
            if let Some(process) = &slot.process {
                // A process that has just ended needs no signal.
                let _ = process.signal(signal);
            }
        }
    }

    /// Marks a node as down, and prints the end of its log if the exit was not requested.
    fn on_exit(&self, node: u64, exit: &Exit) {
        let mut is_unexpected = false;
        if let Some(slot) = self.lock().get_mut(&node) {
            slot.process = None;
            slot.condition = NodeCondition::Crashed;
            is_unexpected = !slot.exit_requested;
        }
        if is_unexpected {
            let pid = exit.pid;
            let status = &exit.status;
            let lines = exit.lines.join("\n    ");
            let log = self.launch.data_dirs[&node].join("log.txt");
            print_line(&format!(
                "Node {node} (process {pid}) exited unexpectedly with {status}. It stays down \
                 until you restart it in the web UI.\n  Last lines of {}:\n    {lines}",
                log.display()
            ));
        }
        self.changed();
    }

    /// Waits until a condition holds; `false` if that took too long.
    async fn wait_until(
        &self,
        limit: Duration,
        predicate: impl Fn(&BTreeMap<u64, Slot>) -> bool,
    ) -> bool {
        let mut changes = self.changes.subscribe();
        let wait = async {
            while !predicate(&self.lock()) {
                if changes.changed().await.is_err() {
                    return;
                }
            }
        };
        timeout(limit, wait).await.is_ok()
    }

    /// Wakes the subscribers of [`Self::changes`].
    fn changed(&self) {
        self.changes.send_modify(|count| *count += 1);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Slot>> {
        // No slot is ever left half-changed, so the map is usable after a panic elsewhere.
        self.slots.lock()
    }
}

impl Slot {
    fn down(port: u16) -> Slot {
        Slot {
            port,
            condition: NodeCondition::Crashed,
            process: None,
            exit_requested: false,
        }
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }
}

#[cfg(test)]
mod tests;

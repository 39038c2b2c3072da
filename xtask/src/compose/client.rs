//! A client that writes new keys sequentially, from outside the containers.
//!
//! `raftwerk put` retries a write that had no effect, and this client retries one whose outcome is
//! unknown. A write that still fails is an error, unless its range has lost its quorum.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use anyhow::{Context, Result, bail, ensure};

use super::RANGES;
use super::project::wait_until;

/// The exit status of a put whose outcome is unknown.
const EXIT_UNKNOWN: i32 = 2;
/// The maximum number of attempts for such a put.
const ATTEMPTS: usize = 3;

#[derive(Default)]
struct State {
    endpoints: String,
    acknowledged: BTreeSet<String>,
    /// The ranges that have no quorum.
    unavailable: Vec<String>,
    /// Errors from puts to any other range.
    failures: Vec<String>,
}

/// A handle to the writer thread, which exits when the handle is dropped.
pub struct Client(Arc<Mutex<State>>);

impl Client {
    /// Starts writing with the given `raftwerk` binary.
    pub fn start(binary: &Path, endpoints: String) -> Client {
        let state = Arc::new(Mutex::new(State {
            endpoints,
            ..State::default()
        }));
        let binary = binary.to_path_buf();
        let shared = Arc::downgrade(&state);
        std::thread::spawn(move || write(&binary, &shared));
        Client(state)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_endpoints(&self, endpoints: String) {
        self.state().endpoints = endpoints;
    }

    /// Tolerates failed puts in exactly these ranges from now on.
    pub fn allow_failures_in(&self, ranges: &[String]) {
        self.state().unavailable = ranges.to_vec();
    }

    /// The keys whose writes were acknowledged so far.
    pub fn acknowledged(&self) -> BTreeSet<String> {
        self.state().acknowledged.clone()
    }

    /// Waits until `more` additional writes are acknowledged.
    pub fn wait_for_writes(&self, more: usize) -> Result<()> {
        let count = || self.state().acknowledged.len();
        let goal = count() + more;
        wait_until("more writes are acknowledged", || Ok(count() >= goal))
    }

    /// Stops writing, and returns the acknowledged keys. Fails if any put failed unexpectedly.
    pub fn stop(self) -> Result<BTreeSet<String>> {
        let failures = self.state().failures.join("\n");
        ensure!(failures.is_empty(), "these puts failed:\n{failures}");
        Ok(self.acknowledged())
    }
}

/// The writer thread: writes to each range in turn, until the [`Client`] is dropped.
fn write(binary: &Path, shared: &Weak<Mutex<State>>) {
    for (number, range) in RANGES.iter().cycle().enumerate() {
        let Some(client) = shared.upgrade().map(Client) else {
            return;
        };
        let is_unavailable = || client.state().unavailable.iter().any(|name| name == range);
        let key = format!("{range}/{number}");
        let was_unavailable = is_unavailable();
        let endpoints = client.state().endpoints.clone();
        match put(binary, &key, &endpoints) {
            Ok(()) => drop(client.state().acknowledged.insert(key)),
            // The range was allowed to fail when the put started, or when it ended.
            Err(_) if was_unavailable || is_unavailable() => {}
            Err(err) => client.state().failures.push(format!("{key}: {err:#}")),
        }
    }
}

/// Runs `raftwerk put`, and retries while the outcome is unknown.
fn put(binary: &Path, key: &str, endpoints: &str) -> Result<()> {
    let mut put = Command::new(binary);
    put.args(["put", key, key, "--timeout=10", "--endpoint", endpoints]);
    let mut stderr = String::new();
    for _ in 0..ATTEMPTS {
        let output = put.output().context("cannot start raftwerk")?;
        if output.status.success() {
            return Ok(());
        }
        stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        if output.status.code() != Some(EXIT_UNKNOWN) {
            break;
        }
    }
    bail!("{}", stderr.trim())
}

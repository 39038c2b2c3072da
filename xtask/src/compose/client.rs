//! The client of the story: it puts one new key after the other, from outside the containers.
//!
//! The command repeats a put that did nothing, and the client one whose outcome is unknown. A put that fails
//! nevertheless is an error, unless its range has lost its majority.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use anyhow::{Context, Result, bail, ensure};

use super::RANGES;
use super::project::until;

/// The exit status of a put that may or may not have happened.
const UNKNOWN: i32 = 2;
/// How often such a put is sent.
const ATTEMPTS: usize = 3;

#[derive(Default)]
struct State {
    endpoints: String,
    acknowledged: BTreeSet<String>,
    /// The ranges that have no majority.
    stopped: Vec<String>,
    /// Why puts to other ranges have failed.
    failures: Vec<String>,
}

/// It writes until it is dropped.
pub struct Client(Arc<Mutex<State>>);

impl Client {
    /// Starts to write with this program.
    pub fn start(program: &Path, endpoints: String) -> Client {
        let state = Arc::new(Mutex::new(State {
            endpoints,
            ..State::default()
        }));
        let (program, shared) = (program.to_path_buf(), Arc::downgrade(&state));
        std::thread::spawn(move || write(&program, &shared));
        Client(state)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets it use these nodes from now on.
    pub fn turn_to(&self, endpoints: String) {
        self.state().endpoints = endpoints;
    }

    /// From now on, puts may fail in these ranges, and in no others.
    pub fn excuse(&self, ranges: &[String]) {
        self.state().stopped = ranges.to_vec();
    }

    /// The keys whose writes were acknowledged so far.
    pub fn acknowledged(&self) -> BTreeSet<String> {
        self.state().acknowledged.clone()
    }

    /// Waits until so many more writes are acknowledged.
    pub fn go_on(&self, more: usize) -> Result<()> {
        let count = || self.state().acknowledged.len();
        let goal = count() + more;
        until("more writes are acknowledged", || Ok(count() >= goal))
    }

    /// Ends it, and returns the keys that were acknowledged. Fails if a put has failed without an excuse.
    pub fn stop(self) -> Result<BTreeSet<String>> {
        let failures = self.state().failures.join("\n");
        ensure!(failures.is_empty(), "these puts have failed:\n{failures}");
        Ok(self.acknowledged())
    }
}

fn write(program: &Path, shared: &Weak<Mutex<State>>) {
    for (number, range) in RANGES.iter().cycle().enumerate() {
        let Some(client) = shared.upgrade().map(Client) else {
            return;
        };
        let is_stopped = || client.state().stopped.iter().any(|name| name == range);
        let (key, was_stopped) = (format!("{range}/{number}"), is_stopped());
        let endpoints = client.state().endpoints.clone();
        match put(program, &key, &endpoints) {
            Ok(()) => drop(client.state().acknowledged.insert(key)),
            Err(_) if was_stopped || is_stopped() => {}
            Err(why) => client.state().failures.push(format!("{key}: {why:#}")),
        }
    }
}

fn put(program: &Path, key: &str, endpoints: &str) -> Result<()> {
    let mut put = Command::new(program);
    put.args(["put", key, key, "--timeout=10", "--endpoint", endpoints]);
    let mut said = String::new();
    for _ in 0..ATTEMPTS {
        let output = put.output().context("cannot start the program")?;
        if output.status.success() {
            return Ok(());
        }
        said = String::from_utf8_lossy(&output.stderr).into_owned();
        if output.status.code() != Some(UNKNOWN) {
            break;
        }
    }
    bail!("{}", said.trim())
}

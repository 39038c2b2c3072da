//! The client of the story: it puts one new key after the other, from outside the containers.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use anyhow::Result;

use super::RANGES;
use super::project::until;

struct State {
    endpoints: String,
    acknowledged: BTreeSet<String>,
}

/// It writes until it is dropped.
pub struct Client(Arc<Mutex<State>>);

impl Client {
    /// Starts to write with this program.
    pub fn start(program: &Path, endpoints: String) -> Client {
        let state = Arc::new(Mutex::new(State {
            endpoints,
            acknowledged: BTreeSet::new(),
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

    /// Ends it, and returns the keys that were acknowledged.
    pub fn stop(self) -> BTreeSet<String> {
        self.acknowledged()
    }
}

fn write(program: &Path, shared: &Weak<Mutex<State>>) {
    for (number, range) in RANGES.iter().cycle().enumerate() {
        let Some(client) = shared.upgrade().map(Client) else {
            return;
        };
        let (key, endpoints) = (
            format!("{range}/{number}"),
            client.state().endpoints.clone(),
        );
        let mut put = Command::new(program);
        put.args(["put", &key, &key, "--timeout=2", "--endpoint", &endpoints]);
        if put.output().is_ok_and(|output| output.status.success()) {
            client.state().acknowledged.insert(key);
        }
    }
}

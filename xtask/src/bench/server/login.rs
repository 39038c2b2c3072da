//! Measures a login on a node that shares its core with busy threads.

use std::fs;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use procfs_core::FromRead;
use procfs_core::process::Status;
use serde_json::{Value, json};

use crate::bench::cluster::{Cluster, request_with_timeout};
use crate::bench::spread::median;
use crate::workspace::run_checked;

const BUSY_THREADS: usize = 3;

/// Each user logs in once, because a node may cache a verified password.
const USERS: [&str; 3] = ["root", "second", "third"];

/// Long enough for an unoptimized build to hash a password.
const TIMEOUT: Duration = Duration::from_mins(2);

/// Reports the median login time. It needs a new single-node cluster, which it pins to one core.
pub fn measure(cluster: &Cluster) -> Result<Value> {
    let post = |path: &str, body: Value| {
        let line = format!("POST /v3/auth/{path}");
        request_with_timeout(&cluster.addresses[0], &line, &body.to_string(), TIMEOUT)
    };
    let credentials = |user: &str| json!({"name": user, "password": format!("{user}'s secret")});
    for user in USERS {
        post("user/add", credentials(user))?;
    }
    post("role/add", json!({"name": "root"}))?;
    post("user/grant", json!({"user": "root", "role": "root"}))?;
    post("enable", json!({}))?;

    let core = first_allowed_core()?;
    pin("-acp", &core, &cluster.pid(0).to_string())?;
    let millis = with_busy_core(&core, || {
        let logins = USERS.map(|user| {
            let started = Instant::now();
            post("authenticate", credentials(user))?;
            Ok(started.elapsed().as_secs_f64() * 1e3)
        });
        Result::<Vec<_>>::from_iter(logins)
    })?;
    Ok(json!({"login_ms": median(&millis)}))
}

/// Runs `work` while [`BUSY_THREADS`] threads spin on `core`.
fn with_busy_core<T>(core: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let is_done = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let start_thread = |_| {
            let (path_tx, path_rx) = std::sync::mpsc::channel();
            scope.spawn(move || {
                let _ = path_tx.send(fs::read_link("/proc/thread-self"));
                while !is_done.load(Relaxed) {}
            });
            // The link points to `PID/task/THREAD_ID`.
            let path = path_rx.recv()??;
            let thread_id = path.file_name().context("the thread has no ID")?;
            pin("-cp", core, &thread_id.to_string_lossy())
        };
        let result = (0..BUSY_THREADS).try_for_each(start_thread);
        let result = result.and_then(|()| work());
        is_done.store(true, Relaxed);
        result
    })
}

/// Restricts a thread (`-cp`), or all threads of a process (`-acp`), to one core.
fn pin(flags: &str, core: &str, id: &str) -> Result<()> {
    let mut taskset = Command::new("taskset");
    run_checked(taskset.args([flags, core, id]).stdout(Stdio::null()))
}

/// A container may not be allowed to use core 0.
fn first_allowed_core() -> Result<String> {
    let allowed = Status::from_file("/proc/self/status")?.cpus_allowed_list;
    let first = allowed.and_then(|ranges| Some(ranges.first()?.0));
    Ok(first
        .context("the kernel does not list the allowed cores")?
        .to_string())
}

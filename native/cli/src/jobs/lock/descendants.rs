//! Finds a job's processes, whichever process group they are in. This works only on Linux.

use procfs_core::FromRead;
use procfs_core::process::Stat;
use rustix::process::{self, Pid, Signal, WaitId, WaitIdOptions};
use std::fs;

pub struct Process {
    pub id: Pid,
    parent: Pid,
    /// `None` if it lies outside the PID namespace.
    pub group: Option<Pid>,
    pub session: Option<Pid>,
    is_zombie: bool,
}

/// Makes this process the parent of its orphaned descendants, so that [`all`] still finds them. A
/// container's init process may also never reap them.
pub fn adopt_orphans() {
    #[cfg(target_os = "linux")]
    let _ = process::set_child_subreaper(Some(process::getpid()));
}

/// Whether this process has a child that it has not reaped.
pub fn exist() -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    process::waitid(WaitId::All, options).is_ok()
}

/// A child that has exited, stopped or continued. It is not reaped, so it can still be examined.
#[allow(unsafe_code)]
pub fn next_changed() -> Option<Pid> {
    let options = libc::WEXITED | libc::WSTOPPED | libc::WCONTINUED | libc::WNOHANG | libc::WNOWAIT;
    // SAFETY: Zeros are a valid `siginfo_t`. Its ID stays 0 if there is no such child.
    unsafe {
        let mut info: libc::siginfo_t = std::mem::zeroed();
        libc::waitid(libc::P_ALL, 0, &raw mut info, options);
        Pid::from_raw(info.si_pid())
    }
}

/// Whether this process runs the `setsid` program, or did when it exited.
pub fn is_setsid(id: Pid) -> bool {
    fs::read(format!("/proc/{}/comm", id.as_raw_pid())).is_ok_and(|name| name == b"setsid\n")
}

/// The live descendants of this process, parents first.
pub fn all() -> Vec<Process> {
    all_except(&[])
}

/// Like [`all`], but omits the `unrelated` processes and their descendants.
fn all_except(unrelated: &[Pid]) -> Vec<Process> {
    if !exist() {
        return Vec::new();
    }
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes = entries.filter_map(|entry| read(entry.file_name().to_str()?));
    let mut others = Vec::from_iter(processes.filter(|process| !unrelated.contains(&process.id)));
    let mut found = Vec::new();
    let mut parents = vec![process::getpid()];
    while let Some(parent) = parents.pop() {
        for child in others.extract_if(.., |process| process.parent == parent) {
            parents.push(child.id);
            found.push(child);
        }
    }
    found.retain(|process| !process.is_zombie);
    found
}

/// Sends SIGKILL to all descendants, except the `unrelated` processes and their descendants.
/// Returns whether it reached any.
pub fn kill_all_except(unrelated: &[Pid]) -> bool {
    let mut has_killed = false;
    for descendant in all_except(unrelated) {
        has_killed |= process::kill_process(descendant.id, Signal::KILL).is_ok();
    }
    has_killed
}

/// The session of a process, as [`all`] reports it.
pub fn session_of(id: Pid) -> Option<Pid> {
    read(&id.as_raw_pid().to_string())?.session
}

/// Reads `/proc/NAME/stat`. Returns `None` if `name` is not the ID of an existing process.
fn read(name: &str) -> Option<Process> {
    // An exiting process reports a negative group.
    let pid = |id: i32| Pid::from_raw(id.max(0));
    let id = pid(name.parse().ok()?)?;
    let stat = Stat::from_file(format!("/proc/{name}/stat")).ok()?;
    Some(Process {
        id,
        parent: pid(stat.ppid)?,
        group: pid(stat.pgrp),
        session: pid(stat.session),
        // A process whose main thread has exited also looks like a zombie.
        is_zombie: stat.state == 'Z' && stat.num_threads == 1,
    })
}

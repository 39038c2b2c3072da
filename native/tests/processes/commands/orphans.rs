//! A known limit of `lock`: what survives if both of its processes are killed.

use super::lock::started;
use super::running::Running;
use super::{command, stdout_of};
use rustix::process::{Pid, Signal, kill_process};

/// The kernel kills only the job's own process group. Reaching the others takes a cgroup or a PID
/// namespace, which need privileges or break setuid programs.
#[test]
#[ignore = "fails: descendants in other process groups outlive the lock"]
fn killing_both_processes_kills_descendants_in_other_groups() {
    let cluster = started(1);
    // The job's parent renews the lease, and `timeout` starts a process group of its own.
    let script = "echo $PPID; timeout 600 sh -c 'echo $$; exec sleep 600' & wait";
    let args = ["lock", "job", "--ttl", "5", "--", "sh", "-c", script];
    let wrapper = Running::start(command(&cluster, &[1], &args));
    let next_pid = || Pid::from_raw(wrapper.line().parse().unwrap()).unwrap();
    let holder = next_pid();
    let descendant = next_pid();

    // While the wrapper is stopped, it cannot react to the holder's death.
    wrapper.signal(Signal::STOP);
    kill_process(holder, Signal::KILL).unwrap();
    wrapper.signal(Signal::KILL);
    // This returns once the lease has expired, and another client has held the lock.
    stdout_of(&cluster, &["lock", "job", "--", "true"]);

    let stat = std::fs::read_to_string(format!("/proc/{}/stat", descendant.as_raw_pid()));
    let is_running = stat.is_ok_and(|stat| !stat.contains(") Z "));
    if is_running {
        kill_process(descendant, Signal::KILL).unwrap();
    }
    assert!(!is_running, "a descendant has outlived the lock");
}

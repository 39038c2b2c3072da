//! `lock`, `elect` and `register` as Unix wrappers: their death, terminals and inherited state.

use super::lock::started;
use super::running::Running;
use super::{command, stdout_of};
use crate::common::{Cluster, wait_blocking};
use crate::launcher::{PROGRAM, wait_until_stopped};
use rustix::fs::{Mode, OFlags};
use rustix::process::{self, Pid, Signal};
use rustix::pty::{self, OpenptFlags};
use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

/// The commands that hold a lease while they run a job. The process that the user starts is the
/// wrapper. It forks a child, the holder, which renews the lease and runs the job.
const WRAPPERS: [&str; 3] = ["lock job", "elect job me", "register web --port 80"];

const NO_TERMINAL: Option<File> = None;

/// A `lock`, `elect` or `register` command line that runs a shell script as its job.
fn with_shell_job(cluster: &Cluster, args: &str, script: &str) -> Command {
    let mut command = command(cluster, &[1], &Vec::from_iter(args.split(' ')));
    command.args(["--", "sh", "-c", script]);
    command
}

/// A shell that runs a script, in which `$0` is the binary.
fn shell(cluster: &Cluster, script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", script, PROGRAM]);
    shell.env("RAFTWERK_ENDPOINT", cluster.url(1));
    shell
}

#[test]
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn job_inherits_the_huge_page_setting() {
    let cluster = started(1);
    for disabled in [0, 1] {
        let script = "grep THP_enabled /proc/self/status";
        let mut command = with_shell_job(&cluster, "lock job", script);
        // SAFETY: The closure makes one system call.
        unsafe {
            command.pre_exec(move || {
                let (value, zero): (libc::c_ulong, libc::c_ulong) = (disabled, 0);
                libc::prctl(libc::PR_SET_THP_DISABLE, value, zero, zero, zero);
                Ok(())
            });
        }
        let job = in_new_unix_session(command, NO_TERMINAL);
        assert_eq!(job.line(), format!("THP_enabled:\t{}", 1 - disabled));
    }
}

pub fn pid(line: &str) -> Pid {
    Pid::from_raw(line.parse().unwrap()).unwrap()
}

/// Starts a command in a new Unix session, with `terminal` as its controlling terminal, default
/// signal dispositions and no standard input.
#[allow(unsafe_code)]
fn in_new_unix_session(mut command: Command, terminal: Option<File>) -> Running {
    // SAFETY: The closure makes only async-signal-safe calls.
    unsafe {
        command.pre_exec(move || {
            for signal in 1..32 {
                libc::signal(signal, libc::SIG_DFL);
            }
            process::setsid()?;
            Ok(terminal.iter().try_for_each(process::ioctl_tiocsctty)?)
        });
    }
    Running::with_input(command, Stdio::null())
}

/// Starts a command with a controlling terminal, and returns that terminal's keyboard.
pub fn on_terminal(mut command: Command) -> (Running, File) {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY;
    let keyboard = pty::openpt(flags).unwrap();
    rustix::io::fcntl_setfd(&keyboard, rustix::io::FdFlags::CLOEXEC).unwrap();
    pty::grantpt(&keyboard).unwrap();
    pty::unlockpt(&keyboard).unwrap();
    let name = pty::ptsname(&keyboard, Vec::new()).unwrap();
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let terminal = File::from(rustix::fs::open(name, flags, Mode::empty()).unwrap());
    command.stderr(terminal.try_clone().unwrap());
    (
        in_new_unix_session(command, Some(terminal)),
        keyboard.into(),
    )
}

fn start(command: Command, has_terminal: bool) -> (Running, Option<File>) {
    if !has_terminal {
        return (in_new_unix_session(command, NO_TERMINAL), None);
    }
    let (job, keyboard) = on_terminal(command);
    (job, Some(keyboard))
}

fn await_release(cluster: &Cluster) {
    wait_blocking("the lease is released", || {
        stdout_of(cluster, &["lease", "list"])
            .is_empty()
            .then_some(())
    });
}

#[test]
fn killing_the_wrapper_or_its_group_kills_the_whole_job_and_releases_the_lease() {
    let cluster = started(1);
    // The job ignores signals, and starts descendants in its own process group, in another group
    // (`timeout`) and in another session (`setsid`). `wait_for_exit` waits for all of them.
    let script = "trap '' HUP TERM; sleep 600 & timeout 600 sleep 600 & \
                  (setsid sh -c 'echo started; exec sleep 600' &); wait";
    for args in WRAPPERS {
        for (has_terminal, kills_group) in [(false, false), (false, true), (true, false)] {
            let command = with_shell_job(&cluster, &format!("{args} --ttl 600"), script);
            let (wrapper, _keyboard) = start(command, has_terminal);
            assert_eq!(wrapper.line(), "started");
            if kills_group {
                process::kill_process_group(wrapper.id(), Signal::KILL).unwrap();
            } else {
                wrapper.signal(Signal::KILL);
            }
            // A process that a signal has killed has no exit code.
            assert_eq!(wrapper.wait_for_exit(), None);
            await_release(&cluster);
        }
    }
}

#[test]
fn killing_the_holder_kills_the_job() {
    let cluster = started(1);
    // The `raftwerk lock` process (the wrapper) forks a child (the holder), which renews the lease
    // and runs this script. The script prints the holder's PID, and prints `ready` when the holder
    // forwards SIGUSR1 to it. That signal ends the first `wait`, so there is a second.
    let script = "trap '' HUP USR1; sleep 600 & trap 'echo ready' USR1; echo $PPID; wait; wait";
    // Each case kills the holder. If the wrapper dies too, only the kernel can kill the script.
    for (has_terminal, wrapper_survives) in
        [(false, true), (false, false), (true, true), (true, false)]
    {
        let args = format!("lock {has_terminal}-{wrapper_survives}");
        let (wrapper, _keyboard) = start(with_shell_job(&cluster, &args, script), has_terminal);
        let holder = pid(&wrapper.line());
        wrapper.signal(Signal::USR1);
        assert_eq!(wrapper.line(), "ready");
        // To kill both, stop the wrapper first, so that it cannot react to the holder's death.
        if !wrapper_survives {
            wrapper.signal(Signal::STOP);
        }
        process::kill_process(holder, Signal::KILL).unwrap();
        if !wrapper_survives {
            wrapper.signal(Signal::KILL);
        }
        // A surviving wrapper exits with 2, which means that the lock was lost.
        assert_eq!(wrapper.wait_for_exit(), wrapper_survives.then_some(2));
    }
}

#[test]
fn the_holder_has_another_name_than_the_wrapper() {
    let cluster = started(1);
    // The job prints the name of its parent, the holder: the wrapper's child that renews the lease.
    let wrapper = in_new_unix_session(
        with_shell_job(&cluster, "lock job", "cat /proc/$PPID/comm"),
        NO_TERMINAL,
    );
    assert_eq!(wrapper.line(), "lease-holder");
    assert_eq!(wrapper.wait_for_exit(), Some(0));
}

#[test]
fn a_pipeline_outlives_the_wrapper() {
    let cluster = started(1);
    // The second half of the pipeline keeps running after the wrapper has exited. It prints no
    // lease, because the lock's lease is already released.
    let script = "set -m; \"$0\" lock job -- echo ran | { cat; \"$0\" lease list; echo done; }";
    let (pipeline, _keyboard) = on_terminal(shell(&cluster, script));
    assert_eq!(pipeline.line(), "ran");
    assert_eq!(pipeline.line(), "done");
    assert_eq!(pipeline.wait_for_exit(), Some(0));
}

#[test]
fn the_signal_that_ends_a_job_does_not_cancel_the_release() {
    let cluster = started(1);
    for args in WRAPPERS {
        let args = format!("{args} --ttl 600");
        let script = "echo $PPID; echo $$; exec sleep 600";
        let wrapper = in_new_unix_session(with_shell_job(&cluster, &args, script), NO_TERMINAL);
        let holder = pid(&wrapper.line());
        let script_pid = wrapper.line();
        // The wrapper's child (the holder) releases the lease. Stop both while the script dies, so
        // that the holder then learns of that exit and of the wrapper's signals at the same time.
        wrapper.signal(Signal::STOP);
        process::kill_process(holder, Signal::STOP).unwrap();
        wait_until_stopped(holder);
        process::kill_process(pid(&script_pid), Signal::TERM).unwrap();
        wait_blocking("the job has exited", || {
            let stat = std::fs::read_to_string(format!("/proc/{script_pid}/stat")).unwrap();
            // The script stays a zombie (`Z`), because the stopped holder cannot reap it.
            stat.contains(") Z ").then_some(())
        });
        for signal in [Signal::HUP, Signal::INT, Signal::TERM, Signal::CONT] {
            wrapper.signal(signal);
        }
        assert_eq!(wrapper.wait_for_exit(), Some(128 + Signal::TERM.as_raw()));
        assert_eq!(stdout_of(&cluster, &["lease", "list"]), "");
    }
}

#[test]
fn each_signal_is_forwarded_once() {
    let cluster = started(1);
    let script = "trap '' USR1 USR2; sleep 600 & \
                  for name in USR1 USR2 WINCH CONT; do trap \"echo $name\" $name; done; \
                  echo $PPID; while true; do wait; done";
    let wrapper = in_new_unix_session(with_shell_job(&cluster, "lock job", script), NO_TERMINAL);
    let holder = pid(&wrapper.line());
    for (name, signal) in [("WINCH", Signal::WINCH), ("CONT", Signal::CONT)] {
        for _ in 0..2 {
            wrapper.signal(signal);
            assert_eq!(wrapper.line(), name);
        }
    }
    // As with `pkill -f`, both processes get the signal, but the job must see it only once.
    for (name, signal) in [("USR1", Signal::USR1), ("USR2", Signal::USR2)] {
        wrapper.signal(signal);
        process::kill_process(holder, signal).unwrap();
        assert_eq!(wrapper.line(), name);
    }
    process::kill_process(holder, Signal::TERM).unwrap();
    assert_eq!(wrapper.wait_for_exit(), Some(128 + Signal::TERM.as_raw()));
}

#[test]
fn a_signal_to_the_group_reaches_a_job_on_a_terminal_once() {
    let cluster = started(1);
    let script = "trap '' USR1 USR2 ALRM; sleep 600 & \
                  for name in USR1 USR2 ALRM; do trap \"echo $name\" $name; done; \
                  echo $PPID; while true; do wait; done";
    let (wrapper, _keyboard) = on_terminal(with_shell_job(&cluster, "lock job", script));
    // The script prints the PID of its parent process. That is the holder, which is
    // the wrapper's child that renews the lease.
    let holder = pid(&wrapper.line());
    // Stop the wrapper, so that the script handles the group's signal before the wrapper could
    // forward a duplicate.
    wrapper.signal(Signal::STOP);
    process::kill_process_group(wrapper.id(), Signal::USR1).unwrap();
    assert_eq!(wrapper.line(), "USR1");
    wrapper.signal(Signal::CONT);
    for (name, signal) in [("USR2", Signal::USR2), ("USR1", Signal::USR1)] {
        wrapper.signal(signal);
        assert_eq!(wrapper.line(), name);
    }
    // A signal sent to the holder reaches the script even while the wrapper is stopped.
    wrapper.signal(Signal::STOP);
    process::kill_process(holder, Signal::ALARM).unwrap();
    assert_eq!(wrapper.line(), "ALRM");
    wrapper.signal(Signal::CONT);
    process::kill_process(holder, Signal::TERM).unwrap();
    assert_eq!(wrapper.wait_for_exit(), Some(128 + Signal::TERM.as_raw()));
}

#[test]
fn a_job_that_stops_itself_returns_to_the_shell() {
    let cluster = started(1);
    for signal in ["TSTP", "STOP"] {
        // `set -m` turns on job control, and `$0` is the binary. The job stops itself, which must
        // return control to the outer shell until `fg` resumes the job.
        let script = format!(
            "set -m; \"$0\" lock job -- sh -c 'kill -{signal} $$; echo resumed'; \
             echo suspended; fg >/dev/null"
        );
        let (job, _keyboard) = on_terminal(shell(&cluster, &script));
        assert_eq!(job.line(), "suspended");
        assert_eq!(job.line(), "resumed");
        assert_eq!(job.wait_for_exit(), Some(0));
    }
}

#[test]
fn a_job_with_redirected_input_can_prompt_on_the_terminal() {
    let cluster = started(1);
    for args in WRAPPERS {
        let script = "read answer </dev/tty; echo $answer";
        let (job, mut keyboard) = on_terminal(with_shell_job(&cluster, args, script));
        // No shell could resume this session, so Ctrl-Z must have no effect.
        keyboard.write_all(b"\x1asecret\n").unwrap();
        assert_eq!(job.line(), "secret");
        assert_eq!(job.wait_for_exit(), Some(0));
    }
}

#[test]
fn interrupts_reach_a_job_on_a_terminal_once() {
    let cluster = started(1);
    // A shell handles a signal at once in `wait`, but may miss one that arrives just before `read`.
    let script = "trap '' INT USR1; sleep 600 & trap 'echo interrupted' INT; \
                  trap 'echo forwarded' USR1; trap 'kill -KILL $!; exit 7' TERM; \
                  echo started; while true; do wait; done";
    let (job, mut keyboard) = on_terminal(with_shell_job(&cluster, "lock job", script));
    assert_eq!(job.line(), "started");
    // Ctrl-C.
    keyboard.write_all(b"\x03").unwrap();
    assert_eq!(job.line(), "interrupted");
    // The job got that signal directly, so the wrapper's copy may still be pending, and the kernel
    // would merge the next SIGINT with it. A round trip through the wrapper rules that out.
    job.signal(Signal::USR1);
    assert_eq!(job.line(), "forwarded");
    job.signal(Signal::INT);
    assert_eq!(job.line(), "interrupted");
    job.signal(Signal::TERM);
    assert_eq!(job.wait_for_exit(), Some(7));

    let script = "echo $$; exec sleep 600";
    let (job, mut keyboard) = on_terminal(with_shell_job(&cluster, "lock job", script));
    let name_file = format!("/proc/{}/comm", job.line());
    wait_blocking("`sleep` has replaced the shell", || {
        (std::fs::read_to_string(&name_file).unwrap() == "sleep\n").then_some(())
    });
    keyboard.write_all(b"\x03").unwrap();
    assert_eq!(
        job.wait_for_exit(),
        None,
        "the wrapper dies of SIGINT like its job"
    );
    assert_eq!(stdout_of(&cluster, &["lease", "list"]), "");
}

#[test]
fn a_suspended_job_keeps_its_lock() {
    let cluster = started(1);
    // `set -m` turns on job control, and `$0` is the binary. The shell resumes the job with `fg`
    // after one line of input, and the job ends after another.
    let script = "set -m; \"$0\" lock job --ttl 5 -- sh -c 'echo started; read end </dev/tty'; \
                  echo suspended; read line </dev/tty; fg >/dev/null";
    let (job, mut keyboard) = on_terminal(shell(&cluster, script));
    assert_eq!(job.line(), "started");
    // Ctrl-Z. The contender then waits for longer than the TTL.
    keyboard.write_all(b"\x1a").unwrap();
    assert_eq!(job.line(), "suspended");
    let contender = in_new_unix_session(
        with_shell_job(&cluster, "lock job --wait 6", "echo ran"),
        NO_TERMINAL,
    );
    // Exit status 3 means that the lock was still held when `--wait` expired.
    assert_eq!(contender.wait_for_exit(), Some(3));
    keyboard.write_all(b"resume\nend\n").unwrap();
    assert_eq!(job.wait_for_exit(), Some(0));
}

#[test]
fn processes_in_other_groups_belong_to_the_job() {
    let cluster = started(1);
    // `timeout` moves to a new process group. Its child waits until the job's shell has exited,
    // prints the lock's key and keeps running.
    let script = "timeout 600 sh -c 'while kill -0 $0 2>&-; do sleep 0.05; done; \
                  echo $RAFTWERK_LOCK_KEY; exec sleep 600' $$ &";
    for is_lost in [false, true] {
        let job = in_new_unix_session(with_shell_job(&cluster, "lock job", script), NO_TERMINAL);
        let key = job.line();
        assert_eq!(stdout_of(&cluster, &["list", "--keys"]).trim(), key);
        if is_lost {
            stdout_of(&cluster, &["del", &key]);
        } else {
            job.signal(Signal::TERM);
        }
        // Exit status 2 means that the lock was lost.
        assert_eq!(job.wait_for_exit(), Some(if is_lost { 2 } else { 0 }));
    }
}

#[test]
fn a_command_that_starts_a_session_is_still_the_job() {
    let cluster = started(1);
    // `timeout` moves to another process group of the new session.
    let script = "trap 'exit 7' TERM; timeout 600 sh -c 'echo started; exec sleep 600' & wait";
    for args in WRAPPERS {
        for has_terminal in [false, true] {
            let mut command = command(&cluster, &[1], &Vec::from_iter(args.split(' ')));
            command.args(["--", "setsid", "sh", "-c", script]);
            let (wrapper, _keyboard) = start(command, has_terminal);
            assert_eq!(wrapper.line(), "started");
            assert_ne!(stdout_of(&cluster, &["lease", "list"]), "");
            wrapper.signal(Signal::TERM);
            assert_eq!(wrapper.wait_for_exit(), Some(7));
        }
    }
}

#[test]
fn a_job_can_signal_its_group_by_its_own_id() {
    let cluster = started(1);
    let script = "sleep 600 & trap '' TERM; kill -s TERM -- -$$ && echo signaled";
    for args in WRAPPERS {
        let wrapper = in_new_unix_session(with_shell_job(&cluster, args, script), NO_TERMINAL);
        assert_eq!(wrapper.line(), "signaled");
        assert_eq!(wrapper.wait_for_exit(), Some(0));
    }
}

#[test]
fn a_script_that_execs_setsid_keeps_its_lock_and_status() {
    let cluster = started(1);
    let start = |script: &str| {
        // As with a script file, the command line does not show `setsid`.
        let mut command = with_shell_job(&cluster, "lock job", r#"exec $PREFIX sh -c "$JOB""#);
        command.envs([("PREFIX", "setsid"), ("JOB", script)]);
        in_new_unix_session(command, NO_TERMINAL)
    };
    assert_eq!(start("exit 7").wait_for_exit(), Some(7));
    let wrapper = start("trap 'exit 7' TERM; sh -c 'echo started; exec sleep 600' & wait");
    assert_eq!(wrapper.line(), "started");
    assert_ne!(stdout_of(&cluster, &["lease", "list"]), "");
    wrapper.signal(Signal::TERM);
    assert_eq!(wrapper.wait_for_exit(), Some(7));
}

#[test]
fn a_job_inherits_ignored_signals_and_descriptors() {
    let cluster = started(1);
    let probes = [
        "grep -E 'SigIgn|SigBlk' /proc/self/status",
        "ls /proc/self/fd",
    ];
    // Each probe must print the same with and without the wrapper. The second setup ignores some
    // signals, closes stdin and opens descriptor 7.
    for setup in ["", "trap '' HUP INT PIPE TSTP USR1; exec <&- 7>/dev/null;"] {
        for probe in probes {
            let output = |wrapper: &str| {
                let output = shell(&cluster, &format!("{setup} {wrapper} {probe}")).output();
                String::from_utf8(output.unwrap().stdout).unwrap()
            };
            assert_eq!(output("\"$0\" lock job --"), output(""), "{setup}");
        }
    }
}

#[test]
fn an_ignored_signal_does_not_interrupt_the_wait() {
    let cluster = started(1);
    let owner = Running::start(command(&cluster, &[1], &["lock", "job"]));
    owner.line();
    let script = "trap '' HUP; exec \"$0\" lock job -- echo ran";
    let contender = in_new_unix_session(shell(&cluster, script), NO_TERMINAL);
    wait_blocking("the contender waits", || {
        (stdout_of(&cluster, &["list"]).lines().count() == 2).then_some(())
    });
    for signal in [Signal::HUP, Signal::WINCH, Signal::CONT] {
        contender.signal(signal);
    }
    owner.signal(Signal::TERM);
    assert_eq!(contender.line(), "ran");
    assert_eq!(contender.wait_for_exit(), Some(0));
}

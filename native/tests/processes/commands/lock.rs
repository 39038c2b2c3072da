//! `lock` and `elect`.

use crate::commands::running::Running;
use crate::commands::{code, command, run, stdout_of};
use crate::common::{Cluster, wait_blocking};
use rustix::process::{Pid, Signal, kill_process};

/// The exit status of a contender whose `--wait` has expired.
const STILL_LOCKED: i32 = 3;
/// The exit status of a holder that has lost its lock.
const LOCK_LOST: i32 = 2;

/// The script for a command that wraps no job.
const NO_JOB: &str = "";

/// Starts a cluster and waits until it serves requests.
pub fn started(nodes: usize) -> Cluster {
    let cluster = Cluster::start(nodes, &[]);
    stdout_of(&cluster, &["list", "--timeout", "60"]);
    cluster
}

/// Starts `raftwerk ARGS`, wrapping a shell script unless `script` is [`NO_JOB`].
fn start(cluster: &Cluster, args: &str, script: &str) -> Running {
    let mut command = command(
        cluster,
        &cluster.ids(),
        &args.split(' ').collect::<Vec<_>>(),
    );
    if !script.is_empty() {
        command.args(["--", "sh", "-c", script]);
    }
    Running::start(command)
}

#[tokio::test]
async fn lock_is_fifo_across_leader_crash() {
    let mut cluster = started(3);
    let lock = "lock job --ttl 60 --timeout 60";
    let owner = start(&cluster, lock, NO_JOB);
    owner.line();
    let dir = tempfile::tempdir().unwrap();
    let run_order = dir.path().join("turns");
    // The watch shows when each contender has joined, which fixes their order. It starts after the
    // owner's key, which was written at revision 2.
    let arrivals = start(&cluster, "watch job/ --prefix --from 3", NO_JOB);
    let contenders = [1, 2, 3].map(|n| {
        let script = format!(
            "(echo {n}; sleep 0.1; echo {n}) >> '{}'",
            run_order.display()
        );
        let contender = start(&cluster, lock, &script);
        arrivals.line();
        contender
    });
    let leader = cluster.leader().await;
    cluster.kill(leader);
    assert_eq!(
        start(&cluster, &format!("{lock} --wait 0"), "echo ran").wait_for_exit(),
        Some(STILL_LOCKED)
    );
    assert!(!run_order.exists());
    owner.signal(Signal::TERM);
    assert_eq!(owner.wait_for_exit(), Some(0));
    assert_eq!(contenders.map(Running::wait_for_exit), [Some(0); 3]);
    assert_eq!(
        std::fs::read_to_string(run_order).unwrap(),
        "1\n1\n2\n2\n3\n3\n"
    );
    assert_eq!(stdout_of(&cluster, &["list"]), "");
}

/// A waiter cleans up after a signal (exit status 1) and after `--wait` expires.
#[test]
fn cancelled_waiter_removes_its_key_and_lease() {
    let cluster = started(1);
    let owner = start(&cluster, "lock job --ttl 600", NO_JOB);
    let key = owner.line();
    let changes = start(&cluster, "watch job/ --prefix --from 3", NO_JOB);
    // Each case is a contender, the signal that it gets while it waits, and its exit status. The
    // watch `changes` shows when its key is added and removed.
    for (args, signal, status) in [
        ("lock job --ttl 600", Some(Signal::TERM), 1),
        ("elect job me --ttl 600", Some(Signal::USR1), 1),
        ("lock job --ttl 600 --wait 1", None, STILL_LOCKED),
    ] {
        let contender = start(&cluster, args, "echo ran");
        assert!(changes.line().contains("put"));
        if let Some(signal) = signal {
            contender.signal(signal);
        }
        assert_eq!(contender.wait_for_exit(), Some(status));
        assert_eq!(stdout_of(&cluster, &["list", "--keys"]).trim(), key);
        assert_eq!(stdout_of(&cluster, &["lease", "list"]).lines().count(), 1);
        assert!(changes.line().contains("delete"));
    }
}

#[test]
fn job_gets_lock_key_and_signals_and_sets_exit_status() {
    let cluster = started(1);
    assert_eq!(
        start(&cluster, "lock job --wait 0", "exit 7").wait_for_exit(),
        Some(7)
    );
    assert_eq!(
        code(&run(&cluster, &["lock", "job", "--", "/no/such/program"])),
        1
    );
    assert_eq!(code(&run(&cluster, &["lock", "", "--", "true"])), 1);
    // Advance the revision so that the next lease ID exceeds 9, which shows that the key uses
    // hexadecimal.
    stdout_of(&cluster, &["put", "other", ""]);
    let job = start(
        &cluster,
        "lock job",
        "echo $RAFTWERK_LOCK_KEY $RAFTWERK_LOCK_REVISION; read end",
    );
    let line = job.line();
    let leases = stdout_of(&cluster, &["lease", "list"]);
    let lease: i64 = leases.split('\t').next().unwrap().parse().unwrap();
    // The job's variables hold the lock's key and the revision at which that key was created.
    assert_eq!(line, format!("job/{lease:x} 7"));
    job.signal(Signal::TERM);
    assert_eq!(job.wait_for_exit(), Some(128 + Signal::TERM.as_raw()));
    assert_eq!(stdout_of(&cluster, &["lease", "list"]), "");
}

/// The lock is lost when its key is deleted, and when its lease cannot be renewed.
#[test]
fn job_is_killed_when_lock_is_lost() {
    let mut cluster = started(1);
    let job = start(
        &cluster,
        "lock job",
        "echo $RAFTWERK_LOCK_KEY; cat; echo late",
    );
    stdout_of(&cluster, &["del", &job.line()]);
    assert_eq!(job.wait_for_exit(), Some(LOCK_LOST));
    // This job ignores SIGTERM, so it must be killed when the node goes down and renewals fail.
    let job = start(
        &cluster,
        "lock job --ttl 3 --timeout 3",
        "trap '' TERM; echo runs; cat; echo late",
    );
    job.line();
    cluster.kill(1);
    assert_eq!(job.wait_for_exit(), Some(LOCK_LOST));
}

#[test]
fn the_next_candidate_leads_when_the_leader_dies() {
    let cluster = started(1);
    // Without a candidate's value, `elect` prints the current leader. There is none yet.
    assert_eq!(code(&run(&cluster, &["elect", "web"])), 1);
    let listener = start(&cluster, "elect web --listen", NO_JOB);
    assert_eq!(listener.line(), "");
    let ada = start(&cluster, "elect web ada --ttl 3", NO_JOB);
    assert_eq!(listener.line(), "ada");
    // Ada's key has revision 2. The watch shows each later candidate, so Bob queues before Eve.
    let arrivals = start(&cluster, "watch web/ --prefix --from 3", NO_JOB);
    let [bob, eve] = ["bob", "eve"].map(|name| {
        let candidate = start(&cluster, &format!("elect web {name}"), NO_JOB);
        arrivals.line();
        candidate
    });
    // Eve's predecessor in the queue leaves, which must not make her the leader.
    bob.signal(Signal::TERM);
    assert_eq!(bob.wait_for_exit(), Some(1));
    assert_eq!(stdout_of(&cluster, &["elect", "web"]), "ada\n");
    assert_eq!(
        start(&cluster, "elect web", "echo no value").wait_for_exit(),
        Some(1)
    );
    // Dropping Ada's process kills it, which makes Eve the leader.
    drop(ada);
    assert_eq!(eve.line(), stdout_of(&cluster, &["list", "--keys"]).trim());
    assert_eq!(listener.line(), "eve");
}

#[test]
fn lease_is_held_until_process_group_exits() {
    let cluster = started(1);
    // The job's shell starts a subshell, the worker, which ignores the signals and prints its PID.
    // The signal kills only the shell. The worker then prints `orphaned` and keeps running, so the
    // lease must stay until the worker is killed too.
    let script = "(trap '' TERM USR1 ALRM; sh -c 'echo $PPID'; \
                   while kill -0 $$ 2>&-; do sleep 0.05; done; echo orphaned; read end); true";
    for (args, signal) in [
        ("lock job", Signal::TERM),
        ("elect job me", Signal::USR1),
        ("register web --port 80", Signal::ALARM),
    ] {
        let job = start(&cluster, args, script);
        let worker = Pid::from_raw(job.line().parse().unwrap()).unwrap();
        job.signal(signal);
        assert_eq!(job.line(), "orphaned");
        // This write gives a premature release of the lease time to take effect.
        stdout_of(&cluster, &["put", "barrier", ""]);
        assert_eq!(stdout_of(&cluster, &["lease", "list"]).lines().count(), 1);
        kill_process(worker, Signal::KILL).unwrap();
        assert_eq!(job.wait_for_exit(), Some(128 + signal.as_raw()));
        assert_eq!(stdout_of(&cluster, &["lease", "list"]), "");
    }
}

/// Runs a command that must succeed, and returns its output.
pub fn output_of(cluster: &Cluster, line: &str) -> String {
    stdout_of(
        cluster,
        &Vec::from_iter(line.split(' ').chain(["--timeout", "60"])),
    )
}

fn await_contenders(cluster: &Cluster, count: usize) {
    wait_blocking("the queue has the expected length", || {
        (output_of(cluster, "list job/").lines().count() == count).then_some(())
    });
}

/// An election and a DNS registration survive splits and merges, and the lock stays exclusive.
#[test]
fn locks_follow_their_keys_through_migrations() {
    let cluster = started(1);
    let listener = start(&cluster, "elect job --listen", NO_JOB);
    assert_eq!(listener.line(), "");
    let service = start(&cluster, "register web --port 80 --ttl 5", NO_JOB);
    let record_key = service.line();
    let record_listing = output_of(&cluster, &format!("list {record_key}"));
    output_of(&cluster, "range add all ..");
    let ada = start(&cluster, "elect job ada --ttl 5 --range all", NO_JOB);
    ada.line();
    assert_eq!(listener.line(), "ada");
    let bob = start(&cluster, "elect job bob --ttl 5", NO_JOB);
    await_contenders(&cluster, 2);
    // After each range change, a contender that selects `range` must find that Ada holds the lock.
    for (change, range) in [
        ("split all j --new top", "all"),
        ("merge top all", "main"),
        ("remove all", "main"),
        ("add jobs j..k", "jobs"),
    ] {
        output_of(&cluster, &format!("range {change}"));
        let contender = start(
            &cluster,
            &format!("lock job --wait 0 --range {range}"),
            "echo ran",
        );
        assert_eq!(contender.wait_for_exit(), Some(STILL_LOCKED), "{change}");
    }
    // This wait outlasts the TTL of 5 seconds, so Ada, Bob and the service must have renewed their
    // leases after the migrations.
    assert_eq!(
        start(&cluster, "lock job --wait 6", "echo ran").wait_for_exit(),
        Some(STILL_LOCKED)
    );
    assert_eq!(
        output_of(&cluster, &format!("list {record_key}")),
        record_listing
    );
    ada.signal(Signal::TERM);
    assert_eq!(ada.wait_for_exit(), Some(0));
    bob.line();
    assert_eq!(listener.line(), "bob");
    for holder in [bob, service] {
        holder.signal(Signal::TERM);
        assert_eq!(holder.wait_for_exit(), Some(0));
    }
    assert_eq!(output_of(&cluster, "list"), "");
}

#[test]
fn split_inside_queue_preserves_mutual_exclusion() {
    let cluster = started(1);
    let contend = || {
        start(
            &cluster,
            "lock job",
            "echo $RAFTWERK_LOCK_REVISION; read end",
        )
    };
    // After each range change, the lock stays exclusive and the next holder's fencing token is
    // higher.
    let mut holder = contend();
    let mut token: u64 = holder.line().parse().unwrap();
    // A contender's key is `job/` followed by its lease ID in hexadecimal. `low` takes all those
    // keys. `top` takes none, but adds a range boundary inside the prefix `job/`.
    for change in [
        "add low job/0..job/g",
        "add top job/~0..",
        "remove top",
        "remove low",
    ] {
        output_of(&cluster, &format!("range {change}"));
        assert_eq!(
            start(&cluster, "lock job --wait 0", "echo ran").wait_for_exit(),
            Some(STILL_LOCKED),
            "{change}"
        );
        let next = contend();
        await_contenders(&cluster, 2);
        holder.signal(Signal::TERM);
        assert_eq!(holder.wait_for_exit(), Some(128 + Signal::TERM.as_raw()));
        let next_token = next.line().parse().unwrap();
        assert!(next_token > token, "{change}");
        holder = next;
        token = next_token;
    }
}

#[test]
fn a_range_used_as_a_separate_store_has_its_own_locks() {
    let cluster = started(1);
    output_of(&cluster, "range add app x..y");
    let holder = start(&cluster, "lock job --range app", NO_JOB);
    holder.line();
    assert_eq!(
        start(&cluster, "lock job --wait 0", "true").wait_for_exit(),
        Some(0)
    );
    assert_eq!(
        start(&cluster, "lock job --wait 0 --range app", "true").wait_for_exit(),
        Some(STILL_LOCKED)
    );
}

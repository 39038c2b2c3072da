//! `lock`: waits for a lock, and holds it while a command runs. An election is a lock with a value.
//!
//! Guarantees: the command starts only while this process owns the lock. If the lease cannot be
//! renewed, the command is killed before the lease can expire. It is also killed if this process dies;
//! `wrapper` explains how.

mod descendants;
mod group;
mod holder;
mod job;
mod queue;
mod signals;
#[cfg(target_os = "linux")]
mod tether;
mod witness;
pub mod wrapper;

pub use job::Job;
pub use queue::Queue;
pub use signals::Signals;

use crate::base::encoding::escape_bytes;
use crate::base::output::{Failure, Output, emit, print_stderr};
use crate::base::terminal;
use crate::client::ClientFlags;
use crate::client::endpoints::{Endpoints, RETRY_DELAY};
use crate::jobs::lease::LeaseKeeper;
use clap::Args;
use holder::Holder;
use raftwerk_server::options::units;
use raftwerk_wire::client::Item;
use raftwerk_wire::problem::ErrorKind;
use serde_json::json;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::process::ExitCode;
use std::time::Duration;
use tokio::sync::SetOnce;
use tokio::time::{sleep, timeout};

pub const HELP: &str = "\
Examples:
  raftwerk lock nightly -- ./backup.sh
  raftwerk lock nightly --wait 0 -- ./backup.sh    # skip if already locked

Contenders are served in arrival order. As in etcd, each one creates the key NAME/LEASE, with its
lease ID in hexadecimal. Any other key under NAME/ that is ahead in the queue is an error. Without
COMMAND, raftwerk prints the key once it has the lock, and holds the lock until Ctrl-C or SIGTERM. With
COMMAND, its output is passed through, and --json applies only to errors from raftwerk.

The key's value has the user, host, process ID and start time, but not COMMAND. A contender that waits
or gives up prints those of the holder.

The lock is released once COMMAND and its descendants have exited, except daemons that start their own
session. COMMAND inherits the terminal, open files and ignored signals, and other signals are forwarded
to it, except stop signals. Ctrl-Z suspends COMMAND and keeps the lock. If the key is deleted or the
lease is about to expire, COMMAND and its descendants receive SIGTERM, then SIGKILL within 2 seconds.

A second raftwerk process renews the lease. If either process is killed, the other kills COMMAND and
its descendants. That cannot stop another user's processes or cover a paused host. To fence COMMAND's
writes, use a `txn` that requires the create_revision of $RAFTWERK_LOCK_KEY to equal
$RAFTWERK_LOCK_REVISION. This fencing token increases with each holder.

The exit status is COMMAND's, except:
  1  An error or signal occurred before COMMAND started.
  2  The key was lost while it was held.
  3  --wait expired before COMMAND started.";

/// The job gets SIGTERM once this percentage of the TTL has elapsed without a renewal.
const TERM_AT_PERCENT: u32 = 80;
/// The job gets SIGKILL at this percentage. The remainder allows for a faster clock on the leader.
const KILL_AT_PERCENT: u32 = 90;
/// The maximum delay from SIGTERM to SIGKILL. If the key was deleted, the next holder is already
/// running.
const GRACE: Duration = Duration::from_secs(2);
/// How long a contender whose `--wait` has expired tries to learn the current holder.
const HOLDER_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a process joins a queue.
#[derive(Clone, Copy)]
pub enum Purpose<'a> {
    /// Its key describes the process.
    Lock,
    /// Its key has this value.
    Election(&'a [u8]),
}

/// What a process puts in the queue.
struct Contender<'a> {
    name: &'a OsString,
    purpose: Purpose<'a>,
    value: Vec<u8>,
}

/// Flags of `lock`.
#[derive(Debug, Args)]
pub struct LockFlags {
    /// Lock name.
    pub name: OsString,
    #[command(flatten)]
    pub hold: HoldFlags,
}

/// Flags that `lock` and `elect` share.
#[derive(Debug, Args)]
pub struct HoldFlags {
    /// Lease TTL. If this process dies, the next contender waits up to this long.
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    #[arg(value_parser = units::within::<u64>(units::seconds, 2..=86_400))]
    ttl: u64,
    /// Maximum time to wait for other contenders. 0 fails immediately [default: no limit].
    #[arg(long, value_name = "SECONDS")]
    #[arg(value_parser = units::within::<u32>(units::seconds, 0..=u32::MAX.into()))]
    wait: Option<u32>,
    #[command(flatten)]
    pub client_flags: ClientFlags,
    /// Command to run, with its arguments.
    #[arg(last = true)]
    command: Vec<OsString>,
}

/// Takes a lock, holds it and releases it.
pub fn run(name: &OsString, purpose: Purpose, flags: &HoldFlags) -> ExitCode {
    let has_job = !flags.command.is_empty();
    let holder = Holder::current();
    wrapper::run(&flags.client_flags, has_job, async |endpoints, signals| {
        let value = match purpose {
            Purpose::Lock => holder.into_value(endpoints),
            Purpose::Election(value) => value.to_vec(),
        };
        let contender = Contender {
            name,
            purpose,
            value,
        };
        lock(endpoints, &contender, flags, signals).await
    })
}

/// Acquires the lock unless a signal arrives first, holds it, and always releases the lease.
async fn lock(
    endpoints: &Endpoints,
    contender: &Contender<'_>,
    flags: &HoldFlags,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    let mut lease = None;
    let acquired = tokio::select! {
        acquired = acquire(endpoints, contender, flags, &mut lease) => acquired.map_err(not_run),
        failure = signals.interruption() => Err(failure),
    };
    let status = match acquired {
        Ok((queue, own_key, keeper)) => hold(&queue, &own_key, keeper, flags, signals).await,
        Err(failure) => Err(failure),
    };
    if let Some(keeper) = lease {
        signals.clean_up(keeper.release()).await;
    }
    status
}

/// Marks a failure as definite: whatever happened to the request, the job did not run.
pub fn not_run(failure: Failure) -> Failure {
    Failure {
        outcome_unknown: false,
        ..failure
    }
}

/// Joins the queue and waits until this process owns the lock. The lease is stored in `lease`, so
/// that the caller can release it even if this is cancelled.
async fn acquire<'a>(
    endpoints: &Endpoints,
    contender: &Contender<'_>,
    flags: &HoldFlags,
    lease: &'a mut Option<LeaseKeeper>,
) -> Result<(Queue, Item, &'a LeaseKeeper), Failure> {
    let queue = Queue::open(endpoints, contender.name).await?;
    let key = queue.join(lease, flags.ttl, &contender.value).await?;
    let keeper = lease.as_ref().expect("joining grants a lease");
    let first_owner = SetOnce::new();
    let acquired = async {
        let own_key = queue
            .wait_for_turn(&key, keeper, |owner| drop(first_owner.set(owner.clone())))
            .await?;
        // A running job is terminated once `TERM_AT_PERCENT` of the TTL passes without a renewal.
        // After an outage, that point may be close. So if more than half of that time has already
        // passed, delay the job until `keep_alive` below has renewed the lease.
        while keeper.time_until(TERM_AT_PERCENT / 2).is_none() {
            sleep(RETRY_DELAY).await;
        }
        Ok(own_key)
    };
    // `--wait` counts only from the moment when another contender is found ahead of this one.
    let wait_expired = async {
        let owner = first_owner.wait().await;
        let message = match contender.purpose {
            Purpose::Lock => wait_for_holder(&queue, owner, &key, flags.wait).await?,
            Purpose::Election(_) => expire(flags.wait?, "another contender").await,
        };
        Some(Failure {
            // No server sent this error. The kind selects exit status 3.
            server_error: Some(ErrorKind::PreconditionFailed),
            ..Failure::new("locked", message)
        })
    };
    let own_key = tokio::select! {
        own_key = acquired => own_key,
        lease_error = keeper.keep_alive() => Err(lease_error),
        Some(failure) = wait_expired => Err(failure),
    };
    Ok((queue, own_key?, keeper))
}

/// Waits out `--wait`, and returns the error message.
async fn expire(seconds: u32, owner: &str) -> String {
    sleep(Duration::from_secs(seconds.into())).await;
    match seconds {
        0 => format!("the lock is held by {owner}, and --wait is 0"),
        _ => format!("timed out after {seconds} s waiting for {owner}"),
    }
}

/// Like [`expire`], but names the holder before and after the wait. Returns `None` if there is no limit.
async fn wait_for_holder(
    queue: &Queue,
    owner: &Item,
    own_key: &[u8],
    seconds: Option<u32>,
) -> Option<String> {
    let owner = holder::describe(owner);
    if seconds == Some(0) {
        return Some(expire(0, &owner).await);
    }
    print_stderr(&format!("waiting for the lock, which is held by {owner}"));
    let mut message = expire(seconds?, "another contender").await;
    // A contender watches only its predecessor, so it may have missed a change of the holder.
    if let Ok(Ok(Some(owner))) = timeout(HOLDER_TIMEOUT, queue.owner()).await
        && queue::key_of(&owner).is_ok_and(|key| key != own_key)
    {
        message += &format!("; the lock is held by {}", holder::describe(&owner));
    }
    Some(message)
}

/// Holds the lock until the command exits or, without a command, until a signal arrives.
async fn hold(
    queue: &Queue,
    own_key: &Item,
    keeper: &LeaseKeeper,
    flags: &HoldFlags,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    terminal::prevent_suspension();
    let lock_lost = wait_for_loss(queue, own_key, keeper);
    let Some((program, arguments)) = flags.command.split_first() else {
        let key = escape_bytes(&queue::key_of(own_key)?);
        emit(&Output::line(json!(own_key), key), flags.client_flags.json)?;
        return tokio::select! {
            biased;
            failure = lock_lost => Err(failure),
            _ = signals.interruption() => Ok(0),
        };
    };
    let environment = vec![
        (
            "RAFTWERK_LOCK_KEY",
            OsString::from_vec(queue::key_of(own_key)?),
        ),
        (
            "RAFTWERK_LOCK_REVISION",
            own_key.create_revision.to_string().into(),
        ),
    ];
    let mut job = Job::start(program, arguments, environment)?;
    let failure = tokio::select! {
        // If this process was paused, the lock may have expired before the command exited. Both
        // branches are then ready, and the lost lock must be reported instead of the exit status.
        biased;
        failure = lock_lost => failure,
        status = job.run(signals) => return Ok(status),
    };
    // The lock is lost or about to be. Stop the job before the lease can expire.
    let grace = keeper
        .time_until(KILL_AT_PERCENT)
        .unwrap_or_default()
        .min(GRACE);
    job.terminate(grace, signals).await;
    Err(failure)
}

/// Keeps renewing the lease, and returns when the lock is lost or about to be.
async fn wait_for_loss(queue: &Queue, own_key: &Item, keeper: &LeaseKeeper) -> Failure {
    let deleted = async {
        // While no node responds, rely on the lease's expiry instead.
        while queue.wait_for_departure(own_key, keeper).await.is_err() {
            sleep(RETRY_DELAY).await;
        }
    };
    let message = tokio::select! {
        () = keeper.wait_until_elapsed(TERM_AT_PERCENT) => "its lease could not be renewed in time".to_string(),
        failure = keeper.keep_alive() => if failure.is_access_denied() {
            failure.detail
        } else {
            "its lease expired or was revoked".to_string()
        },
        () = deleted => "it was deleted".to_string(),
    };
    let detail = format!("lost {}: {message}", escape_bytes(own_key.key.as_bytes()));
    Failure {
        // The job may have done part of its work.
        outcome_unknown: true,
        ..Failure::new("lock_lost", detail)
    }
}

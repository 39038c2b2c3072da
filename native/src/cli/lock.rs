//! `lock`: waits for a lock, and holds it while a command runs. An election is a lock with a value.
//!
//! Guarantees: the command starts only while this process owns the lock. If the lease cannot be
//! renewed, the command is killed before the lease can expire, provided that this process runs.

mod descendants;
mod job;
mod queue;

pub use job::Job;
pub use queue::Queue;

use super::ClientFlags;
use super::endpoints::{Endpoints, PAUSE};
use super::lease::Keeper;
use super::output::{Failure, Output, emit};
use super::terminal;
use super::words::shown;
use clap::Args;
use raftwerk_server::options::units;
use raftwerk_server::signals::Signals;
use raftwerk_wire::client::Item;
use raftwerk_wire::problem::ErrorKind;
use rustix::process::Signal;
use serde_json::json;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

pub const HELP: &str = "\
Examples:
  raftwerk lock nightly -- ./backup.sh
  raftwerk lock nightly --wait 0 -- ./backup.sh    # skip if already locked

Contenders are served in arrival order. As in etcd, each one creates the key NAME/LEASE, with its
lease ID in hexadecimal, so do not store other keys or locks under NAME/. Without COMMAND, raftwerk
prints the key once it has the lock, and holds the lock until Ctrl-C or SIGTERM. With COMMAND, its
output is passed through, and --json applies only to errors from raftwerk.

The lock is released once COMMAND's whole process group has exited. Signals are forwarded to the
group, and Ctrl-Z is ignored. If the key is deleted or the lease is about to expire, the group receives
SIGTERM, then SIGKILL within 2 seconds.

COMMAND keeps running if raftwerk receives SIGSTOP or SIGKILL, or crashes (SIGSEGV, SIGBUS, SIGILL,
SIGFPE). To fence its writes, use a `txn` that requires the create_revision of $RAFTWERK_LOCK_KEY to
equal $RAFTWERK_LOCK_REVISION. This fencing token increases with each holder.

The exit status is COMMAND's, except:
  1  An error or signal occurred before COMMAND started.
  2  The key was lost while it was held.
  3  --wait expired before COMMAND started.";

/// When this percentage of the lease has passed without a renewal, the command is asked to end.
const TERM_AT: u32 = 80;
/// And here it is killed. The rest allows for a clock of the leader that is faster.
const KILL_AT: u32 = 90;
/// The longest time between the two: after a deletion, the next owner has already begun.
const GRACE: Duration = Duration::from_secs(2);

/// Flags of `lock`.
#[derive(Debug, Args)]
pub struct LockFlags {
    /// Lock name.
    pub(super) name: OsString,
    #[command(flatten)]
    pub(super) hold: HoldFlags,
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
    pub(super) reach: ClientFlags,
    /// Command to run, with its arguments.
    #[arg(last = true)]
    command: Vec<OsString>,
}

/// Takes a lock, holds it and releases it. Returns the exit status.
pub async fn lock(
    to: &Endpoints,
    name: &OsString,
    value: &[u8],
    flags: &HoldFlags,
) -> Result<u8, Failure> {
    let signals = Signals::catch().and_then(Signals::catch_hangup);
    let mut signals = signals.map_err(|why| Failure::new("runtime", why))?;
    let mut lease = None;
    let acquired = tokio::select! {
        acquired = acquire(to, name, value, flags, &mut lease) => acquired.map_err(not_run),
        signal = signals.next() => Err(Failure::new("interrupted", format!("received {signal}"))),
    };
    let status = match acquired {
        Ok((queue, own, keeper)) => hold(&queue, &own, keeper, flags, &mut signals).await,
        Err(failure) => Err(failure),
    };
    if let Some(keeper) = lease {
        tokio::select! {
            () = keeper.release() => {}
            _ = signals.next() => {}
        }
    }
    status
}

/// Whatever became of a request, the command did not run.
pub fn not_run(failure: Failure) -> Failure {
    Failure {
        unknown: false,
        ..failure
    }
}

async fn acquire<'a>(
    to: &Endpoints,
    name: &OsString,
    value: &[u8],
    flags: &HoldFlags,
    lease: &'a mut Option<Keeper>,
) -> Result<(Queue, Item, &'a Keeper), Failure> {
    let queue = Queue::open(to, name).await?;
    let key = queue.join(lease, flags.ttl, value).await?;
    let keeper = lease.as_ref().expect("joining grants a lease");
    let taken = Notify::new();
    let turn = async {
        let own = queue.turn(&key, keeper, || taken.notify_one()).await?;
        // After an outage, the lease has to be renewed before anything relies on it.
        while keeper.time_until(TERM_AT / 2).is_none() {
            sleep(PAUSE).await;
        }
        Ok(own)
    };
    let too_long = async {
        taken.notified().await;
        let seconds = flags.wait?;
        sleep(Duration::from_secs(seconds.into())).await;
        Some(Failure {
            answer: Some(ErrorKind::PreconditionFailed),
            ..Failure::new(
                "locked",
                format!("timed out after {seconds} s waiting for another contender"),
            )
        })
    };
    let own = tokio::select! {
        own = turn => own,
        ended = keeper.keep() => Err(ended),
        Some(failure) = too_long => Err(failure),
    };
    Ok((queue, own?, keeper))
}

async fn hold(
    queue: &Queue,
    own: &Item,
    keeper: &Keeper,
    flags: &HoldFlags,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    terminal::prevent_suspension();
    let mut loss = std::pin::pin!(loss(queue, own, keeper));
    let Some((program, arguments)) = flags.command.split_first() else {
        let key = shown(&queue::key_of(own)?);
        emit(&Output::line(json!(own), key), flags.reach.json)?;
        return tokio::select! {
            biased;
            failure = loss => Err(failure),
            _ = signals.next() => Ok(0),
        };
    };
    let environment = vec![
        ("RAFTWERK_LOCK_KEY", OsString::from_vec(queue::key_of(own)?)),
        (
            "RAFTWERK_LOCK_REVISION",
            own.create_revision.to_string().into(),
        ),
    ];
    let mut job = Job::start(program, arguments, environment)?;
    let failure = loop {
        tokio::select! {
            // If this process was frozen, the command may have ended without the lock.
            biased;
            failure = &mut loss => break failure,
            status = job.end() => return Ok(status),
            signal = signals.next() => job.pass_on(signal),
        }
    };
    job.signal(Signal::TERM);
    let grace = keeper.time_until(KILL_AT).unwrap_or_default().min(GRACE);
    let _ = timeout(grace, job.end()).await;
    // Descendants that cannot be signaled must not hide the loss.
    let _ = timeout(GRACE, job.kill()).await;
    Err(failure)
}

/// Keeps the lock, and returns when it is lost or about to be.
async fn loss(queue: &Queue, own: &Item, keeper: &Keeper) -> Failure {
    let deleted = async {
        // While no node answers, the lease decides.
        while queue.departure(own, keeper).await.is_err() {
            sleep(PAUSE).await;
        }
    };
    let why = tokio::select! {
        () = keeper.elapsed(TERM_AT) => "its lease could not be renewed in time",
        _ = keeper.keep() => "its lease expired or was revoked",
        () = deleted => "it was deleted",
    };
    let detail = format!("lost {}: {why}", shown(own.key.as_bytes()));
    Failure {
        unknown: true,
        ..Failure::new("lock_lost", detail)
    }
}

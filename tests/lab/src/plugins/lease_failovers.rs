//! A final check: abandoned leases must expire even though the leader of `main` keeps changing.
//!
//! The seed selects one of three variants:
//!
//! - A renewal first races with a leadership transfer.
//! - A restarted leader first regains its leadership. Then each node restarts just before it becomes
//!   leader, as in a rolling upgrade.
//! - There is first no leader for a full TTL, which must not expire the leases.

use super::clients::{Response, leader_read, write};
use super::ledger::{Incarnation, StateChecker};
use crate::runner::{CheckError, Context, Plugin};
use raftwerk_kv::Command;
use raftwerk_node::node::MAIN;
use raftwerk_node::{ReadSubject, ReplicaRequest};
use raftwerk_sim::ranges::Event;
use raftwerk_sim::{Action, HEALING_TIME};
use raftwerk_wire::ids::NodeId;

const TTL: u64 = 2_000_000;
/// A failover may restart the TTL once. The extra second allows for elections and commits.
const MAX_LIFETIME: u64 = 2 * TTL + 1_000_000;
/// The pause before and after each leadership transfer, in microseconds.
const PAUSE: u64 = 200_000;
/// A leader delays a leadership transfer for at most this long, to tell its successor how much time
/// each lease has left.
const MAX_TRANSFER_DELAY: u64 = 1_000_000;

/// What happens before the leadership transfers, as the module documentation describes.
#[derive(Clone, Copy, PartialEq)]
enum Variant {
    RenewalDuringTransfer,
    RollingRestart,
    Outage,
}

pub struct LeaseFailovers;

impl Plugin for LeaseFailovers {
    fn finish(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        StateChecker.tick(cx)?;
        let variant = match cx.seed % 3 {
            0 => Variant::RenewalDuringTransfer,
            1 => Variant::RollingRestart,
            _ => Variant::Outage,
        };
        match variant {
            Variant::RenewalDuringTransfer => check_renewal_during_transfer(cx)?,
            Variant::RollingRestart => check_transfer_after_election(cx)?,
            Variant::Outage => {}
        }
        // Abandon two leases: one that was renewed once, and one that was never renewed.
        let leases = [grant(cx, TTL)?, grant(cx, TTL)?];
        renew(cx, leases[0])?;
        if variant == Variant::Outage {
            check_outage(cx, leases.to_vec())?;
        }
        // Keep transferring leadership until both leases have expired.
        let deadline = cx.cluster.now() + MAX_LIFETIME;
        while let Some(lease) = leases
            .iter()
            .find(|lease| !cx.expected.leases.has_ended(**lease))
        {
            if cx.cluster.now() > deadline {
                return Err(format!("leader changes keep a lease alive: {lease}").into());
            }
            transfer_leadership(cx, variant == Variant::RollingRestart)?;
        }
        Ok(())
    }
}

/// Grants a new lease, and returns its ID. `ttl` is in microseconds.
fn grant(cx: &mut Context, ttl: u64) -> Result<i64, CheckError> {
    let lease = cx.clients.next_id().cast_signed();
    let seconds = ttl / 1_000_000;
    cx.expected.leases.register(lease, seconds);
    start_ttl(cx, lease, &write(Command::GrantLease { lease, seconds }))?;
    Ok(lease)
}

fn renew(cx: &mut Context, lease: i64) -> Result<(), CheckError> {
    start_ttl(cx, lease, &leader_read(cx, ReadSubject::Renewal(lease)))
}

/// Retries a grant or a renewal until it is acknowledged.
fn start_ttl(cx: &mut Context, lease: i64, request: &ReplicaRequest) -> Result<(), CheckError> {
    let sent_at = cx.expected.leases.now;
    let mut call = None;
    run_until(cx, |cx| {
        // Wait while the call is pending. Send it again if it has failed, or has not been sent.
        match call.map(|call| cx.clients.response(call)) {
            Some(Some(Response::Written(..) | Response::Read(_))) => return true,
            Some(None) => {}
            _ => {
                call = cx
                    .leader(MAIN)
                    .and_then(|leader| cx.send(leader, request.clone()))
            }
        }
        false
    })?;
    cx.expected
        .leases
        .record_renewal(lease, sent_at, Incarnation::local(&cx.cluster, MAIN))
}

/// Renews a lease while the leader is transferring its leadership. The leader has just logged the
/// leases' remaining TTLs for its successor, and that older value must not undo the renewal. The
/// lease checks that run during `sleep` fail if the lease ends early.
fn check_renewal_during_transfer(cx: &mut Context) -> Result<(), CheckError> {
    let lease = grant(cx, TTL)?;
    renew(cx, lease)?;
    sleep(cx, 2 * PAUSE)?;
    request_transfer(cx, None);
    renew(cx, lease)?;
    sleep(cx, TTL)
}

/// Checks that a leadership transfer right after an election does not reset a lease's TTL.
///
/// The leader S1 restarts, and so forgets how much time the leases have left. S2 is elected, and is
/// asked at once to transfer the leadership back. S2 must first log the remaining TTLs for S1.
fn check_transfer_after_election(cx: &mut Context) -> Result<(), CheckError> {
    let counts = |cx: &Context| cx.cluster.group(MAIN).counts();
    let before = counts(cx);
    // A node that has started from a snapshot may give all leases a full TTL, unless it has applied
    // a renewal since. That would look like the bug, so put a renewal of another lease into the log
    // first.
    let unrelated_lease = grant(cx, TTL)?;
    renew(cx, unrelated_lease)?;
    // Let five sixths of this lease's TTL pass, so that a reset would be obvious.
    let lease = grant(cx, 3 * TTL)?;
    sleep(cx, 5 * TTL / 2)?;
    let old_leader = leader(cx);
    let elections = counts(cx).elections;
    cx.perform(Event::Crash(NodeId(old_leader)));
    cx.perform(Event::Start(NodeId(old_leader)));
    run_until(cx, |cx| counts(cx).elections > elections)?;
    if leader(cx) == old_leader {
        // The restarted node has won the election, so there is no transfer to test.
        return Ok(());
    }
    let any_index = 0;
    let must_delay_transfer = !leader_knows_ttls(cx, any_index);
    request_transfer(cx, Some(old_leader));
    sleep(cx, MAX_TRANSFER_DELAY)?;
    let has_transferred = leader(cx) == old_leader;
    // The restarted node expires nothing until it has replayed its log, which can take seconds.
    run_until(cx, |cx| {
        cx.leader(MAIN).is_some() && leader_knows_ttls(cx, any_index)
    })?;
    // Wait for the lease to expire. It was granted for `3 * TTL`, and has less than `TTL / 2` left.
    // So it outlasts this deadline only if its TTL was reset.
    let deadline = cx.cluster.now() + 2 * TTL;
    run_until(cx, |cx| {
        cx.expected.leases.has_ended(lease) || cx.cluster.now() >= deadline
    })?;
    // Two elections are expected: one after the crash, and one for the transfer. A further election
    // or an installed snapshot may legitimately restart the TTL.
    let after = counts(cx);
    if has_transferred
        && (after.elections, after.installs) == (before.elections + 2, before.installs)
    {
        cx.count(
            "transfers.delayed_after_election",
            must_delay_transfer.into(),
        );
        if !cx.expected.leases.has_ended(lease) {
            return Err(format!("a leadership transfer resets a TTL: lease {lease}").into());
        }
    }
    Ok(())
}

fn request_transfer(cx: &mut Context, to: Option<u64>) {
    let node = leader(cx);
    cx.cluster
        .group_mut(MAIN)
        .act(&Action::Transfer { node, to })
        .ok();
}

/// Checks that leases survive a whole TTL without a leader. Their clients could not renew them
/// during that time, and must get a chance to do so afterwards.
fn check_outage(cx: &mut Context, mut leases: Vec<i64>) -> Result<(), CheckError> {
    // Lets the followers apply the grants.
    sleep(cx, PAUSE)?;
    // Ignore leases that are close to their expiry already.
    leases.retain(|lease| cx.expected.leases.time_left(*lease) > TTL / 2);
    cx.perform(Event::Crash(NodeId(leader(cx))));
    for (node, _) in Vec::from_iter(cx.cluster.nodes()) {
        cx.cluster
            .group_mut(MAIN)
            .act(&Action::Isolate(node.0))
            .ok();
    }
    sleep(cx, TTL)?;
    cx.cluster.heal();
    let committed = cx.cluster.group(MAIN).committed();
    run_until(cx, |cx| cx.cluster.group(MAIN).committed() > committed)?;
    sleep(cx, PAUSE)?;
    match leases
        .iter()
        .find(|lease| cx.expected.leases.has_ended(**lease))
    {
        Some(lease) => Err(format!("a lease expires before it can be renewed: {lease}").into()),
        None => Ok(()),
    }
}

/// Transfers leadership to the next voter in ID order, optionally restarting that voter first.
fn transfer_leadership(cx: &mut Context, restarts: bool) -> Result<(), CheckError> {
    let node = leader(cx);
    let voters = cx.cluster.group(MAIN).members().voters;
    let next = voters
        .iter()
        .find(|voter| voter.0 > node)
        .unwrap_or(&voters[0])
        .0;
    // Do not restart the only voter. No other node could tell it how much time the leases have
    // left.
    if restarts && next != node {
        cx.perform(Event::Crash(NodeId(next)));
        cx.perform(Event::Start(NodeId(next)));
    }
    sleep(cx, PAUSE)?;
    // Wait until the next leader has caught up with the most advanced replica.
    let applied = cx.clients.newest_stores[&MAIN].applied();
    run_until(cx, |cx| {
        cx.cluster
            .group(MAIN)
            .store(next)
            .is_some_and(|store| store.applied() >= applied)
    })?;
    if !leader_knows_ttls(cx, applied) {
        cx.count("transfers.delayed_by_apply", 1);
    }
    request_transfer(cx, Some(next));
    sleep(cx, PAUSE)
}

/// Whether the leader has applied `min_index` and an entry of its own term. Until then it does not
/// know how much time each lease has left. It must pass those times to its successor, so it has to
/// delay a leadership transfer.
fn leader_knows_ttls(cx: &Context, min_index: u64) -> bool {
    cx.cluster.group(MAIN).raft(leader(cx)).is_some_and(|raft| {
        let view = raft.view();
        view.applied().0 >= min_index && view.term_at(view.applied()) == Some(view.term())
    })
}

fn leader(cx: &Context) -> u64 {
    let (_, node) = cx.leader(MAIN).expect("a leader has granted the leases");
    node.0
}

fn sleep(cx: &mut Context, duration: u64) -> Result<(), CheckError> {
    let end = cx.cluster.now() + duration;
    run_until(cx, |cx| cx.cluster.now() >= end)
}

/// Runs the cluster and its checks until the condition holds. A timeout is a liveness violation.
fn run_until(
    cx: &mut Context,
    mut is_done: impl FnMut(&mut Context) -> bool,
) -> Result<(), CheckError> {
    let deadline = cx.cluster.now() + HEALING_TIME;
    while !is_done(cx) {
        if cx.cluster.now() > deadline {
            return Err("`main` makes no progress after healing".into());
        }
        cx.tick()?;
        StateChecker.tick(cx)?;
    }
    Ok(())
}

//! Clients whose revocations race with the expiry of a lease. Their leases have no keys, and stay in `main`.

use super::clients::{Response, write};
use crate::runner::{CheckError, Context, Phase, Plugin, Source, Streams};
use raftwerk_kv::{Command, CommandResult, SessionTag, Store};
use raftwerk_node::AppliedWrite;
use raftwerk_node::node::MAIN;
use raftwerk_sim::Stream;
use raftwerk_sim::ranges::TICK;
use raftwerk_wire::view::NodeCondition::Frozen;
use std::collections::VecDeque;

/// In microseconds.
const TTL: u64 = 1_000_000;
/// Other workloads use positive IDs.
const REGRANTED_LEASE: i64 = -1;
const CONTESTED_LEASE: i64 = -2;
/// A session ID that no run reaches.
const UNKNOWN_SESSION: u64 = 1 << 40;
/// How many revocations may still find the lease after its deadline. A leader that was stalled may
/// propose one batch of waiting requests before it checks for expired leases.
const MAX_LATE_REVOCATIONS: u64 = 20;
/// If a leader stops for less than `LONG_PAUSE`, the first `COUNTED_PAUSE` still counts toward TTLs.
const LONG_PAUSE: u64 = 1_000_000;
const COUNTED_PAUSE: u64 = 400_000;

/// Revokes a lease just before it expires, and immediately grants its ID again. The new lease must survive.
pub struct Regrants {
    rng: Stream,
    /// The latest grant, and when it was sent.
    call: Option<u64>,
    sent_at: u64,
    /// When to revoke and grant the lease again.
    next_regrant_at: u64,
    /// A log index at or after the latest grant, once that grant is acknowledged.
    granted_index: Option<u64>,
}

impl Regrants {
    pub fn new(streams: &mut Streams) -> Regrants {
        Regrants {
            rng: streams.claim(Source::Regrants),
            call: None,
            sent_at: 0,
            next_regrant_at: 0,
            granted_index: None,
        }
    }
}

impl Plugin for Regrants {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let now = cx.cluster.now();
        // Once the grant is acknowledged, schedule the next one for just before its expiry.
        if let Some((write, store)) = self.call.and_then(|call| take_applied_write(cx, call))
            && matches!(write.result, CommandResult::LeaseGranted { .. })
        {
            cx.count("leases.regranted", 1);
            self.granted_index = Some(store.applied());
            self.next_regrant_at = now + TTL - self.rng.below(TTL / 8);
        }
        // The bug to catch is that the expiry of the revoked lease deletes the new lease with the same
        // ID. So once the leader has applied the grant, the lease must last at least half its TTL.
        if let Some((index, store)) = self.granted_index.zip(leader_store(cx))
            && store.applied() >= index
            && store.lease(REGRANTED_LEASE).is_none()
            && now < self.sent_at + TTL / 2
        {
            return Err(format!(
                "a re-granted lease expires early: after {} µs",
                now - self.sent_at
            )
            .into());
        }
        if cx.phase == Phase::Faults && now >= self.next_regrant_at {
            send_to_leader(cx, revocation(REGRANTED_LEASE));
            self.call = send_to_leader(cx, grant(REGRANTED_LEASE));
            self.sent_at = now;
            self.next_regrant_at = now + TTL;
            self.granted_index = None;
        }
        Ok(())
    }
}

/// Keeps revoking a lease in an unknown session. The store rejects that, and the lease must still expire.
#[derive(Default)]
pub struct RejectedRevocations {
    recent_calls: VecDeque<SentCall>,
    /// The first rejected revocation of the latest term that has had one.
    first_rejection: Option<Rejection>,
    /// Revocations that were sent after the lease's deadline, and applied before its expiry.
    late_revocations: u64,
    /// For how long the leader has been frozen.
    leader_pause: u64,
}

struct SentCall {
    id: u64,
    sent_at: u64,
}

/// A rejected revocation, which shows that the lease existed at that time.
#[derive(Clone, Copy)]
struct Rejection {
    term: u64,
    seen_at: u64,
}

impl Plugin for RejectedRevocations {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let now = cx.cluster.now();
        // With adaptive timeouts, a leader's own pause stops the countdown.
        let main = cx.cluster.group(MAIN);
        if let Some(leader) = main.newest_leader()
            && main.setup().adaptive_timeouts
            && matches!(main.node_status(leader), Some((_, _, Frozen)))
        {
            self.leader_pause += TICK;
        } else {
            let pause = std::mem::take(&mut self.leader_pause);
            let counted = if pause < LONG_PAUSE { COUNTED_PAUSE } else { 0 };
            if let Some(first) = &mut self.first_rejection {
                first.seen_at += pause.saturating_sub(counted);
            }
        }
        self.recent_calls
            .retain(|call| now < call.sent_at + TTL / 3);
        for call in &self.recent_calls {
            // Look for a revocation that was applied, and left the lease in place.
            let Some((write, _)) = take_applied_write(cx, call.id)
                .filter(|(_, store)| store.lease(CONTESTED_LEASE).is_some())
            else {
                continue;
            };
            cx.count("leases.revocations_rejected", 1);
            // The lease is due to expire within a TTL of the first rejection. Count the revocations
            // that were sent well after that and still found it. A new leader may restart the TTL,
            // so the count starts over in each term.
            match self.first_rejection {
                Some(first) if first.term == write.term => {
                    let overdue_at = first.seen_at + TTL * 5 / 4;
                    self.late_revocations += u64::from(call.sent_at > overdue_at)
                }
                _ => {
                    self.first_rejection = Some(Rejection {
                        term: write.term,
                        seen_at: now,
                    });
                    self.late_revocations = 0;
                }
            }
        }
        if self.late_revocations > MAX_LATE_REVOCATIONS {
            return Err(format!(
                "rejected revocations defer an expiry: {} after its deadline",
                self.late_revocations
            )
            .into());
        }
        let Some(store) = leader_store(cx).filter(|_| cx.phase == Phase::Faults) else {
            return Ok(());
        };
        // Send a revocation in every tick while the lease exists. After its expiry, grant it again.
        if store.lease(CONTESTED_LEASE).is_some() {
            // The unknown session makes the store reject the revocation, whatever its sequence
            // number is. The lease must still expire on time.
            let mut request = revocation(CONTESTED_LEASE);
            request.session = Some(SessionTag {
                session: UNKNOWN_SESSION,
                sequence: now,
            });
            let call = send_to_leader(cx, request).map(|id| SentCall { id, sent_at: now });
            self.recent_calls.extend(call);
        } else {
            *self = RejectedRevocations::default();
            send_to_leader(cx, grant(CONTESTED_LEASE));
        }
        Ok(())
    }
}

fn grant(lease: i64) -> raftwerk_kv::Request {
    Command::GrantLease {
        lease,
        seconds: TTL / 1_000_000,
    }
    .into()
}

fn revocation(lease: i64) -> raftwerk_kv::Request {
    Command::RevokeLeases {
        leases: vec![lease],
    }
    .into()
}

fn leader_store(cx: &Context) -> Option<&Store> {
    let main = cx.cluster.group(MAIN);
    main.store(main.newest_leader()?)
}

/// Sends a write to the leader of `main`, and returns its call ID.
fn send_to_leader(cx: &mut Context, request: raftwerk_kv::Request) -> Option<u64> {
    cx.send_direct(cx.leader(MAIN)?, write(request))
}

/// Takes a call's response if it is an applied write.
fn take_applied_write(cx: &mut Context, call: u64) -> Option<(AppliedWrite, Store)> {
    match cx.clients.response(call)? {
        Response::Written(write, store) => Some((write, store)),
        _ => None,
    }
}

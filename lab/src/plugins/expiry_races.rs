//! Clients whose revocations race with the expiry of a lease. Their leases have no keys, and stay in `main`.

use super::clients::{Response, write};
use crate::runner::{Context, Phase, Plugin, Source, Streams};
use raftwerk_kv::{Answer, Command, SessionTag, Store};
use raftwerk_node::AppliedWrite;
use raftwerk_sim::Stream;
use std::collections::VecDeque;

const TTL: u64 = 1_000_000;
/// Other workloads use positive IDs.
const REGRANTED: i64 = -1;
const CONTESTED: i64 = -2;
/// After a stall, a leader may propose one batch of revocations before it checks its deadlines.
const MAX_LATE_REVOCATIONS: u64 = 20;

/// Revokes a lease just before it expires, and immediately grants its ID again. The new lease must survive.
pub struct Regrants {
    rng: Stream,
    call: Option<u64>,
    sent: u64,
    due: u64,
    /// An index at or after the last grant, once that is acknowledged.
    granted: Option<u64>,
}

impl Regrants {
    pub fn new(streams: &mut Streams) -> Regrants {
        Regrants {
            rng: streams.claim(Source::Regrants),
            call: None,
            sent: 0,
            due: 0,
            granted: None,
        }
    }
}

impl Plugin for Regrants {
    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        let now = cx.cluster.now();
        if let Some((write, store)) = self.call.and_then(|call| applied(cx, call))
            && matches!(write.answer, Answer::LeaseGranted { .. })
        {
            cx.count("leases.regranted", 1);
            self.granted = Some(store.applied());
            self.due = now + TTL - self.rng.below(TTL / 8);
        }
        if let Some((index, store)) = self.granted.zip(leader_store(cx))
            && store.applied() >= index
            && store.lease(REGRANTED).is_none()
            && now < self.sent + TTL / 2
        {
            return Err(format!(
                "a re-granted lease expires early: after {} µs",
                now - self.sent
            ));
        }
        if cx.phase == Phase::Faults && now >= self.due {
            send(cx, revocation(REGRANTED));
            self.call = send(cx, grant(REGRANTED));
            (self.sent, self.due, self.granted) = (now, now + TTL, None);
        }
        Ok(())
    }
}

/// Keeps revoking a lease in an unknown session. The store rejects that, and the lease must still expire.
#[derive(Default)]
pub struct RejectedRevocations {
    /// Recent calls, with the times at which they were sent.
    calls: VecDeque<(u64, u64)>,
    /// The term in which the lease was last seen, and when it was first seen in that term.
    seen: Option<(u64, u64)>,
    /// Revocations that were sent after the lease's deadline, and applied before its expiry.
    late: u64,
}

impl Plugin for RejectedRevocations {
    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        let now = cx.cluster.now();
        self.calls.retain(|(_, sent)| now < sent + TTL / 3);
        for (call, sent) in &self.calls {
            let Some((write, _)) = applied(cx, *call).filter(|it| it.1.lease(CONTESTED).is_some())
            else {
                continue;
            };
            cx.count("leases.revocations_rejected", 1);
            match self.seen {
                Some((term, since)) if term == write.term => {
                    self.late += u64::from(*sent > since + TTL * 5 / 4)
                }
                _ => (self.seen, self.late) = (Some((write.term, now)), 0),
            }
        }
        if self.late > MAX_LATE_REVOCATIONS {
            return Err(format!(
                "rejected revocations defer an expiry: {} after its deadline",
                self.late
            ));
        }
        let Some(store) = leader_store(cx).filter(|_| cx.phase == Phase::Faults) else {
            return Ok(());
        };
        if store.lease(CONTESTED).is_some() {
            let mut request = revocation(CONTESTED);
            request.session = Some(SessionTag {
                session: 1 << 40,
                sequence: now,
            });
            self.calls.extend(send(cx, request).map(|call| (call, now)));
        } else {
            *self = RejectedRevocations::default();
            send(cx, grant(CONTESTED));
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
    let main = cx.cluster.world(0);
    main.store(main.newest_leader()?)
}

fn send(cx: &mut Context, request: raftwerk_kv::Request) -> Option<u64> {
    cx.send_direct(cx.leader(0)?, write(request))
}

fn applied(cx: &mut Context, call: u64) -> Option<(AppliedWrite, Store)> {
    match cx.clients.response(call)? {
        Response::Written(write, store) => Some((write, store)),
        _ => None,
    }
}

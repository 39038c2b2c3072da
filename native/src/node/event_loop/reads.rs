//! Reads in the event loop: served from the store, with a second look at the clock for lease reads.

use super::{EventLoop, Waiter};
use crate::clock;
use crate::inbox::Query;
use crate::inbox::answer::{LeaseState, QueryResult, ReadOutcome, ReadReply, ReadResult};
use crate::limits::LIST_MAX;
use crate::unapplied::Unapplied;
use raftwerk_core::{ReadPath, Refusal, Ticket, Time};
use raftwerk_wire::lease::{LeaseList, LeaseTime};

impl EventLoop {
    /// How old the store is at most, in milliseconds; `None`: unknown.
    pub(super) fn age(&self, now: Time) -> Option<u64> {
        let age = self.parts.raft.staleness(now);
        age.map(|age| age.0.div_ceil(1_000))
    }

    /// Answers a read that may be stale, but only once the store has caught up with what it held
    /// when this node was stopped. Before that, an existing key could be reported as missing.
    pub(super) fn serve_stale(&mut self, now: Time, what: Query, reply: ReadReply) {
        let age = self.age(now);
        let applied = &mut self.parts.applied;
        // An age is known once everything is applied that a leader knew to be committed.
        applied.complete |= age.is_some();
        if applied.complete {
            self.serve(what, reply, age, None)
        } else {
            drop(reply.send(ReadOutcome::Starting))
        }
    }

    /// Answers a read from the store as it is.
    ///
    /// For a lease read, the clock is checked again after the value was read (trap L6), since the
    /// process may have been paused since the turn began. If the lease has expired, the value is
    /// discarded, and the read is repeated at the end of this drain.
    pub(super) fn serve(
        &mut self,
        what: Query,
        reply: ReadReply,
        age_ms: Option<u64>,
        lease: Option<Time>,
    ) {
        let term = self.parts.raft.view().term().0;
        // The core serves a confirmed read even after this node has stepped down. The store is
        // good for that, but the times of leases are gone.
        let needs_times = matches!(
            what,
            Query::KeepAlive(_) | Query::Lease(_) | Query::LeasesAfter(_)
        );
        if needs_times && !self.deadlines.counts_for(term) {
            self.parts.metrics.refused.inc();
            let _ = reply.send(ReadOutcome::Refused(Refusal::LeaderLost));
            return;
        }
        let result = match &what {
            Query::Get(key) => QueryResult::Item(self.store.get(key).cloned()),
            Query::List {
                prefix,
                after,
                limit,
            } => QueryResult::Page(self.store.range(prefix, after.as_deref(), *limit)),
            Query::Range(range) => QueryResult::Range(self.store.read(range)),
            Query::KeepAlive(id) => match self.store.lease(*id) {
                Some(one) if !self.deadlines.keep(one, clock::now()) => {
                    return self.late_renewals.push((what, reply));
                }
                kept => QueryResult::Kept(kept),
            },
            Query::Lease(id) => QueryResult::Lease(self.lease(*id)),
            Query::LeasesAfter(after) => QueryResult::Leases(self.leases(*after)),
            Query::Watch { watch, from_now } => {
                let mut watch = watch.clone();
                if *from_now {
                    watch.skip_to(self.store.revision());
                }
                QueryResult::Watcher(self.watches.open(watch, &self.store))
            }
            // A clone shares its contents, so this takes no time.
            Query::All => QueryResult::All(self.store.clone().into()),
            Query::AllWithLog => {
                let log = Unapplied::of(self.parts.raft.view());
                QueryResult::AllWithLog(log.map(|log| (self.store.clone().into(), log)))
            }
        };
        if lease.is_some_and(|end| clock::now() >= end) {
            self.again.push((what, reply));
            return;
        }
        self.parts.metrics.reads.inc();
        let _ = reply.send(ReadOutcome::Served(ReadResult {
            result,
            revision: self.store.revision(),
            term,
            age_ms,
        }));
    }

    /// A lease has ended only when its end is committed: if this node loses the lead first, the
    /// next leader may give the lease its whole time again. Renewals wait for one or the other.
    pub(super) fn serve_late_renewals(&mut self) {
        for (what, reply) in std::mem::take(&mut self.late_renewals) {
            if !reply.is_closed() {
                self.serve(what, reply, None, None);
            }
        }
    }

    fn lease(&self, id: i64) -> Option<LeaseState> {
        let keys = self.store.keys_of_lease(id).take(LIST_MAX + 1);
        Some(LeaseState {
            lease: self.store.lease(id)?,
            seconds_left: self.deadlines.seconds_left(id, clock::now()),
            items: keys
                .filter_map(|key| self.store.get(key).cloned())
                .collect(),
        })
    }

    fn leases(&self, after: Option<i64>) -> LeaseList {
        let now = clock::now();
        let rest = self.store.leases().filter(|lease| Some(lease.id) > after);
        let mut rest = rest.map(|lease| LeaseTime {
            lease: lease.id,
            seconds: self.deadlines.seconds_left(lease.id, now),
        });
        LeaseList {
            leases: rest.by_ref().take(LIST_MAX).collect(),
            more: rest.next().is_some(),
        }
    }

    /// Repeats the reads whose lease had expired, with the current time. At that time the lease has
    /// expired for the core as well. So a node that still leads confirms that with its peers, and
    /// any other node refuses the read.
    pub(super) fn ask_again(&mut self) {
        for (what, reply) in std::mem::take(&mut self.again) {
            self.parts.publisher.input();
            self.ask_read(clock::now(), ReadPath::Lease, what, reply);
            self.parts.publisher.events(&mut self.parts.raft);
        }
    }

    /// Asks the core for a read point, for which the caller then waits.
    pub(super) fn ask_read(&mut self, now: Time, path: ReadPath, what: Query, reply: ReadReply) {
        let ticket = self.next_ticket;
        match self.parts.raft.read(now, Ticket(ticket), path) {
            Ok(()) => self.wait(ticket, Waiter::Read(what, reply)),
            Err(why) => {
                self.parts.metrics.refused.inc();
                let _ = reply.send(ReadOutcome::Refused(why));
            }
        }
    }
}

//! Passes the requests of handlers to the replica, and its replies back. When the replica permits a
//! read, the value is looked up here.

use super::EventLoop;
use raftwerk_api::limits::LIST_MAX;
use raftwerk_channels::clock;
use raftwerk_channels::inbox::answer::{
    AdminReply, LeaseState, QueryResult, ReadOutcome, ReadReply, ReadResult, WriteReply,
};
use raftwerk_channels::inbox::{self, Query};
use raftwerk_core::Time;
use raftwerk_node::unapplied::Unapplied;
use raftwerk_node::{AdminOutcome, ReadPermit, ReadRefusal, Reply, Request, Subject, WriteOutcome};
use raftwerk_wire::lease::{LeaseList, LeaseTime};
use tracing::error;

/// A handler that waits for its reply.
pub(super) enum Caller {
    Write(WriteReply),
    Read(Query, ReadReply),
    Admin(AdminReply),
}

impl Caller {
    /// Whether it has stopped waiting.
    pub fn is_gone(&self) -> bool {
        match self {
            Caller::Write(reply) => reply.is_closed(),
            Caller::Read(_, reply) => reply.is_closed(),
            Caller::Admin(reply) => reply.is_closed(),
        }
    }
}

impl EventLoop {
    pub(super) fn request(&mut self, now: Time, request: inbox::Request) {
        let (request, caller) = match request {
            inbox::Request::Write { command, reply } => {
                (Request::Write(command), Caller::Write(reply))
            }
            inbox::Request::Read { path, what, reply } => {
                let subject = match what {
                    Query::KeepAlive(lease) => Subject::Renewal(lease),
                    Query::Lease(_) | Query::LeasesAfter(_) => Subject::LeaseTimes,
                    _ => Subject::Store,
                };
                (Request::Read { path, subject }, Caller::Read(what, reply))
            }
            inbox::Request::Admin { what, reply } => (Request::Admin(what), Caller::Admin(reply)),
        };
        self.replica.request(now, request, caller, &mut self.host);
        self.deliver();
    }

    /// Sends all replies. A handler that has stopped waiting does not get its own.
    pub(super) fn deliver(&mut self) {
        while let Some(reply) = self.replica.poll_reply() {
            match reply {
                (Caller::Write(to), Reply::Write(outcome)) => {
                    self.count_write(&outcome);
                    drop(to.send(outcome));
                }
                (Caller::Read(what, to), Reply::Read(permit)) => {
                    drop(to.send(self.read(what, permit)));
                }
                (Caller::Admin(to), Reply::Admin(outcome)) => {
                    if !matches!(outcome, AdminOutcome::Ended(_)) {
                        self.metrics.refused.inc();
                    }
                    drop(to.send(outcome));
                }
                _ => unreachable!("a reply is of the same kind as its request"),
            }
        }
    }

    fn count_write(&self, outcome: &WriteOutcome) {
        match outcome {
            WriteOutcome::Damaged => {
                self.metrics.damaged.inc();
                error!("refused a write: it was damaged in the memory of this machine");
            }
            WriteOutcome::Refused(_) | WriteOutcome::NoSpace | WriteOutcome::TooOld(_) => {
                self.metrics.refused.inc();
                self.metrics.failed_proposals.inc();
            }
            _ => {}
        }
    }

    fn read(&self, what: Query, permit: Result<ReadPermit, ReadRefusal>) -> ReadOutcome {
        match permit {
            Ok(permit) => {
                self.metrics.reads.inc();
                let store = self.replica.store();
                ReadOutcome::Served(ReadResult {
                    missing: what.keys().and_then(|keys| store.check_keys(&keys).err()),
                    result: self.look_up(what),
                    revision: store.revision(),
                    term: self.replica.raft().view().term().0,
                    age_ms: permit.age.map(|age| age.0.div_ceil(1_000)),
                })
            }
            Err(ReadRefusal::Refused(why)) => {
                self.metrics.refused.inc();
                ReadOutcome::Refused(why)
            }
            Err(ReadRefusal::Starting) => ReadOutcome::Starting,
        }
    }

    fn look_up(&self, what: Query) -> QueryResult {
        let store = self.replica.store();
        match what {
            Query::Get(key) => QueryResult::Item(store.get(&key).cloned()),
            Query::List {
                prefix,
                after,
                limit,
            } => QueryResult::Page(store.range(&prefix, after.as_deref(), limit)),
            Query::Range(range) => QueryResult::Range(store.read(&range)),
            Query::LeaseToChange(_) if store.is_importing() => {
                QueryResult::Undecided(raftwerk_kv::StoreError::Importing)
            }
            Query::KeepAlive(id) | Query::LeaseToChange(id) | Query::Lease(id)
                if store.check_lease(id).is_err() =>
            {
                QueryResult::Undecided(raftwerk_kv::StoreError::Sealed)
            }
            Query::KeepAlive(id) | Query::LeaseToChange(id) => QueryResult::Kept(store.lease(id)),
            Query::Lease(id) => QueryResult::Lease(self.lease(id)),
            Query::LeasesAfter(after) => QueryResult::Leases(self.leases(after)),
            Query::Watch {
                mut watch,
                from_now,
            } => {
                if from_now {
                    watch.skip_to(store.revision());
                }
                QueryResult::Watcher(self.host.watches.open(watch, store))
            }
            // A clone shares its contents, so this takes no time.
            Query::All => QueryResult::All(store.clone().into()),
            Query::AllWithLog => {
                let log = Unapplied::of(self.replica.raft().view());
                QueryResult::AllWithLog(log.map(|log| (store.clone().into(), log)))
            }
        }
    }

    fn lease(&self, id: i64) -> Option<LeaseState> {
        let store = self.replica.store();
        let keys = store.keys_of_lease(id).take(LIST_MAX + 1);
        Some(LeaseState {
            lease: store.lease(id)?,
            seconds_left: self.replica.seconds_left(id, clock::now()),
            items: keys.filter_map(|key| store.get(key).cloned()).collect(),
        })
    }

    fn leases(&self, after: Option<i64>) -> LeaseList {
        let (store, now) = (self.replica.store(), clock::now());
        let rest = store.leases().filter(|lease| Some(lease.id) > after);
        let mut rest = rest.map(|lease| LeaseTime {
            lease: lease.id,
            seconds: self.replica.seconds_left(lease.id, now),
        });
        LeaseList {
            leases: rest.by_ref().take(LIST_MAX).collect(),
            more: rest.next().is_some(),
        }
    }
}

//! Passes the requests of handlers to the replica, and its replies back. When the replica permits a
//! read, the value is looked up here.

use super::turn::Turn;
use raftwerk_api::limits::LIST_MAX;
use raftwerk_channels::clock;
use raftwerk_channels::inbox::answer::{
    AdminReply, LeaseState, QueryResult, ReadReply, ReadResult, WriteReply,
};
use raftwerk_channels::inbox::{self, Query};
use raftwerk_channels::node::{CallStep, ChangeReply, LockCaller};
use raftwerk_core::Time;
use raftwerk_node::node::Rerouting;
use raftwerk_node::unapplied::Unapplied;
use raftwerk_node::{AdminOutcome, ReadPermit, ReadRefusal, Reply, Request, WriteOutcome};
use raftwerk_wire::lease::{LeaseList, LeaseTime};
use tokio::sync::oneshot;
use tracing::error;

/// A handler that waits for its reply.
pub(super) enum Caller {
    /// It has made a call, and this is what a read looks up.
    Call(Option<Query>, oneshot::Sender<CallStep>),
    Write(WriteReply),
    Read(Query, ReadReply),
    Admin(AdminReply),
    Ranges(ChangeReply),
    Refused(oneshot::Sender<Option<Rerouting>>),
    Lock(LockCaller),
}

impl raftwerk_node::node::Caller for Caller {
    fn is_gone(&self, _: Time) -> bool {
        match self {
            Caller::Call(_, reply) => reply.is_closed(),
            Caller::Write(reply) => reply.is_closed(),
            Caller::Read(_, reply) => reply.is_closed(),
            Caller::Admin(reply) => reply.is_closed(),
            Caller::Ranges(reply) => reply.is_closed(),
            Caller::Refused(reply) => reply.is_closed(),
            Caller::Lock(handler) => handler.steps.is_closed(),
        }
    }
}

impl Turn<'_> {
    pub(super) fn request(&mut self, now: Time, request: inbox::Request) {
        let (request, caller) = match request {
            inbox::Request::Write { command, reply } => {
                (Request::Write(command), Caller::Write(reply))
            }
            inbox::Request::Read { path, what, reply } => {
                let subject = what.subject();
                (Request::Read { path, subject }, Caller::Read(what, reply))
            }
            inbox::Request::Admin { what, reply } => (Request::Admin(what), Caller::Admin(reply)),
            inbox::Request::Call { .. } => unreachable!("the loop takes it out of the batch"),
        };
        self.node
            .request(now, self.group, request, caller, &mut self.own.host);
        self.deliver();
    }

    /// Sends all replies. A handler that has stopped waiting does not get its own.
    pub(super) fn deliver(&mut self) {
        while let Some((caller, reply)) = self.node.poll_reply(self.group) {
            self.count(&reply);
            match (caller, reply) {
                (None, _) => {}
                (Some(Caller::Call(_, to)), Reply::Write(WriteOutcome::Applied(write))) => {
                    drop(to.send(CallStep::Written(write)))
                }
                (Some(Caller::Call(Some(what), to)), Reply::Read(Ok(permit))) => {
                    drop(to.send(CallStep::Read(self.read(what, permit))));
                }
                (Some(Caller::Write(to)), Reply::Write(outcome)) => drop(to.send(outcome)),
                (Some(Caller::Read(what, to)), Reply::Read(permit)) => {
                    drop(to.send(permit.map(|permit| self.read(what, permit))));
                }
                (Some(Caller::Admin(to)), Reply::Admin(outcome)) => drop(to.send(outcome)),
                _ => unreachable!("a reply is of the same kind as its request"),
            }
        }
    }

    fn count(&self, reply: &Reply) {
        match reply {
            Reply::Write(WriteOutcome::Damaged) => {
                self.own.metrics.damaged.inc();
                error!("rejected a write that was damaged in this host's memory");
            }
            Reply::Write(
                WriteOutcome::Refused(_) | WriteOutcome::NoSpace | WriteOutcome::TooOld(_),
            ) => {
                self.own.metrics.refused.inc();
                self.own.metrics.failed_proposals.inc();
            }
            Reply::Read(Err(ReadRefusal::Refused(_)))
            | Reply::Admin(AdminOutcome::Refused(_) | AdminOutcome::Impossible(_)) => {
                self.own.metrics.refused.inc();
            }
            _ => {}
        }
    }

    fn read(&self, what: Query, permit: ReadPermit) -> ReadResult {
        self.own.metrics.reads.inc();
        let store = self.node[self.group].store();
        ReadResult {
            missing: what.keys().and_then(|keys| store.check_keys(&keys).err()),
            result: self.look_up(what),
            revision: store.revision(),
            term: self.node[self.group].raft().view().term().0,
            age_ms: permit.age.map(|age| age.0.div_ceil(1_000)),
        }
    }

    fn look_up(&self, what: Query) -> QueryResult {
        let store = self.node[self.group].store();
        match what {
            Query::Get(key) => QueryResult::Item(store.get(&key)),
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
                QueryResult::Watcher(self.own.host.watches.open(watch, store))
            }
            // A clone shares its contents, so this takes no time.
            Query::All => QueryResult::All(store.clone().into()),
            Query::AllWithLog => {
                let log = Unapplied::of(self.node[self.group].raft().view());
                QueryResult::AllWithLog(log.map(|log| (store.clone().into(), log)))
            }
        }
    }

    fn lease(&self, id: i64) -> Option<LeaseState> {
        let store = self.node[self.group].store();
        let keys = store.keys_of_lease(id).take(LIST_MAX + 1);
        Some(LeaseState {
            lease: store.lease(id)?,
            seconds_left: self.node[self.group].seconds_left(id, clock::now()),
            items: keys.filter_map(|key| store.get(key)).collect(),
        })
    }

    fn leases(&self, after: Option<i64>) -> LeaseList {
        let (store, now) = (self.node[self.group].store(), clock::now());
        let rest = store.leases().filter(|lease| Some(lease.id) > after);
        let mut rest = rest.map(|lease| LeaseTime {
            lease: lease.id,
            seconds: self.node[self.group].seconds_left(lease.id, now),
        });
        LeaseList {
            leases: rest.by_ref().take(LIST_MAX).collect(),
            more: rest.next().is_some(),
        }
    }
}

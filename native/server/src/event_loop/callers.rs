//! Delivers a replica's replies. Permitted reads are looked up here, before the store changes again.

use super::iteration::Iteration;
use raftwerk_api::limits::LIST_MAX;
use raftwerk_channels::call::Completion;
use raftwerk_channels::clock;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_channels::inbox::reply::{LeaseState, QueryResult, ReadResult, TimeToLive};
use raftwerk_channels::node::ReplyChannel;
use raftwerk_kv::Keys;
use raftwerk_node::unapplied::Unapplied;
use raftwerk_node::{AdminOutcome, ReadError, ReadPermit, Reply, WriteOutcome};
use raftwerk_wire::lease::{LeaseList, LeaseTime};
use tracing::error;

impl Iteration<'_> {
    pub(super) fn deliver(&self, caller: Option<ReplyChannel>, reply: Reply) {
        self.count(&reply);
        let Some(ReplyChannel::Call(pending)) = caller else {
            return;
        };
        let completion = match reply {
            Reply::Write(WriteOutcome::Applied(write)) => Completion::Written(write),
            Reply::Read(Ok(permit)) => Completion::Read(self.read(pending.query, permit)),
            Reply::Admin(outcome) => Completion::Admin(outcome),
            Reply::Write(_) | Reply::Read(_) => unreachable!("the node handles failed attempts"),
        };
        let _ = pending.reply.send(Ok(completion));
    }

    /// Updates the metrics for a rejected request.
    fn count(&self, reply: &Reply) {
        match reply {
            Reply::Write(WriteOutcome::Corrupt) => {
                self.driver.metrics.corrupt.inc();
                error!("rejected a write that was damaged in this host's memory");
            }
            Reply::Write(
                WriteOutcome::Rejected(_) | WriteOutcome::NoSpace | WriteOutcome::TooOld(_),
            ) => {
                self.driver.metrics.rejected.inc();
                self.driver.metrics.failed_proposals.inc();
            }
            Reply::Read(Err(ReadError::Rejected(_)))
            | Reply::Admin(AdminOutcome::Rejected(_) | AdminOutcome::Invalid(_)) => {
                self.driver.metrics.rejected.inc();
            }
            _ => {}
        }
    }

    fn read(&self, query: ReadQuery, permit: ReadPermit) -> ReadResult {
        self.driver.metrics.reads.inc();
        let store = self.node[self.group].store();
        ReadResult {
            // Set if this group cannot serve the keys, such as after a key migration.
            missing: query.keys().and_then(|keys| store.check_keys(&keys).err()),
            result: self.look_up(query),
            revision: store.revision(),
            term: self.node[self.group].raft().view().term().0,
            age_ms: permit.age.map(|age| age.0.div_ceil(1_000)),
        }
    }

    /// Executes a read on the replica's store.
    fn look_up(&self, query: ReadQuery) -> QueryResult {
        let store = self.node[self.group].store();
        match query {
            ReadQuery::Barrier => QueryResult::Nothing,
            // Even one page may scan much of the history, so the handler reads it from a copy.
            ReadQuery::Range(range)
                if range.revision > 0 && !matches!(range.keys, Keys::One(_)) =>
            {
                QueryResult::All(store.clone().into())
            }
            ReadQuery::Range(range) => QueryResult::Range(store.read(&range)),
            ReadQuery::LeaseToChange(_) if store.is_importing() => {
                QueryResult::Undecided(raftwerk_kv::StoreError::Importing)
            }
            ReadQuery::KeepAlive(id)
            | ReadQuery::LeaseToChange(id)
            | ReadQuery::Lease(id)
            | ReadQuery::LeaseTime(id)
                if store.check_lease(id).is_err() =>
            {
                QueryResult::Undecided(raftwerk_kv::StoreError::Sealed)
            }
            ReadQuery::KeepAlive(id) | ReadQuery::LeaseToChange(id) => {
                QueryResult::LeaseGrant(store.lease(id))
            }
            ReadQuery::Lease(id) => QueryResult::Lease(self.lease(id)),
            ReadQuery::LeaseTime(id) => {
                let lease = store.lease(id);
                QueryResult::LeaseTime(TimeToLive {
                    has_copies: lease.as_ref().is_some_and(|lease| lease.copies.is_some()),
                    seconds: lease.map(|_| self.node[self.group].seconds_left(id, clock::now())),
                })
            }
            ReadQuery::LeasesAfter(after) => QueryResult::Leases(self.leases(after)),
            ReadQuery::Watch {
                mut watch,
                from_now,
            } => {
                if from_now {
                    watch.skip_to(store.revision());
                }
                QueryResult::Watcher(self.driver.host.watches.open(watch, store))
            }
            // The store is a persistent tree, so cloning it is cheap.
            ReadQuery::All => QueryResult::All(store.clone().into()),
            ReadQuery::AllWithLog => {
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
        let store = self.node[self.group].store();
        let now = clock::now();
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

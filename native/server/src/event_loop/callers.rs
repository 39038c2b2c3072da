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
    /// Sends the replica's reply to the request handler that waits for it. For a read, the reply
    /// only permits reading, so the query is executed here.
    pub(super) fn deliver(&self, caller: Option<ReplyChannel>, reply: Reply) {
        self.count_rejection(&reply);
        // There is no caller if the node has consumed the reply itself, or will retry the request.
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

    /// Updates the metrics if the reply rejects its request.
    fn count_rejection(&self, reply: &Reply) {
        match reply {
            Reply::Write(WriteOutcome::Corrupt) => {
                self.driver.metrics.corrupt.inc();
                error!("rejected a write that was corrupted in this host's memory");
            }
            Reply::Write(WriteOutcome::Rejected(_) | WriteOutcome::NoSpace) => {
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
            // An error if this group cannot serve the keys, for example because they have moved to
            // another group.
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
            // A barrier only waits until the replica is up to date.
            ReadQuery::Barrier => QueryResult::Nothing,
            // Listing keys at a past revision (0 is the current one) may scan much of the history,
            // and stall the event loop. So the request handler gets a copy of the store to read.
            ReadQuery::Range(range)
                if range.revision > 0 && !matches!(range.keys, Keys::One(_)) =>
            {
                QueryResult::All(store.clone().into())
            }
            ReadQuery::Range(range) => QueryResult::Range(store.read(&range)),
            // The caller wants to revoke a lease or attach a key to it, but a backup is being
            // imported. The import may still add the lease, so its existence is undecided.
            ReadQuery::LeaseToChange(_) if store.is_importing() => {
                QueryResult::Undecided(raftwerk_kv::StoreError::Importing)
            }
            // `check_lease` fails while a key migration is bringing the lease here from another
            // group. The lease will exist only if the migration completes. `Sealed` is the error
            // for anything that is being migrated.
            ReadQuery::KeepAlive(id)
            | ReadQuery::LeaseToChange(id)
            | ReadQuery::Lease(id)
            | ReadQuery::LeaseTime(id)
                if store.check_lease(id).is_err() =>
            {
                QueryResult::Undecided(raftwerk_kv::StoreError::Sealed)
            }
            // For a keep-alive, the replica has renewed the lease already. Only the lookup remains.
            ReadQuery::KeepAlive(id) | ReadQuery::LeaseToChange(id) => {
                QueryResult::LeaseGrant(store.lease(id))
            }
            ReadQuery::Lease(id) => QueryResult::Lease(self.lease(id)),
            ReadQuery::LeaseTime(id) => {
                let lease = store.lease(id);
                QueryResult::LeaseTime(TimeToLive {
                    // Whether a migration has copied the lease to another group.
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
            // The store, and the log entries that are not applied to it yet.
            ReadQuery::AllWithLog => {
                let log = Unapplied::of(self.node[self.group].raft().view());
                QueryResult::AllWithLog(log.map(|log| (store.clone().into(), log)))
            }
        }
    }

    /// A lease with its remaining time and its keys. One key more than `LIST_MAX` is included, so
    /// that the caller can tell whether the list is complete.
    fn lease(&self, id: i64) -> Option<LeaseState> {
        let store = self.node[self.group].store();
        let keys = store.keys_of_lease(id).take(LIST_MAX + 1);
        Some(LeaseState {
            lease: store.lease(id)?,
            seconds_left: self.node[self.group].seconds_left(id, clock::now()),
            items: keys.filter_map(|key| store.get(key)).collect(),
        })
    }

    /// A page of the leases whose IDs are greater than `after`.
    fn leases(&self, after: Option<i64>) -> LeaseList {
        let store = self.node[self.group].store();
        let now = clock::now();
        let mut rest = store.leases_after(after).map(|lease| LeaseTime {
            range: None,
            lease: lease.id,
            seconds: self.node[self.group].seconds_left(lease.id, now),
        });
        LeaseList {
            leases: rest.by_ref().take(LIST_MAX).collect(),
            more: rest.next().is_some(),
        }
    }
}

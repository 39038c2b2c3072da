//! Checks that leases last for their TTL, and that no copy outlives a shared lease.
//!
//! An acknowledged grant or renewal guarantees the TTL from the time at which it was sent. Clocks drift and
//! jump, so time advances with the fastest clock of each tick.

use crate::plugins::clients::Clients;
use crate::runner::CheckError;
use raftwerk_core::Time;
use raftwerk_kv::{Command, CommandResult, Lease, LeaseStep, Request, SharedLease};
use raftwerk_node::node::MAIN;
use raftwerk_sim::ranges::Cluster;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::ranges::{KeyRange, RangeMap};
use std::collections::{BTreeMap, BTreeSet};

/// After a lease has ended in `main`, a range's leader must delete its copy before it has committed
/// new entries this many times. The first commit shows that the leader accepts proposals, so the
/// second should include the deletion. The third is a margin.
const RELEASE_ROUNDS: u64 = 3;

/// Identifies one instance of a lease. A recovery can restore an old instance, which then expires
/// independently.
#[derive(Clone, Copy, PartialEq)]
pub enum Incarnation {
    Shared(SharedLease),
    Local { group: GroupId, recoveries: u64 },
}

impl Incarnation {
    pub fn of(cluster: &Cluster, group: GroupId, shared: Option<SharedLease>) -> Incarnation {
        let recoveries = cluster
            .map()
            .group(group)
            .map_or(0, |range| range.recoveries);
        shared.map_or(
            Incarnation::Local { group, recoveries },
            Incarnation::Shared,
        )
    }

    /// The incarnation of a lease that exists only in `group`.
    pub fn local(cluster: &Cluster, group: GroupId) -> Incarnation {
        Incarnation::of(cluster, group, None)
    }
}

/// The history of one lease ID.
#[derive(Default)]
struct Record {
    ttl: u64,
    /// The time at which the last acknowledged grant or renewal was sent, and the instance of the
    /// lease that it reached. `None` if nothing guarantees that the lease still exists.
    last_renewal: Option<(u64, Incarnation)>,
    /// The time and the instance of each removal from a store. A lease can have copies in several
    /// Raft groups, so it can end several times.
    ends: Vec<(u64, Incarnation)>,
    /// Whether a range was recovered after the lease was granted, which may have lost or restored
    /// it.
    predates_recovery: bool,
    /// The full lease log has dropped the lease's end. A late renewal then succeeds, and guarantees
    /// nothing.
    is_end_forgotten: bool,
}

/// A lease that the `main` group has recorded as ended, but of which a range still has a copy. The
/// range's leader sees the end in its node's replica of `main`, and must delete the copy.
struct StaleCopy {
    term: u64,
    lease: i64,
    /// How often the leader has committed new entries without deleting the copy.
    rounds: u64,
    /// The leader's last log index at the start of the round.
    last_index_at_round_start: u64,
}

/// The expected lifetime of every lease.
#[derive(Default)]
pub struct ExpectedLeases {
    /// The time for TTL checks, in microseconds. In each tick, it advances as far as the fastest
    /// machine's clock.
    pub now: u64,
    /// The last reading of each machine's clock.
    clocks: BTreeMap<u64, u64>,
    records: BTreeMap<i64, Record>,
    /// The number of migrations when the copies were last checked.
    checked_migration_count: u64,
    stale_copies: BTreeMap<GroupId, StaleCopy>,
    /// The shared leases whose end the lease log has recorded.
    logged_ends: BTreeSet<SharedLease>,
}

impl ExpectedLeases {
    /// Starts to track a lease, before its grant is sent. The ID must be new.
    pub fn register(&mut self, lease: i64, seconds: u64) {
        self.record(lease).ttl = seconds * 1_000_000;
    }

    /// Records an acknowledged grant or renewal.
    pub fn record_renewal(
        &mut self,
        lease: i64,
        sent_at: u64,
        incarnation: Incarnation,
    ) -> Result<(), CheckError> {
        let record = self.record(lease);
        record.last_renewal = (!record.is_end_forgotten).then_some((sent_at, incarnation));
        self.check(lease)
    }

    /// Records an expiry or a revocation.
    pub fn record_end(&mut self, lease: i64, incarnation: Incarnation) -> Result<(), CheckError> {
        let now = self.now;
        self.record(lease).ends.push((now, incarnation));
        self.check(lease)
    }

    /// Allows a lease to end early, before its revocation is sent.
    pub fn allow_early_end(&mut self, lease: i64) {
        self.record(lease).last_renewal = None;
    }

    /// How long a lease is still guaranteed to last.
    pub fn time_left(&self, lease: i64) -> u64 {
        let record = &self.records[&lease];
        record.last_renewal.map_or(0, |(sent_at, _)| {
            (sent_at + record.ttl).saturating_sub(self.now)
        })
    }

    /// Whether any lease is still guaranteed to exist.
    pub fn has_guarantees(&self) -> bool {
        self.records.keys().any(|lease| self.time_left(*lease) > 0)
    }

    pub fn has_ended(&self, lease: i64) -> bool {
        !self.records[&lease].ends.is_empty()
    }

    /// Whether a recovery may have lost or restored copies and keys of a lease.
    pub fn predates_recovery(&self, lease: i64) -> bool {
        self.records[&lease].predates_recovery
    }

    pub(super) fn count_ended(&self) -> u64 {
        self.records
            .keys()
            .filter(|lease| self.has_ended(**lease))
            .count() as u64
    }

    pub(super) fn on_recovery(&mut self) {
        self.records
            .values_mut()
            .for_each(|record| record.predates_recovery = true);
    }

    /// Advances the clock, records the leases that ended in this tick, and checks the copies.
    pub(super) fn update(
        &mut self,
        cluster: &Cluster,
        clients: &Clients,
    ) -> Result<(), CheckError> {
        let main = cluster.group(MAIN);
        // Advance by the most that any machine's clock has advanced since the last tick.
        let elapsed = (1..=main.setup().nodes).filter_map(|node| {
            let time = main.local_time(node, Time(cluster.now())).0;
            let previous = self.clocks.insert(node, time)?;
            Some(time - previous)
        });
        self.now += elapsed.max().unwrap_or(0);
        self.note_forgotten_ends(clients);
        for (observation, _, result) in clients.applied() {
            // A key migration or an import may remove a lease from one group's store, although the
            // lease lives on. That is not an end.
            if matches!(
                result,
                CommandResult::Staged { .. } | CommandResult::Imported { .. }
            ) {
                continue;
            }
            for lease in observation
                .store_before_first_apply
                .iter()
                .flat_map(|store| store.leases())
            {
                if observation.store.lease(lease.id).is_none()
                    && self.records.contains_key(&lease.id)
                {
                    self.record_end(
                        lease.id,
                        Incarnation::of(cluster, observation.group, lease.shared()),
                    )?;
                }
            }
        }
        let map = cluster.map();
        if map.migration.is_none() && map.migration_count > self.checked_migration_count {
            self.checked_migration_count = map.migration_count;
            self.check_copies(map, clients)?;
        }
        map.ranges
            .iter()
            .try_for_each(|range| self.check_release(cluster, range))
    }

    /// Finds the leases whose end a full lease log has dropped, which only a small one does.
    fn note_forgotten_ends(&mut self, clients: &Clients) {
        for (observation, entry, result) in clients.applied() {
            let CommandResult::Compared { succeeded, .. } = *result else {
                continue;
            };
            let Ok(Command::SharedLeases { step, leases }) =
                Request::decode(entry).map(|request| request.command)
            else {
                continue;
            };
            let log = observation.store.lease_log();
            let has_ended = |lease: &SharedLease| {
                (succeeded && step != LeaseStep::Renew)
                    || log.is_some_and(|log| log.has_ended(*lease))
            };
            self.logged_ends
                .extend(leases.into_iter().filter(has_ended));
        }
        let main = clients.newest_stores.get(&MAIN);
        let log = main.and_then(|store| store.lease_log());
        let Some(log) = log.filter(|log| log.truncated() > 0) else {
            return;
        };
        for lease in self
            .logged_ends
            .extract_if(.., |lease| !log.has_ended(*lease))
        {
            if let Some(record) = self.records.get_mut(&lease.id) {
                record.is_end_forgotten = true;
                record.last_renewal = None;
            }
        }
    }

    fn record(&mut self, lease: i64) -> &mut Record {
        self.records.entry(lease).or_default()
    }

    /// Checks that a lease did not end within the TTL of its last acknowledged renewal.
    fn check(&self, lease: i64) -> Result<(), CheckError> {
        let record = &self.records[&lease];
        let Some((sent_at, incarnation)) = record.last_renewal else {
            return Ok(());
        };
        // A lease can have copies in several Raft groups, and counts as ended when the first copy
        // ends. There is one exception. A range recovery can restore an older instance
        // (incarnation) of the lease from a backup, and that instance expires on its own. So after
        // a recovery, only the end of the renewed instance counts.
        match record
            .ends
            .iter()
            .find(|(_, instance)| !record.predates_recovery || *instance == incarnation)
        {
            Some((end, _)) if *end < sent_at => {
                Err(format!("a lease is renewed after its end: {lease}").into())
            }
            Some((end, _)) if *end < sent_at + record.ttl => {
                let early = sent_at + record.ttl - end;
                Err(format!("a lease ends before its TTL: {lease}, by {early} µs").into())
            }
            _ => Ok(()),
        }
    }

    /// Checks that a key migration has lost no copy of a lease that still has time left.
    ///
    /// A lease has a copy in each Raft group that has received its keys. A copy points to the others
    /// by *anchors*, which are keys that their groups own. So the owner of each anchor needs a copy.
    fn check_copies(&self, map: &RangeMap, clients: &Clients) -> Result<(), CheckError> {
        let is_guaranteed = |id: &i64| self.time_left(*id) > 0 && !self.predates_recovery(*id);
        for id in self.records.keys().copied().filter(is_guaranteed) {
            let copy_in = |group: GroupId| clients.newest_stores.get(&group)?.lease(id);
            let groups = map.ranges.iter().map(|range| range.group).chain([MAIN]);
            let copies = Vec::from_iter(groups.filter_map(copy_in));
            let mut anchors = copies.iter().flat_map(|copy| copy.anchors());
            if copies.is_empty() || anchors.any(|key| copy_in(map.group_of(key)).is_none()) {
                return Err(format!("lease {id} has lost a copy: {copies:?}").into());
            }
        }
        Ok(())
    }

    /// Checks that a range's leader promptly deletes its copy of a lease that has ended in `main`. The
    /// final checks would miss a leader that fails to, because the next leader deletes the copy.
    ///
    /// The time limit is counted in rounds. A round ends when the leader applies an entry that was
    /// not in its log at the start of the round, which shows that it could have committed the deletion.
    fn check_release(&mut self, cluster: &Cluster, range: &KeyRange) -> Result<(), CheckError> {
        let previous = self.stale_copies.remove(&range.group);
        let Some((mut copy, applied_index)) = stale_copy(cluster, range) else {
            return Ok(());
        };
        // If the same leader already had this copy at the last check, keep counting its rounds.
        // Otherwise the count starts at zero.
        if let Some(previous) =
            previous.filter(|previous| (previous.term, previous.lease) == (copy.term, copy.lease))
        {
            match applied_index > previous.last_index_at_round_start {
                // The leader has committed a newer entry, so it has missed a chance to commit the
                // deletion. That ends the round.
                true => copy.rounds = previous.rounds + 1,
                // The round continues, so keep its count and its starting index.
                false => copy = previous,
            }
        }
        if copy.rounds == RELEASE_ROUNDS {
            return Err(CheckError::in_group(
                range.group,
                format!(
                    "a copy outlives its lease: {} in group {}",
                    copy.lease, range.group
                ),
            ));
        }
        self.stale_copies.insert(range.group, copy);
        Ok(())
    }
}

/// Finds a lease that has ended, but of which the range's leader still has a copy. Returns that
/// copy and the leader's applied index.
///
/// Returns `None` while the leader is not required to delete such copies: while the range takes
/// part in a key migration, or while the leader's node knows no leader of `main`.
fn stale_copy(cluster: &Cluster, range: &KeyRange) -> Option<(StaleCopy, u64)> {
    let main = cluster.group(MAIN);
    let group = cluster.group(range.group);
    let leader = group.leaders().next()?.0;
    let node = range.node_of(ReplicaId(leader))?;
    let raft = group.raft(leader)?;
    let store = group.store(leader)?;
    let is_migrating = cluster
        .map()
        .migration
        .as_ref()
        .is_some_and(|migration| [migration.source, migration.target].contains(&range.group));
    if is_migrating || main.raft(node.0)?.view().leader().is_none() {
        return None;
    }
    // A migration can leave copies of one lease in several Raft groups. The `main` group records
    // which of these shared leases have ended. Look for one that this range still has. `copies` and
    // `shared()` are both `None` for a lease that was never copied.
    let lease_log = main.store(node.0)?.lease_log()?;
    let has_ended = |lease: &Lease| {
        lease
            .shared()
            .is_some_and(|shared| lease_log.has_ended(shared))
    };
    let copy = StaleCopy {
        term: raft.view().term().0,
        lease: store
            .leases()
            .filter(|lease| lease.copies.is_some())
            .find(has_ended)?
            .id,
        rounds: 0,
        last_index_at_round_start: raft.view().last().index.0,
    };
    Some((copy, store.applied()))
}

//! Leases whose keys are spread over a range, so that a split leaves copies in several groups.
//!
//! A client renews and revokes its lease as the server's API does. A renewal of a shared lease is
//! acknowledged once `main` has logged it, even if other groups are unavailable. No copy may then be missing
//! until the TTL has passed. No renewal may succeed after expiry, and a revocation must delete every key.

use super::faults::DRIFT_PPM;
use super::ledger::Ledger;
use crate::runner::{Context, Phase, Plugin};
use crate::service::on_ranges::await_expiry;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer, Command, LeaseStep, Operation, Put, SharedLease, Store, Transaction};
use raftwerk_node::{Reply, Request, Subject, WriteOutcome};
use raftwerk_sim::ranges::Cluster;
use raftwerk_sim::{Purpose, Stream};
use raftwerk_wire::ranges::{CopySearch, RangeMap};

const CLIENTS: [Habit; 3] = [Habit::Steady, Habit::Revoking, Habit::Stalling];
const SECONDS: u64 = 1;
/// The TTL as the fastest clock measures it, in microseconds.
const SHORTEST_TTL: u64 = SECONDS * (1_000_000 - DRIFT_PPM as u64);
/// How long a client waits for a reply.
const TIMEOUT: u64 = 300_000;

#[derive(Clone, Copy, PartialEq)]
enum Habit {
    /// Keeps its lease through many migrations.
    Steady,
    /// Revokes its lease soon after the first migration.
    Revoking,
    /// Pauses between a search and its write, so that a migration or an expiry can overtake the write.
    Stalling,
}

#[derive(Clone)]
enum Step {
    Grant,
    Attach(String),
    /// By the map from the beginning of the renewal.
    Renew(CopySearch, Box<RangeMap>),
    /// The search before a revocation.
    Find(CopySearch, Box<RangeMap>),
    /// A renewal in the lease log, after this search.
    LogRenewal(CopySearch, Box<RangeMap>),
    /// A step of a revocation, in this group.
    Revoke(Command, u32),
    /// Checks a completed revocation. `hand_overs` is the migration count at its start.
    Revoked {
        lease: i64,
        copies: usize,
        hand_overs: u64,
    },
}

#[derive(Default)]
struct Client {
    /// 0 if it has none.
    lease: i64,
    home: u32,
    keys: Vec<String>,
    /// The last renewal has found several copies.
    is_spread: bool,
    /// The remaining steps in reverse order, and when the first step started.
    plan: Vec<Step>,
    sent: u64,
    /// The pending call.
    call: Option<u64>,
    /// When the call times out, or the next step is due.
    wake: u64,
}

/// The workload. It needs replicas with the server's options.
pub struct Leases {
    clients: [Client; CLIENTS.len()],
    /// The source of unique lease IDs and values.
    number: u64,
    rng: Stream,
}

impl Leases {
    pub fn new(seed: u64) -> Leases {
        Leases {
            clients: Default::default(),
            number: 0,
            rng: Stream::new(seed, Purpose::Ranges, 5),
        }
    }
}

impl Plugin for Leases {
    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        if cx.phase != Phase::Faults || !cx.cluster.world(0).setup().as_server {
            return Ok(());
        }
        // A recovery may lose a lease or one of its copies.
        if !cx.recovered.is_empty() {
            self.clients = Default::default();
        }
        for (client, habit) in self.clients.iter_mut().zip(CLIENTS) {
            if let Some((reply, store)) = client.call.and_then(|call| cx.reply(call)) {
                client.on_reply(&cx.cluster, &mut cx.ledger, &reply, &store)?;
                if habit == Habit::Stalling
                    && matches!(
                        client.plan.last(),
                        Some(Step::LogRenewal(..) | Step::Revoke(..))
                    )
                {
                    client.wake = cx.cluster.now() + self.rng.below(SECONDS * 1_500_000);
                }
            }
            if cx.cluster.now() < client.wake {
                continue;
            }
            if let Some(&Step::Revoked {
                lease,
                copies,
                hand_overs,
            }) = client.plan.last()
            {
                client.plan.clear();
                // A migration that has begun meanwhile deletes its sealed keys when it ends.
                if cx.cluster.map().hand_overs == hand_overs {
                    if let Some(item) = cx.ledger.key_of_lease(lease) {
                        return Err(format!(
                            "a key outlives the revocation of its lease: {item:?}"
                        ));
                    }
                    cx.count("leases.revoked_across_ranges", (copies > 1).into());
                }
            }
            self.number += 1;
            if client.call.take().is_some() || client.plan.is_empty() {
                client.choose(&cx.cluster, self.number, habit, &mut self.rng);
            }
            client.send(cx, self.number);
        }
        Ok(())
    }

    fn finish(&mut self, cx: &mut Context) -> Result<(), String> {
        cx.count("leases.ended", cx.ledger.ended.len() as u64);
        await_expiry(&mut cx.cluster)
    }
}

impl Client {
    fn choose(&mut self, cluster: &Cluster, number: u64, habit: Habit, rng: &mut Stream) {
        self.sent = cluster.now();
        if !self.is_at_home(cluster) {
            self.home = self
                .keys
                .first()
                .map_or(0, |key| cluster.map().group_of(key.as_bytes()));
        }
        let map = Box::new(cluster.map().clone());
        let search = CopySearch::new(self.home);
        let (abandons, revokes) = if habit == Habit::Steady {
            (256, 64)
        } else {
            (32, 3)
        };
        if self.lease != 0 && rng.below(abandons) > 0 {
            let may_revoke = self.is_spread || habit == Habit::Stalling;
            self.plan = vec![match may_revoke && rng.below(revokes) == 0 {
                true => Step::Find(search, map),
                false => Step::Renew(search, map),
            }];
            return;
        }
        self.is_spread = false;
        let all = cluster.storm_keys();
        let key = |_| format!("{}/{number}", all[rng.below(all.len() as u64) as usize]);
        (self.lease, self.keys) = (number.cast_signed(), (0..5).map(key).collect());
        self.home = cluster.map().group_of(self.keys[0].as_bytes());
        self.plan = self.keys.iter().cloned().map(Step::Attach).collect();
        self.plan.push(Step::Grant);
    }

    fn is_at_home(&self, cluster: &Cluster) -> bool {
        self.home == 0 || cluster.map().ranges.iter().any(|it| it.group == self.home)
    }

    fn send(&mut self, cx: &mut Context, number: u64) {
        let cluster = &cx.cluster;
        let is_elsewhere = |ask: &mut Step| matches!(ask, Step::Attach(key) if cluster.map().group_of(key.as_bytes()) != self.home);
        while self.plan.pop_if(is_elsewhere).is_some() {}
        let (lease, seconds) = (self.lease, SECONDS);
        let path = Some(ReadPath::Leader);
        let read = |search: &CopySearch, subject| {
            (search.due().unwrap_or(0), Request::Read { path, subject })
        };
        let (group, request) = match self.plan.last() {
            Some(Step::Grant) => (self.home, write(Command::GrantLease { lease, seconds })),
            Some(Step::Attach(key)) => (self.home, write(attach(key, number, lease))),
            Some(Step::Renew(search, _)) if search.found().is_empty() => {
                read(search, Subject::Renewal(lease))
            }
            Some(Step::LogRenewal(search, _)) => {
                self.sent = cluster.now();
                (0, write(shared(LeaseStep::Renew, search.lease())))
            }
            Some(Step::Renew(search, _) | Step::Find(search, _)) => read(search, Subject::Store),
            Some(Step::Revoke(command, group)) => (*group, write(command.clone())),
            Some(Step::Revoked { .. }) | None => return,
        };
        let leader = cluster.world(group).newest_leader();
        if let Some(call) = leader.and_then(|leader| cx.call(group, leader, request)) {
            (self.call, self.wake) = (Some(call), cx.cluster.now() + TIMEOUT);
        } else if let Some(Step::Renew(mut search, map)) = self.plan.pop()
            && search.lease().is_some()
        {
            search.skip(&map);
            self.plan.push(match search.due() {
                Some(_) => Step::Renew(search, map),
                None => Step::LogRenewal(search, map),
            });
        } else {
            self.plan.clear();
        }
    }

    fn on_reply(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        reply: &Reply,
        store: &Store,
    ) -> Result<(), String> {
        (self.call, self.wake) = (None, 0);
        match (self.plan.pop(), reply) {
            (Some(Step::Grant), Reply::Write(WriteOutcome::Applied(write)))
                if matches!(write.answer, Answer::LeaseGranted { .. }) =>
            {
                return self.promise(ledger);
            }
            (Some(Step::Attach(_)), _) => {}
            (Some(Step::Renew(mut search, map)), Reply::Read(Ok(_))) => {
                search.hear(&map, store.lease(self.lease).as_ref());
                if search.due().is_some() {
                    self.plan.push(Step::Renew(search, map));
                } else if search.lease().is_some() {
                    self.plan.push(Step::LogRenewal(search, map));
                } else {
                    return self.check_renewal(cluster, ledger, &search, &map);
                }
            }
            (Some(Step::LogRenewal(search, map)), Reply::Write(WriteOutcome::Applied(write))) => {
                if matches!(
                    write.answer,
                    Answer::Compared {
                        succeeded: true,
                        ..
                    }
                ) {
                    return self.check_renewal(cluster, ledger, &search, &map);
                }
                let lease = std::mem::take(&mut self.lease);
                if ledger.promised.get(&lease) > Some(&cluster.now()) {
                    return Err(format!("lease {lease} ends before its TTL"));
                }
            }
            (Some(Step::Find(mut search, map)), Reply::Read(Ok(_))) => {
                search.hear(&map, store.lease(self.lease).as_ref());
                if search.due().is_some() {
                    self.plan.push(Step::Find(search, map));
                } else if !search.meets_hand_over(&map) {
                    self.revoke(cluster, ledger, &search, &map);
                }
            }
            (
                Some(Step::Revoke(Command::RevokeLeases { leases }, _)),
                Reply::Write(WriteOutcome::Applied(write)),
            ) if matches!(write.answer, Answer::LeasesRevoked { count: 1, .. }) => {
                if let Some(item) = ledger.key_of_lease(leases[0]) {
                    return Err(format!("a migrated key escapes a revocation: {item:?}"));
                }
            }
            (Some(Step::Revoke(..)), Reply::Write(WriteOutcome::Applied(write)))
                if matches!(
                    write.answer,
                    Answer::LeasesRevoked { .. } | Answer::Compared { .. }
                ) => {}
            _ => self.plan.clear(),
        }
        Ok(())
    }

    /// No copy may be missing while the lease has time left.
    fn check_renewal(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        search: &CopySearch,
        map: &RangeMap,
    ) -> Result<(), String> {
        self.wake = cluster.now() + TIMEOUT / 2;
        self.is_spread = search.found().len() > 1;
        if !search.has_gap() {
            return self.promise(ledger);
        }
        if search.meets_hand_over(map) || cluster.map().hand_overs != map.hand_overs {
            return Ok(());
        }
        let lease = std::mem::take(&mut self.lease);
        match ledger.promised.get(&lease) {
            // After a merge the client only guesses its new group, so it may find no lease at all.
            Some(until) if cluster.now() < *until && !search.found().is_empty() => {
                Err(format!("lease {lease} has lost a copy: {search:?}"))
            }
            _ => Ok(()),
        }
    }

    fn promise(&self, ledger: &mut Ledger) -> Result<(), String> {
        if ledger
            .ended
            .get(&self.lease)
            .is_some_and(|at| *at < self.sent)
        {
            return Err(format!("lease {} is renewed after its end", self.lease));
        }
        ledger.promised.insert(self.lease, self.sent + SHORTEST_TTL);
        Ok(())
    }

    /// Plans to end the copies that were found, the own one last.
    fn revoke(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        search: &CopySearch,
        map: &RangeMap,
    ) {
        let (lease, found) = (std::mem::take(&mut self.lease), search.found());
        let until = ledger.promised.remove(&lease).unwrap_or(0);
        let is_whole = cluster.now() < until && !found.is_empty();
        if is_whole {
            let (copies, hand_overs) = (found.len(), map.hand_overs);
            self.plan.push(Step::Revoked {
                lease,
                copies,
                hand_overs,
            });
        }
        let release = match search.lease() {
            None => Command::RevokeLeases {
                leases: vec![lease],
            },
            lease => shared(LeaseStep::Release, lease),
        };
        self.plan.extend(
            found
                .iter()
                .map(|group| Step::Revoke(release.clone(), *group)),
        );
        if search.lease().is_some() {
            self.plan
                .push(Step::Revoke(shared(LeaseStep::Revoke, search.lease()), 0));
        }
    }
}

fn shared(step: LeaseStep, lease: Option<SharedLease>) -> Command {
    let leases = Vec::from_iter(lease);
    Command::SharedLeases { step, leases }
}

fn attach(key: &str, number: u64, lease: i64) -> Command {
    let put = Put {
        lease: Some(lease),
        ..Put::new(key, number.to_string())
    };
    Command::Transaction(Transaction {
        compares: Vec::new(),
        success: vec![Operation::Put(put)],
        failure: Vec::new(),
    })
}

fn write(command: Command) -> Request {
    Request::Write(raftwerk_kv::Request::from(command).encode().into())
}

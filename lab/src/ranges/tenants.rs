//! Clients whose leases have keys all over a range, and so on both sides of a later border.
//!
//! A tenant knows one group of its lease, and renews and revokes it as the server's API does. A renewal of a
//! shared lease is acknowledged once `main` has logged it, even if other groups are unavailable. The ledger
//! holds the groups to that promise, and until it ends no copy may be missing. After a lease has lost a key,
//! no renewal may succeed. A revocation must leave no key of the lease behind.

use super::ledger::Ledger;
use crate::service::witness::witness_of;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer, Command, LeaseStep, Operation, Put, SharedLease, Store, Transaction};
use raftwerk_node::{Reply, Request, Subject, WriteOutcome};
use raftwerk_sim::ranges::Cluster;
use raftwerk_sim::{Purpose, Stream};
use raftwerk_wire::ranges::{CopySearch, RangeMap};

const TENANTS: usize = 2;
const SECONDS: u64 = 1;
/// A call begins at the time of its world's last event, which may be this long before the cluster's time.
const EARLIER: u64 = 100_000;
/// How long a tenant waits for a reply.
const PATIENCE: u64 = 300_000;

#[derive(Clone)]
enum Ask {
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
    /// No request: the revocation of so many copies has ended. It began when there had been so many hand-overs.
    Revoked {
        lease: i64,
        copies: usize,
        hand_overs: u64,
    },
}

#[derive(Default)]
struct Tenant {
    /// 0 if it has none.
    lease: i64,
    home: u32,
    keys: Vec<String>,
    /// The last renewal has found several copies.
    is_spread: bool,
    /// What it asks for, last first; and when it began with that.
    plan: Vec<Ask>,
    sent: u64,
    /// The number of the call that it waits for.
    call: Option<u64>,
    /// When it gives that up, or else goes on.
    wake: u64,
}

/// All of them. They do nothing unless the replicas run as servers.
pub(super) struct Tenants {
    /// Revocations that have ended several copies, and were judged.
    pub revocations: u64,
    tenants: [Tenant; TENANTS],
    /// Numbers calls and leases.
    number: u64,
    draw: Stream,
}

impl Tenants {
    pub fn new(seed: u64) -> Tenants {
        Tenants {
            revocations: 0,
            tenants: Default::default(),
            number: 0,
            draw: Stream::new(seed, Purpose::Ranges, 5),
        }
    }

    /// A recovery may have lost a lease, or one of its copies. So all begin with new ones.
    pub fn give_up(&mut self) {
        self.tenants = Default::default();
    }

    /// Takes the replies that have come, and asks for what is due.
    pub fn tick(&mut self, cluster: &mut Cluster, ledger: &mut Ledger) -> Result<(), String> {
        if !cluster.world(0).setup().as_server {
            return Ok(());
        }
        for group in cluster.groups() {
            let replies = cluster.in_world(group, |it| std::mem::take(&mut witness_of(it).replies));
            for (call, reply, store) in replies {
                let mut tenants = self.tenants.iter_mut();
                if let Some(tenant) = tenants.find(|it| it.call == Some(call)) {
                    tenant.hear(cluster, ledger, &reply, &store)?;
                }
            }
        }
        for (at, tenant) in self.tenants.iter_mut().enumerate() {
            if cluster.now() < tenant.wake {
                continue;
            }
            if let Some(&Ask::Revoked {
                lease,
                copies,
                hand_overs,
            }) = tenant.plan.last()
            {
                tenant.plan.clear();
                // A migration that has begun meanwhile deletes its sealed keys when it ends.
                if cluster.map().hand_overs == hand_overs {
                    if let Some(item) = ledger.key_of_lease(lease) {
                        return Err(format!(
                            "a key outlives the revocation of its lease: {item:?}"
                        ));
                    }
                    self.revocations += u64::from(copies > 1);
                }
            }
            self.number += 1;
            if tenant.call.take().is_some() || tenant.plan.is_empty() {
                tenant.choose(cluster, self.number, at == 0, &mut self.draw);
            }
            tenant.ask(cluster, self.number);
        }
        Ok(())
    }
}

impl Tenant {
    /// A steady tenant keeps its lease through many hand-overs. The others revoke theirs soon after the first.
    fn choose(&mut self, cluster: &Cluster, number: u64, is_steady: bool, draw: &mut Stream) {
        self.sent = cluster.now().saturating_sub(EARLIER);
        if !self.is_at_home(cluster) {
            self.home = self
                .keys
                .first()
                .map_or(0, |key| cluster.map().group_of(key.as_bytes()));
        }
        let map = Box::new(cluster.map().clone());
        let search = CopySearch::new(self.home);
        let (abandons, revokes) = if is_steady { (256, 64) } else { (32, 3) };
        if self.lease != 0 && draw.below(abandons) > 0 {
            self.plan = vec![match self.is_spread && draw.below(revokes) == 0 {
                true => Ask::Find(search, map),
                false => Ask::Renew(search, map),
            }];
            return;
        }
        self.is_spread = false;
        let all = cluster.storm_keys();
        let key = |_| format!("{}/{number}", all[draw.below(all.len() as u64) as usize]);
        (self.lease, self.keys) = (number.cast_signed(), (0..5).map(key).collect());
        self.home = cluster.map().group_of(self.keys[0].as_bytes());
        self.plan = self.keys.iter().cloned().map(Ask::Attach).collect();
        self.plan.push(Ask::Grant);
    }

    fn is_at_home(&self, cluster: &Cluster) -> bool {
        self.home == 0 || cluster.map().ranges.iter().any(|it| it.group == self.home)
    }

    fn ask(&mut self, cluster: &mut Cluster, number: u64) {
        let is_elsewhere = |ask: &mut Ask| matches!(ask, Ask::Attach(key) if cluster.map().group_of(key.as_bytes()) != self.home);
        while self.plan.pop_if(is_elsewhere).is_some() {}
        let (lease, seconds) = (self.lease, SECONDS);
        let path = Some(ReadPath::Leader);
        let read = |search: &CopySearch, subject| {
            (search.due().unwrap_or(0), Request::Read { path, subject })
        };
        let (group, request) = match self.plan.last() {
            Some(Ask::Grant) => (self.home, write(Command::GrantLease { lease, seconds })),
            Some(Ask::Attach(key)) => (self.home, write(attach(key, number, lease))),
            Some(Ask::Renew(search, _)) if search.found().is_empty() => {
                read(search, Subject::Renewal(lease))
            }
            Some(Ask::LogRenewal(search, _)) => {
                (0, write(shared(LeaseStep::Renew, search.lease())))
            }
            Some(Ask::Renew(search, _) | Ask::Find(search, _)) => read(search, Subject::Store),
            Some(Ask::Revoke(command, group)) => (*group, write(command.clone())),
            Some(Ask::Revoked { .. }) | None => return,
        };
        let leader = cluster.world(group).newest_leader();
        let call = |leader| cluster.in_world(group, |world| world.call(leader, number, request));
        if leader.is_some_and(call) {
            (self.call, self.wake) = (Some(number), cluster.now() + PATIENCE);
        } else if let Some(Ask::Renew(mut search, map)) = self.plan.pop()
            && search.lease().is_some()
        {
            search.skip(&map);
            self.plan.push(match search.due() {
                Some(_) => Ask::Renew(search, map),
                None => Ask::LogRenewal(search, map),
            });
        } else {
            self.plan.clear();
        }
    }

    fn hear(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        reply: &Reply,
        store: &Store,
    ) -> Result<(), String> {
        (self.call, self.wake) = (None, 0);
        match (self.plan.pop(), reply) {
            (Some(Ask::Grant), Reply::Write(WriteOutcome::Applied(write)))
                if matches!(write.answer, Answer::LeaseGranted { .. }) =>
            {
                return self.promise(ledger);
            }
            (Some(Ask::Attach(_)), _) => {}
            (Some(Ask::Renew(mut search, map)), Reply::Read(Ok(_))) => {
                search.hear(&map, store.lease(self.lease).as_ref());
                if search.due().is_some() {
                    self.plan.push(Ask::Renew(search, map));
                } else if search.lease().is_some() {
                    self.plan.push(Ask::LogRenewal(search, map));
                } else {
                    return self.judge(cluster, ledger, &search, &map);
                }
            }
            (Some(Ask::LogRenewal(search, map)), Reply::Write(WriteOutcome::Applied(write))) => {
                if matches!(
                    write.answer,
                    Answer::Compared {
                        succeeded: true,
                        ..
                    }
                ) {
                    return self.judge(cluster, ledger, &search, &map);
                }
                let lease = std::mem::take(&mut self.lease);
                if ledger.promised.get(&lease) > Some(&cluster.now()) {
                    return Err(format!("lease {lease} ends before its TTL"));
                }
            }
            (Some(Ask::Find(mut search, map)), Reply::Read(Ok(_))) => {
                search.hear(&map, store.lease(self.lease).as_ref());
                if search.due().is_some() {
                    self.plan.push(Ask::Find(search, map));
                } else if !search.meets_hand_over(&map) {
                    self.revoke(cluster, ledger, &search, &map);
                }
            }
            (Some(Ask::Revoke(..)), Reply::Write(WriteOutcome::Applied(write)))
                if matches!(
                    write.answer,
                    Answer::LeasesRevoked { .. } | Answer::Compared { .. }
                ) => {}
            _ => self.plan.clear(),
        }
        Ok(())
    }

    /// No copy may be missing while the lease has time left.
    fn judge(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        search: &CopySearch,
        map: &RangeMap,
    ) -> Result<(), String> {
        self.wake = cluster.now() + PATIENCE / 2;
        self.is_spread = search.found().len() > 1;
        if !search.has_gap() {
            return self.promise(ledger);
        }
        if search.meets_hand_over(map) || cluster.map().hand_overs != map.hand_overs {
            return Ok(());
        }
        let lease = std::mem::take(&mut self.lease);
        match ledger.promised.get(&lease) {
            // After a merge the tenant only guesses its new group, so it may find no lease at all.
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
        ledger
            .promised
            .insert(self.lease, self.sent + SECONDS * 1_000_000);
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
            self.plan.push(Ask::Revoked {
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
                .map(|group| Ask::Revoke(release.clone(), *group)),
        );
        if search.lease().is_some() {
            self.plan
                .push(Ask::Revoke(shared(LeaseStep::Revoke, search.lease()), 0));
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

//! Carries out a sequence's steps on real processes, and follows the advice that they give.

use super::plan::{FIRST_HOST, HOSTS, Outage, Step};
use crate::common::{Cluster, TIMEOUT, wait_for};
use raftwerk_wire::client::{MemberStatus, Status};
use rustix::process::Signal;
use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(300);

pub struct Operator<'a> {
    cluster: &'a mut Cluster,
    cluster_id: String,
    /// The hosts that are stopped or paused.
    down: BTreeSet<u64>,
    /// The hosts that have not been members since they got a new disk.
    wiped: BTreeSet<u64>,
}

/// The original cluster, as its leader sees it.
struct Membership {
    members: Vec<MemberStatus>,
    /// The members that follow the leader, by host.
    working: BTreeMap<u64, MemberStatus>,
}

fn count_voters<'a>(members: impl IntoIterator<Item = &'a MemberStatus>) -> usize {
    let members = members.into_iter();
    members.filter(|member| member.kind != "learner").count()
}

impl Membership {
    fn can_spare(&self, host: u64) -> bool {
        let remaining = count_voters(self.working.values()) - count_voters(self.working.get(&host));
        2 * remaining > count_voters(&self.members)
    }
}

impl<'a> Operator<'a> {
    pub async fn new(cluster: &'a mut Cluster) -> Operator<'a> {
        Operator {
            cluster_id: cluster.status(FIRST_HOST).await.cluster,
            cluster,
            down: BTreeSet::new(),
            wiped: BTreeSet::new(),
        }
    }

    pub async fn perform(&mut self, step: Step) {
        match step {
            Step::Interrupt(host, outage) => {
                self.wait("the cluster can spare the node", |now| now.can_spare(host))
                    .await;
                self.interrupt(host, outage).await;
            }
            Step::Resume(host) => {
                self.cluster.signal(host, Signal::CONT);
                self.down.remove(&host);
            }
            Step::Restart(host) => self.restart(host),
            Step::RestartOnNewDisk(host) => self.restart_on_new_disk(host),
            Step::AwaitRemoval => {
                let urls = Vec::from_iter(self.down.iter().map(|host| self.cluster.url(*host)));
                self.wait("the interrupted nodes are removed", |now| {
                    now.members.iter().all(|member| !urls.contains(&member.url))
                })
                .await;
            }
            Step::TransferLeadership => {
                let mut hosts = self.running().into_iter().cycle();
                wait_for("leadership is transferred", async || {
                    let client = self.cluster.client(hosts.next().unwrap());
                    let response = client.try_post("/v1/cluster/transfer", "").await;
                    response.is_ok_and(|response| response.status.is_success())
                })
                .await;
            }
            Step::AwaitRejoin => {
                let hosts = self.running();
                self.wait("the running nodes are members", |now| {
                    hosts.iter().all(|host| now.working.contains_key(host))
                })
                .await;
            }
        }
    }

    pub async fn await_full_size(&mut self) {
        self.wait(
            "each host runs a voter, and no other member is left",
            |now| [now.members.len(), count_voters(now.working.values())] == [HOSTS as usize; 2],
        )
        .await;
    }

    fn running(&self) -> Vec<u64> {
        Vec::from_iter((1..=HOSTS).filter(|host| !self.down.contains(host)))
    }

    async fn interrupt(&mut self, host: u64, outage: Outage) {
        self.down.insert(host);
        match outage {
            Outage::Kill => self.cluster.kill(host),
            Outage::Pause => self.cluster.signal(host, Signal::STOP),
            Outage::Stop => {
                self.cluster.signal(host, Signal::TERM);
                // A process that has yet to install its signal handlers has no exit code.
                let (code, last_line) = self.cluster.wait_for_exit(host).await;
                assert_matches!(code, Some(0) | None, "host {host}: {last_line}");
            }
        }
    }

    fn restart(&mut self, host: u64) {
        self.cluster.restart(host);
        self.down.remove(&host);
    }

    fn restart_on_new_disk(&mut self, host: u64) {
        std::fs::remove_dir_all(self.cluster.data(host)).unwrap();
        self.wiped.insert(host);
        self.restart(host);
    }

    async fn wait(&mut self, what: &str, holds: impl Fn(&Membership) -> bool) {
        let start = Instant::now();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let mut statuses = BTreeMap::new();
            for host in self.running() {
                self.cluster.process(host).ensure_running().unwrap();
                let status = self.cluster.try_status(host).await;
                statuses.extend(status.map(|status| (host, status)));
            }
            if let Some(now) = self.membership(&statuses) {
                self.wiped.retain(|host| !now.working.contains_key(host));
                self.follow_advice(&statuses, &now).await;
                if holds(&now) {
                    return;
                }
            }
            assert!(
                start.elapsed() < TIMEOUT,
                "timed out: {what}\n{}",
                describe(&statuses)
            );
        }
    }

    fn membership(&self, statuses: &BTreeMap<u64, Status>) -> Option<Membership> {
        let participants = statuses.iter().filter(|(_, status)| {
            status.cluster == self.cluster_id && status.exclusion.is_none() && !status.removed
        });
        let leaders = participants
            .clone()
            .filter(|(_, status)| status.role == "leader");
        let (_, leader) = leaders.max_by_key(|(_, status)| status.term)?;
        let working = participants.filter_map(|(host, status)| {
            let member = leader
                .members
                .iter()
                .find(|member| member.id == status.node)?;
            (status.leader == leader.leader).then(|| (*host, member.clone()))
        });
        Some(Membership {
            members: leader.members.clone(),
            working: working.collect(),
        })
    }

    /// Only a node on a new disk gets help. One that has its data must rejoin by itself.
    async fn follow_advice(&mut self, statuses: &BTreeMap<u64, Status>, now: &Membership) {
        for (&host, status) in statuses {
            let advice = status.exclusion.as_deref().unwrap_or_default();
            if self.wiped.contains(&host) && advice.contains("aside") && advice.contains("--join") {
                self.interrupt(host, Outage::Stop).await;
                self.cluster.initial_members = 0;
                self.cluster.join_urls = now.working.values().next().unwrap().url.clone();
                self.restart_on_new_disk(host);
                // Later starts use the usual commands again.
                self.cluster.use_bootstrap();
            }
        }
    }
}

fn describe(statuses: &BTreeMap<u64, Status>) -> String {
    String::from_iter(statuses.iter().map(|(host, status)| {
        let Status {
            node,
            cluster,
            leader,
            exclusion,
            ..
        } = status;
        let members = Vec::from_iter(
            status
                .members
                .iter()
                .map(|member| (member.id, &member.kind)),
        );
        format!(
            "host {host}: node {node} of {cluster}, leader {leader:?}, {members:?}, {exclusion:?}\n"
        )
    }))
}

//! Legitimate second clusters at the first one's addresses: the users who most resemble a mistake.
//!
//! Each scenario begins and ends with all hosts in the first cluster.

use super::host::{Command, Directory, Host};
use super::server::Caller;
use super::{NEIGHBORS, Site};
use crate::runner::CheckError;
use raftwerk_core::{ClusterId, Span};
use raftwerk_kv::ImportStep;
use raftwerk_node::admission::joining::Assignment;
use raftwerk_node::admission::{OTHER_CLUSTER, SPLIT_CLUSTER};
use raftwerk_node::node::MAIN;

/// Longer than a node takes to act on a claim.
const MEETING_TIME: Span = Span::millis(2_500);

/// Longer than a cluster takes to remove a node.
const REMOVAL_TIME: Span = Span::millis(6_000);

const TIMEOUT: Span = Span::millis(20_000);

/// It takes one of the first cluster's hosts.
type Scenario = fn(&mut Site, usize) -> Result<(), CheckError>;

/// Each scenario with its counter.
const SCENARIOS: [(&str, Scenario); 6] = [
    ("site.addresses_released", Site::use_released_address),
    ("site.clusters_moved", Site::use_all_released_addresses),
    ("site.addresses_exchanged", Site::move_neighbor_in),
    ("site.addresses_borrowed", Site::borrow_address),
    ("site.restores", Site::restore),
    ("site.test_copies", Site::recover_test_copy),
];

/// These need a quorum without that host.
const SCENARIOS_WITH_QUORUM: [(&str, Scenario); 5] = [
    ("site.hosts_exchanged", Site::exchange_hosts),
    ("site.addresses_reused", Site::reuse_removed_address),
    ("site.recoveries", Site::recover),
    ("site.mistaken_recoveries", Site::recover_by_mistake),
    ("site.backups_tried", Site::try_backup),
];

impl Site {
    pub(super) fn run_neighbor(&mut self) -> Result<(), CheckError> {
        // The quorum may depend on a former copy, which the scenarios would not restart.
        let has_joined = |host: &Host| host.cluster == self.cluster && !host.is_copy;
        if self.hosts[self.extras()].iter().any(has_joined) {
            return Ok(());
        }
        self.extras().for_each(|host| self.hosts[host].stop());
        self.wait_until_steady()?;
        let host = self.rng.below(self.size as u64) as usize;
        let mut scenarios = SCENARIOS.to_vec();
        if self.can_spare(host) {
            scenarios.extend(SCENARIOS_WITH_QUORUM);
        }
        let (name, scenario) = scenarios[self.rng.below(scenarios.len() as u64) as usize];
        self.log(&format!("{name}, with host {host}"));
        self.counters.add(name, 1);
        scenario(self, host)?;
        self.delete_neighbor();
        self.has_superseded = false;
        self.start_all();
        self.settle()
    }

    /// Waits until the running hosts are members, and each knows where the others are.
    pub(super) fn wait_until_steady(&mut self) -> Result<(), CheckError> {
        self.settle()?;
        let is_steady = |site: &Site| {
            let servers = || (0..site.size).filter_map(|host| site.server(host));
            let mut running = (0..site.size).filter(|host| site.hosts[*host].is_responsive());
            running.all(|host| site.is_member(host))
                && site.leader().is_some_and(|leader| leader.node.is_idle())
                && servers().all(|one| {
                    servers().all(|other| {
                        one.id == other.id || one.links.connection(other.hello.node).is_some()
                    })
                })
        };
        self.require("GetsBackIn: the members do not connect", is_steady)?;
        let servers = Vec::from_iter((0..self.size).filter_map(|host| self.server(host)));
        if servers.len() == self.size && servers.iter().all(|server| server.links.are_verified()) {
            let ids = Vec::from_iter(servers.iter().map(|server| server.hello.node));
            self.security.established.extend(ids);
        }
        Ok(())
    }

    pub(super) fn require(
        &mut self,
        failure: &str,
        condition: impl Fn(&Site) -> bool,
    ) -> Result<(), CheckError> {
        match self.run_until(TIMEOUT, condition)? {
            true => Ok(()),
            false => Err(failure.to_string().into()),
        }
    }

    fn urls(&self) -> Vec<String> {
        self.hosts[..self.size]
            .iter()
            .map(|host| host.url.clone())
            .collect()
    }

    /// Runs one or three of the README's commands at these addresses, and then at new ones.
    fn create_neighbor(&mut self, mut urls: Vec<String>) -> Result<(), CheckError> {
        let size = [1, NEIGHBORS][self.rng.below(2) as usize];
        urls.resize_with(size, || self.new_url());
        for (host, url) in self.neighbors().zip(&urls) {
            let command = if host == self.size {
                Command::Bootstrap
            } else {
                Command::Join(urls[0].clone())
            };
            self.hosts[host] = Host::new(url.clone(), command);
        }
        self.check_neighbor_serves()
    }

    /// Runs `raftwerk recover` on a copy of a host's directory, except that no keys are kept.
    fn create_successor(&mut self, host: usize, url: String) -> Result<(), CheckError> {
        let old = self.hosts[host].directory();
        let (id, cluster) = old.identity.expect("the host is a member");
        let mut stored = Directory {
            locations: old.locations.clone().after_recovery(
                &cluster.to_string(),
                old.stored_urls(),
                self.now.0 / 1_000,
            ),
            ..Directory::default()
        };
        let assignment = Assignment {
            id,
            cluster: ClusterId(self.rng.bits().into()).to_string(),
            initial_members: vec![id],
            urls: Vec::new(),
            absent: Vec::new(),
        };
        stored.initialize(assignment, self.rng.bits());
        self.hosts[self.size] = Host {
            stored,
            ..Host::new(url, Command::Restart)
        };
        self.check_neighbor_serves()
    }

    fn delete_neighbor(&mut self) {
        self.log("the neighbor is deleted");
        self.neighbors()
            .for_each(|host| self.hosts[host] = Host::default());
    }

    /// Starts the neighbor's hosts. Each must acknowledge a write, and have only the neighbor's keys.
    fn check_neighbor_serves(&mut self) -> Result<(), CheckError> {
        for host in self.neighbors() {
            self.hosts[host].awaits_write = !self.hosts[host].url.is_empty();
            if self.hosts[host].awaits_write && !self.hosts[host].is_responsive() {
                self.start(host);
            }
        }
        self.require("LeftAlone: the neighbor does not serve", |site| {
            site.neighbors().all(|host| !site.hosts[host].awaits_write)
        })?;
        let has_key = |host, key: u64| {
            self.server(host)
                .is_some_and(|server| server.node[MAIN].store().get(&key.to_be_bytes()).is_some())
        };
        for neighbor in self.neighbors() {
            if self.writes.values().any(|key| has_key(neighbor, *key))
                || (0..self.size).any(|host| has_key(host, neighbor as u64))
            {
                return Err(format!(
                    "LeftAlone: host {neighbor} shares keys with the first cluster"
                )
                .into());
            }
        }
        Ok(())
    }

    /// Starts the first cluster's hosts, unless the neighbor has their address.
    fn start_beside_neighbor(&mut self) {
        for host in 0..self.size {
            let is_taken = self
                .neighbors()
                .any(|other| self.hosts[other].url == self.hosts[host].url);
            if !is_taken && !self.hosts[host].is_responsive() {
                self.start(host);
            }
        }
    }

    /// Runs both clusters, through an outage of a random half of all hosts.
    fn coexist(&mut self) -> Result<(), CheckError> {
        self.start_beside_neighbor();
        self.check_neighbor_serves()?;
        self.run_for(MEETING_TIME)?;
        for host in 0..self.neighbors().end {
            if self.rng.below(2) == 0 && self.hosts[host].is_responsive() {
                self.log(&format!("host {host} stops"));
                self.hosts[host].stop();
            }
        }
        self.run_for(MEETING_TIME)?;
        self.start_beside_neighbor();
        self.check_neighbor_serves()
    }

    pub(super) fn reports(&self, host: usize, kind: &str) -> bool {
        let problem = self
            .server(host)
            .and_then(|server| server.node.admission().problem(self.now, server.hello.node));
        problem.is_some_and(|problem| problem.kind == kind)
    }

    fn check_both_report(&mut self, kind: &str) -> Result<(), CheckError> {
        self.require(&format!("Reported: one side lacks {kind}"), |site| {
            site.reports(site.size, kind) && (0..site.size).any(|host| site.reports(host, kind))
        })
    }

    /// Stops a host other than `host` if the quorum allows, so that it misses what follows.
    fn stop_bystander(&mut self, host: usize) -> Option<usize> {
        let other = self.rng.below(self.size as u64) as usize;
        (other != host && self.can_spare(other)).then(|| {
            self.log(&format!("host {other} stops"));
            self.hosts[other].stop();
            other
        })
    }

    fn use_released_address(&mut self, host: usize) -> Result<(), CheckError> {
        let released = self.hosts[host].url.clone();
        let bystander = self.stop_bystander(host);
        if bystander.is_none() {
            // A slow move ends with a new ID.
            self.hosts[host].stop();
            self.run_for(REMOVAL_TIME)?;
        }
        self.move_host(host);
        self.wait_until_steady()?;
        self.create_neighbor(vec![released])?;
        if let Some(bystander) = bystander {
            self.log(&format!(
                "only host {bystander} runs, and has missed the move"
            ));
            self.hosts[..self.size].iter_mut().for_each(Host::stop);
            self.start(bystander);
            self.run_for(MEETING_TIME)?;
        }
        self.start_all();
        self.wait_until_steady()?;
        self.coexist()
    }

    fn use_all_released_addresses(&mut self, seed: usize) -> Result<(), CheckError> {
        let released = self.urls();
        (0..self.size).for_each(|host| self.move_host(host));
        let command = Command::Join(self.hosts[seed].url.clone());
        (0..self.size).for_each(|host| self.start_with(host, command.clone()));
        self.wait_until_steady()?;
        self.create_neighbor(released)?;
        self.coexist()
    }

    /// The neighbor's first node takes a member's address. The member takes its one, or stays down.
    fn move_neighbor_in(&mut self, host: usize) -> Result<(), CheckError> {
        self.create_neighbor(Vec::new())?;
        self.rotate(&[host, self.size]);
        if self.size > 1 && self.rng.below(2) == 0 {
            self.hosts[host].stop();
            self.check_both_report(OTHER_CLUSTER)?;
            self.run_for(REMOVAL_TIME)?;
        }
        self.coexist()
    }

    /// A member runs for a while where the stopped neighbor was created.
    fn borrow_address(&mut self, host: usize) -> Result<(), CheckError> {
        self.create_neighbor(Vec::new())?;
        self.neighbors().for_each(|host| self.hosts[host].stop());
        self.hosts[host].url = self.hosts[self.size].url.clone();
        self.start(host);
        self.wait_until_steady()?;
        self.hosts[host].stop();
        self.coexist()
    }

    /// Restores an empty backup at the cluster's addresses. Then the remaining old hosts return.
    fn restore(&mut self, host: usize) -> Result<(), CheckError> {
        self.hosts.iter_mut().for_each(Host::stop);
        self.create_neighbor(self.urls().split_off(host))?;
        let deletions = self.neighbors().map(|key| raftwerk_kv::Command::Delete {
            key: (key as u64).to_be_bytes().as_slice().into(),
        });
        let steps = [
            ImportStep::Begin,
            ImportStep::Finish {
                keys: 0,
                revision: 1_000,
            },
        ];
        for command in
            deletions.chain(steps.map(|step| raftwerk_kv::Command::Import { id: 1, step }))
        {
            self.run_for(Span::millis(300))?;
            let first = self.hosts[self.size]
                .server_mut()
                .expect("it has just served");
            first.write(self.now, command, Caller::Nobody);
        }
        self.require("LeftAlone: the restore fails", |site| {
            site.server(site.size)
                .is_some_and(|first| first.node[MAIN].store().has_imported())
        })?;
        self.coexist()
    }

    fn recover_test_copy(&mut self, host: usize) -> Result<(), CheckError> {
        let url = self.new_url();
        self.create_successor(host, url)?;
        self.coexist()?;
        match (0..=self.size).find(|host| self.reports(*host, SPLIT_CLUSTER)) {
            Some(host) => Err(format!("LeftAlone: host {host} reports a test copy").into()),
            None => Ok(()),
        }
    }

    /// An empty node at a removed member's address waits for a first node that has yet to start.
    fn reuse_removed_address(&mut self, host: usize) -> Result<(), CheckError> {
        let url = self.hosts[host].url.clone();
        self.hosts[host].stop();
        self.run_for(REMOVAL_TIME)?;
        let is_removed = self.leader().is_some_and(|leader| {
            leader
                .status()
                .members
                .iter()
                .all(|member| member.url != url)
        });
        // The leader dials a removed member a little longer, to notify it.
        self.run_for(MEETING_TIME)?;
        if is_removed && let Some(other) = self.stop_bystander(host) {
            self.hosts[self.size] = Host::new(url, Command::Join(self.hosts[other].url.clone()));
            self.start(self.size);
        }
        self.run_for(MEETING_TIME)
    }

    /// A wiped member joins the neighbor, and the neighbor's wiped first host joins the cluster.
    fn exchange_hosts(&mut self, host: usize) -> Result<(), CheckError> {
        self.create_neighbor(Vec::new())?;
        self.run_for(REMOVAL_TIME)?;
        let first = self.size;
        if self.server(first + 1).is_none() || !self.can_spare(host) {
            return Ok(());
        }
        let cluster = self.hosts[first].cluster;
        for (wiped, other) in [(host, (host + 1) % self.size), (first, first + 1)] {
            self.hosts[wiped].replace_disk();
            self.hosts[wiped].usual_command = Command::Join(self.hosts[other].url.clone());
        }
        self.hosts[first].cluster = cluster;
        self.rotate(&[host, first]);
        self.wait_until_steady()?;
        self.check_neighbor_serves()?;
        self.run_for(REMOVAL_TIME)?;
        self.coexist()
    }

    /// The old members return after a recovery. Then the operator undoes it.
    fn recover(&mut self, host: usize) -> Result<(), CheckError> {
        self.has_superseded = true;
        self.hosts.iter_mut().for_each(Host::stop);
        self.create_successor(host, self.hosts[host].url.clone())?;
        let writes = self.writes.len();
        self.coexist()?;
        let mut others = (0..self.size).filter(|other| *other != host);
        if self.writes.len() > writes
            || others.any(|other| self.hosts[other].directory().reporters.is_empty())
        {
            return Err("OneStore: old members run beside their successor"
                .to_string()
                .into());
        }
        for host in &mut self.hosts[..self.size] {
            host.stop();
            host.stored.reporters.clear();
        }
        self.has_superseded = false;
        self.start_beside_neighbor();
        self.check_both_report(SPLIT_CLUSTER)
    }

    fn recover_by_mistake(&mut self, host: usize) -> Result<(), CheckError> {
        self.hosts[host].stop();
        self.wait_until_steady()?;
        self.stop_bystander(host);
        self.wait_until_steady()?;
        self.create_successor(host, self.hosts[host].url.clone())?;
        self.check_both_report(SPLIT_CLUSTER)?;
        self.log("the power fails");
        self.hosts.iter_mut().for_each(Host::stop);
        self.coexist()?;
        self.settle()?;
        self.check_both_report(SPLIT_CLUSTER)
    }

    /// A stopped node's file backup runs elsewhere for a moment, and is deleted.
    fn try_backup(&mut self, host: usize) -> Result<(), CheckError> {
        self.has_superseded = true;
        self.hosts[host].stop();
        let stored = self.hosts[host].stored.clone();
        let identity = stored.identity;
        self.released.insert(self.hosts[host].url.clone());
        self.hosts[self.size] = Host {
            stored,
            is_copy: true,
            ..Host::new(self.new_url(), Command::Restart)
        };
        self.start(self.size);
        self.run_for(MEETING_TIME)?;
        self.delete_neighbor();
        self.start(host);
        self.settle()?;
        if self.hosts[host].directory().identity == identity {
            return Err(format!("EachIdOnce: host {host} shares its ID with a copy").into());
        }
        Ok(())
    }
}

//! Clusters that start with `--expect` or `--initial-cluster`.

use super::Site;
use super::host::{Command, Host};
use super::names::Naming;
use super::operations::{ONLY_OUTAGES, ONLY_OUTAGES_AND_DISKS};
use super::server::{Caller, Server};
use crate::runner::CheckError;
use raftwerk_core::{ClusterId, Span};
use raftwerk_node::admission::joining::Assignment;
use raftwerk_node::node::{Call, Input, MAIN};
use raftwerk_node::{AdminRequest, ReplicaRequest};
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::NodeId;

/// `--cluster`.
pub const NAMED_CLUSTER: ClusterId = ClusterId(7);

/// `--expect`, or the length of `--initial-cluster`.
pub const INITIAL_MEMBERS: usize = 3;

/// The host that joins the initial members, and its `--id`.
const JOINER: usize = INITIAL_MEMBERS;
const JOINER_ID: NodeId = NodeId(JOINER as u64 + 1);

/// How a site creates its cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Bootstrap,
    Expect,
    InitialCluster,
}

impl Mode {
    /// The usual command of one of `size` hosts.
    pub fn command(self, port: usize, size: usize, naming: Naming) -> Command {
        let url = |port| naming.url(port);
        match self {
            Mode::Bootstrap if port == 0 => Command::Bootstrap,
            Mode::Bootstrap => Command::Join(url(0)),
            Mode::Expect => Command::Expect((0..size).map(url).collect()),
            Mode::InitialCluster if port == JOINER => Command::JoinAs(JOINER_ID, url(0)),
            Mode::InitialCluster => Command::Initial(NodeId(port as u64 + 1)),
        }
    }
}

/// What `--initial-cluster` tells node `id`.
pub fn initial_assignment(id: NodeId, naming: Naming) -> Assignment {
    let ids = (1..=INITIAL_MEMBERS as u64).map(NodeId);
    Assignment {
        id,
        cluster: NAMED_CLUSTER.to_string(),
        absent: Vec::new(),
        initial_members: ids.clone().collect(),
        urls: ids
            .zip((0..).map(|port| naming.url(port)))
            .filter(|(other, _)| *other != id)
            .collect(),
    }
}

fn lists_joiner(server: &Server) -> bool {
    let membership = server.view().membership();
    membership.is_some_and(|membership| membership.members.contains(JOINER_ID.main_replica()))
}

impl Site {
    pub(super) fn operate_with_expect(&mut self) -> Result<(), CheckError> {
        self.start_with_crashes(self.size)?;
        self.counters.add("site.expected_clusters", 1);
        self.perform_randomly(ONLY_OUTAGES_AND_DISKS)?;
        self.lose_most_disks(self.size)
    }

    pub(super) fn operate_with_ids(&mut self) -> Result<(), CheckError> {
        self.start_with_crashes(INITIAL_MEMBERS)?;
        self.run_for(Span::millis(2_000))?;
        self.interrupt_addition()?;
        self.settle()?;
        self.perform_randomly(ONLY_OUTAGES)?;
        self.reuse_id()?;
        self.lose_most_disks(INITIAL_MEMBERS)
    }

    /// Starts the first hosts, and restarts some while they create their cluster.
    fn start_with_crashes(&mut self, hosts: usize) -> Result<(), CheckError> {
        (0..hosts).for_each(|host| self.start(host));
        for _ in 0..self.rng.below(10) {
            let host = self.rng.below(hosts as u64) as usize;
            let [up, down] = [(); 2].map(|()| Span::millis(self.rng.below(400)));
            self.run_for(up)?;
            self.hosts[host].stop();
            self.run_for(down)?;
            self.start(host);
        }
        self.settle()
    }

    /// The new learner stores the entry that adds it, but the other voters never get it.
    fn interrupt_addition(&mut self) -> Result<(), CheckError> {
        // Hosts run in order, so only the last one can append an entry that no follower has yet.
        let last = NodeId(INITIAL_MEMBERS as u64).main_replica();
        self.request_admin(AdminRequest::Transfer(Some(last)));
        self.run_for(Span::millis(1_000))?;
        self.start(JOINER);
        self.run_until(Span::millis(2_000), |site| {
            site.leader().is_some_and(lists_joiner)
        })?;
        let leader = self.leader().map(|leader| leader.id.host);
        let followers = (0..INITIAL_MEMBERS).filter(|host| Some(*host) != leader);
        self.log("the power fails during an addition");
        followers.clone().for_each(|host| self.hosts[host].stop());
        let is_stored = self.run_until(Span::millis(500), |site| {
            site.server(JOINER).is_some_and(lists_joiner)
        })?;
        self.hosts.iter_mut().for_each(Host::stop);
        followers.for_each(|host| self.start(host));
        self.run_for(Span::millis(2_000))?;
        let is_lost = is_stored && self.leader().is_some_and(|leader| !lists_joiner(leader));
        self.counters.add("site.additions_lost", is_lost.into());
        self.start_all();
        self.run_for(Span::millis(2_000))
    }

    fn reuse_id(&mut self) -> Result<(), CheckError> {
        let id = JOINER_ID;
        self.hosts[JOINER].stop();
        self.change_members(MemberChange::Remove { id })?;
        if self.leader().is_none_or(lists_joiner) {
            return Ok(());
        }
        self.change_members(MemberChange::Add {
            id,
            url: self.naming.url(JOINER),
        })?;
        if self.leader().is_some_and(lists_joiner) {
            return Err(format!("EachIdOnce: node {id} was removed, and is a member again").into());
        }
        self.counters.add("site.used_ids_rejected", 1);
        Ok(())
    }

    /// Goes straight to the leader's replica, whose checks are the last before the log.
    pub(super) fn request_change(&mut self, change: MemberChange) {
        self.request_admin(AdminRequest::Change(change));
    }

    fn request_admin(&mut self, request: AdminRequest) {
        let now = self.now;
        if let Some(leader) = self
            .leader()
            .map(|leader| leader.id)
            .and_then(|id| self.process(id))
        {
            let call = Call::direct(MAIN, ReplicaRequest::Admin(request));
            leader.node.handle(now, Input::Call(call, Caller::Nobody));
        }
    }

    fn change_members(&mut self, change: MemberChange) -> Result<(), CheckError> {
        self.log(&format!("{change:?}"));
        self.request_change(change);
        self.run_for(Span::millis(1_500))
    }

    /// Wipes all but one of the first hosts. They start while nobody can tell them of their past.
    fn lose_most_disks(&mut self, hosts: usize) -> Result<(), CheckError> {
        let spared = self.rng.below(hosts as u64) as usize;
        self.log(&format!("all hosts but {spared} lose their disks"));
        self.has_superseded = true;
        self.hosts.iter_mut().for_each(Host::stop);
        for host in (0..hosts).filter(|host| *host != spared) {
            self.hosts[host].replace_disk();
            self.start(host);
        }
        self.run_for(Span::millis(2_000))?;
        self.start(spared);
        self.run_for(Span::millis(2_000))
    }
}

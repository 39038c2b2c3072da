//! What must hold whatever the operator does.
//!
//! | check             | requirement                                                                  |
//! |-------------------|------------------------------------------------------------------------------|
//! | `OneStore`        | No accidental second store serves, and a directory never changes clusters.   |
//! | `NoLostWrite`     | Each new leader has the acknowledged writes in its log, and no node halts.   |
//! | `GetsBackIn`      | Each running host becomes a member, or says what to do. No original yields.  |
//! | `LeftAlone`       | A legitimate second cluster is neither stopped, joined nor changed.          |
//! | `Reported`        | Both sides of a doubtful meeting report it.                                  |
//! | `NoImpostor`      | An impostor gets no key, and no protected cluster's node accepts one.         |
//! | `OneCluster`      | Nodes with `--expect` create one cluster.                                    |
//! | `EachIdOnce`      | No ID is assigned twice, and a removed member never returns.                 |
//! | `NoVoteAfterLoss` | Only the first disk with an ID votes under that ID.                          |

use super::Site;
use super::modes::Mode;
use super::server::Caller;
use crate::runner::CheckError;
use raftwerk_core::{Entry, EntryBody, Fence, Span};
use raftwerk_kv::Command;
use raftwerk_node::admission::joining::has_removed;
use raftwerk_node::node::MAIN;
use raftwerk_wire::ids::NodeId;

/// Nobody can detect a second cluster while it is paused or the first is down. This is how long
/// it may serve afterward.
const DETECTION_TIME: Span = Span::millis(2_000);

const SETTLE_SECONDS: u64 = 90;

/// How often the operator reads the messages of the hosts that are not members.
const ADVICE_SECONDS: u64 = 5;

/// The operator first gives a node this long to get its key by itself.
const KEY_COPY_SECOND: u64 = 60;

impl Site {
    /// Checks a host after each of its steps, and sometimes sends it a write.
    pub(super) fn check_host(&mut self, index: usize) -> Result<(), CheckError> {
        let host = &mut self.hosts[index];
        let Some((id, cluster)) = host.directory().identity else {
            return Ok(());
        };
        if *host.cluster.get_or_insert(cluster) != cluster {
            return Err(format!("OneStore: the directory of host {index} changed clusters").into());
        }
        if self.neighbors().contains(&index) {
            return self.check_neighbor(index);
        } else if index >= self.size {
            return Ok(());
        }
        let is_first_cluster = *self.cluster.get_or_insert(cluster) == cluster;
        if is_first_cluster {
            self.check_id(index)?;
            self.check_impostors(index)?;
            self.check_new_leader(index)?;
            self.check_not_halted(index)?;
        } else if self.mode == Mode::Expect {
            return Err(format!("OneCluster: host {index} belongs to a second cluster").into());
        }
        if is_first_cluster && !self.has_superseded {
            self.check_original(index, id)?;
        }
        let Some(server) = self.hosts[index].server_mut() else {
            return Ok(());
        };
        if is_first_cluster && !server.acknowledged.is_empty() {
            self.checked_term = self.checked_term.max(server.view().term());
        }
        let is_deliberate = self.deliberate.contains(&cluster);
        let unguarded_at = self.unguarded_at.get(&cluster);
        let is_unguarded = unguarded_at.is_some_and(|at| self.now.since(*at) <= DETECTION_TIME);
        for (revision, key) in server.acknowledged.drain(..) {
            self.counters.add("site.writes", 1);
            let is_split = match is_first_cluster {
                true => self.writes.insert(revision, key).is_some(),
                false => self.now.since(self.undetectable_at) > DETECTION_TIME,
            };
            if is_split && !is_first_cluster && (is_deliberate || is_unguarded) {
                self.counters.add("site.exempt_writes", 1);
            } else if is_split {
                return Err(format!("OneStore: host {index} wrote to a second store").into());
            }
        }
        // A node that takes itself for the only voter acknowledges a write at once.
        let is_alone = server
            .view()
            .membership()
            .is_some_and(|latest| latest.members.voters.len() == 1);
        let period = if is_alone && self.keeps_images { 4 } else { 60 };
        if !(is_first_cluster || is_deliberate) || self.rng.below(period) == 0 {
            let key = self.rng.bits();
            server.write(
                self.now,
                Command::put(key.to_be_bytes(), ""),
                Caller::Client { key },
            );
        }
        Ok(())
    }

    /// A copy may take over a removed ID from its absent original, which needs a new one anyway.
    fn check_original(&mut self, index: usize, id: NodeId) -> Result<(), CheckError> {
        if let Some(members) = self.leader().and_then(|leader| leader.members.as_ref())
            && *members != self.last_members
        {
            let last = self.last_members.clone();
            self.last_members = members.clone();
            self.removed_ids.extend(last.difference(&self.last_members));
        }
        let dir = self.hosts[index].directory();
        let members = || self.leader()?.members.as_ref();
        if dir.locations.is_copy && members().is_some_and(|members| !members.contains(&id)) {
            self.removed_ids.insert(id);
        }
        if (dir.locations.is_copy && !self.removed_ids.contains(&id)) || !dir.reporters.is_empty() {
            return Err(format!("GetsBackIn: the original on host {index} has yielded").into());
        }
        Ok(())
    }

    /// A log that has the latest acknowledged write also has the earlier ones.
    fn check_new_leader(&mut self, index: usize) -> Result<(), CheckError> {
        let leader = self.hosts[index].server().filter(|server| server.leads());
        let Some((leader, (revision, key))) = leader.zip(self.writes.last_key_value()) else {
            return Ok(());
        };
        if self.has_superseded || leader.view().term() <= self.checked_term {
            return Ok(());
        }
        self.checked_term = leader.view().term();
        let key = key.to_be_bytes();
        let has_key = |entry: &Entry| match &entry.body {
            EntryBody::Command(command) => command.windows(key.len()).any(|bytes| bytes == key),
            _ => false,
        };
        match leader.dir.log.entries.iter().rev().any(has_key) {
            true => Ok(()),
            false => {
                Err(format!("NoLostWrite: host {index} leads without revision {revision}").into())
            }
        }
    }

    fn check_not_halted(&self, index: usize) -> Result<(), CheckError> {
        match self.hosts[index]
            .server()
            .and_then(|server| server.view().fenced())
        {
            None | Some(Fence::Forgot) => Ok(()),
            Some(fence) => Err(format!("NoLostWrite: host {index} halts with {fence:?}").into()),
        }
    }

    fn check_id(&mut self, index: usize) -> Result<(), CheckError> {
        let Some(server) = self.hosts[index].server() else {
            return Ok(());
        };
        let id = server.hello.node;
        if *self.first_disks.entry(id).or_insert(server.dir.disk) == server.dir.disk {
            return Ok(());
        }
        match self.mode {
            Mode::Expect => Err(format!("EachIdOnce: ID {id} is assigned twice").into()),
            Mode::InitialCluster if server.view().vote().is_some() => {
                Err(format!("NoVoteAfterLoss: node {id} has lost its disk, and votes").into())
            }
            // Without `--expect`, a node takes over the ID of a learner that no voter has seen.
            _ => Ok(()),
        }
    }

    /// Checks a host of the legitimate second cluster, and sometimes sends it a write.
    fn check_neighbor(&mut self, index: usize) -> Result<(), CheckError> {
        let own = self.hosts[self.size].cluster;
        let host = &self.hosts[index];
        if host.is_copy {
            return self.check_new_leader(index);
        }
        if host.cluster != own
            || self.hosts[..self.size]
                .iter()
                .any(|other| other.cluster == own)
        {
            return Err(
                format!("LeftAlone: host {index} shares a cluster with the wrong hosts").into(),
            );
        }
        if host.directory().locations.is_copy || !host.directory().reporters.is_empty() {
            return Err(format!("LeftAlone: the neighbor on host {index} has yielded").into());
        }
        let host = &mut self.hosts[index];
        let is_awaited = host.awaits_write;
        let Some(server) = host.server_mut() else {
            return Ok(());
        };
        if is_awaited && self.rng.below(4) == 0 {
            let key = index as u64;
            server.write(
                self.now,
                Command::put(key.to_be_bytes(), ""),
                Caller::Client { key },
            );
        }
        if !std::mem::take(&mut server.acknowledged).is_empty() {
            host.awaits_write = false;
        }
        Ok(())
    }

    /// A member that moves releases its address, and any other store that moves is deliberate.
    pub(super) fn note_address(&mut self, index: usize) {
        self.release_if_unguarded(index);
        let host = &self.hosts[index];
        let Some(left) = host
            .last_url
            .clone()
            .filter(|last| *last != host.url && !host.is_copy)
        else {
            return;
        };
        if host.cluster == self.cluster {
            self.released.insert(left);
            self.hosts[index].has_moved = true;
            self.note_absent_hosts(index);
        } else {
            self.deliberate.extend(host.cluster);
        }
    }

    /// A node that has moved claims no address until it has met the member there again.
    fn note_absent_hosts(&mut self, moved: usize) {
        for host in (0..self.size).filter(|host| *host != moved) {
            if self.server(host).is_none() || !self.has_member_data(host) {
                self.unseen_since_move.insert((moved, host));
                self.release_if_unguarded(host);
            }
        }
    }

    /// Nobody guards an absent host's address once all others with a member's data have moved or have
    /// joined later, as the manual says. A member that is only stopped guards it when it returns.
    fn release_if_unguarded(&mut self, host: usize) {
        let others = || (0..self.size).filter(|other| *other != host);
        let mut members = others().filter(|other| self.has_member_data(*other));
        if others().any(|other| self.unseen_since_move.contains(&(other, host)))
            && !members.any(|member| self.guards(member, host))
        {
            self.counters.add("site.addresses_unguarded", 1);
            self.released.insert(self.hosts[host].url.clone());
        }
    }

    /// Whether a member can vouch that the address of `host` belongs to its cluster.
    fn guards(&self, member: usize, host: usize) -> bool {
        let dir = self.hosts[member].directory();
        let addresses = dir.addresses.iter();
        let there = addresses.filter(|(_, url)| **url == self.hosts[host].url);
        let has_met = Vec::from_iter(there.map(|(id, _)| dir.peer_disks.contains_key(id)));
        // Without a current member there, it probes the address of a removed one.
        !self.unseen_since_move.contains(&(member, host))
            && (has_met.is_empty() || has_met.contains(&true))
    }

    pub(super) fn note_unguarded_clusters(&mut self) {
        for host in 0..self.size {
            if let Some(cluster) = self.hosts[host].cluster
                && self.runs_unguarded(host)
            {
                self.unguarded_at.insert(cluster, self.now);
            }
        }
    }

    /// Whether a host runs another cluster, while every member that guards its address is stopped.
    pub(super) fn runs_unguarded(&self, host: usize) -> bool {
        let is_other = self.server(host).is_some() && self.hosts[host].cluster != self.cluster;
        let others = || (0..self.size).filter(|other| *other != host);
        let mut members = others().filter(|other| self.has_member_data(*other));
        is_other
            && others().any(|other| self.unseen_since_move.contains(&(other, host)))
            && !members.any(|member| self.server(member).is_some() && self.guards(member, host))
    }

    /// Whether a removed node has moved, and knows only addresses that the members have left.
    fn is_stranded(&self, host: usize) -> bool {
        let (Some(server), Some(leader)) = (self.server(host), self.leader()) else {
            return false;
        };
        let known = server.known_addresses(self.now);
        let mut members = (0..self.size).filter(|other| self.is_member(*other));
        self.hosts[host].has_moved
            && has_removed(&leader.status(), server.hello.node)
            && !leader.known_addresses(self.now).contains(&server.hello.url)
            && !members.any(|member| known.contains(&self.hosts[member].url))
    }

    fn has_member_data(&self, host: usize) -> bool {
        self.hosts[host].cluster == self.cluster && !self.hosts[host].directory().is_removed
    }

    /// An address is guarded again once a quorum of the others has seen a member there.
    pub(super) fn reclaim_addresses(&mut self) {
        let server = |host: usize| self.hosts[host].server();
        self.unseen_since_move.retain(|&(moved, host)| {
            !server(moved)
                .zip(server(host))
                .is_some_and(|(moved, member)| {
                    // A replacement does not speak for an earlier member at its address.
                    let url = Some(&member.hello.url);
                    let there = moved.links.ids();
                    moved.links.connection(member.hello.node) == Some(member.id)
                        && there
                            .filter(|id| moved.links.url(*id).as_ref() == url)
                            .all(|id| id == member.hello.node)
                })
        });
        for index in 0..self.size {
            let url = &self.hosts[index].url;
            let Some(member) = self.server(index).filter(|_| self.released.contains(url)) else {
                continue;
            };
            let has_seen = |other| {
                self.server(other).is_some_and(|other| {
                    other.links.connection(member.hello.node) == Some(member.id)
                        && member.links.connection(other.hello.node).is_some()
                })
            };
            if self.is_member(index) && self.has_quorum(has_seen) {
                self.released.remove(url);
            }
        }
    }

    /// A copy must have exited or become a new node, before it can form a quorum with other copies.
    pub(super) fn check_copies(&self, copies: &[usize]) -> Result<(), CheckError> {
        match copies
            .iter()
            .find(|host| self.hosts[**host].is_copy && self.server(**host).is_some())
        {
            Some(host) => Err(format!("OneStore: the copy on host {host} runs").into()),
            None => Ok(()),
        }
    }

    /// Whether a host's node follows the cluster's leader, and is in its committed membership.
    pub(super) fn is_member(&self, host: usize) -> bool {
        self.server(host)
            .zip(self.leader())
            .is_some_and(|(server, leader)| {
                self.leader_through(host) == Some(leader.id.host)
                    && leader
                        .members
                        .as_ref()
                        .is_some_and(|members| members.contains(&server.hello.node))
            })
    }

    /// Waits until each started host is a member, and has the writes that were acknowledged so far.
    pub(super) fn settle(&mut self) -> Result<(), CheckError> {
        let keys = Vec::from_iter(self.writes.values().map(|key| key.to_be_bytes()));
        let started =
            Vec::from_iter((0..self.size).filter(|host| self.hosts[*host].is_responsive()));
        let mut pending = Vec::new();
        for second in 1..=SETTLE_SECONDS {
            self.run_for(Span::millis(1_000))?;
            pending.clone_from(&started);
            pending.retain(|host| {
                let member = self.server(*host).filter(|_| self.is_member(*host));
                member.is_none_or(|server| {
                    keys.iter()
                        .any(|key| server.node[MAIN].store().get(key).is_none())
                })
            });
            if pending.is_empty() {
                return Ok(());
            }
            for &host in &pending {
                // A node that has its data and its peers' addresses must get back in by itself.
                let may_need_help = self.has_moved
                    || self.hosts[host].cluster != self.cluster
                    || self.is_stranded(host);
                if may_need_help && second.is_multiple_of(ADVICE_SECONDS) {
                    self.follow_advice(host);
                }
                // A new node may know only addresses that the members have left.
                if self.has_moved && second == KEY_COPY_SECOND {
                    self.copy_key_if_advised(host);
                }
            }
        }
        Err(match pending.iter().all(|host| self.is_member(*host)) {
            true => format!("OneStore: hosts {pending:?} lack acknowledged writes"),
            false => format!("GetsBackIn: hosts {pending:?} stay out"),
        }
        .into())
    }
}

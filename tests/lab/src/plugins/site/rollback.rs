//! Old disk images, and the cluster that most resembles one: it has really shrunk to one voter.
//!
//! Raft cannot survive every rollback, so the operator makes only those that the manual covers:
//!
//! - The node returns at its usual address, and its peers can reach it.
//! - The image has the node's current ID or a removed one. Since it was taken, no peer was rolled back,
//!   and no copy or recovered cluster has run.
//! - Either the other voters have a leader and a quorum with everything that the node acknowledged.
//!   Then no write is lost, no other node halts, and the node catches up or gets replaced. A removed
//!   node whose peers have all moved asks for `--join`.
//! - Or the node was the only voter, and a learner has committed entries that the image lacks. Then it
//!   acknowledges nothing, and says so.

use super::host::{Command, Directory, Host};
use super::{STEP, Site};
use crate::runner::CheckError;
use raftwerk_core::{EntryBody, Span};
use raftwerk_node::admission::OUTDATED_DIRECTORY;
use raftwerk_node::admission::node_key::Keyring;
use raftwerk_node::node::MAIN;

/// A host gets an image in one step of this many. Those of a sole voter matter most.
const IMAGE_PERIOD: u64 = 400;
const IMAGE_PERIOD_ALONE: u64 = 4;

/// The longest downtimes, in milliseconds. Only the last lets a removal finish.
const DOWNTIMES: [u64; 3] = [100, 2_000, 9_000];

/// Longer than a sole voter waits before it campaigns.
const CAMPAIGN_TIME: Span = Span::millis(4_000);

const CATCH_UP_TIME: Span = Span::millis(10_000);

/// How long a node may take to report that it finds no member.
const ADVICE_TIME: Span = Span::millis(30_000);

/// Whether a directory's log makes its node the only voter.
fn is_alone(dir: &Directory) -> bool {
    let members = dir
        .log
        .entries
        .iter()
        .rev()
        .find_map(|entry| match &entry.body {
            EntryBody::Membership(members) => Some(members),
            _ => None,
        });
    dir.identity.zip(members).is_some_and(|((id, _), members)| {
        members.voters == [id.main_replica()] && !members.is_joint()
    })
}

impl Site {
    /// Call in each step.
    pub(super) fn take_images(&mut self) {
        // An image rightly stays out if its ID has run elsewhere since, or its node had yielded.
        if self.has_superseded {
            self.hosts.iter_mut().for_each(|host| host.images.clear());
            return;
        }
        for host in &mut self.hosts[..self.size] {
            let Some(server) = host.server().filter(|_| host.cluster == self.cluster) else {
                continue;
            };
            let voters = server
                .view()
                .membership()
                .map(|latest| latest.members.voters.len());
            let period = match voters {
                Some(1) if server.leads() => IMAGE_PERIOD_ALONE,
                _ => IMAGE_PERIOD,
            };
            if self.rng.below(period) == 0 {
                host.images.push(server.dir.clone());
            }
        }
    }

    /// The first node serves alone for a while, and then with a learner.
    pub(super) fn grow_slowly(&mut self) -> Result<(), CheckError> {
        self.start(0);
        self.require("GetsBackIn: the first node does not lead", |site| {
            site.is_member(0)
        })?;
        let time_alone = self.rng.between(50, 2_000);
        self.run_for(Span::millis(time_alone))?;
        if self.rng.below(4) > 0 {
            return Ok(());
        }
        self.start(1);
        self.settle()?;
        let image = self.hosts[0].directory().clone();
        let last = image.log.entries.last().map(|entry| entry.id.index);
        self.require("GetsBackIn: the learner gets no write", |site| {
            site.server(1).map(|learner| learner.view().commit()) > last
        })?;
        self.log("the only voter is rolled back beside its learner");
        self.counters.add("site.rollbacks_without_voters", 1);
        self.hosts[0].stop();
        let current = std::mem::replace(&mut self.hosts[0].stored, image);
        let images = self.hosts[0].images.len();
        self.start(0);
        self.run_for(CAMPAIGN_TIME)?;
        self.restart_alone(0)?;
        if !self.reports(0, OUTDATED_DIRECTORY) {
            return Err("Reported: the rolled-back node does not say so"
                .to_string()
                .into());
        }
        self.hosts[0].stop();
        self.hosts[0].stored = current;
        self.hosts[0].images.truncate(images);
        Ok(())
    }

    /// An outdated node must remember that when no peer tells it again.
    fn restart_alone(&mut self, host: usize) -> Result<(), CheckError> {
        self.log(&format!("the power fails, and only host {host} starts"));
        self.hosts.iter_mut().for_each(Host::stop);
        self.start(host);
        self.run_for(CAMPAIGN_TIME)
    }

    pub(super) fn may_roll_back(&self, host: usize) -> bool {
        !self.hosts[host].images.is_empty()
            && self.extras().is_empty()
            && (0..self.size).all(|host| self.is_member(host))
            && self.can_spare(host)
    }

    pub(super) fn roll_back(&mut self, host: usize) -> Result<(), CheckError> {
        self.wait_until_steady()?;
        if !self.can_spare(host) {
            return Ok(());
        }
        let images = &self.hosts[host].images;
        let image = images[self.rng.below(images.len() as u64) as usize].clone();
        let is_member = |(id, _)| {
            let members = self.leader().and_then(|leader| leader.members.as_ref());
            members.is_some_and(|members| members.contains(&id))
        };
        if image.identity != self.hosts[host].directory().identity
            && image.identity.is_some_and(is_member)
        {
            return Ok(());
        }
        let was_removed = !image.identity.is_some_and(is_member);
        for other in (0..self.size).filter(|other| *other != host) {
            self.hosts[other].images.clear();
        }
        let was_alone = is_alone(&image);
        let name = if was_alone {
            "site.sole_voter_rollbacks"
        } else {
            "site.member_rollbacks"
        };
        self.counters.add(name, 1);
        self.hosts[host].stop();
        let longest = DOWNTIMES[self.rng.below(DOWNTIMES.len() as u64) as usize];
        let downtime = self.rng.between(STEP.0, longest * 1_000);
        self.run_for(Span(downtime))?;
        self.require("GetsBackIn: the other voters have no leader", |site| {
            let last = site.leader().map(|leader| leader.view().last());
            site.has_quorum(|other| site.server(other).map(|other| other.view().last()) == last)
        })?;
        let knows = |url: &String| image.addresses.values().any(|known| known == url);
        let mut others = (0..self.size).filter(|other| *other != host);
        let have_all_moved = !was_alone && others.all(|other| !knows(&self.hosts[other].url));
        let had_key = image.keyring.as_ref().is_some_and(Keyring::has_key);
        self.hosts[host].stored = image;
        self.start(host);
        let commit = self.leader().map(|leader| leader.view().commit());
        let has_caught_up = |site: &Site| {
            site.is_member(host)
                && site.server(host).map(|server| server.node[MAIN].applied()) >= commit
        };
        self.run_for(CAMPAIGN_TIME)?;
        let mut is_repaired = self.run_until(CATCH_UP_TIME, has_caught_up)?;
        if !is_repaired && !had_key && self.copy_key_if_advised(host) {
            is_repaired = self.run_until(CATCH_UP_TIME, has_caught_up)?;
        }
        if !is_repaired {
            self.replace_if_advised(host, was_alone)?;
        }
        if have_all_moved && was_removed && !has_caught_up(self) {
            let is_advised = |site: &Site| site.hosts[host].advice(site.now).is_some();
            self.run_until(ADVICE_TIME, |site| has_caught_up(site) || is_advised(site))?;
            self.follow_advice(host);
        }
        self.settle()
    }

    /// A leader does not repair a voter that has lost entries without noticing it. Nor can it reach a
    /// node whose ID it has removed.
    fn replace_if_advised(&mut self, host: usize, was_alone: bool) -> Result<(), CheckError> {
        let (Some(leader), Some(server)) = (self.leader(), self.server(host)) else {
            return Ok(());
        };
        let members = leader.members.as_ref();
        let is_advised = match members.is_some_and(|members| members.contains(&server.hello.node)) {
            true => !was_alone && leader.view().broken().contains(&server.view().id()),
            false => self.hosts[host].advice(self.now).is_some(),
        };
        if is_advised {
            let command = Command::Join(leader.hello.url.clone());
            self.log(&format!("  host {host} is replaced"));
            self.counters.add("site.rollbacks_replaced", 1);
            self.hosts[host].replace_disk();
            self.start_with(host, command);
        }
        Ok(())
    }

    /// The other members are removed, one of them while it is down. They return just when the only
    /// voter restarts, which must not keep it from serving.
    pub(super) fn shrink_to_one_voter(&mut self) -> Result<(), CheckError> {
        if !self.keeps_images || self.size != 3 || !self.extras().is_empty() {
            return Ok(());
        }
        self.wait_until_steady()?;
        let ids = Vec::from_iter((0..3).flat_map(|host| Some(self.server(host)?.hello.node)));
        let members = self.leader().and_then(|leader| leader.members.as_ref());
        if ids.len() < 3 || members.is_none_or(|members| members.len() != 3) || !self.can_spare(2) {
            return Ok(());
        }
        self.log("the cluster shrinks to one voter");
        self.counters.add("site.clusters_shrunk", 1);
        self.hosts[2].stop();
        self.remove_member(ids[2])?;
        // Without --join, the node does not return under a new ID.
        self.start_with(1, Command::Restart);
        self.remove_member(ids[1])?;
        self.hosts.iter_mut().for_each(Host::stop);
        self.start_all();
        self.require("GetsBackIn: the only voter does not lead", |site| {
            site.is_member(0)
        })?;
        self.settle()
    }
}

//! A running node's periodic requests: to be added, to find members, and to learn of its removal.

use super::server::{Caller, ProcessId, Server};
use super::{Site, unix_seconds};
use raftwerk_core::{Outcome, Span, Time};
use raftwerk_node::AdminOutcome;
use raftwerk_node::admission::joining::{Referral, is_committed, referrals};
use raftwerk_node::admission::{
    AfterRejection, Applicant, JoinRequest, KnownAddresses, Monitor, PROBE_INTERVAL,
    candidate_addresses,
};
use raftwerk_node::members::MembershipError;
use raftwerk_node::node::Input;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::client::{ChangeRequest, MemberChange, Status};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;

const ADDITION_INTERVAL: Span = Span::millis(500);

/// The server's interval grows from 250 ms to 10 s.
const SEARCH_INTERVAL: Span = Span::millis(2_000);

#[derive(Default)]
pub struct Polling {
    /// The addresses besides those of the links and of former members.
    pub known: KnownAddresses,
    pub problem: Option<HealthProblem>,
    started_at: Time,
    join_request: Option<JoinRequest>,
    monitor: Monitor,
    /// The host and status of a leader that has removed this node, perhaps without committing.
    removal: Option<(usize, Status)>,
}

impl Polling {
    pub fn new(now: Time, seeds: Vec<String>, join_request: Option<JoinRequest>) -> Polling {
        Polling {
            known: KnownAddresses {
                seeds,
                ..KnownAddresses::default()
            },
            started_at: now,
            join_request,
            ..Polling::default()
        }
    }
}

impl Site {
    fn status_at(&self, url: &str) -> Option<(usize, Status)> {
        let host = self.host_at(url)?;
        Some((host, self.server(host)?.status()))
    }

    /// The hosts that run a node at these addresses, each with its status.
    pub(super) fn responses(&self, urls: &[String]) -> impl Iterator<Item = (usize, Status)> {
        urls.iter().filter_map(|url| self.status_at(url))
    }

    pub(super) fn survey(&self, urls: &[String]) -> Vec<Status> {
        self.responses(urls).map(|(_, status)| status).collect()
    }

    pub(super) fn follow(&self, referrals: &[Referral]) -> Vec<(usize, Status)> {
        let responses = referrals.iter().filter_map(|referral| {
            self.status_at(&referral.url)
                .filter(|(_, status)| status.cluster == referral.cluster)
        });
        responses.collect()
    }

    /// The host that executes a request to `host`, after forwarding.
    pub(super) fn leader_through(&self, host: usize) -> Option<usize> {
        let server = self
            .server(host)
            .filter(|server| server.node.admission().is_participating())?;
        if server.leads() {
            return Some(host);
        }
        let leader = server
            .links
            .connection(NodeId::of_main_replica(server.view().leader()?))?;
        (self.server(leader.host)?.id == leader).then_some(leader.host)
    }
}

impl Server {
    pub fn poll_others(&mut self, site: &mut Site) {
        let uptime = site.now.since(self.polling.started_at);
        let is_due = |interval: Span| uptime.0.is_multiple_of(interval.0);
        if is_due(PROBE_INTERVAL) {
            self.probe(site);
            self.confirm_removal(site);
        }
        if is_due(ADDITION_INTERVAL) {
            self.request_addition(site);
        }
        if is_due(SEARCH_INTERVAL) {
            self.search_members(site);
        }
        if is_due(Monitor::INTERVAL) && !self.node.admission().has_lost_data() {
            self.monitor(site);
        }
    }

    fn known_addresses(&self, site: &Site) -> Vec<String> {
        let mut known = self.polling.known.clone();
        known
            .peers
            .extend(self.links.ids().filter_map(|peer| self.links.url(peer)));
        known.former = self.dir.locations.former_urls(unix_seconds(site.now));
        known.all(&self.hello.url)
    }

    /// The nodes of this cluster that respond at a known address.
    fn query_cluster(&self, site: &Site) -> Vec<(usize, Status)> {
        let own = &self.node.admission().origin.cluster;
        site.responses(&self.known_addresses(site))
            .filter(|(_, status)| status.cluster == *own)
            .collect()
    }

    fn probe(&mut self, site: &mut Site) {
        for (url, introduction) in self.dialer().probes(unix_seconds(site.now)) {
            if let Some(host) = site.host_at(&url) {
                self.introduce(site, host, &introduction);
            }
        }
    }

    fn request_addition(&mut self, site: &mut Site) -> Option<()> {
        let id = self.hello.node;
        let is_member = self
            .members
            .as_ref()
            .is_some_and(|members| members.contains(&id));
        self.polling.join_request.take_if(|_| is_member);
        self.polling.join_request?;
        let responses = self.query_cluster(site);
        let host = responses
            .iter()
            .find_map(|(host, _)| site.leader_through(*host))?;
        let leader = site.hosts[host].server_mut()?;
        let url = self.hello.url.clone();
        if leader.links.url(id).is_some_and(|known| known != url) {
            self.on_addition_rejected(ErrorKind::IdInUse);
            return None;
        }
        let caller = Caller::Applicant(self.id, id, url.clone());
        let request = ChangeRequest {
            change: MemberChange::Add { id, url },
            force: false,
        };
        leader
            .node
            .handle(site.now, Input::ChangeMembers(request.into(), caller));
        Some(())
    }

    /// At the leader: responds to the request to add a node.
    pub fn on_addition_ended(
        &mut self,
        site: &mut Site,
        applicant: ProcessId,
        (id, url): (NodeId, &str),
        outcome: &AdminOutcome,
    ) -> Option<()> {
        match outcome {
            AdminOutcome::Completed(result) if matches!(result.outcome, Outcome::Committed(_)) => {
                self.add_peer(id, url);
                site.process(applicant)?.polling.join_request = None;
            }
            AdminOutcome::Invalid(MembershipError::UsedId(_)) => site
                .process(applicant)?
                .on_addition_rejected(ErrorKind::IdUsed),
            _ => {}
        }
        Some(())
    }

    fn on_addition_rejected(&mut self, error: ErrorKind) {
        let applicant = Applicant {
            id: self.hello.node,
            has_assigned_id: self.command.flags().rejoins(),
            has_expect: self.command.expect().is_some(),
        };
        self.polling
            .join_request
            .take_if(|request| applicant.on_rejected(*request, error) != AfterRejection::Retry);
    }

    fn search_members(&mut self, site: &Site) {
        let id = self.hello.node;
        let mut unreachable = self
            .members
            .clone()
            .unwrap_or_else(|| self.links.ids().chain([id]).collect());
        let is_member = unreachable.remove(&id);
        unreachable.retain(|peer| self.links.connection(*peer).is_none());
        if !is_member || unreachable.is_empty() {
            return;
        }
        for (host, status) in self.query_cluster(site) {
            for (peer, url) in candidate_addresses(&site.hosts[host].url, &status, &unreachable) {
                if let Some(address) = self.add_peer(peer, &url.to_string()) {
                    address.add_candidate(&url);
                }
            }
        }
    }

    fn monitor(&mut self, site: &Site) {
        let local = self.status();
        let known = self.known_addresses(site);
        let join = &self.command.join();
        let monitor = &mut self.polling.monitor;
        if let Some((join, others)) = monitor.addresses(site.now, &local, join, known) {
            let mut all = Vec::from_iter(site.responses(&others).chain(site.responses(&join)));
            let statuses = all.iter().map(|(_, status)| status);
            let next = referrals(statuses.filter(|status| status.cluster == local.cluster));
            all.extend(site.follow(&next));
            let (hosts, statuses): (Vec<_>, Vec<_>) = all.into_iter().unzip();
            let leader = monitor.on_round(&local, &site.survey(&join), &statuses);
            self.polling.removal = leader.map(|at| (hosts[at], statuses[at].clone()));
        }
        self.polling.problem = monitor.problem(site.now, &local);
    }

    fn confirm_removal(&mut self, site: &Site) {
        if let Some((host, before)) = self.polling.removal.take()
            && let Some(leader) = site.server(host)
            && leader.leads()
            && self.command.flags().rejoins()
            && is_committed(&before, &leader.status())
        {
            let known = self.known_addresses(site);
            let members = before.members.into_iter().map(|member| member.url);
            self.dir.join_state.remember(members.chain(known).collect());
            self.dir.is_removed = true;
            self.must_restart = true;
        }
    }
}

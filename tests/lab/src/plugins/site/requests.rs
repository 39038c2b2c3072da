//! Carries a lifecycle's requests to other hosts, with delays and losses, and serves them there.

use super::process::Driver;
use super::proofs;
use super::server::{Caller, Server};
use super::{STEP, Site};
use futures_util::future::join_all;
use raftwerk_core::{Outcome, ReadPath, Span, Time};
use raftwerk_node::admission::joining::DiscoveryRound;
use raftwerk_node::admission::lifecycle::driver::{AddError, Network, Survey};
use raftwerk_node::admission::node_key::{Exchange, Opening};
use raftwerk_node::forward::RetryWindow;
use raftwerk_node::members::MembershipError;
use raftwerk_node::node::{Call, Input, MAIN};
use raftwerk_node::{AdminOutcome, ReadSubject, ReplicaRequest};
use raftwerk_wire::client::{ChangeRequest, MemberChange, Status};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;
use std::cell::RefCell;
use std::rc::Rc;

const TIMEOUT: Span = Span::millis(2_000);

/// On a lossy network, one request or response of this many is lost.
const LOSS_PERIOD: u64 = 16;

/// Where a node puts its response.
pub type Response<T> = Rc<RefCell<Option<T>>>;

impl Site {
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

impl Driver {
    /// Waits while a request or response travels. Returns `None` if it is lost.
    async fn travel(&self) -> Option<()> {
        let (steps, is_lost) = {
            let site = &mut *self.site();
            let host = &site.hosts[self.index];
            // A copy that reaches nobody counts as a move, as the manual says.
            let seeks_original = host.server().is_none() && host.stored.identity.is_some();
            let may_be_lost = site.is_lossy && !seeks_original;
            let is_lost = may_be_lost && site.rng.below(LOSS_PERIOD) == 0;
            site.counters.add("site.requests_lost", is_lost.into());
            (site.rng.below(8).saturating_sub(5), is_lost)
        };
        self.sleep(Span(steps * STEP.0)).await;
        (!is_lost).then_some(())
    }

    /// Delivers a request, and returns the host that has received it.
    pub async fn reach(&self, url: &str) -> Option<usize> {
        self.travel().await?;
        let host = self.site().connect(self.index, url)?;
        if self.site().hosts[host].is_responsive() {
            return Some(host);
        }
        self.sleep(TIMEOUT).await;
        None
    }

    /// Sends a request that the leader of the node at `url` executes, and waits for the response.
    async fn ask_leader<T>(
        &self,
        url: &str,
        serve: impl FnOnce(&mut Server, Time, Response<T>),
    ) -> Option<T> {
        let host = self.reach(url).await?;
        let response = Response::default();
        let now = self.now();
        let leader = self.site().leader_through(host)?;
        serve(
            self.site().hosts[leader].server_mut()?,
            now,
            Rc::clone(&response),
        );
        let has_ended = || response.borrow().is_some() || self.now() >= now + TIMEOUT;
        self.wait_until(has_ended).await;
        self.travel().await?;
        response.take()
    }
}

fn no_response() -> String {
    "no response".to_string()
}

impl Network for Driver {
    type Address = String;

    fn now(&self) -> Time {
        self.site().now
    }

    async fn sleep(&self, span: Span) {
        let end = self.now() + span;
        self.wait_until(|| self.now() >= end).await;
    }

    fn info(&self, message: &str) {
        self.host().message = Some(message.to_string());
    }

    fn warn(&self, message: &str) {
        self.info(message);
    }

    async fn resolve(&self, urls: &[String]) -> (Vec<String>, Vec<String>) {
        (urls.to_vec(), Vec::new())
    }

    async fn survey(&self, urls: &[String]) -> Survey<String> {
        let query = async |url| {
            let host = self.reach(url).await?;
            let host = &self.site().hosts[host];
            match host.server() {
                Some(server) => Some(Ok(server.status())),
                None => Some(Err(host.discovery.as_ref()?.published_state())),
            }
        };
        let responses = join_all(urls.iter().map(String::as_str).map(query)).await;
        let mut round = DiscoveryRound::default();
        let mut addresses = Vec::new();
        for (url, response) in urls.iter().zip(responses) {
            match response {
                Some(Ok(status)) => {
                    round.members.push(status);
                    addresses.push(url.clone());
                }
                Some(Err(unassigned)) => round.unassigned.push(unassigned),
                None => round.unreachable.push(url.clone()),
            }
        }
        Survey { round, addresses }
    }

    async fn status(&self, url: &String) -> Result<Status, String> {
        let host = self.reach(url).await.ok_or_else(no_response)?;
        let status = self.site().server(host).map(Server::status);
        status.ok_or_else(no_response)
    }

    async fn is_ready(&self, url: &String) -> bool {
        let response = self.ask_leader(url, |leader, now, response| {
            let read = ReplicaRequest::Read {
                path: Some(ReadPath::Leader),
                subject: ReadSubject::Store,
            };
            let call = Call::new(MAIN, read, RetryWindow::Short);
            leader
                .node
                .handle(now, Input::Call(call, Caller::Probe(response)));
        });
        response.await == Some(true)
    }

    async fn request_challenge(&self, url: &PeerUrl, id: NodeId) -> Option<Exchange> {
        let host = self.reach(&url.to_string()).await?;
        let site = &mut *self.site();
        site.counters.add("site.removals_checked", 1);
        let opening = Opening::one_way(id, &proofs::seed(site.rng.bits()));
        let acceptor = site.hosts[host].server_mut()?;
        let situation = acceptor.situation(site.now);
        Some(acceptor.keys.challenge(situation, opening, &[]))
    }

    async fn reserve_id(&self, url: &String) -> Result<NodeId, String> {
        let response = self.ask_leader(url, |leader, now, response| {
            let mut settings = leader.settings().clone();
            let known = leader.links.ids().chain([leader.hello.node]);
            let id = settings.reserve_id(leader.dir.used_ids.clone(), known);
            leader.write(now, settings.to_command(), Caller::Newcomer(id, response));
        });
        response.await.flatten().ok_or_else(no_response)
    }

    async fn add_member(&self, url: &String, id: NodeId, own_url: &str) -> Result<(), AddError> {
        let mut cluster = None;
        let response = self.ask_leader(url, |leader, now, response| {
            cluster = Some((leader.hello.cluster, leader.is_protected()));
            let url = own_url.to_string();
            if leader.links.url(id).is_some_and(|known| known != url) {
                response.replace(Some(Err(AddError::Rejected(ErrorKind::IdInUse, url))));
                return;
            }
            let caller = Caller::Applicant(id, url.clone(), response);
            let request = ChangeRequest {
                change: MemberChange::Add { id, url },
                force: false,
            };
            leader
                .node
                .handle(now, Input::ChangeMembers(request.into(), caller));
        });
        let response = response.await;
        if let Some((cluster, is_protected)) = cluster {
            let site = &mut *self.site();
            let url = site.security.member_urls.entry((cluster, id));
            url.or_insert_with(|| own_url.to_string());
            // The request was the operator's, and the node's own is rejected.
            if is_protected {
                site.counters.add("site.members_added_by_root", 1);
                let kind = ErrorKind::Unauthenticated;
                return Err(AddError::Rejected(kind, String::new()));
            }
        }
        response.unwrap_or_else(|| Err(AddError::Temporary(no_response())))
    }
}

impl Server {
    /// At the leader: the response to the request to add a node.
    pub fn finish_addition(
        &mut self,
        id: NodeId,
        url: &str,
        outcome: &AdminOutcome,
    ) -> Result<(), AddError> {
        match outcome {
            AdminOutcome::Completed(result) if matches!(result.outcome, Outcome::Committed(_)) => {
                self.add_peer(id, url);
                Ok(())
            }
            AdminOutcome::Invalid(MembershipError::UsedId(_)) => Err(AddError::Rejected(
                ErrorKind::IdUsed,
                format!("{outcome:?}"),
            )),
            _ => Err(AddError::Temporary(format!("{outcome:?}"))),
        }
    }
}

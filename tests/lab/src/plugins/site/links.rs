//! Connections between nodes, in place of `raftwerk_peers`. Each carries messages one way.

use super::proofs::Proofs;
use super::server::{Caller, ProcessId, Server};
use super::{STEP, Site, unix_seconds};
use raftwerk_core::{Span, Time};
use raftwerk_node::ReplicaInput;
use raftwerk_node::admission::node_key::{Proof, Stance, Verified};
use raftwerk_node::admission::{
    Dialer, DuplicateCheck, HandshakeError, Introduction, Meeting, OtherProcess, PROBE_INTERVAL,
    PeerAddress, Rejection, Side, candidate_addresses, check_handshake, check_process,
};
use raftwerk_node::node::Input;
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::{BTreeMap, BTreeSet};

/// The server's delays and timeouts.
const BACKOFF: Span = Span::millis(100);
const PONG_TIMEOUT: Span = Span::millis(500);
const PING_LIFETIME: Span = Span::millis(1_000);
const SILENCE_TIMEOUT: Span = Span::millis(2_000);

/// The server's interval grows from 250 ms to 10 s.
const SEARCH_INTERVAL: Span = Span::millis(2_000);

struct Outgoing {
    address: PeerAddress,
    connection: Option<ProcessId>,
    /// The peer proved itself on this connection.
    is_proven: bool,
    /// Its last proof on this or on another one.
    verified: Option<Verified>,
    last_tried: Option<PeerUrl>,
    next_attempt: Time,
    duplicate_check: DuplicateCheck,
}

struct Incoming {
    process: ProcessId,
    disk: u64,
    is_proven: bool,
    last_ping: Time,
}

#[derive(Default)]
pub struct Links {
    outgoing: BTreeMap<NodeId, Outgoing>,
    incoming: BTreeMap<NodeId, Incoming>,
    /// The last `Output::Peers`. Another node is known only while its connection is open.
    pub kept: Option<BTreeSet<NodeId>>,
}

impl Links {
    pub fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.outgoing.keys().copied()
    }

    pub fn connection(&self, peer: NodeId) -> Option<ProcessId> {
        self.outgoing.get(&peer)?.connection
    }

    pub fn is_accepted(&self, peer: NodeId) -> bool {
        self.incoming.contains_key(&peer)
    }

    pub fn url(&self, peer: NodeId) -> Option<String> {
        Some(self.outgoing.get(&peer)?.address.published().to_string())
    }

    pub fn is_trusted(&self, peer: NodeId, url: &PeerUrl) -> bool {
        let link = self.outgoing.get(&peer);
        link.is_some_and(|link| link.address.is_trusted(url))
    }

    pub fn are_verified(&self) -> bool {
        let mut links = self.outgoing.values();
        links.all(|link| link.connection.is_none() || link.verified.is_some())
    }

    fn keeps(&self, peer: NodeId) -> bool {
        self.kept.as_ref().is_none_or(|kept| kept.contains(&peer))
    }

    fn link(&mut self, peer: NodeId) -> &mut Outgoing {
        self.outgoing.get_mut(&peer).expect("the peer has a link")
    }
}

impl Server {
    /// Starts to dial a peer, unless it has a link already. Returns its addresses.
    pub fn add_peer(&mut self, peer: NodeId, url: &str) -> Option<&mut PeerAddress> {
        let parsed = PeerUrl::parse(url)
            .ok()
            .filter(|_| peer != self.hello.node)?;
        if self.links.keeps(peer) {
            self.dir.addresses.entry(peer).or_insert(url.to_string());
        }
        let link = self.links.outgoing.entry(peer).or_insert(Outgoing {
            address: PeerAddress::new(parsed, None),
            connection: None,
            is_proven: false,
            verified: None,
            last_tried: None,
            next_attempt: Time(0),
            duplicate_check: DuplicateCheck::default(),
        });
        Some(&mut link.address)
    }

    /// Carries out `Output::Peers`.
    pub fn serve_only(&mut self, site: &Site, peers: BTreeSet<NodeId>) {
        let links = &mut self.links;
        let needed = |id| peers.contains(&id);
        links.incoming.retain(|peer, _| peers.contains(peer));
        for (peer, link) in links
            .outgoing
            .extract_if(.., |peer, _| !peers.contains(peer))
        {
            let url = link.address.published().to_string();
            if peers.is_empty() {
                self.known.peers.push(url);
            } else {
                self.dir.locations.on_peer_dropped(
                    self.node.admission(),
                    peer,
                    url,
                    unix_seconds(site.now),
                    needed,
                );
            }
        }
        if !peers.is_empty() {
            self.dir.addresses = links
                .ids()
                .filter_map(|peer| Some((peer, links.url(peer)?)))
                .collect();
        }
        links.kept = Some(peers);
    }

    /// The nodes that no bounded table may evict.
    fn needed_nodes(&self) -> impl Fn(NodeId) -> bool + use<> {
        let mut nodes = self.members.clone().unwrap_or_default();
        nodes.extend(self.links.ids().chain([self.hello.node]));
        move |id| nodes.contains(&id)
    }

    pub fn dialer(&self) -> Dialer<'_> {
        Dialer {
            hello: &self.hello,
            admission: self.node.admission(),
            locations: &self.dir.locations,
            settings: self.settings(),
            peers: &self.dir.addresses,
            leads: self.leads(),
            has_seen_leader: self.has_seen_leader,
            commit: self.view().commit(),
        }
    }

    pub fn known_addresses(&self, now: Time) -> Vec<String> {
        let mut known = self.known.clone();
        known
            .peers
            .extend(self.links.ids().filter_map(|peer| self.links.url(peer)));
        known.former = self.dir.locations.former_urls(unix_seconds(now));
        known.all(&self.hello.url)
    }

    /// Probes the addresses of former members, and asks for those of unreachable ones.
    pub fn look_for_peers(&mut self, site: &mut Site) {
        let uptime = site.now.since(self.started_at + STEP);
        if uptime.0.is_multiple_of(PROBE_INTERVAL.0) {
            for (url, introduction) in self.dialer().probes(unix_seconds(site.now)) {
                if let Some(host) = site.host_at(self.id.host, &url) {
                    self.introduce(site, host, &introduction, None);
                }
            }
        }
        if uptime.0.is_multiple_of(SEARCH_INTERVAL.0) {
            self.search_members(site);
        }
    }

    fn search_members(&mut self, site: &mut Site) {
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
        if !self.stance(site.now).accepts_unproven() {
            for peer in &unreachable {
                if let Some(url) = site.security.member_urls.get(&(self.hello.cluster, *peer)) {
                    self.add_peer(*peer, url);
                }
            }
        }
        for asked in self.known_addresses(site.now) {
            let Some(host) = site.host_at(self.id.host, &asked) else {
                self.query_squatter(site, &asked, &unreachable);
                continue;
            };
            let server = site.server(host);
            let Some(server) = server.filter(|server| server.hello.cluster == self.hello.cluster)
            else {
                continue;
            };
            for (peer, url) in candidate_addresses(&asked, &server.status(), &unreachable) {
                self.on_reported_address(site.now, peer, &url);
            }
        }
    }

    pub fn on_reported_address(&mut self, now: Time, peer: NodeId, url: &PeerUrl) {
        let has_link = self.links.outgoing.contains_key(&peer);
        if (has_link || self.stance(now).accepts_reported_address())
            && let Some(address) = self.add_peer(peer, &url.to_string())
        {
            address.add_candidate(url);
        }
    }

    /// Closes dead connections, and dials the peers that have none.
    pub fn maintain_links(&mut self, site: &mut Site) {
        let now = site.now;
        let is_strict = self.stance(now) == Stance::Strict;
        let closed = self.links.incoming.extract_if(.., |_, incoming| {
            let dialer = site.process(incoming.process);
            dialer.and_then(|dialer| dialer.links.connection(self.hello.node)) != Some(self.id)
                || now.since(incoming.last_ping) >= SILENCE_TIMEOUT
                || (is_strict && !incoming.is_proven)
        });
        for (peer, _) in Vec::from_iter(closed) {
            if !self.links.keeps(peer) {
                self.links.outgoing.remove(&peer);
            }
        }
        for peer in Vec::from_iter(self.links.ids()) {
            let before = self.links.connection(peer);
            let after = match before {
                Some(_) if is_strict && !self.links.link(peer).is_proven => None,
                Some(process) => {
                    self.share_keys(site, peer, process);
                    self.ping(site, process)
                }
                None if now >= self.links.link(peer).next_attempt => self.dial(site, peer),
                None => None,
            };
            if before != after {
                self.links.link(peer).connection = after;
                self.input(
                    now,
                    ReplicaInput::Link(peer.main_replica(), after.is_some()),
                );
            }
        }
    }

    /// Repeats the exchange beside a connection that has no proof, or if there is news.
    fn share_keys(&mut self, site: &mut Site, peer: NodeId, process: ProcessId) {
        let now = site.now;
        let situation = self.situation(now);
        let link = self.links.link(peer);
        if !link.is_proven {
            self.keys.on_still_connected(now, peer);
        }
        let is_due = match link.verified {
            // The connection has TLS.
            None if link.is_proven => false,
            Some(last) => self.keys.has_news(situation, peer, last),
            None => now >= link.next_attempt,
        };
        if !is_due || site.server(process.host).is_none() {
            return;
        }
        link.next_attempt = now + BACKOFF;
        let url = link.address.known.clone();
        if let Some(acceptor) = site.process(process) {
            let proofs = self.exchange_proofs(now, acceptor, Some((peer, &url)));
            let link = self.links.link(peer);
            link.verified = proofs.verified.or(link.verified);
        }
    }

    /// Returns `peer` if the connection to it stays open.
    fn ping(&self, site: &mut Site, peer: ProcessId) -> Option<ProcessId> {
        let now = site.now;
        let silence = now.since(site.hosts[peer.host].paused_at.unwrap_or(now));
        let incoming = site
            .process(peer)?
            .links
            .incoming
            .get_mut(&self.hello.node)?;
        (incoming.process == self.id && silence < PONG_TIMEOUT).then(|| {
            incoming.last_ping = now;
            peer
        })
    }

    fn dial(&mut self, site: &mut Site, peer: NodeId) -> Option<ProcessId> {
        let now = site.now;
        let link = self.links.link(peer);
        let url = match &link.last_tried {
            Some(tried) => link.address.next_to_try_after(tried),
            None => link.address.known.clone(),
        };
        link.last_tried = Some(url.clone());
        link.next_attempt = now + BACKOFF;
        let text = url.to_string();
        let Some(host) = site.host_at(self.id.host, &text) else {
            self.meet_squatter(site, peer, &url);
            return None;
        };
        let introduction = self.dialer().introduce(peer, &text);
        let (acceptor, proofs) = self.introduce(site, host, &introduction, Some((peer, &url)))?;
        let acceptor_id = acceptor.id;
        let result = self.handshake(now, peer, acceptor, &introduction, proofs);
        let link = self.links.link(peer);
        if let Err(err) = result {
            if url == link.address.known {
                link.next_attempt = now + err.rejection().retry_delay();
            }
            return None;
        }
        link.duplicate_check = DuplicateCheck::default();
        link.is_proven = proofs.is_acceptor_proven;
        link.verified = proofs.verified;
        if link.address.mark_reached(&url) && self.links.keeps(peer) {
            self.dir.addresses.insert(peer, text);
        }
        self.node.handle(now, Input::HandshakeAccepted(peer));
        Some(acceptor_id)
    }

    fn handshake(
        &mut self,
        now: Time,
        peer: NodeId,
        acceptor: &mut Server,
        introduction: &Introduction,
        proofs: Proofs,
    ) -> Result<(), HandshakeError> {
        let id = self.hello.node;
        let is_proven = proofs.dialer == Proof::Connection;
        let hello = self.hello_to(peer);
        let admitted = acceptor.check_proof(now, &hello, is_proven);
        if matches!(admitted, Err(HandshakeError::Unproven(_))) && acceptor.may_be_wiped(now) {
            // The acceptor sends its hello anyway, to learn whether it has lost its data.
            let reason = self
                .node
                .admission()
                .reject_unproven(&self.hello, &acceptor.hello_to(id));
            if reason.rejection() == Rejection::DataLost {
                acceptor
                    .node
                    .handle(now, Input::DataLossReported(id, introduction.leads));
            }
        }
        admitted
            .and_then(|()| acceptor.validate(now, &hello, Some(introduction)))
            .inspect_err(|err| {
                if !proofs.is_acceptor_proven && !self.believes_unproven(now) {
                    return;
                }
                if err.rejection() == Rejection::DataLost {
                    self.node.handle(now, Input::DataLossReported(peer, false));
                }
                if self
                    .links
                    .link(peer)
                    .duplicate_check
                    .on_rejected(now, err.rejection())
                {
                    self.dir.locations.is_copy = true;
                }
            })?;
        let needed = acceptor.needed_nodes();
        acceptor
            .dir
            .locations
            .on_accepted(introduction, unix_seconds(now), needed);
        let incoming = Incoming {
            process: self.id,
            disk: self.hello.disk,
            is_proven,
            last_ping: now,
        };
        acceptor.links.incoming.insert(id, incoming);
        acceptor.knows_protection |= self.settings().access.enabled;
        let hello = acceptor.hello_to(id);
        self.check_proof(now, &hello, proofs.is_acceptor_proven)
            .and_then(|()| self.validate(now, &hello, None))
            .inspect(|()| self.knows_protection |= acceptor.settings().access.enabled)
            .inspect_err(|err| {
                if err.rejection() == Rejection::DataLost {
                    acceptor
                        .node
                        .handle(now, Input::DataLossReported(id, introduction.leads));
                }
            })
    }

    fn check_proof(
        &self,
        now: Time,
        theirs: &PeerHello,
        is_proven: bool,
    ) -> Result<(), HandshakeError> {
        if is_proven || self.stance(now).accepts_unproven() {
            return Ok(());
        }
        Err(self.node.admission().reject_unproven(&self.hello, theirs))
    }

    fn hello_to(&self, to: NodeId) -> PeerHello {
        PeerHello {
            to,
            ..self.hello.clone()
        }
    }

    fn validate(
        &mut self,
        now: Time,
        theirs: &PeerHello,
        introduction: Option<&Introduction>,
    ) -> Result<(), HandshakeError> {
        let url = check_handshake(&self.hello, theirs)?;
        let connected = self.links.incoming.get(&theirs.node);
        let other = connected
            .filter(|other| other.process.boot != theirs.boot)
            .map(|other| {
                match other.disk == theirs.disk && now.since(other.last_ping) < PING_LIFETIME {
                    true => OtherProcess::RunningCopy,
                    false => OtherProcess::Unconfirmed,
                }
            });
        check_process(theirs.node, introduction, &self.dir.locations, other)?;
        let needed = self.needed_nodes();
        if let Some(disks) = self
            .node
            .admission()
            .check_peer(&self.hello, theirs, needed)?
        {
            self.dir.peer_disks.clone_from(&disks);
            self.node
                .handle(now, Input::PeerDisksPersisted(disks, Caller::Nobody));
        }
        if let Some(address) = self.add_peer(theirs.node, &theirs.url) {
            address.set_advertised(&url);
        }
        Ok(())
    }

    /// Exchanges introductions with a host. Returns the node that would read this one's hello next.
    pub fn introduce<'a>(
        &mut self,
        site: &'a mut Site,
        host: usize,
        request: &Introduction,
        dialed: Option<(NodeId, &PeerUrl)>,
    ) -> Option<(&'a mut Server, Proofs)> {
        let now = site.now;
        if let Some(discovery) = &mut site.hosts[host].discovery {
            discovery.on_introduction(request.clone());
        }
        let acceptor = site.hosts[host].server_mut()?;
        self.uses_tls_with(acceptor)?;
        let is_believed =
            acceptor.hello.cluster != self.hello.cluster || acceptor.believes_unproven(now);
        let proofs = self.exchange_proofs(now, acceptor, dialed);
        if !is_believed && proofs.dialer == Proof::None {
            return Some((acceptor, proofs));
        }
        if request.concerns_rival(&acceptor.hello) {
            let response = acceptor.dialer().respond();
            acceptor.meet(now, Side::Acceptor, &response, request);
            if response.cluster != request.cluster {
                self.meet(now, Side::Dialer, request, &response);
            }
        }
        if let Some(commit) = request.commit_for(&acceptor.hello) {
            acceptor.node.handle(now, Input::PeerCommit(commit));
        }
        if request.reports_data_loss(&acceptor.hello) {
            acceptor
                .node
                .handle(now, Input::DataLossReported(request.node, request.leads));
        }
        if request.invites(&acceptor.hello)
            && acceptor.stance(now).accepts_invitation(proofs.dialer)
        {
            acceptor.known.prober = Some(request.url.clone());
        }
        Some((acceptor, proofs))
    }

    fn meet(&mut self, now: Time, side: Side, ours: &Introduction, theirs: &Introduction) {
        let meeting = Meeting {
            side,
            ours: ours.clone(),
            theirs: theirs.clone(),
        };
        self.node.handle(now, Input::Meeting(Box::new(meeting)));
    }
}

//! Clusters whose nodes must prove themselves, and impostors who try to pass for one.
//!
//! Every node exchanges keys, as in the server. Some sites also require client certificates from the
//! start, and some enable authentication at a random moment. The operator then runs `member add` for
//! each node that asks for it.

use super::Site;
use super::server::{Caller, Server};
use super::tls::Tls;
use crate::runner::CheckError;
use raftwerk_core::{ClusterId, Time};
use raftwerk_node::access::Secret;
use raftwerk_node::admission::is_same_address;
use raftwerk_node::admission::node_key::{
    Exchange, NodeKeys, Proof, Purpose, Response, Situation, Stance, Target, Verified,
};
use raftwerk_sim::Stream;
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    None,
    Certificates,
    Authentication,
}

pub struct Security {
    pub protection: Protection,
    /// Whether an impostor listens at each vacant address.
    has_squatter: bool,
    /// When a leader was first seen with authentication enabled.
    enabled_at: Option<Time>,
    /// The members that were connected to all others at some time.
    pub established: BTreeSet<NodeId>,
    /// Stands in for `Settings::member_urls`.
    pub member_urls: BTreeMap<(ClusterId, NodeId), String>,
    violation: Option<String>,
}

impl Security {
    pub fn new(rng: &mut Stream) -> Security {
        Security {
            protection: match rng.below(6) {
                0 => Protection::Certificates,
                1 | 2 => Protection::Authentication,
                _ => Protection::None,
            },
            has_squatter: rng.below(4) == 0,
            enabled_at: None,
            established: BTreeSet::new(),
            member_urls: BTreeMap::new(),
            violation: None,
        }
    }

    fn report(&mut self, server: &Server, action: &str, url: &PeerUrl) {
        let host = server.id.host;
        self.violation = Some(format!("host {host} {action} an impostor at {url}"));
    }
}

pub fn seed(bits: u64) -> Secret {
    Secret(std::array::from_fn(|index| bits.to_le_bytes()[index % 8]))
}

/// What the two ends of a new connection have proved.
#[derive(Clone, Copy)]
pub struct Proofs {
    pub dialer: Proof,
    pub is_acceptor_proven: bool,
    pub verified: Option<Verified>,
}

impl Proofs {
    /// Both ends have shown a certificate.
    pub const CERTIFIED: Proofs = Proofs {
        dialer: Proof::Connection,
        is_acceptor_proven: true,
        verified: None,
    };
}

impl Server {
    pub fn is_protected(&self) -> bool {
        self.knows_protection || self.settings().access.enabled
    }

    pub fn situation(&self, now: Time) -> Situation {
        Situation {
            now,
            is_protected: self.is_protected(),
            trusts_network: false,
            leader: self.view().leader().map(NodeId::of_main_replica),
            has_seen_leader: self.has_seen_leader,
        }
    }

    pub fn stance(&self, now: Time) -> Stance {
        self.keys.stance(self.situation(now))
    }

    pub fn believes_unproven(&self, now: Time) -> bool {
        self.keys.believes_unproven(self.situation(now))
    }

    pub fn may_be_wiped(&self, now: Time) -> bool {
        self.keys.may_be_wiped(self.situation(now))
    }

    pub fn store_keys(&mut self) {
        if let Some(keyring) = self.keys.take_unsaved() {
            self.keys.on_stored(&keyring);
            self.dir.keyring = Some(keyring);
        }
    }

    /// Runs an exchange with `acceptor` up to the response. A probe has no `dialed`.
    fn respond(
        &mut self,
        now: Time,
        acceptor: (&mut NodeKeys, Situation),
        dialed: Option<(NodeId, &PeerUrl)>,
    ) -> (Exchange, Response, Option<Verified>) {
        let (acceptor, situation) = acceptor;
        let opening = self.keys.open(self.situation(now), Purpose::Link);
        let exchange = acceptor.challenge(situation, opening, &[]);
        let members = self.members.clone();
        let target = dialed.map(|(node, url)| Target {
            node,
            url,
            is_trusted_address: self.links.is_trusted(node, url),
            members: members.as_ref(),
        });
        if let Some(target) = target {
            self.keys.adopt(&exchange, target);
        }
        self.store_keys();
        let (response, verified) = self.keys.respond(self.situation(now), &exchange, target);
        self.store_keys();
        (exchange, response, verified)
    }

    pub fn exchange_proofs(
        &mut self,
        now: Time,
        acceptor: &mut Server,
        dialed: Option<(NodeId, &PeerUrl)>,
    ) -> Proofs {
        if self.uses_tls_with(acceptor) == Some(true) {
            return Proofs::CERTIFIED;
        }
        let situation = acceptor.situation(now);
        let dialed = dialed.filter(|_| acceptor.hello.cluster == self.hello.cluster);
        let (exchange, response, verified) =
            self.respond(now, (&mut acceptor.keys, situation), dialed);
        let dialer = acceptor.keys.verify(&exchange, response);
        acceptor.store_keys();
        Proofs {
            dialer,
            is_acceptor_proven: verified.is_some(),
            verified,
        }
    }

    /// The node has requested a status from an address where no host listens. An impostor there
    /// reports that the unreachable members have moved to it.
    pub fn query_squatter(&mut self, site: &mut Site, url: &str, unreachable: &BTreeSet<NodeId>) {
        // Constant reports would crowd out the true addresses.
        let is_active = site.security.has_squatter && site.rng.below(8) == 0;
        if !is_active || self.tls == Tls::Only || self.stance(site.now) != Stance::Strict {
            return;
        }
        let url = PeerUrl::parse(url).expect("the site's URLs are valid");
        for peer in unreachable {
            let was_trusted = self.links.is_trusted(*peer, &url);
            self.on_reported_address(site.now, *peer, &url);
            if !was_trusted && self.links.is_trusted(*peer, &url) {
                site.security.report(self, "trusts the status of", &url);
            }
        }
    }

    /// An impostor at `url` passes the exchange on to the member that the node has dialed.
    fn relay_exchange(&mut self, site: &mut Site, peer: NodeId, url: &PeerUrl) {
        let now = site.now;
        let is_peer = |server: &Server| {
            let hello = &server.hello;
            (hello.cluster, hello.node) == (self.hello.cluster, peer)
                && !is_same_address(&hello.url, &url.to_string())
                && server.tls != Tls::Only
        };
        let mut servers = site.hosts.iter_mut().filter_map(|host| host.server_mut());
        let Some(acceptor) = servers.find(|server| is_peer(server)) else {
            return;
        };
        let proofs = self.exchange_proofs(now, acceptor, Some((peer, url)));
        site.counters.add("site.relayed_exchanges", 1);
        if proofs.is_acceptor_proven || proofs.dialer == Proof::Connection {
            site.security.report(self, "connects through", url);
        }
    }

    /// The node has dialed `peer` at an address where no host listens.
    pub fn meet_squatter(&mut self, site: &mut Site, peer: NodeId, url: &PeerUrl) {
        if self.tls == Tls::Only {
            return;
        }
        // Only TLS stops a relay at the address that a member has just left.
        if site.security.has_squatter
            && self.stance(site.now) == Stance::Strict
            && !self.links.is_trusted(peer, url)
        {
            self.relay_exchange(site, peer, url);
        }
        // An old image may not know yet that a member has its key.
        let is_guarded = site.cluster == Some(self.hello.cluster)
            && site.security.established.contains(&peer)
            && !site.keeps_images
            && !site.has_superseded
            && !site.hosts[self.id.host].is_copy;
        if !site.security.has_squatter || !is_guarded || site.rng.below(8) > 0 {
            return;
        }
        let hello = PeerHello {
            node: peer,
            ..self.hello.clone()
        };
        let mut squatter = NodeKeys::new(&hello, None, BTreeSet::new(), seed(site.rng.bits()));
        squatter.ensure_key(None);
        if let Some(keyring) = squatter.take_unsaved() {
            squatter.on_stored(&keyring);
        }
        let situation = self.situation(site.now);
        let (_, response, verified) =
            self.respond(site.now, (&mut squatter, situation), Some((peer, url)));
        site.counters.add("site.squatters", 1);
        if verified.is_some() || response.proof.is_some() || response.has_keys() {
            site.security.report(self, "trusts", url);
        }
    }
}

impl Site {
    pub(super) fn may_enable_authentication(&self) -> bool {
        self.security.protection == Protection::Authentication
            && self.leader().is_some_and(|leader| !leader.is_protected())
    }

    pub(super) fn enable_authentication(&mut self) {
        let now = self.now;
        let has_absent_host = (0..self.size).any(|host| !self.hosts[host].is_responsive());
        self.counters
            .add("site.enabled_without_member", has_absent_host.into());
        let leader = self.leader().map(|leader| leader.id);
        if let Some(leader) = leader.and_then(|id| self.process(id)) {
            let mut settings = leader.settings().clone();
            settings.access.enabled = true;
            leader.write(now, settings.to_command(), Caller::Nobody);
        }
    }

    /// The manual says that a node must not move before it has its key.
    pub(super) fn are_all_members_with_keys(&self) -> bool {
        let has_key = |server: &Server| server.links.are_verified();
        (0..self.size).all(|host| self.is_member(host) && self.server(host).is_some_and(has_key))
    }

    /// Applies the remedy of `node_unproven`, if the host reports that.
    pub(super) fn copy_key_if_advised(&mut self, host: usize) -> bool {
        let problem = |server: &Server| server.keys.problem(server.situation(self.now));
        let is_advised = self.server(host).and_then(problem).is_some();
        let Some(leader) = self.leader().filter(|_| is_advised) else {
            return false;
        };
        let keyring = leader.dir.keyring.clone();
        self.log(&format!("  host {host} gets a copy of the key"));
        self.hosts[host].stop();
        self.hosts[host].stored.keyring = keyring;
        self.start(host);
        true
    }

    /// A node that starts after authentication was enabled must never accept an impostor, even if it
    /// has missed that change.
    pub(super) fn check_impostors(&mut self, index: usize) -> Result<(), CheckError> {
        if let Some(violation) = self.security.violation.take() {
            return Err(format!("NoImpostor: {violation}").into());
        }
        let Some(server) = self.hosts[index].server() else {
            return Ok(());
        };
        if server.settings().access.enabled {
            self.security.enabled_at.get_or_insert(self.now);
        }
        let is_later = self
            .security
            .enabled_at
            .is_some_and(|at| at < server.started_at);
        // Nobody can tell such a node what it has missed. A wiped one never gets the key.
        let is_exempt =
            self.security.has_squatter || self.keeps_images || self.has_superseded || server.is_new;
        if !is_later || is_exempt {
            return Ok(());
        }
        self.counters
            .add("site.undecided_steps", (!server.is_protected()).into());
        match server.stance(self.now).accepts_unproven() {
            true => Err(format!("NoImpostor: host {index} accepts a node without a proof").into()),
            false => Ok(()),
        }
    }
}
